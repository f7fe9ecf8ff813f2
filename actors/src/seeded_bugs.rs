//! Planted faults: known mistakes that a test build makes on purpose, to prove that the checkers
//! find them. Without the feature `plant`, [`Faults::make`] is always false, and the compiler
//! removes the code behind it.

/// A planted mistake.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// The offer timer frees a driver that has accepted. This is the classic mistake of a lock with
    /// a time limit.
    TtlFreesTaken,
    /// A release frees the driver from any offer, not only from the one that it names.
    ReleaseFreesAll,
    /// A booking refuses a repeated assignment that it has already made.
    AssignAgainRefused,
    /// A repeated accept with the same key is refused as already accepted.
    AcceptAgainRefused,
    /// A booking orders its offers by a hash that differs between replicas.
    HashOrder,
    /// A payment intent is confirmed before its reference is committed. Each try has another
    /// idempotency key, because the same key would return the same intent and hide the mistake.
    ConfirmBeforeCommit,
    /// A refund is repeated without a look-up, with another idempotency key.
    RefundWithoutLookUp,
    /// A repeated release posts the driver's earnings again. The driver's shell proposes it,
    /// although it knows that the driver is free.
    ReleasePostsAgain,
    /// New quotes and bookings have surge although an operator has turned it off.
    SurgeAfterOff,
    /// A new booking gets the current price, whatever its rider was shown.
    QuoteIgnored,
    /// A node counts its copy of an emergency before the sync.
    SosAckBeforeSync,
    /// An agent closes an incident, whatever taps they have seen.
    SosCloseIgnoresTaps,
    /// Only the node that accepted a tap informs others.
    SosNoTakeover,
    /// The cursor of a sink moves although the sink has not answered.
    CursorWithoutAnswer,
    /// If phone and region have different versions of a trip, that of the phone wins.
    PhoneWins,
    /// A trip that a phone brings back too late is refused, but not stored as cancelled.
    RefusalNotStored,
    /// A trip that has ended is under way again if a phone brings it back.
    RestoreRevives,
    /// The notices of each command are sent twice.
    NoticesTwice,
    /// The live map shows a driver in each cell that has not forgotten them yet.
    ViewShowsMoved,
    /// A ride is billed without regard to the time that it took.
    NoTopSpeed,
    /// A driver can be paid out the earnings of a ride as soon as it has ended.
    EarningsNotHeld,
    /// An emergency has only what the phone says, and nothing of the caller's records.
    SosWithoutRecords,
    /// The emergencies of strangers take the places of callers with a token.
    SosOneLimit,
}

/// The planted faults.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Faults(#[cfg(feature = "plant")] Option<Fault>);

impl Faults {
    /// All faults with their names.
    pub const NAMES: &[(&str, Fault)] = &[
        ("ttl-frees-taken", Fault::TtlFreesTaken),
        ("release-frees-all", Fault::ReleaseFreesAll),
        ("assign-again-refused", Fault::AssignAgainRefused),
        ("accept-again-refused", Fault::AcceptAgainRefused),
        ("hash-order", Fault::HashOrder),
        ("confirm-before-commit", Fault::ConfirmBeforeCommit),
        ("refund-without-look-up", Fault::RefundWithoutLookUp),
        ("release-posts-again", Fault::ReleasePostsAgain),
        ("surge-after-off", Fault::SurgeAfterOff),
        ("quote-ignored", Fault::QuoteIgnored),
        ("sos-ack-before-sync", Fault::SosAckBeforeSync),
        ("sos-close-ignores-taps", Fault::SosCloseIgnoresTaps),
        ("sos-no-takeover", Fault::SosNoTakeover),
        ("cursor-without-answer", Fault::CursorWithoutAnswer),
        ("phone-wins", Fault::PhoneWins),
        ("refusal-not-stored", Fault::RefusalNotStored),
        ("restore-revives", Fault::RestoreRevives),
        ("notices-twice", Fault::NoticesTwice),
        ("view-shows-moved", Fault::ViewShowsMoved),
        ("no-top-speed", Fault::NoTopSpeed),
        ("earnings-not-held", Fault::EarningsNotHeld),
        ("sos-without-records", Fault::SosWithoutRecords),
        ("sos-one-limit", Fault::SosOneLimit),
    ];

    /// Returns the fault of that name. `None` if there is none, or if the feature `plant` is off.
    pub fn named(name: &str) -> Option<Self> {
        #[cfg(feature = "plant")]
        {
            let known = Self::NAMES.iter().find(|(known, _)| *known == name);
            known.map(|(_, fault)| Self(Some(*fault)))
        }
        #[cfg(not(feature = "plant"))]
        {
            let _unknown = name;
            None
        }
    }

    /// Returns true if the mistake should be made.
    #[cfg(feature = "plant")]
    pub fn make(self, fault: Fault) -> bool {
        self.0 == Some(fault)
    }
    /// Returns true if the mistake should be made.
    #[cfg(not(feature = "plant"))]
    pub const fn make(self, _: Fault) -> bool {
        false
    }
}
