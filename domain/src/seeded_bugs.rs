//! Seeded bugs: known bugs that a test build makes on purpose, to prove that the checkers
//! find them. Without the feature `seeded-bugs`, [`SeededBugs::has`] is always false, and the
//! compiler removes the code behind it.

/// A seeded bug.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SeededBug {
    /// The offer timer frees a driver that has accepted. This is the classic bug of a lock with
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
    /// idempotency key, because the same key would return the same intent and hide the bug.
    ConfirmBeforeCommit,
    /// A refund is repeated without a look-up, with another idempotency key.
    RefundWithoutLookUp,
    /// A repeated release posts the driver's earnings again. The driver's actor proposes it,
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
    /// The cursor of a sink moves although the sink has not responded.
    CursorWithoutResponse,
    /// If phone and region have different versions of a trip, that of the phone wins.
    PhoneWins,
    /// A trip that a phone brings back too late is refused, but not stored as cancelled.
    RefusalNotStored,
    /// A trip that has ended is under way again if a phone brings it back.
    RestoreRevives,
    /// The notifications of each command are sent twice.
    NotificationsTwice,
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
    /// A search counts each booking as one seat, and the driver takes what it finds.
    HoldIgnoresRoom,
    /// A next ride can begin while the trip before it is under way.
    NextStartsEarly,
    /// A private ride is searched, offered and held like a shared one.
    PrivateRideShared,
    /// One in four bookings gets no row in the daybook.
    DaybookDropsRow,
    /// A friend who pays their share again is debited again.
    SharePaidAgain,
    /// The reach of a shortage applies everywhere, so a booking expires beside an idle car.
    ShortPickupCap,
    /// A cell has one owner, which gossip alone chooses, even if that node cannot respond in time.
    RingTrustsGossip,
    /// A trip's actor panics after the trip has ended. Supervision hides this from clients.
    TripActorPanics,
    /// A step of a trip counts from its arrival, however long ago the driver took it.
    StepAgeIgnored,
    /// Each bill is charged at once, whatever its total.
    BillNotChecked,
    /// Each bill has its payer's whole daily allowance.
    AllowanceNotCounted,
    /// A region that returns after a takeover acts on the rides that it remembers.
    FenceIgnored,
    /// One applied command in 32 wakes no actor.
    LostWake,
    /// A cancellation does not reach a trip's actor that is running, so the driver stays reserved
    /// until that actor has been idle.
    CancelBypassesActor,
    /// An emergency does not name a car whose trip was cancelled.
    SosForgetsLostCars,
    /// The second car earns a no-show fee, although the rider may be in the first.
    AboardPaysNoShow,
    /// A refund leaves the tax as it was billed.
    RefundKeepsTax,
    /// A region keeps its bill for a trip that the first region has billed too.
    BilledInBothRegions,
}

/// The seeded bugs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SeededBugs(#[cfg(feature = "seeded-bugs")] Option<SeededBug>);

impl SeededBugs {
    /// All faults with their names.
    pub const NAMES: &[(&str, SeededBug)] = &[
        ("ttl-frees-taken", SeededBug::TtlFreesTaken),
        ("release-frees-all", SeededBug::ReleaseFreesAll),
        ("assign-again-refused", SeededBug::AssignAgainRefused),
        ("accept-again-refused", SeededBug::AcceptAgainRefused),
        ("hash-order", SeededBug::HashOrder),
        ("confirm-before-commit", SeededBug::ConfirmBeforeCommit),
        ("refund-without-look-up", SeededBug::RefundWithoutLookUp),
        ("release-posts-again", SeededBug::ReleasePostsAgain),
        ("surge-after-off", SeededBug::SurgeAfterOff),
        ("quote-ignored", SeededBug::QuoteIgnored),
        ("sos-ack-before-sync", SeededBug::SosAckBeforeSync),
        ("sos-close-ignores-taps", SeededBug::SosCloseIgnoresTaps),
        ("sos-no-takeover", SeededBug::SosNoTakeover),
        ("cursor-without-response", SeededBug::CursorWithoutResponse),
        ("phone-wins", SeededBug::PhoneWins),
        ("refusal-not-stored", SeededBug::RefusalNotStored),
        ("restore-revives", SeededBug::RestoreRevives),
        ("notifications-twice", SeededBug::NotificationsTwice),
        ("view-shows-moved", SeededBug::ViewShowsMoved),
        ("no-top-speed", SeededBug::NoTopSpeed),
        ("earnings-not-held", SeededBug::EarningsNotHeld),
        ("sos-without-records", SeededBug::SosWithoutRecords),
        ("sos-one-limit", SeededBug::SosOneLimit),
        ("hold-ignores-room", SeededBug::HoldIgnoresRoom),
        ("next-starts-early", SeededBug::NextStartsEarly),
        ("private-ride-shared", SeededBug::PrivateRideShared),
        ("daybook-drops-row", SeededBug::DaybookDropsRow),
        ("share-paid-again", SeededBug::SharePaidAgain),
        ("short-pickup-cap", SeededBug::ShortPickupCap),
        ("ring-trusts-gossip", SeededBug::RingTrustsGossip),
        ("trip-actor-panics", SeededBug::TripActorPanics),
        ("step-age-ignored", SeededBug::StepAgeIgnored),
        ("bill-not-checked", SeededBug::BillNotChecked),
        ("allowance-not-counted", SeededBug::AllowanceNotCounted),
        ("refund-keeps-tax", SeededBug::RefundKeepsTax),
        ("billed-in-both-regions", SeededBug::BilledInBothRegions),
        ("fence-ignored", SeededBug::FenceIgnored),
        ("lost-wake", SeededBug::LostWake),
        ("cancel-bypasses-actor", SeededBug::CancelBypassesActor),
        ("sos-forgets-lost-cars", SeededBug::SosForgetsLostCars),
        ("aboard-pays-no-show", SeededBug::AboardPaysNoShow),
    ];

    /// Returns the fault of that name. `None` if there is none, or if the feature `seeded-bugs` is
    /// off.
    pub fn named(name: &str) -> Option<Self> {
        #[cfg(feature = "seeded-bugs")]
        {
            let known = Self::NAMES.iter().find(|(known, _)| *known == name);
            known.map(|(_, bug)| Self(Some(*bug)))
        }
        #[cfg(not(feature = "seeded-bugs"))]
        {
            let _unknown = name;
            None
        }
    }

    /// Returns true if the bug should be made.
    #[cfg(feature = "seeded-bugs")]
    pub fn has(self, bug: SeededBug) -> bool {
        self.0 == Some(bug)
    }
    /// Returns true if the bug should be made.
    #[cfg(not(feature = "seeded-bugs"))]
    pub const fn has(self, _: SeededBug) -> bool {
        false
    }
}
