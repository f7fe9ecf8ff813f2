//! Tests of the detour: the link between two nodes is down, and both reach a third node.

use super::*;

#[tokio::test(start_paused = true)]
async fn a_broken_link_is_bypassed_through_one_relay() {
    let one = DiallingNode::new();
    let (_two, _) = one.router(TWO).await;
    // Node 1 has an address of node 3 where no process listens.
    let astray = SocketAddr::from(([10, 9, 9, 9], 7_100));
    let members = view(ONE, &[(TWO, 1), (THREE, 1)]);
    let mut parts: Vec<Member> = members.members().to_vec();
    parts.iter_mut().filter(|member| member.id == THREE).for_each(|member| member.peer = astray);
    let seen = View::of(ONE, parts);
    let key = (0..).find(|key| seen.cell_owner(*key) == Some(THREE)).unwrap();
    let clock = Arc::clone(&one.clock) as Arc<dyn Clock>;
    let metrics = Arc::new(ForwardingMetrics::default());
    let membership = Membership::fixed(seen);
    let router = NodeRouter::new(membership, Arc::clone(&one.pool), clock, Arc::clone(&metrics));
    let request = async |route| {
        let envelope = Envelope::seal(route, Subject::Anonymous, 1, 1_000, Bytes::from("x"));
        router.serve(envelope.unwrap()).await
    };
    let nobody = request(Route::Cell(key)).await.result.unwrap_err();
    assert_eq!((nobody.code, nobody.owner), (Code::Retry, Some(THREE)), "node 2 fails as well");

    one.listen(THREE, Arc::new(Echo)).await;
    let response = timeout(LONG_WAIT, async {
        loop {
            let reply = request(Route::Cell(key)).await;
            match reply.result {
                Ok(_) => return reply,
                Err(_) => sleep(SHORT_WAIT).await, // node 2 dials again
            }
        }
    });
    let response = response.await.expect("a response through node 2");
    assert_eq!(response.hops, 2);
    assert_eq!(metrics.detours.get(), 1);

    let for_one_node = request(Route::Node(THREE)).await;
    assert_eq!((for_one_node.result, for_one_node.hops), (Ok("x".into()), 2));
}

/// Returns the router of node 1, which has this view.
fn router_with(one: &DiallingNode, view: View) -> Arc<NodeRouter> {
    NodeRouter::new(Membership::fixed(view), one.pool.clone(), one.clock.clone(), Arc::default())
}

#[tokio::test(start_paused = true)]
async fn a_link_that_fails_its_health_checks_is_not_tried_first() {
    let one = DiallingNode::new();
    let (_two, _) = one.router(TWO).await;
    one.listen(THREE, Arc::new(Echo)).await;
    let mut members = view(ONE, &[(TWO, 1), (THREE, 1)]).members().to_vec();
    members[2].unreachable.insert(ONE);
    let envelope = Envelope::seal(Route::Node(THREE), Subject::Anonymous, 1, 200, "x".into());
    let reply = router_with(&one, View::of(ONE, members)).serve(envelope.unwrap()).await;
    assert_eq!((reply.result, reply.hops), (Ok("x".into()), 2));
}

#[tokio::test(start_paused = true)]
async fn a_request_is_repeated_while_its_owner_starts_and_the_refusal_names_the_owner() {
    let one = DiallingNode::new();
    let (_two, at_two) = one.router(TWO).await;
    let views = [view(ONE, &[(TWO, 1)]), view(TWO, &[(THREE, 1)])];
    let ring_key =
        (0..).find(|key| views.iter().all(|it| it.cell_owner(*key) == Some(TWO))).unwrap();
    let router = router_with(&one, views[0].clone());
    let request = proto::rpc::UpdateAvailability {
        ring_key,
        availability: samples::driver(proto::DriverId::from_raw(7), "Rui").availability(),
    };
    let deadline_passes = async {
        sleep(Duration::from_millis(120)).await;
        one.clock.advance_ms(1_000);
    };
    let (served, ()) =
        tokio::join!(router.send(request, router.internal_context(1_000)), deadline_passes);
    assert_eq!(served.result.unwrap_err().detail, "the owner n2 is starting or stopping");
    assert!(text(&at_two).contains("outcome=\"NOT_READY\"} 4"), "{}", text(&at_two));
}
