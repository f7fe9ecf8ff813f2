//! Tests every decoder of this crate that clients, peers or damaged disks can reach. The input is
//! almost valid. A decoder must refuse it, or return a value that is equal after encoding and
//! decoding it again. The seeds are the frozen bytes under `proto/fixtures`.
//!
//! `PROPTEST_CASES=1000000 cargo test --release fuzz` runs longer.
#![expect(clippy::unwrap_used, reason = "helpers of a test may panic")]

use fuzz::corrupted;
use proptest::prelude::*;
use proptest::test_runner::TestRunner;
use proto::edge::FrameBuffer;
use proto::envelope::{Envelope, ResponseEnvelope};
use proto::record::admin::map;
use proto::record::command::{Outcome, Proposal, StoredResponse};
use proto::record::events::event::Event;
use proto::record::matching::explain::Explanation;
use proto::record::positions::pings::PingBatch;
use proto::record::rides::driver::DriverAvailability;
use proto::record::sos::incident;
use proto::record::{self, Key};
use proto::rpc::{Followed, Found, Push, Request};
use proto::{BookingId, DriverId, OfferId, RiderId, TripId, codec};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::Debug;
use std::path::Path;
use std::str::FromStr;

/// The number of cases without `PROPTEST_CASES`. All of them take about a second.
const CASES: u32 = 2_000;

fn config() -> ProptestConfig {
    match std::env::var("PROPTEST_CASES") {
        Ok(_) => ProptestConfig::default(),
        Err(_) => ProptestConfig::with_cases(CASES),
    }
}

/// Returns the frozen bytes of a file.
fn frozen(file: &str) -> Vec<Vec<u8>> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures").join(file);
    let text = std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{file}: {error}"));
    let hex = text.lines().filter_map(|line| line.split_whitespace().last());
    let byte = |text: &str, at: usize| u8::from_str_radix(&text[at..at + 2], 16).unwrap();
    hex.map(|text| (0..text.len()).step_by(2).map(|at| byte(text, at)).collect()).collect()
}

fn each(seeds: Vec<Vec<u8>>, read: impl Fn(&[u8])) {
    let mut runner = TestRunner::new(config());
    runner
        .run(&corrupted(seeds), |bytes| {
            read(&bytes);
            Ok(())
        })
        .unwrap();
}

/// Tests a type that uses the codec.
fn coded<T: Serialize + DeserializeOwned + PartialEq + Debug>(file: &str) {
    each(frozen(file), |bytes| {
        if let Ok(value) = codec::decode::<T>(bytes) {
            assert_eq!(codec::decode::<T>(&codec::encode(&value)).as_ref(), Ok(&value), "{file}");
        }
    });
}

#[test]
fn fuzz_what_is_stored() {
    coded::<record::Booking>("booking.hex");
    coded::<record::Driver>("driver.hex");
    coded::<record::Rider>("rider.hex");
    coded::<record::Trip>("trip.hex");
    coded::<Proposal>("proposal.hex");
    coded::<Outcome>("outcome.hex");
    coded::<Event>("event.hex");
    coded::<StoredResponse>("stored_response.hex");
    coded::<incident::Entry>("incident_entry.hex");
    coded::<incident::EntryKind>("incident_entry_kind.hex");
    coded::<incident::Incident>("incident.hex");
    each(frozen("key_as_stored.hex"), |bytes| {
        if let Ok(key) = Key::from_bytes(bytes) {
            assert_eq!(Key::from_bytes(&key.to_bytes()), Ok(key));
        }
    });
}

#[test]
fn fuzz_what_travels_between_nodes() {
    coded::<Request>("request.hex");
    coded::<Found>("found.hex");
    coded::<Followed>("followed.hex");
    coded::<Push>("push.hex");
    coded::<DriverAvailability>("availability.hex");
    coded::<Explanation>("explanation.hex");
    coded::<map::MapView>("map_view.hex");
    each(frozen("envelope.hex"), |bytes| {
        if let Ok(envelope) = codec::plain::decode::<Envelope>(bytes) {
            let _checked = envelope.open().map(|payload| codec::decode::<Request>(payload));
        }
    });
    each(frozen("reply.hex"), |bytes| {
        if let Ok(reply) = codec::plain::decode::<ResponseEnvelope>(bytes) {
            let _checked = reply.open();
        }
    });
    each(frozen("ping.hex"), |bytes| {
        if let Ok(batch) = codec::decode::<PingBatch>(bytes) {
            assert_eq!(batch.iter().count(), batch.len());
        }
    });
}

#[test]
fn fuzz_frames_of_gateways() {
    each(vec![vec![0; 64]], |bytes| {
        let mut intake = FrameBuffer::up_to(64);
        for piece in bytes.chunks(7) {
            let room = intake.room();
            let length = room.len().min(piece.len());
            room[..length].copy_from_slice(&piece[..length]);
            intake.filled(length);
            while let Ok(Some(_)) = intake.take() {}
        }
    });
}

fn id<T: FromStr + ToString + PartialEq + Debug>(text: &str)
where
    T::Err: Debug,
{
    if let Ok(id) = text.parse::<T>() {
        assert_eq!(id.to_string().parse::<T>().unwrap(), id);
    }
}

#[test]
fn fuzz_ids() {
    let seeds = [
        BookingId::from_str("bk_0000000000000000000000000").map(|id| id.to_string()).ok(),
        Some(DriverId::of_name("dee").to_string()),
        Some(RiderId::of_name("ada").to_string()),
        Some(BookingId::generate(proto::Slot(5), proto::WallMs(7), 9).to_string()),
        Some(TripId::generate(proto::Slot(5), proto::WallMs(7), 9).to_string()),
        Some(OfferId::generate(proto::Slot(5), proto::WallMs(7), 9).to_string()),
    ];
    let seeds = seeds.into_iter().flatten().map(String::into_bytes).collect();
    each(seeds, |bytes| {
        let text = String::from_utf8_lossy(bytes);
        id::<BookingId>(&text);
        id::<DriverId>(&text);
        id::<RiderId>(&text);
        id::<TripId>(&text);
        id::<OfferId>(&text);
    });
}
