//! Tests what gateways need: they send the requests of many people, and run for months.

use super::*;
use proto::ids::BookingId;

#[tokio::test]
async fn a_gateway_reads_and_follows_a_booking_for_its_rider() {
    let nodes = Nodes::start(1, |_, what| {
        if what.ends_with("/stream") {
            return problem(403, json!({ "code": "FORBIDDEN" }));
        }
        ok(json!({}))
    })
    .await;
    let client = client_of(nodes.addresses.clone(), &Arc::default());
    let ada = RiderId::of_name("ada");
    let booking = BookingId::generate(ada.slot(), WallMs(1), 1);
    client.booking(booking).by(Party::Rider(ada)).read_as::<Value>().await.unwrap();
    let refused = client.follow(booking, None).by(ada).next().await.unwrap_err();
    assert!(refused.is(Code::Forbidden), "{refused}");
    let riders: Vec<String> = nodes.heard().into_iter().map(|heard| heard.rider).collect();
    assert_eq!(riders, [ada.to_string(), ada.to_string()]);
}

#[tokio::test]
async fn a_new_token_counts_for_all_clones() {
    let nodes = Nodes::start(1, |_, _| ok(rider("ada"))).await;
    let token = Some(Token::new("first").unwrap());
    let config = Config { token, ..Config::new(nodes.addresses.clone(), 7) };
    let client = Client::new(config, Arc::new(ManualClock::default())).unwrap();
    let clone = client.clone();
    clone.register_rider("ada").await.unwrap();
    client.set_token(Token::new("second").unwrap());
    clone.register_rider("ada").await.unwrap();
    let tokens: Vec<String> = nodes.heard().into_iter().map(|heard| heard.token).collect();
    assert_eq!(tokens, ["Bearer first", "Bearer second"]);
}
