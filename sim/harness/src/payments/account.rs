//! What the provider stores for one merchant, and its rules. A payment intent succeeds at most
//! once, and refunds never exceed its charge.

use super::card::TestCard;
use super::refusal::{Decline, Refusal};
use proto::units::WallMs;
use std::collections::{BTreeMap, VecDeque};

/// Texts that the merchant attaches to an object.
pub type Metadata = BTreeMap<String, String>;

/// Maximum number of objects of an account, about a gigabyte. An emulator that has more must be
/// restarted.
const OBJECTS_MAX: u64 = 2_000_000;
/// The largest amount of a payment, in minor units.
const AMOUNT_MAX: u64 = 99_999_999;

/// How long the refund of [`TestCard::RefundFails`] seems to have succeeded, in milliseconds.
pub(super) const REFUND_FAILS_AFTER_MS: u64 = 2_000;

/// A customer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Customer {
    /// The id (`cus_...`).
    pub id: String,
    /// The merchant's texts.
    pub metadata: Metadata,
    /// When it was created.
    pub created: WallMs,
}

/// A saved card.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SavedCard {
    /// The id (`pm_...`).
    pub id: String,
    pub customer: Option<String>,
    pub card: TestCard,
    /// When it was saved.
    pub created: WallMs,
}

/// The status of a [`SetupIntent`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SetupStatus {
    /// The app has not sent the card yet.
    RequiresPaymentMethod,
    /// The cardholder has to authenticate.
    RequiresAction,
    /// The card is saved.
    Succeeded,
}

/// A setup intent: the process that saves one card.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetupIntent {
    /// The id (`seti_...`).
    pub id: String,
    /// With this secret, the app continues the process.
    pub secret: String,
    pub customer: Option<String>,
    /// The saved card.
    pub card: Option<String>,
    pub status: SetupStatus,
    /// The merchant's texts.
    pub metadata: Metadata,
    /// When it was created.
    pub created: WallMs,
}

/// The status of an [`Intent`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IntentStatus {
    /// It has no card, or the card was declined.
    RequiresPaymentMethod,
    /// It has a card that was not charged yet.
    RequiresConfirmation,
    /// The cardholder has to authenticate in the app.
    RequiresAction,
    /// The card was charged.
    Succeeded,
    /// It can never succeed.
    Canceled,
}

impl IntentStatus {
    /// The name in the API.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::RequiresPaymentMethod => "requires_payment_method",
            Self::RequiresConfirmation => "requires_confirmation",
            Self::RequiresAction => "requires_action",
            Self::Succeeded => "succeeded",
            Self::Canceled => "canceled",
        }
    }

    const fn is_final(self) -> bool {
        matches!(self, Self::Succeeded | Self::Canceled)
    }
}

/// A successful charge. Its amount is that of the payment intent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Charge {
    /// The id (`ch_...`).
    pub id: String,
    /// When the card was charged.
    pub at: WallMs,
}

/// A payment intent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Intent {
    /// The id (`pi_...`).
    pub id: String,
    /// With this secret, the app lets the cardholder authenticate.
    pub secret: String,
    /// The amount, in minor units.
    pub amount: u64,
    /// The currency, in lower case.
    pub currency: String,
    pub customer: Option<String>,
    /// The card of the next or current attempt.
    pub card: Option<String>,
    pub status: IntentStatus,
    /// Where the bank's page sends the browser. Without it, the cardholder authenticates in the
    /// app.
    pub return_url: Option<String>,
    /// Why the last attempt was declined. Any update clears it.
    pub declined: Option<Decline>,
    /// Number of declined attempts.
    pub declines: u32,
    /// The charge, once it has succeeded.
    pub charge: Option<Charge>,
    /// The refunded amount.
    pub refunded: u64,
    /// The merchant's texts.
    pub metadata: Metadata,
    /// When it was created.
    pub created: WallMs,
}

/// A refund.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refund {
    /// The id (`re_...`).
    pub id: String,
    /// The payment intent.
    pub intent: String,
    /// The amount, in minor units.
    pub amount: u64,
    /// The currency, in lower case.
    pub currency: String,
    /// The merchant's texts.
    pub metadata: Metadata,
    /// When it was made.
    pub created: WallMs,
    /// Whether it has failed after it had succeeded. The merchant then has the amount again.
    pub has_failed: bool,
}

/// The status of a [`Dispute`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DisputeStatus {
    /// The bank has taken the amount, and the merchant may send evidence.
    NeedsResponse,
    /// The bank keeps the amount.
    Lost,
    /// The merchant has the amount again.
    Won,
}

/// A cardholder's dispute of a whole charge.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Dispute {
    /// The id (`dp_...`).
    pub id: String,
    /// The payment intent.
    pub intent: String,
    pub status: DisputeStatus,
    /// When it began.
    pub created: WallMs,
}

/// The values of a new payment intent.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NewIntent {
    /// The amount, in minor units.
    pub amount: u64,
    pub currency: String,
    pub customer: Option<String>,
    /// The saved card.
    pub card: Option<String>,
    /// The merchant's texts.
    pub metadata: Metadata,
}

/// The account of a merchant.
#[derive(Debug, Clone)]
pub struct Account {
    /// Part of each id, so that ids of another run are unknown here.
    tag: u32,
    made: u64,
    customers: BTreeMap<String, Customer>,
    cards: BTreeMap<String, SavedCard>,
    setups: BTreeMap<String, SetupIntent>,
    intents: BTreeMap<String, Intent>,
    /// The payment intent of each charge.
    charges: BTreeMap<String, String>,
    refunds: BTreeMap<String, Refund>,
    /// The refunds that will fail, and when, oldest first.
    failing: VecDeque<(WallMs, String)>,
    disputes: BTreeMap<String, Dispute>,
}

/// Returns an object, or refuses its id.
fn require<'a, T>(objects: &'a BTreeMap<String, T>, id: &str) -> Result<&'a T, Refusal> {
    objects.get(id).ok_or_else(|| Refusal::Unknown { id: id.to_owned() })
}

impl Account {
    /// Creates an empty account. All ids contain `tag`.
    pub fn new(tag: u32) -> Self {
        Self {
            tag,
            made: 0,
            customers: BTreeMap::new(),
            cards: BTreeMap::new(),
            setups: BTreeMap::new(),
            intents: BTreeMap::new(),
            charges: BTreeMap::new(),
            refunds: BTreeMap::new(),
            failing: VecDeque::new(),
            disputes: BTreeMap::new(),
        }
    }

    /// Creates an id. Later ones are greater.
    fn next_id(&mut self, prefix: &str) -> Result<String, Refusal> {
        if self.made >= OBJECTS_MAX {
            return Err(Refusal::Internal);
        }
        self.made += 1;
        Ok(format!("{prefix}_{:08x}{:08}", self.tag, self.made))
    }

    pub fn create_customer(
        &mut self,
        metadata: Metadata,
        now: WallMs,
    ) -> Result<&Customer, Refusal> {
        let id = self.next_id("cus")?;
        let customer = Customer { id: id.clone(), metadata, created: now };
        Ok(self.customers.entry(id).or_insert(customer))
    }

    /// Starts to save a card.
    pub fn create_setup(
        &mut self,
        customer: Option<String>,
        metadata: Metadata,
        now: WallMs,
    ) -> Result<&SetupIntent, Refusal> {
        if let Some(customer) = &customer {
            require(&self.customers, customer)?;
        }
        let id = self.next_id("seti")?;
        let setup = SetupIntent {
            secret: format!("{id}_secret_{:08x}", !self.tag),
            id: id.clone(),
            customer,
            card: None,
            status: SetupStatus::RequiresPaymentMethod,
            metadata,
            created: now,
        };
        Ok(self.setups.entry(id).or_insert(setup))
    }

    /// Saves a card, for an app that knows the secret. If the cardholder has to authenticate, the
    /// app calls this again without a card.
    pub fn save_card(
        &mut self,
        id: &str,
        secret: &str,
        card: Option<TestCard>,
        now: WallMs,
    ) -> Result<&SetupIntent, Refusal> {
        let setup = require(&self.setups, id)?;
        if setup.secret != secret {
            return Err(Refusal::Unauthorized);
        }
        let customer = setup.customer.clone();
        let (saved, status) = match (card, setup.status) {
            (None, SetupStatus::RequiresPaymentMethod) => {
                return Err(Refusal::Invalid { name: "payment_method_data", why: "it is missing" });
            }
            (None, SetupStatus::RequiresAction | SetupStatus::Succeeded)
            | (Some(_), SetupStatus::Succeeded) => (setup.card.clone(), SetupStatus::Succeeded),
            (Some(TestCard::Unsaved), _) => {
                return Err(Refusal::Declined { intent: None, why: Decline::Generic });
            }
            (Some(card), SetupStatus::RequiresPaymentMethod | SetupStatus::RequiresAction) => {
                let id = self.next_id("pm")?;
                let saved = SavedCard { id: id.clone(), customer, card, created: now };
                self.cards.insert(id.clone(), saved);
                let status = match card {
                    TestCard::Authenticated => SetupStatus::RequiresAction,
                    TestCard::Pays
                    | TestCard::DeclinedAtFirst
                    | TestCard::Declined
                    | TestCard::RefundFails
                    | TestCard::Disputed
                    | TestCard::Unsaved => SetupStatus::Succeeded,
                };
                (Some(id), status)
            }
        };
        let setup = self.setups.get_mut(id).ok_or(Refusal::Internal)?;
        setup.card = saved;
        setup.status = status;
        Ok(setup)
    }

    /// Creates a payment intent. It charges nothing.
    pub fn create_intent(&mut self, new: NewIntent, now: WallMs) -> Result<&Intent, Refusal> {
        let NewIntent { amount, currency, customer, card, metadata } = new;
        if !(1..=AMOUNT_MAX).contains(&amount) {
            return Err(Refusal::Invalid { name: "amount", why: "out of range" });
        }
        let currency = currency.to_lowercase();
        if currency.len() != 3 || !currency.bytes().all(|letter| letter.is_ascii_lowercase()) {
            return Err(Refusal::Invalid { name: "currency", why: "not three letters" });
        }
        if let Some(customer) = &customer {
            require(&self.customers, customer)?;
        }
        if let Some(card) = &card {
            self.card_of(card, customer.as_deref())?;
        }
        let id = self.next_id("pi")?;
        let status = match card {
            Some(_) => IntentStatus::RequiresConfirmation,
            None => IntentStatus::RequiresPaymentMethod,
        };
        let intent = Intent {
            secret: format!("{id}_secret_{:08x}", !self.tag),
            id: id.clone(),
            amount,
            currency,
            customer,
            card,
            status,
            return_url: None,
            declined: None,
            declines: 0,
            charge: None,
            refunded: 0,
            metadata,
            created: now,
        };
        Ok(self.intents.entry(id).or_insert(intent))
    }

    /// Returns a card, if it belongs to this customer.
    fn card_of(&self, id: &str, customer: Option<&str>) -> Result<&SavedCard, Refusal> {
        let card = require(&self.cards, id)?;
        if card.customer.as_deref() == customer {
            Ok(card)
        } else {
            Err(Refusal::Invalid { name: "payment_method", why: "of another customer" })
        }
    }

    /// Returns an intent that can still succeed.
    fn open(&self, id: &str) -> Result<&Intent, Refusal> {
        let intent = require(&self.intents, id)?;
        if intent.status.is_final() {
            let status = intent.status.as_str();
            return Err(Refusal::State { intent: id.to_owned(), status });
        }
        Ok(intent)
    }

    /// Sets the card of an intent, and adds metadata. Clears the last decline.
    pub fn update_intent(
        &mut self,
        id: &str,
        card: Option<String>,
        metadata: Metadata,
    ) -> Result<&Intent, Refusal> {
        let customer = self.open(id)?.customer.clone();
        if let Some(card) = &card {
            self.card_of(card, customer.as_deref())?;
        }
        let intent = self.intents.get_mut(id).ok_or(Refusal::Internal)?;
        intent.metadata.extend(metadata);
        intent.declined = None;
        if card.is_some() {
            intent.card = card;
            intent.status = IntentStatus::RequiresConfirmation;
        }
        Ok(intent)
    }

    /// Charges the card of an intent. `off_session` says that the cardholder is absent. A declined
    /// card is removed from the intent.
    pub fn confirm(
        &mut self,
        id: &str,
        off_session: bool,
        return_url: Option<String>,
        now: WallMs,
    ) -> Result<&Intent, Refusal> {
        let intent = self.open(id)?;
        if intent.status != IntentStatus::RequiresConfirmation {
            let status = intent.status.as_str();
            return Err(Refusal::State { intent: id.to_owned(), status });
        }
        let first = intent.declines == 0;
        let card = require(&self.cards, intent.card.as_deref().unwrap_or_default())?.card;
        match card {
            TestCard::Pays | TestCard::RefundFails | TestCard::Disputed => self.charge(id, now),
            TestCard::DeclinedAtFirst if first => self.decline(id, Decline::InsufficientFunds),
            TestCard::DeclinedAtFirst => self.charge(id, now),
            TestCard::Declined | TestCard::Unsaved => self.decline(id, Decline::Generic),
            TestCard::Authenticated if off_session => {
                self.decline(id, Decline::AuthenticationRequired)
            }
            TestCard::Authenticated => {
                let intent = self.intents.get_mut(id).ok_or(Refusal::Internal)?;
                intent.status = IntentStatus::RequiresAction;
                intent.return_url = return_url;
                Ok(intent)
            }
        }
    }

    /// Ends an authentication, for an app that knows the secret. If the cardholder succeeded, the
    /// card is charged.
    pub fn authenticate(
        &mut self,
        id: &str,
        secret: &str,
        success: bool,
        now: WallMs,
    ) -> Result<&Intent, Refusal> {
        let intent = require(&self.intents, id)?;
        if intent.secret != secret {
            return Err(Refusal::Unauthorized);
        }
        if intent.status != IntentStatus::RequiresAction {
            let status = intent.status.as_str();
            return Err(Refusal::State { intent: id.to_owned(), status });
        }
        if success { self.charge(id, now) } else { self.decline(id, Decline::AuthenticationFailed) }
    }

    fn charge(&mut self, id: &str, now: WallMs) -> Result<&Intent, Refusal> {
        if self.charged_card(id) == Some(TestCard::Disputed) {
            let status = DisputeStatus::NeedsResponse;
            let dispute =
                Dispute { id: self.next_id("dp")?, intent: id.to_owned(), status, created: now };
            self.disputes.insert(dispute.id.clone(), dispute);
        }
        let charge = Charge { id: self.next_id("ch")?, at: now };
        let intent = self.intents.get_mut(id).ok_or(Refusal::Internal)?;
        self.charges.insert(charge.id.clone(), id.to_owned());
        intent.status = IntentStatus::Succeeded;
        intent.declined = None;
        intent.charge = Some(charge);
        Ok(intent)
    }

    fn decline(&mut self, id: &str, why: Decline) -> Result<&Intent, Refusal> {
        let intent = self.intents.get_mut(id).ok_or(Refusal::Internal)?;
        intent.status = IntentStatus::RequiresPaymentMethod;
        intent.card = None;
        intent.declined = Some(why);
        intent.declines += 1;
        Err(Refusal::Declined { intent: Some(id.to_owned()), why })
    }

    /// Makes sure that an intent can never succeed.
    pub fn cancel(&mut self, id: &str) -> Result<&Intent, Refusal> {
        self.open(id)?;
        let intent = self.intents.get_mut(id).ok_or(Refusal::Internal)?;
        intent.status = IntentStatus::Canceled;
        Ok(intent)
    }

    /// Refunds a charge: an amount, or the rest.
    pub fn refund(
        &mut self,
        intent: &str,
        amount: Option<u64>,
        metadata: Metadata,
        now: WallMs,
    ) -> Result<&Refund, Refusal> {
        let charged = require(&self.intents, intent)?;
        if charged.status != IntentStatus::Succeeded {
            let status = charged.status.as_str();
            return Err(Refusal::State { intent: intent.to_owned(), status });
        }
        let currency = charged.currency.clone();
        let left = charged.amount - charged.refunded;
        let amount = amount.unwrap_or(left);
        if left == 0 {
            return Err(Refusal::Refunded);
        }
        if amount == 0 {
            return Err(Refusal::Invalid { name: "amount", why: "out of range" });
        }
        if amount > left {
            return Err(Refusal::TooLarge { left });
        }
        let id = self.next_id("re")?;
        let charged = self.intents.get_mut(intent).ok_or(Refusal::Internal)?;
        charged.refunded += amount;
        let intent = intent.to_owned();
        if self.fails_refunds(&intent) {
            self.failing.push_back((now.plus_ms(REFUND_FAILS_AFTER_MS), id.clone()));
        }
        let refund = Refund {
            id: id.clone(),
            intent,
            amount,
            currency,
            metadata,
            created: now,
            has_failed: false,
        };
        Ok(self.refunds.entry(id).or_insert(refund))
    }

    /// Returns the card that an intent has charged.
    fn charged_card(&self, intent: &str) -> Option<TestCard> {
        Some(self.cards.get(self.intents.get(intent)?.card.as_ref()?)?.card)
    }

    /// Returns true if the refunds of an intent fail after a while.
    pub(super) fn fails_refunds(&self, intent: &str) -> bool {
        self.charged_card(intent) == Some(TestCard::RefundFails)
    }

    /// Lets the refunds fail whose time has come.
    pub(super) fn advance(&mut self, now: WallMs) {
        while let Some((_, id)) = self.failing.pop_front_if(|(at, _)| *at <= now) {
            let Some(refund) = self.refunds.get_mut(&id) else { continue };
            refund.has_failed = true;
            if let Some(intent) = self.intents.get_mut(&refund.intent) {
                intent.refunded -= refund.amount;
            }
        }
    }

    /// Ends an open dispute.
    pub fn end_dispute(&mut self, id: &str, status: DisputeStatus) -> Result<Dispute, Refusal> {
        if require(&self.disputes, id)?.status != DisputeStatus::NeedsResponse {
            return Err(Refusal::Invalid { name: "dispute", why: "it is closed" });
        }
        let dispute = self.disputes.get_mut(id).ok_or(Refusal::Internal)?;
        dispute.status = status;
        Ok(dispute.clone())
    }

    /// Returns all disputes, newest first.
    pub fn disputes(&self) -> impl Iterator<Item = &Dispute> {
        self.disputes.values().rev()
    }

    /// Returns a setup intent.
    pub fn setup(&self, id: &str) -> Result<&SetupIntent, Refusal> {
        require(&self.setups, id)
    }

    /// Returns a saved card.
    pub fn card(&self, id: &str) -> Result<&SavedCard, Refusal> {
        require(&self.cards, id)
    }

    /// Returns a payment intent.
    pub fn intent(&self, id: &str) -> Result<&Intent, Refusal> {
        require(&self.intents, id)
    }

    /// Returns a refund.
    pub fn refunded(&self, id: &str) -> Result<&Refund, Refusal> {
        require(&self.refunds, id)
    }

    /// Returns all payment intents, newest first.
    pub fn intents(&self) -> impl Iterator<Item = &Intent> {
        self.intents.values().rev()
    }

    /// Returns all charges with their payment intents, newest first.
    pub fn charges(&self) -> impl Iterator<Item = (&Charge, &Intent)> {
        self.charges.values().rev().filter_map(move |intent| {
            let intent = self.intents.get(intent)?;
            Some((intent.charge.as_ref()?, intent))
        })
    }

    /// Returns all refunds, newest first.
    pub fn refunds(&self) -> impl Iterator<Item = &Refund> {
        self.refunds.values().rev()
    }
}
