//! Tests of the detour: the link between two nodes is down, and both reach a third node.

use super::*;

#[tokio::test(start_paused = true)]
async fn what_cannot_go_straight_goes_through_a_third_node_once() {
    let one = Dialling::new();
    let (_two, _) = one.router(TWO).await;
    // Node 1 has an address of node 3 where no process listens.
    let astray = SocketAddr::from(([10, 9, 9, 9], 7_100));
    let members = view(ONE, &[(TWO, 1), (THREE, 1)]);
    let mut parts: Vec<Member> = members.members().to_vec();
    parts.iter_mut().filter(|member| member.id == THREE).for_each(|member| member.peer = astray);
    let seen = View::of(ONE, parts);
    let key = (0..).find(|key| seen.cell_owner(*key) == Some(THREE)).unwrap();
    let clock = Arc::clone(&one.clock) as Arc<dyn Clock>;
    let metrics = Arc::new(Metrics::default());
    let membership = Membership::fixed(seen);
    let router = NodeRouter::new(membership, Arc::clone(&one.pool), clock, Arc::clone(&metrics));
    let request = async |route| {
        let envelope = Envelope::seal(route, Subject::Anonymous, 1, 1_000, Bytes::from("x"));
        router.serve(envelope.unwrap()).await
    };
    let nobody = request(Route::Cell(key)).await.result.unwrap_err();
    assert_eq!((nobody.code, nobody.owner), (Code::Retry, Some(THREE)), "node 2 fails as well");

    one.listen(THREE, Arc::new(Echo)).await;
    let response = timeout(LONG, async {
        loop {
            let reply = request(Route::Cell(key)).await;
            match reply.result {
                Ok(_) => return reply,
                Err(_) => sleep(AT_ONCE).await, // node 2 dials again
            }
        }
    });
    let response = response.await.expect("a response through node 2");
    assert_eq!(response.hops, 2);
    assert!(metrics.text().contains("hansom_detours_total 1"), "{}", metrics.text());

    // A request for one specific node never takes a detour.
    let alone = request(Route::Node(THREE)).await.result.unwrap_err();
    assert_eq!(alone.code, Code::BadPeer);
}
