//! SMS through Twilio, or a service with the same API.
//!
//! Each SMS costs the operator money, and clients choose the numbers. Fraudsters use that to send
//! SMS to numbers from which they earn a share ("SMS pumping"). So some numbers get none, and all
//! but those to staff have budgets.

use super::inbound::{Form, InboundSms};
use super::settings::{SmsBookings, SmsSettings, address};
use super::{Budget, Delivered, Failed, Notification, http};
use crate::http_client::ServiceClient;
use crate::limiter::Limiter;
use crate::notifications::phone_numbers::{InternationalNumber, is_calling_code};
use crate::secret::Secret;
use governor::Quota;
use proto::record::Phone;
use proto::record::people::party::Party;
use proto::units::Clock;
use proto::{Point, WallMs};
use reqwest::{Client, Url};
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

const URL: &str = "https://api.twilio.com";
/// The longest time that the service may keep an SMS, in seconds.
const VALID_MAX_S: u64 = 14_400;
/// The default budget of a rider or driver for an hour. A ride has up to four SMS.
const PER_PARTY_HOUR: NonZeroU32 = NonZeroU32::new(12).expect("it is not zero");
/// The default budget of a node for an hour: one SMS a second.
const PER_HOUR: NonZeroU32 = NonZeroU32::new(3_600).expect("it is not zero");
/// The default budget of a node for emergency contacts in an hour: 120 callers with five each.
const CONTACTS_PER_HOUR: NonZeroU32 = NonZeroU32::new(600).expect("it is not zero");
/// The longest pause after `Retry-After`. Messages about emergencies wait for it too.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(5);

/// The service with the account of an operator.
pub(super) struct Sms {
    url: Url,
    client: Client,
    caller: ServiceClient,
    account: String,
    auth_token: Secret,
    from: String,
    default_calling_code: Option<u16>,
    countries: Option<Vec<u16>>,
    party_limiter: Limiter<Party>,
    passenger_limiter: Limiter<String>,
    node_limiter: Limiter<()>,
    contact_limiter: Limiter<()>,
    /// The URL of the webhook, and the centre of the city, if riders can book by SMS.
    bookings: Option<(String, Point)>,
}

impl Sms {
    pub(super) fn new(settings: SmsSettings, clock: &Arc<dyn Clock>) -> Result<Self, &'static str> {
        let SmsSettings { account, auth_token, from, country_code, countries, url, .. } = settings;
        let url = address(url.as_deref().unwrap_or(URL))?;
        // The account becomes a part of URLs.
        if account.is_empty() || !account.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
            return Err("account must have letters and digits only");
        }
        let code = |text: &String| {
            let code = text.parse().ok().filter(|code| is_calling_code(*code));
            code.ok_or("country_code and countries must be calling codes, such as 351")
        };
        let budget = |own: Option<NonZeroU32>, default| Quota::per_hour(own.unwrap_or(default));
        let bookings = settings.bookings.map(|SmsBookings { url, near }| {
            near.point().map(|near| (url, near)).map_err(|_| "bookings.near is not on the globe")
        });
        Ok(Self {
            bookings: bookings.transpose()?,
            client: http::client(&url, |client| client)?,
            url,
            caller: ServiceClient::new(http::RESPONSE_MAX, RETRY_AFTER_MAX),
            account,
            auth_token: Secret::new(auth_token),
            from,
            default_calling_code: country_code.as_ref().map(code).transpose()?,
            countries: countries.map(|all| all.iter().map(code).collect()).transpose()?,
            party_limiter: Limiter::new(budget(settings.per_party_hour, PER_PARTY_HOUR), clock),
            passenger_limiter: Limiter::new(budget(settings.per_party_hour, PER_PARTY_HOUR), clock),
            node_limiter: Limiter::new(budget(settings.per_hour, PER_HOUR), clock),
            contact_limiter: Limiter::new(
                budget(settings.contacts_per_hour, CONTACTS_PER_HOUR),
                clock,
            ),
        })
    }

    /// Returns the number to send to, and counts the SMS. The error says why none is sent.
    fn admit(&self, phone: &Phone, budget: Budget) -> Result<InternationalNumber, String> {
        let to = InternationalNumber::parse(&phone.0, self.default_calling_code);
        let to = to.ok_or("the number is not valid, or has no country code")?;
        let is_allowed = match &self.countries {
            Some(countries) => countries.contains(&to.code),
            None => !to.has_no_country(),
        };
        if !is_allowed {
            return Err(format!("+{} is not among the `countries` that get SMS", to.code));
        }
        if to.is_premium() {
            return Err("the number has a premium rate".to_owned());
        }
        match budget {
            Budget::Rides(party) => self
                .party_limiter
                .admit_one(&party, "the recipient has used up per_party_hour")
                .and_then(|()| self.node_limiter.admit_one(&(), "this node has used up per_hour")),
            Budget::Passengers => self
                .passenger_limiter
                .admit_one(&to.to_string(), "the passenger has used up per_party_hour")
                .and_then(|()| self.node_limiter.admit_one(&(), "this node has used up per_hour")),
            Budget::Contacts => {
                self.contact_limiter.admit_one(&(), "this node has used up contacts_per_hour")
            }
            Budget::Unlimited => Ok(()),
        }
        .map_err(|refusal| refusal.detail)?;
        Ok(to)
    }

    /// Reads a webhook. `None` if riders cannot book by SMS, or this account has not signed it.
    pub(super) fn receive(&self, signature: &str, form: &Form) -> Option<InboundSms> {
        let (url, near) = self.bookings.as_ref()?;
        if self.auth_token.0.is_empty() || !form.is_signed(url, signature, &self.auth_token) {
            return None;
        }
        let from = form.get("From").to_owned();
        Some(InboundSms {
            id: form.get("MessageSid").to_owned(),
            text: form.get("Body").to_owned(),
            near: *near,
            home: self.default_calling_code,
            may_reply: self.admit(&Phone(from.clone()), Budget::Passengers).is_ok(),
            from,
        })
    }

    pub(super) async fn send(
        &self,
        key: &str,
        phone: &Phone,
        notification: &Notification,
        now: WallMs,
    ) -> Result<Delivered, Failed> {
        let to = self.admit(phone, notification.budget).map_err(Failed::Refused)?;
        let valid_s = http::seconds_left(notification, now).min(VALID_MAX_S);
        let form = [
            ("To", to.to_string()),
            ("From", self.from.clone()),
            ("Body", notification.text.clone()),
            ("ValidityPeriod", valid_s.to_string()),
        ];
        let Self { account, auth_token, .. } = self;
        let base = self.url.as_str().trim_end_matches('/');
        let request =
            self.client.post(format!("{base}/2010-04-01/Accounts/{account}/Messages.json"));
        let request =
            request.basic_auth(account, Some(&auth_token.0)).header(http::KEY_HEADER, key);
        let response = self.caller.call(request.form(&form)).await?;
        if http::is_accepted(&response) {
            return Ok(Delivered::Sent);
        }
        // The message of the service repeats the phone number, but the code does not.
        let code = response.json["code"].as_u64().map(|code| format!("code {code}"));
        Err(http::failure(&response, &code.unwrap_or_default()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::RiderId;
    use samples::ManualClock;
    use serde_json::{Value, json};

    fn sms(mut settings: Value) -> Sms {
        for field in ["account", "auth_token", "from"] {
            settings[field] = json!("x");
        }
        let clock: Arc<dyn Clock> = Arc::new(ManualClock::default());
        Sms::new(serde_json::from_value(settings).unwrap(), &clock).unwrap()
    }

    #[test]
    fn only_the_allowed_countries_get_sms() {
        let gets = |sms: &Sms, number: &str| {
            sms.admit(&Phone(number.to_owned()), Budget::Unlimited).is_ok()
        };
        let all = sms(json!({}));
        assert!(gets(&all, "+447700900123"));
        assert!(!gets(&all, "+882 34 1234567") && !gets(&all, "+1 900 234 5678"));
        let some = sms(json!({ "country_code": "351", "countries": ["351", "34"] }));
        assert!(gets(&some, "912 345 678") && !gets(&some, "+447700900123"));
    }

    #[tokio::test(start_paused = true)]
    async fn rides_use_up_budgets_and_emergencies_do_not_need_them() {
        let sms = sms(json!({ "per_hour": 20, "contacts_per_hour": 30 }));
        let phone = Phone("+351912345678".to_owned());
        let sent = |party| (0..50).filter(|_| sms.admit(&phone, party).is_ok()).count();
        let rider = |n| Budget::Rides(Party::Rider(RiderId::from_raw(n)));
        assert_eq!(
            [sent(rider(1)), sent(rider(2)), sent(rider(3)), sent(Budget::Unlimited)],
            [12, 8, 0, 50]
        );
        assert_eq!(sent(Budget::Contacts), 30);
    }
}
