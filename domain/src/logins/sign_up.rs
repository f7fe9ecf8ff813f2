//! Decides which record a person gets who signs up with a phone number.
//!
//! The link in the SMS proves the number, but numbers get new holders, and couples share them. Such
//! a person often knows the name too, so a name alone opens nothing:
//!
//! | the number's record | the person gets |
//! |---|---|
//! | has a ban | the office |
//! | has a card, and they enter the first name and its last four digits | that record |
//! | is a recent caller's, without a login, a card, a wallet or an unpaid bill | that record |
//! | has a card, and they do not say that they are new | another try |
//! | is in use, or has a debt | the office, which can invite them |
//! | is none of these | a new record |

use super::was_invited;
use crate::payments::wallet;
use proto::record::logins::{Generation, Logins};
use proto::record::people::party::is_banned;
use proto::record::{Phone, Rider};
use proto::{BookingId, MonoMs, RiderId, Scope, WallMs};

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;
const FAILED_ATTEMPTS_MAX: usize = 5;

/// For this long after its last use, a number cannot have a new holder: 30 days. In the United
/// States, carriers wait for at least 45 days (47 CFR 52.15).
const RECENT_USE_MS: u64 = 30 * DAY_MS;
/// The first word of a name such as "Caller 0199", which the desk gives to an unknown caller.
const PLACEHOLDER_NAME: &str = "caller";
/// Words that the desk may have put before a name. Anybody could guess them.
const TITLES: [&str; 18] = [
    "mr", "mrs", "ms", "miss", "mx", "dr", "prof", "dra", "sr", "sra", "dona", "shri", "smt",
    "herr", "frau", "mme", "mlle", "sig",
];

/// What a person says about themselves.
#[derive(Clone, Copy)]
pub struct Answers<'a> {
    pub name: &'a str,
    pub card_last4: Option<&'a str>,
    /// True if they say that no earlier record with their number is theirs.
    pub is_new: bool,
}

/// The outcome of a sign-up.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Choice {
    /// The person has identified themselves as this rider.
    Open(RiderId),
    /// The number's holder books by phone as this rider. The record gets the name that they
    /// entered, which identifies them from now on.
    OpenCaller(RiderId),
    /// The person gets a new record, and the previous holders of the number lose it.
    Register {
        previous_holders: Vec<RiderId>,
    },
    /// The name fits a rider with a saved card.
    AskForDigits,
    WrongDigits,
    /// A rider with a saved card has another name.
    WrongName,
    /// Another record would get around a ban or a debt, or take the number from an active rider.
    ReferToOffice,
}

/// The failed sign-ups of the last day at one node, the oldest first. Each number in it has needed
/// an SMS, so the budget for those bounds its length.
#[derive(Debug, Default)]
pub struct FailedAttempts(Vec<(MonoMs, Scope, Phone)>);

impl FailedAttempts {
    /// Counts a choice that rules out a guess. After five of those for a number at one tenant,
    /// it replaces every choice, so that a right guess looks like a wrong one.
    pub fn limit(&mut self, scope: Scope, number: &Phone, choice: Choice, now: MonoMs) -> Choice {
        self.0.retain(|(at, ..)| now.since(*at) < DAY_MS);
        let failed = self.0.iter().filter(|(_, tenant, it)| (*tenant, it) == (scope, number));
        if failed.count() >= FAILED_ATTEMPTS_MAX {
            return Choice::ReferToOffice;
        }
        if matches!(choice, Choice::WrongDigits | Choice::WrongName | Choice::ReferToOffice) {
            self.0.push((now, scope, number.clone()));
        }
        choice
    }
}

/// Decides a sign-up. `known` has all riders with the person's number.
pub fn choose_rider(known: &[(Rider, Logins)], answers: Answers<'_>, now: WallMs) -> Choice {
    let all = known.iter().map(|(rider, logins)| Record { rider, logins });
    let is_barred =
        |it: Record<'_>| is_banned(it.rider.ban.as_ref(), now) || !it.is_private() && it.has_debt();
    if all.clone().any(is_barred) {
        return Choice::ReferToOffice;
    }
    // A number can have several records. One with unpaid bills comes first, then the latest trip.
    let mut records: Vec<Record<'_>> = all.filter(Record::is_private).collect();
    records.sort_by_key(|it| std::cmp::Reverse((it.has_debt(), it.last_ride())));
    let open = |record: &Record<'_>, choice: fn(RiderId) -> Choice| {
        let escapes_debt = !record.has_debt() && records.iter().any(Record::has_debt);
        if escapes_debt { Choice::ReferToOffice } else { choice(record.rider.id) }
    };

    let openable = records.iter().filter(|it| !it.needs_invitation());
    let mut with_card = openable.clone().filter(|it| !answers.is_new && it.last4().is_some());
    let mut namesakes = with_card.clone().filter(|it| it.has_name(answers.name)).peekable();
    if namesakes.peek().is_some() {
        let given = answers.card_last4;
        match namesakes.find(|it| given.is_some() && it.last4() == given) {
            Some(owner) => return open(owner, Choice::Open),
            None if given.is_some() => return Choice::WrongDigits,
            None => return Choice::AskForDigits,
        }
    }
    if let Some(caller) = openable.into_iter().find(|it| it.is_recent_caller(now)) {
        open(caller, Choice::OpenCaller)
    } else if with_card.next().is_some() {
        Choice::WrongName
    } else if records.iter().any(|it| it.is_in_use(now)) {
        Choice::ReferToOffice
    } else {
        Choice::Register { previous_holders: records.iter().map(|it| it.rider.id).collect() }
    }
}

/// The words of a name, in Latin lower case and without titles and initials.
struct Name {
    words: Vec<String>,
    has_title: bool,
}

impl Name {
    fn parse(name: &str) -> Self {
        let folded = name.split(|c: char| c.is_whitespace() || c == '-').map(|word| {
            let latin = deunicode::deunicode_with_tofu(word, "").to_ascii_lowercase();
            latin.replace(|c: char| !c.is_ascii_alphanumeric(), "")
        });
        let (titles, words): (Vec<_>, _) =
            folded.filter(|word| word.len() > 1).partition(|word| TITLES.contains(&word.as_str()));
        Self { words, has_title: !titles.is_empty() }
    }

    /// Compares a stored name with an entered one. Their words may be in any order. A stored name
    /// such as "Mrs Bevan" has only a surname, so it matches every name that ends with that.
    fn matches(mut self, mut entered: Self) -> bool {
        let is_surname = self.has_title && self.words.len() == 1;
        if is_surname && self.words.last() == entered.words.last()
            || self.words.concat() == entered.words.concat()
        {
            return true;
        }
        self.words.sort();
        entered.words.sort();
        self.words == entered.words
    }
}

#[derive(Clone, Copy)]
struct Record<'a> {
    rider: &'a Rider,
    logins: &'a Logins,
}

impl Record<'_> {
    /// Returns false for a business account, and for a rider who signs in with an identity
    /// provider. A sign-up leaves those alone, so that their owners can also ride privately.
    fn is_private(&self) -> bool {
        !self.rider.profile.account && self.rider.external_id.is_none()
    }

    /// Returns true if the number proves nothing: the phone was stolen, or a member of staff has
    /// entered the number, which may be their own.
    fn needs_invitation(&self) -> bool {
        self.logins.generation > Generation::default() || self.logins.phone_changed_at.is_some()
    }

    /// Returns true if an entered name, or its first word, is this rider's.
    fn has_name(&self, entered: &str) -> bool {
        let (stored, entered) = (Name::parse(&self.rider.name), Name::parse(entered));
        let Some(first) = stored.words.first().filter(|first| *first != PLACEHOLDER_NAME) else {
            return false;
        };
        Some(first) == entered.words.first() || stored.matches(entered)
    }

    fn last4(&self) -> Option<&str> {
        self.rider.card.as_ref().map(|card| card.last4.as_str())
    }

    fn has_debt(&self) -> bool {
        !self.rider.unpaid.is_empty() || wallet::has_debt(&self.rider.wallet)
    }

    fn has_wallet(&self) -> bool {
        !self.rider.wallet.balances.is_empty()
    }

    fn last_ride(&self) -> Option<WallMs> {
        self.rider.last_trip.map(|last| last.trip.created_at())
    }

    fn was_used_recently(&self, now: WallMs) -> bool {
        let last_booking = self.rider.bookings().map(BookingId::created_at).max();
        let last_sign_in = self.logins.devices.iter().map(|device| device.signed_in_at).max();
        let uses = [self.last_ride(), last_booking, last_sign_in, self.logins.sign_up_link_at];
        uses.into_iter().flatten().any(|at| now.since(at) <= RECENT_USE_MS)
    }

    /// Returns true if the rider's bookings come by phone, which shows that the number is still
    /// theirs. A ride that was booked in the app shows nothing about the number.
    fn is_recent_caller(&self, now: WallMs) -> bool {
        !was_invited(self.logins)
            && self.rider.card.is_none()
            && !self.has_wallet()
            // A bill would show its ride.
            && self.rider.unpaid.is_empty()
            && self.was_used_recently(now)
    }

    fn is_in_use(&self, now: WallMs) -> bool {
        self.rider.bookings().next().is_some()
            || self.has_debt()
            || self.has_wallet()
            || self.was_used_recently(now)
    }
}
