//! Tests that a client survives responses that are almost valid.

use api::{Booking, Cluster, Driver, Trip};
use proptest::prelude::*;

fn responses() -> Vec<Vec<u8>> {
    let seeds = [
        r#"{"booking_id":"b","status":"PENDING","driver_id":null,"trip_id":null,"offers":[]}"#,
        r#"{"trip_id":"t","booking_id":"b","transitions":[{"to":"IN_PROGRESS","at_ms":18446744073709551615}]}"#,
        r#"{"cluster":"c","node":"n1","ready":true,"members":[{"node":"n1","generation":1,"groups":[0]}]}"#,
    ];
    seeds.map(|text| text.as_bytes().to_vec()).into()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: ProptestConfig::default().cases.max(2_000), ..ProptestConfig::default() })]
    #[test]
    fn fuzz_the_responses_that_a_client_reads(bytes in fuzz::corrupted(responses())) {
        let _read = serde_json::from_slice::<Booking>(&bytes);
        let _read = serde_json::from_slice::<Trip>(&bytes);
        let _read = serde_json::from_slice::<Driver>(&bytes);
        let _read = serde_json::from_slice::<Cluster>(&bytes);
    }
}
