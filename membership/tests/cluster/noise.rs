//! No invalid message makes a member panic, or changes its view.

use crate::net::{Net, address, cluster, ids, until};
use proptest::prelude::*;
use std::time::Duration;

/// Messages from a peer with the key but another build.
fn noise() -> impl Strategy<Value = Vec<Vec<u8>>> {
    let any_bytes = proptest::collection::vec(any::<u8>(), 0..300);
    // chitchat's magic number and version, then a kind of message, then random bytes.
    let nearly =
        (0u8..5, proptest::collection::vec(any::<u8>(), 0..300)).prop_map(|(kind, rest)| {
            let mut bytes = vec![0x53, 0xb0, 0, kind];
            bytes.extend(rest);
            bytes
        });
    proptest::collection::vec(prop_oneof![any_bytes, nearly], 1..20)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn noise_neither_stops_nor_misleads_a_member(noise in noise()) {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()
            .unwrap();
        runtime.block_on(async {
            let net = Net::default();
            let members = cluster(&net, 2).await;
            for bytes in &noise {
                net.throw(address(50), 1, bytes);
            }
            tokio::time::sleep(Duration::from_secs(2)).await;
            assert_eq!(ids(&members[&1].view()), [1, 2]);
            members[&2].stop().await;
            until(&members[&1], |view| ids(view) == [1]).await;
        });
    }
}
