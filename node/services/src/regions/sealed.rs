//! What regions send each other, sealed with the keys that they share for drivers' phones. So it
//! needs neither tokens nor TLS.

use crate::documents::replication::{VersionStamp, VersionStamps};
use crate::seal_keys::SealKeys;
use api::Regions;
use ledger::replicated::Document;
use proto::record::Booking;
use proto::record::payments::Debit;
use proto::record::phone_backup::BackupKey;
use proto::record::pricing::fare::Currency;
use proto::record::regions::{DormantRides, PersonCopy};
use proto::record::rides::trip::Ended;
use proto::{BookingId, Code, DriverId, RegionId, RiderId, TripId, WallMs, codec};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// How old a request may be, in milliseconds. The clocks of two regions can differ.
const REQUEST_AGE_MAX_MS: u64 = 10 * 60 * 1_000;
/// Maximum number of people in a request.
pub(super) const PEOPLE_PER_REQUEST_MAX: usize = 128;
/// Maximum number of bookings in a request. With its stops and notes, one has a few kilobytes at
/// most.
pub(super) const BOOKINGS_PER_REQUEST_MAX: usize = 32;
/// Maximum number of questions about bills in a request.
pub(super) const BILLS_PER_REQUEST_MAX: usize = 64;

/// The name under which a region's view of moves and fences travels among the documents. No
/// document of this name is ever copied.
const VIEW_NAME: &str = "regions";

fn is_recent(at: WallMs, now: WallMs) -> bool {
    now.since(at).max(at.since(now)) <= REQUEST_AGE_MAX_MS
}

/// A message between regions.
pub(super) trait Message: Serialize + DeserializeOwned {
    /// The associated data, which keeps a message from being decrypted as another type.
    const SEAL_CONTEXT: &'static [u8];

    /// Seals the message. `None` if this region has no seal keys.
    fn seal(&self, keys: &SealKeys) -> Option<Vec<u8>> {
        keys.seal_bytes(Self::SEAL_CONTEXT, &codec::encode(self))
    }
    /// Opens a message. `None` if it was changed, is another one, or its seal key is missing.
    fn open(keys: &SealKeys, sealed: &[u8]) -> Option<Self> {
        codec::decode(&keys.open_bytes(Self::SEAL_CONTEXT, sealed)?).ok()
    }
}

/// A trip under way, as another region is queried about it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TripQuery {
    pub(super) driver: DriverId,
    pub(super) trip: TripId,
    /// The current copy from the driver's phone, still sealed. `None` if there is none.
    pub(super) copy: Option<(BackupKey, Vec<u8>)>,
}

/// What another region knows of a trip, or has tried with its copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum TripResult {
    /// The trip is over there.
    Over {
        /// How it ended.
        ended: Ended,
        /// The region that ended it.
        region: RegionId,
    },
    /// The trip is under way there too.
    UnderWay,
    /// The region could restore the trip.
    Restored,
    /// The region refused the restoration, or could not try it.
    Refused(Code),
    /// The copy does not open there.
    Unreadable,
    /// The region does not know the trip, and got no copy.
    Unknown,
}

/// A question about trips.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TripsRequest {
    /// A random number, which the response repeats.
    pub(super) number: u64,
    pub(super) at: WallMs,
    pub(super) to: RegionId,
    pub(super) trips: Vec<TripQuery>,
    /// Whether each restoration is to pass through the log, as padding.
    pub(super) load: bool,
}

impl TripsRequest {
    /// Returns true if the request is for this region, and new.
    pub(super) fn is_for(&self, own: RegionId, now: WallMs) -> bool {
        self.to == own && is_recent(self.at, now)
    }
}

/// The response, in the order of the request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TripsResponse {
    pub(super) number: u64,
    pub(super) results: Vec<TripResult>,
}

impl Message for TripsRequest {
    const SEAL_CONTEXT: &'static [u8] = b"regions/trips/request";
}

impl Message for TripsResponse {
    const SEAL_CONTEXT: &'static [u8] = b"regions/trips/answer";
}

/// A person on their way to another region.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ExportedPerson {
    /// The name of their tenant. Their id has only its number, which must mean the same there.
    pub(super) tenant: Option<String>,
    pub(super) copy: PersonCopy,
}

/// What a region sends or wants.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Copies {
    /// People to merge, at most [`PEOPLE_PER_REQUEST_MAX`].
    People(Vec<ExportedPerson>),
    /// The documents that the sender has. It wants the newer ones.
    Documents(VersionStamps),
    /// Bookings for later that are leaving the sender, at most [`BOOKINGS_PER_REQUEST_MAX`]. Each
    /// has the name of its tenant, as a person has.
    Bookings(Vec<(Option<String>, Booking)>),
    /// The sender wants the sums of the wallets.
    Wallets,
    /// The rides for later of riders whom the receiver has, at most [`PEOPLE_PER_REQUEST_MAX`].
    /// Needs feature level 4.
    RidesForLater(Vec<(RiderId, DormantRides)>),
    /// At most [`BILLS_PER_REQUEST_MAX`] questions. Needs feature level 4.
    Bills(Vec<BillQuestion>),
}

/// What a region asks about a bill that it cannot finish alone. Needs feature level 4.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum BillQuestion {
    /// The sender has billed a trip that began at the receiver, which must now end it.
    Claim(Ended),
    /// A wallet at the receiver is to pay a bill.
    Debit { rider: RiderId, trip: TripId, minor: u64, currency: Currency },
}

/// The answer to a [`BillQuestion`]. A repeated question gets the same. Needs feature level 4.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum BillAnswer {
    /// The region whose bill stands. `None` for that of the sender.
    BilledIn(Option<RegionId>),
    Debit(Debit),
    /// The sender's bill stands, and the receiver has refunded a fee that this intent had paid.
    FeeRefunded(String),
}

impl Copies {
    /// Returns the request for another region's view.
    pub(super) fn view_request() -> Self {
        Self::Documents([(VIEW_NAME.to_owned(), VersionStamp { at: WallMs(0), body: 0 })].into())
    }

    pub(super) fn is_view_request(&self) -> bool {
        matches!(self, Self::Documents(known) if known.contains_key(VIEW_NAME))
    }
}

/// A request that keeps two regions equal. If it is replayed, it changes nothing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct CopiesRequest {
    /// A random number, which the response repeats.
    pub(super) number: u64,
    pub(super) at: WallMs,
    pub(super) from: RegionId,
    pub(super) to: RegionId,
    pub(super) copies: Copies,
}

impl CopiesRequest {
    /// Returns true if the request is for this region, and new.
    pub(super) fn is_for(&self, own: RegionId, now: WallMs) -> bool {
        self.to == own && is_recent(self.at, now)
    }
}

/// The response. All people of the request are stored by then.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct CopiesResponse {
    pub(super) number: u64,
    /// The id of the cluster that responds.
    pub(super) cluster: u64,
    pub(super) documents: Vec<(String, Document)>,
    /// The bookings of the request that the region has now, or had before.
    pub(super) adopted: Vec<BookingId>,
    /// What riders have in their wallets, in minor units.
    pub(super) wallets: BTreeMap<Currency, i64>,
    /// The answers to [`Copies::Bills`], in its order. One is `None` if its partition did not
    /// respond. Needs feature level 4.
    pub(super) bills: Option<Vec<Option<BillAnswer>>>,
}

impl CopiesResponse {
    pub(super) fn set_view(&mut self, view: &Regions) {
        let (at, body) = (WallMs(0), serde_json::to_vec(view).unwrap_or_default());
        let (by, why) = Default::default();
        let document = Document { version: 0, at, stamp: at, by, why, body };
        self.documents = vec![(VIEW_NAME.to_owned(), document)];
    }

    /// Returns the response to [`Copies::view_request`], or why it has no view.
    pub(super) fn view(&self) -> Result<Regions, String> {
        let found = self.documents.iter().find(|(name, _)| name == VIEW_NAME);
        let (_, document) = found.ok_or("its release is too old for this one; upgrade it")?;
        serde_json::from_slice(&document.body).map_err(|error| error.to_string())
    }
}

impl Message for CopiesRequest {
    const SEAL_CONTEXT: &'static [u8] = b"regions/copies/request";
}

impl Message for CopiesResponse {
    const SEAL_CONTEXT: &'static [u8] = b"regions/copies/response";
}

#[cfg(test)]
mod tests {
    use super::*;
    use forwarding::clock::SystemClock;
    use forwarding::random::SeededRandom;
    use proptest::prelude::*;
    use serde_json::json;
    use std::sync::Arc;

    fn request() -> TripsRequest {
        TripsRequest {
            number: 7,
            at: WallMs(1),
            to: RegionId::FIRST,
            trips: Vec::new(),
            load: false,
        }
    }

    fn keys() -> SealKeys {
        let file = tempfile::NamedTempFile::new().unwrap();
        let key = json!({ "kty": "oct", "kid": "one", "k": "A".repeat(43) });
        std::fs::write(file.path(), json!({ "keys": [key] }).to_string()).unwrap();
        let rng = Arc::new(SeededRandom::from_seed(1));
        let clock = Arc::new(SystemClock::new());
        SealKeys::open(Some(file.path()), "hansom", rng, clock, Arc::default()).unwrap()
    }

    #[test]
    fn a_request_opens_as_a_request_only() {
        let keys = keys();
        let sealed = request().seal(&keys).unwrap();
        assert_eq!(TripsRequest::open(&keys, &sealed), Some(request()));
        assert_eq!(TripsResponse::open(&keys, &sealed), None);
    }

    #[test]
    fn a_request_is_for_one_region_and_some_minutes() {
        let now = |ms| WallMs(1).plus_ms(ms);
        let request = request();
        assert!(request.is_for(RegionId::FIRST, now(REQUEST_AGE_MAX_MS)));
        assert!(!request.is_for(RegionId::FIRST, now(REQUEST_AGE_MAX_MS + 1)));
        assert!(!request.is_for(RegionId::new(2).unwrap(), now(0)));
        let ahead = TripsRequest { at: now(REQUEST_AGE_MAX_MS + 1), ..request };
        assert!(!ahead.is_for(RegionId::FIRST, now(0)), "the other clock is far ahead");
    }

    #[test]
    fn fuzz_requests_between_regions() {
        let keys = keys();
        let sealed = request().seal(&keys).unwrap();
        proptest!(|(bytes in fuzz::corrupted(vec![sealed.clone()]))| {
            prop_assert_eq!(TripsRequest::open(&keys, &bytes).is_some(), bytes == sealed);
        });
    }

    #[test]
    fn messages_keep_their_bytes() {
        use proto::record::TripState;
        use proto::record::logins::Person;
        use samples::frozen::{check, check_one, each_variant};

        let (number, at, from) = (7, WallMs(300), RegionId::FIRST);
        let (to, trip) = (RegionId::new(2).unwrap(), TripId::from_raw(5));
        let key = BackupKey::of(&samples::trip(&samples::nth_offer(1)));
        let copy = Some((key, b"sealed".into()));
        let trips = vec![TripQuery { driver: DriverId::from_raw(4), trip, copy }];
        check_one("node/trips_request.hex", TripsRequest { number, at, to, trips, load: true });
        let ended = Ended::without_bill(trip, TripState::Completed);
        let fates = vec![
            TripResult::Over { ended, region: to },
            TripResult::UnderWay,
            TripResult::Restored,
            TripResult::Refused(Code::Retry),
            TripResult::Unreadable,
            TripResult::Unknown,
        ];
        let response = |(name, fate)| (name, TripsResponse { number, results: vec![fate] });
        check("node/trips_response.hex", each_variant(fates).into_iter().map(response).collect());

        let copy =
            PersonCopy { person: Person::Staff(9), home: None, erasure: None, parts: Vec::new() };
        let rider = RiderId::from_raw(3);
        let copies = vec![
            Copies::People(vec![ExportedPerson { tenant: Some("blue".into()), copy }]),
            Copies::Documents([("policy".into(), VersionStamp { at, body: 8 })].into()),
            Copies::Bookings(vec![(
                None,
                samples::booking(proto::record::BookingState::Scheduled),
            )]),
            Copies::Wallets,
            Copies::RidesForLater(vec![(
                rider,
                DormantRides { cluster: 77, position: 9, sent_at: at, bookings: Vec::new() },
            )]),
            Copies::Bills(vec![
                BillQuestion::Claim(ended),
                BillQuestion::Debit { rider, trip, minor: 642, currency: "EUR".parse().unwrap() },
            ]),
        ];
        let request = |(name, copies)| (name, CopiesRequest { number, at, from, to, copies });
        check("node/copies_request.hex", each_variant(copies).into_iter().map(request).collect());
        let (by, why, body) = ("ann".into(), "rain".into(), b"{}".into());
        let documents =
            vec![("policy".into(), Document { version: 4, at, stamp: at, by, why, body })];
        let (adopted, wallets) =
            (vec![BookingId::from_raw(6)], [("EUR".parse().unwrap(), 5_000)].into());
        let response =
            CopiesResponse { number, cluster: 77, documents, adopted, wallets, bills: None };
        check_one("node/copies_response.hex", response);
        let answers = vec![
            BillAnswer::BilledIn(Some(from)),
            BillAnswer::Debit(Debit::Covered),
            BillAnswer::FeeRefunded("pi_1".into()),
        ];
        check("node/bill_answer.hex", each_variant(answers));
    }
}
