//! The services in the table `channels` of the configuration.

use super::apns::Apns;
use super::device::BadDevice;
use super::fcm::Fcm;
use super::inbound::{Form, InboundSms};
use super::mail::Mail;
use super::phone_numbers::InternationalNumber;
use super::settings::{BadChannels, ChannelSettings};
use super::sms::Sms;
use super::smtp::SmtpError;
use super::web_push::WebPush;
use super::{Channel, Delivered, Failed, Notification, Recipient};
use arc_swap::ArcSwap;
use domain::policy::tenants::Tenants;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use proto::code::{Code, Refusal};
use proto::quota::{Holder, Shares};
use proto::record::Phone;
use proto::record::notifications::{Device, DeviceKind};
use proto::units::Clock;
use proto::{Scope, Tenancy};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

/// A kind of service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Service {
    /// Apple's push service.
    Apns,
    /// Firebase Cloud Messaging.
    Fcm,
    /// Pushes to browsers.
    WebPush,
    Sms,
    Mail,
}

impl Service {
    pub const ALL: [Self; 5] = [Self::Apns, Self::Fcm, Self::WebPush, Self::Sms, Self::Mail];

    /// Returns the name, as the file and the metrics have it.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Apns => "apns",
            Self::Fcm => "fcm",
            Self::WebPush => "web_push",
            Self::Sms => "sms",
            Self::Mail => "mail",
        }
    }

    /// Returns the service that reaches a kind of device.
    pub const fn of_device(kind: DeviceKind) -> Self {
        match kind {
            DeviceKind::Apns => Self::Apns,
            DeviceKind::Fcm => Self::Fcm,
            DeviceKind::Web => Self::WebPush,
        }
    }

    /// Returns the service that reaches a recipient. `None` for dispatch centres, which are not in
    /// the file.
    pub const fn of(recipient: &Recipient) -> Option<Self> {
        match recipient {
            Recipient::Device(device) => Some(Self::of_device(device.kind)),
            Recipient::Phone(_) => Some(Self::Sms),
            Recipient::Mail(_) => Some(Self::Mail),
            Recipient::Centre(_) => None,
        }
    }
}

/// The adapters of the services in the file.
#[derive(Default)]
struct Adapters {
    apns: Option<Apns>,
    fcm: Option<Fcm>,
    web_push: Option<WebPush>,
    sms: Option<Sms>,
    mail: Option<Mail>,
    tenants: BTreeMap<String, Self>,
}

impl Adapters {
    /// `shares` divides a budget of the given size among those who use these services.
    fn new(
        settings: ChannelSettings,
        clock: &Arc<dyn Clock>,
        shares: fn(usize) -> Shares,
    ) -> Result<Self, BadChannels> {
        let ChannelSettings { apns, fcm, web_push, sms, mail, tenants } = settings;
        let of_tenant = |(name, settings): (String, ChannelSettings)| {
            let within = format!("tenants.{name}.");
            if !settings.tenants.is_empty() {
                return Err(BadChannels {
                    within,
                    service: "tenants",
                    problem: "cannot be nested",
                });
            }
            let own = Self::new(settings, clock, |size| Shares::new(size).for_one_tenant());
            Ok((name, own.map_err(|bad| BadChannels { within, ..bad })?))
        };
        let bad = |service: Service| {
            move |problem| BadChannels { within: String::new(), service: service.name(), problem }
        };
        Ok(Self {
            apns: apns.map(Apns::new).transpose().map_err(bad(Service::Apns))?,
            fcm: fcm.map(Fcm::new).transpose().map_err(bad(Service::Fcm))?,
            web_push: web_push.map(WebPush::new).transpose().map_err(bad(Service::WebPush))?,
            sms: sms
                .map(|sms| Sms::new(sms, clock, shares))
                .transpose()
                .map_err(bad(Service::Sms))?,
            mail: mail.map(Mail::new).transpose().map_err(bad(Service::Mail))?,
            tenants: tenants.into_iter().map(of_tenant).collect::<Result<_, _>>()?,
        })
    }

    /// Returns the adapters of a tenant if they have a service, and otherwise those of the
    /// platform.
    fn of(&self, tenant: Option<&str>, service: Service) -> &Self {
        tenant
            .and_then(|name| self.tenants.get(name))
            .filter(|own| own.has(service))
            .unwrap_or(self)
    }

    fn has_for_any(&self, service: Service) -> bool {
        self.has(service) || self.tenants.values().any(|own| own.has(service))
    }

    const fn has(&self, service: Service) -> bool {
        match service {
            Service::Apns => self.apns.is_some(),
            Service::Fcm => self.fcm.is_some(),
            Service::WebPush => self.web_push.is_some(),
            Service::Sms => self.sms.is_some(),
            Service::Mail => self.mail.is_some(),
        }
    }

    async fn deliver(
        &self,
        key: &str,
        notification: &Notification,
        clock: &dyn Clock,
    ) -> Result<Delivered, Failed> {
        let now = clock.wall();
        let missing = || Failed::Refused("[channels] has no such service".to_owned());
        match &notification.recipient {
            Recipient::Device(device) => match device.kind {
                DeviceKind::Apns => {
                    self.apns
                        .as_ref()
                        .ok_or_else(missing)?
                        .send(key, device, notification, now)
                        .await
                }
                DeviceKind::Fcm => {
                    self.fcm
                        .as_ref()
                        .ok_or_else(missing)?
                        .send(key, device, notification, clock)
                        .await
                }
                DeviceKind::Web => {
                    self.web_push
                        .as_ref()
                        .ok_or_else(missing)?
                        .send(device, notification, now)
                        .await
                }
            },
            Recipient::Phone(phone) => {
                self.sms.as_ref().ok_or_else(missing)?.send(key, phone, notification, now).await
            }
            Recipient::Mail(to) => {
                self.mail.as_ref().ok_or_else(missing)?.send(key, to, notification, now).await
            }
            Recipient::Centre(_) => Err(missing()),
        }
    }
}

/// The services in use. Their secrets exist only in the configuration and in memory.
pub struct Channels {
    adapters: ArcSwap<Adapters>,
    /// The tenants whose mails keep their own queue, although their server was removed.
    kept_queues: Mutex<BTreeSet<String>>,
    clock: Arc<dyn Clock>,
}

impl fmt::Debug for Channels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Channels").finish_non_exhaustive()
    }
}

impl Channels {
    /// Returns a list without services.
    pub fn new(clock: Arc<dyn Clock>) -> Self {
        Self { adapters: ArcSwap::default(), kept_queues: Mutex::default(), clock }
    }

    /// Checks the settings. Their services are used once the result is called.
    pub fn prepare(
        &self,
        settings: ChannelSettings,
    ) -> Result<impl FnOnce() + use<'_>, BadChannels> {
        let adapters = Adapters::new(settings, &self.clock, Shares::new)?;
        Ok(move || self.adapters.store(Arc::new(adapters)))
    }

    /// Returns true if the platform has this service.
    pub fn has(&self, service: Service) -> bool {
        self.adapters.load().has(service)
    }

    /// Returns true if a tenant has this service, or can use the platform's.
    pub fn has_for(&self, tenant: Option<&str>, service: Service) -> bool {
        self.adapters.load().of(tenant, service).has(service)
    }

    /// Returns the names of the tenants whose mails wait in a queue of their own: those that have
    /// their own server, or had one.
    pub fn tenants_with_mail_queue(&self) -> BTreeSet<String> {
        let adapters = self.adapters.load();
        let own = adapters.tenants.iter().filter(|(_, own)| own.has(Service::Mail));
        own.map(|(name, _)| name).chain(&*self.kept_queues.lock()).cloned().collect()
    }

    /// Keeps the queue of a tenant whose server was removed. The platform's server takes its mails.
    pub fn keep_mail_queue(&self, tenant: &str) {
        self.kept_queues.lock().insert(tenant.to_owned());
    }

    /// Returns true if the platform or any tenant has this service.
    pub fn has_for_any(&self, service: Service) -> bool {
        self.adapters.load().has_for_any(service)
    }

    /// Refuses the subscription of a browser at a push service that nodes do not call. A device
    /// whose kind of service is not set up passes, because its app would not register it again when
    /// that changes.
    pub fn check_device(&self, tenant: Option<&str>, device: &Device) -> Result<(), BadDevice> {
        let adapters = self.adapters.load();
        let web_push = adapters.of(tenant, Service::WebPush).web_push.as_ref();
        if device.kind == DeviceKind::Web && web_push.is_some_and(|it| !it.can_reach(device)) {
            let what = "is a subscription at a push service that is not in channels.web_push.hosts";
            return Err(BadDevice { field: "token", what });
        }
        Ok(())
    }

    /// Returns the public VAPID key in base64url, which browsers need to subscribe to pushes.
    pub fn web_push_key(&self, tenant: Option<&str>) -> Option<String> {
        let adapters = self.adapters.load();
        adapters.of(tenant, Service::WebPush).web_push.as_ref().map(|push| push.public_key.clone())
    }

    /// Calls a function with the SMS service of a tenant, or else of the platform.
    fn with_sms<T>(&self, tenant: Option<&str>, call: impl FnOnce(&Sms) -> T) -> Option<T> {
        self.adapters.load().of(tenant, Service::Sms).sms.as_ref().map(call)
    }

    /// Waits until the service reports what became of an SMS that it has accepted, for five minutes
    /// at most. Returns the reason if it was not delivered, as to a landline. For other
    /// notifications, it returns `None` at once.
    pub async fn undelivered(&self, tenant: Option<&str>, sent: Delivered) -> Option<Failed> {
        let Delivered::Queued(id) = sent else { return None };
        let adapters = self.adapters.load_full();
        adapters.of(tenant, Service::Sms).sms.as_ref()?.undelivered(id).await
    }

    /// Returns the calling code that numbers without one get, such as 351.
    pub fn calling_code(&self, tenant: Option<&str>) -> Option<u16> {
        self.with_sms(tenant, |sms| sms.default_calling_code)?
    }

    /// Returns true if the SMS service has a list of countries and a budget for sign-ups.
    pub fn takes_sign_ups(&self, tenant: Option<&str>) -> bool {
        self.with_sms(tenant, Sms::takes_sign_ups) == Some(true)
    }

    /// Counts a sign-up link against the budgets of its number, of the address `source`, and of all
    /// sign-ups.
    ///
    /// # Errors
    /// `BAD_REQUEST` for a number that gets no link, and `RATE_LIMITED` beyond a budget.
    pub fn admit_sign_up(
        &self,
        tenant: Option<&str>,
        phone: &Phone,
        source: Holder,
    ) -> Result<InternationalNumber, Refusal> {
        self.with_sms(tenant, |sms| sms.admit_sign_up(phone, source)).ok_or(Code::Forbidden)?
    }

    /// Reads Twilio's webhook. Returns the SMS, and the tenant whose account has signed it. `None`
    /// if no account that takes bookings has.
    pub fn receive_sms(
        &self,
        tenants: &Tenants,
        signature: &str,
        body: &[u8],
    ) -> Option<(Scope, InboundSms)> {
        let form = Form::parse(body);
        let all = self.adapters.load();
        let own = all.tenants.iter().filter_map(|(name, own)| Some((tenants.named(name)?, own)));
        // A platform has no riders of its own.
        let only = (tenants.tenancy() == Tenancy::Single).then_some((Scope::All, &**all));
        own.chain(only)
            .find_map(|(scope, it)| Some((scope, it.sms.as_ref()?.receive(signature, &form)?)))
    }

    /// Returns true if there is no service.
    pub fn is_empty(&self) -> bool {
        let adapters = self.adapters.load();
        !Service::ALL.into_iter().any(|service| adapters.has_for_any(service))
    }

    /// Sends a receipt once. Repeats with the same key have the same `Message-ID`.
    pub async fn receipt(&self, key: &str, notification: &Notification) -> Result<(), SmtpError> {
        let adapters = self.adapters.load_full();
        let own = adapters.of(notification.tenant.as_deref(), Service::Mail);
        let Some(mail) = &own.mail else { return Err(SmtpError::Outage(None)) };
        let Recipient::Mail(to) = &notification.recipient else {
            return Err(SmtpError::Outage(None));
        };
        mail.receipt(key, to, notification, self.clock.wall()).await
    }

    pub fn names(&self) -> Vec<&'static str> {
        let adapters = self.adapters.load();
        Service::ALL.into_iter().filter(|it| adapters.has_for_any(*it)).map(Service::name).collect()
    }
}

impl Channel for Channels {
    fn deliver<'a>(
        &'a self,
        key: &'a str,
        notification: &'a Notification,
    ) -> BoxFuture<'a, Result<Delivered, Failed>> {
        let adapters = self.adapters.load_full();
        Box::pin(async move {
            let tenant = notification.tenant.as_deref();
            let service = Service::of(&notification.recipient);
            let own = service.map_or(&*adapters, |service| adapters.of(tenant, service));
            own.deliver(key, notification, &*self.clock).await
        })
    }
}
