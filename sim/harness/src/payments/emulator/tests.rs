//! Requests as nodes and apps send them, with each fault, and properties of any order of requests.

use super::*;
use crate::payments::account::IntentStatus;
use crate::payments::card::TestCard;
use proptest::prelude::*;

/// An emulator with a clock.
struct Fixture {
    emulator: Emulator,
    now: WallMs,
}

impl Fixture {
    fn new() -> Self {
        Self { emulator: Emulator::new(1, WallMs(1_000)), now: WallMs(1_000) }
    }

    fn send(&mut self, method: &str, path: &str, form: &str, key: Option<&str>) -> Handled {
        let request = Request {
            method: method.to_owned(),
            path: format!("/v1/{path}"),
            form: form.to_owned(),
            idempotency_key: key.map(str::to_owned),
            api_key: Some(self.emulator.keys().secret.clone()),
        };
        self.now = self.now.plus_ms(1);
        self.emulator.handle(&request, self.now)
    }

    fn request(&mut self, method: &str, path: &str, form: &str) -> (u16, Value) {
        status_and_body(&self.send(method, path, form, None))
    }

    fn post(&mut self, path: &str, form: &str) -> Value {
        let (status, body) = self.request("POST", path, form);
        assert_eq!(status, 200, "{path} {form}: {body}");
        body
    }

    /// A request of an app.
    fn app_request(&mut self, path: &str, form: &str) -> (u16, Value) {
        let path = format!("/v1/{path}");
        let form = form.to_owned();
        let request = Request { method: "POST".into(), path, form, ..Request::default() };
        status_and_body(&self.emulator.handle(&request, self.now))
    }

    /// Saves a card. Returns the customer and the card.
    fn save_card(&mut self, card: TestCard) -> (String, String) {
        let customer = text(&self.post("customers", "metadata[rider]=rdr_1"), "id");
        let setup = self.post("setup_intents", &format!("customer={customer}"));
        let id = text(&setup, "id");
        let secret = text(&setup, "client_secret");
        let confirm = format!("setup_intents/{id}/confirm");
        let number = card.number();
        let card = format!("client_secret={secret}&payment_method_data[card][number]={number}");
        let (status, saved) = self.app_request(&confirm, &card);
        assert_eq!(status, 200, "{saved}");
        if saved["status"] == "requires_action" {
            self.app_request(&confirm, &format!("client_secret={secret}"));
        }
        let (_, setup) =
            self.request("GET", &format!("setup_intents/{id}"), "expand[]=payment_method");
        assert_eq!(setup["status"], "succeeded");
        assert_eq!(setup["payment_method"]["card"]["last4"], number[12..]);
        (customer, text(&setup["payment_method"], "id"))
    }

    /// Creates an intent over 1186 for this card.
    fn intent(&mut self, (customer, card): &(String, String)) -> String {
        let form = format!(
            "amount=1186&currency=EUR&customer={customer}&payment_method={card}&metadata[payment]=pay_1"
        );
        text(&self.post("payment_intents", &form), "id")
    }
}

fn status_and_body(handled: &Handled) -> (u16, Value) {
    match &handled.reply {
        HttpOutcome::Response { status, body, .. } => {
            (*status, serde_json::from_str(body).unwrap())
        }
        other @ (HttpOutcome::Closed | HttpOutcome::Silence) => panic!("no response: {other:?}"),
    }
}

fn text(value: &Value, name: &str) -> String {
    value[name].as_str().unwrap_or_else(|| panic!("no {name} in {value}")).to_owned()
}

#[test]
fn a_saved_card_is_charged_once_and_refunded_to_the_last_cent() {
    let mut desk = Fixture::new();
    let card = desk.save_card(TestCard::Pays);
    let id = desk.intent(&card);
    let paid = desk.post(&format!("payment_intents/{id}/confirm"), "off_session=true");
    assert_eq!((&paid["status"], &paid["amount_received"]), (&json!("succeeded"), &json!(1186)));
    assert_eq!(paid["metadata"]["payment"], "pay_1");
    for again in ["confirm", "cancel"] {
        let (status, refused) = desk.request("POST", &format!("payment_intents/{id}/{again}"), "");
        assert_eq!((status, &refused["error"]["payment_intent"]["status"]), (400, &paid["status"]));
        assert_eq!(refused["error"]["code"], "payment_intent_unexpected_state");
    }
    let refund = format!("payment_intent={id}&amount=1000&metadata[refund]=1");
    assert_eq!(desk.post("refunds", &refund)["status"], "succeeded");
    assert_eq!(desk.request("POST", "refunds", &refund).0, 400, "more than the rest");
    assert_eq!(desk.post("refunds", &format!("payment_intent={id}"))["amount"], 186);
    let (_, none) = desk.request("POST", "refunds", &refund);
    assert_eq!(none["error"]["code"], "charge_already_refunded");
    let (_, refunds) = desk.request("GET", "refunds", &format!("payment_intent={id}&limit=1"));
    assert_eq!((&refunds["data"][0]["amount"], &refunds["has_more"]), (&json!(186), &json!(true)));
}

#[test]
fn a_declined_card_pays_at_the_second_attempt() {
    let mut desk = Fixture::new();
    let card = desk.save_card(TestCard::DeclinedAtFirst);
    let id = desk.intent(&card);
    let confirm = format!("payment_intents/{id}/confirm");
    let (status, declined) = desk.request("POST", &confirm, "off_session=true");
    assert_eq!((status, &declined["error"]["code"]), (402, &json!("card_declined")));
    let intent = &declined["error"]["payment_intent"];
    assert_eq!(intent["status"], "requires_payment_method");
    assert_eq!(intent["last_payment_error"]["decline_code"], "insufficient_funds");
    assert_eq!(desk.request("POST", &confirm, "").0, 400, "it has no card any more");
    let updated =
        desk.post(&format!("payment_intents/{id}"), &format!("payment_method={}", card.1));
    assert_eq!(updated["last_payment_error"], Value::Null);
    assert_eq!(desk.post(&confirm, "")["status"], "succeeded");
}

#[test]
fn who_must_authenticate_does_so_in_the_app() {
    let mut desk = Fixture::new();
    let card = desk.save_card(TestCard::Authenticated);
    let id = desk.intent(&card);
    let confirm = format!("payment_intents/{id}/confirm");
    let (status, absent) = desk.request("POST", &confirm, "off_session=true");
    assert_eq!((status, &absent["error"]["code"]), (402, &json!("authentication_required")));
    desk.post(&format!("payment_intents/{id}"), &format!("payment_method={}", card.1));
    let requested = desk.post(&confirm, "");
    assert_eq!(requested["status"], "requires_action");
    let authenticate = format!("payment_intents/{id}/_authenticate");
    assert_eq!(desk.app_request(&authenticate, "client_secret=wrong&success=true").0, 401);
    let secret = text(&requested, "client_secret");
    let (_, paid) =
        desk.app_request(&authenticate, &format!("client_secret={secret}&success=true"));
    assert_eq!(paid["status"], "succeeded");
}

#[test]
fn a_card_that_cannot_be_saved_and_a_wrong_key_are_refused() {
    let mut desk = Fixture::new();
    let setup = desk.post("setup_intents", "");
    let number = TestCard::Unsaved.number();
    let secret = text(&setup, "client_secret");
    let form = format!("client_secret={secret}&payment_method_data[card][number]={number}");
    let path = format!("setup_intents/{}/confirm", text(&setup, "id"));
    assert_eq!(desk.app_request(&path, &form).0, 402);
    assert_eq!(desk.app_request("customers", "").0, 401, "an app may not create customers");
    assert_eq!(desk.request("GET", "payment_intents/pi_1", "").0, 404);
    assert_eq!(desk.request("GET", "nothing", "").0, 404);
    let (status, odd) = desk.request("POST", "payment_intents", "amount=1&currency=eur&amuont=2");
    assert_eq!((status, &odd["error"]["code"]), (400, &json!("parameter_unknown")));
}

#[test]
fn an_idempotency_key_repeats_its_response_until_it_is_forgotten() {
    let mut desk = Fixture::new();
    let form = "amount=1186&currency=eur";
    let first = status_and_body(&desk.send("POST", "payment_intents", form, Some("pay_1 1")));
    let again = desk.send("POST", "payment_intents", form, Some("pay_1 1"));
    assert!(matches!(again.reply, HttpOutcome::Response { replayed: true, .. }));
    assert_eq!(status_and_body(&again), first);
    let other = desk.send("POST", "payment_intents", "amount=1&currency=eur", Some("pay_1 1"));
    let (status, other) = status_and_body(&other);
    assert_eq!((status, &other["error"]["type"]), (400, &json!("idempotency_error")));
    let faults = Faults { forgets_keys: true, ..Faults::default() };
    desk.emulator.set_faults(faults, desk.now);
    desk.now = desk.now.plus_ms(SHORT_IDEMPOTENCY_TTL_MS);
    let later = status_and_body(&desk.send("POST", "payment_intents", form, Some("pay_1 1")));
    assert_ne!(later.1["id"], first.1["id"], "another intent, because the key was forgotten");
}

#[test]
fn a_500_is_repeated_for_its_key_and_a_new_key_succeeds() {
    let mut desk = Fixture::new();
    desk.emulator.set_faults(Faults { error: 1.0, ..Faults::default() }, desk.now);
    let form = "amount=1186&currency=eur&metadata[payment]=pay_9";
    assert_eq!(status_and_body(&desk.send("POST", "payment_intents", form, Some("a"))).0, 500);
    desk.emulator.set_faults(Faults::default(), desk.now);
    assert_eq!(status_and_body(&desk.send("POST", "payment_intents", form, Some("a"))).0, 500);
    assert_eq!(status_and_body(&desk.send("POST", "payment_intents", form, Some("b"))).0, 200);
    assert!(desk.emulator.was_disturbed("pay_9") && !desk.emulator.was_disturbed("pay_1"));
}

#[test]
fn a_lost_response_has_charged_and_a_lost_request_has_not() {
    for (faults, status) in [
        (Faults { response_lost: 1.0, ..Faults::default() }, IntentStatus::Succeeded),
        (Faults { request_lost: 1.0, ..Faults::default() }, IntentStatus::RequiresConfirmation),
    ] {
        let mut desk = Fixture::new();
        let card = desk.save_card(TestCard::Pays);
        let id = desk.intent(&card);
        desk.emulator.set_faults(faults, desk.now);
        let lost = desk.send("POST", &format!("payment_intents/{id}/confirm"), "", None);
        assert_eq!(lost.reply, HttpOutcome::Closed);
        assert_eq!(lost.webhooks.len(), usize::from(status == IntentStatus::Succeeded));
        assert_eq!(desk.emulator.account().intent(&id).unwrap().status, status);
        assert!(desk.emulator.was_disturbed("pay_1"));
    }
}

#[test]
fn lists_go_back_in_time_page_by_page() {
    let mut desk = Fixture::new();
    for second in 1..=5 {
        desk.now = WallMs(second * 1_000);
        desk.post("payment_intents", &format!("amount={second}&currency=eur"));
    }
    let amounts = |list: &Value| -> Vec<u64> {
        let data = list["data"].as_array().unwrap();
        data.iter().map(|intent| intent["amount"].as_u64().unwrap()).collect()
    };
    let within = "created[gte]=2&created[lt]=5&limit=2";
    let (_, first) = desk.request("GET", "payment_intents", within);
    assert_eq!((amounts(&first), &first["has_more"]), (vec![4, 3], &json!(true)));
    let after = text(&first["data"][1], "id");
    let (_, rest) =
        desk.request("GET", "payment_intents", &format!("{within}&starting_after={after}"));
    assert_eq!((amounts(&rest), &rest["has_more"]), (vec![2], &json!(false)));
    let card = desk.save_card(TestCard::Pays);
    desk.intent(&card);
    let (_, own) = desk.request("GET", "payment_intents", &format!("customer={}", card.0));
    assert_eq!(amounts(&own), vec![1_186]);
}

#[test]
fn a_charge_is_listed_on_its_own_day() {
    let mut desk = Fixture::new();
    let card = desk.save_card(TestCard::Pays);
    let id = desk.intent(&card);
    desk.now = WallMs(90_000_000);
    desk.post(&format!("payment_intents/{id}/confirm"), "");
    let (_, before) = desk.request("GET", "charges", "created[lt]=90000");
    assert_eq!(before["data"], json!([]));
    let (_, later) =
        desk.request("GET", "charges", "created[gte]=90000&expand[]=data.payment_intent");
    let charge = &later["data"][0];
    assert_eq!((&charge["payment_intent"], &charge["amount"]), (&json!(id), &json!(1186)));
    assert_eq!(charge["metadata"]["payment"], "pay_1");
}

#[test]
fn the_settings_are_the_file_for_nodes() {
    let emulator = Emulator::new(1, WallMs(0));
    let file: Value = serde_json::from_str(&emulator.settings("http://127.0.0.1:8420")).unwrap();
    assert_eq!(
        (&file[0]["name"], &file[0]["url"]),
        (&json!("stripe"), &json!("http://127.0.0.1:8420"))
    );
    assert_eq!(file[0]["api_key"], emulator.keys().secret);
    assert!(!format!("{emulator:?}").contains(&emulator.keys().secret), "no secret in a log");
}

/// What a careless merchant does with two intents.
#[derive(Debug, Clone, Copy)]
enum Action {
    Confirm(usize, bool),
    Update(usize),
    Authenticate(usize, bool),
    Cancel(usize),
    Refund(usize, u64),
}

fn act() -> impl Strategy<Value = Action> {
    let which = || 0..2usize;
    prop_oneof![
        4 => (which(), any::<bool>()).prop_map(|(which, absent)| Action::Confirm(which, absent)),
        3 => which().prop_map(Action::Update),
        2 => (which(), any::<bool>()).prop_map(|(which, success)| Action::Authenticate(which, success)),
        1 => which().prop_map(Action::Cancel),
        3 => (which(), 0..1_500u64).prop_map(|(which, amount)| Action::Refund(which, amount)),
    ]
}

fn charges(desk: &Fixture) -> Vec<Option<String>> {
    let account = desk.emulator.account();
    account.intents().map(|intent| Some(intent.charge.as_ref()?.id.clone())).collect()
}

proptest! {
    #[test]
    fn an_intent_succeeds_once_and_refunds_never_exceed_it(
        card in prop::sample::select(TestCard::ALL[..4].to_vec()),
        faulty in any::<bool>(),
        acts in prop::collection::vec(act(), 1..40),
    ) {
        let mut desk = Fixture::new();
        let saved = desk.save_card(card);
        let intents = [desk.intent(&saved), desk.intent(&saved)];
        if faulty {
            desk.emulator.set_faults(Faults::ALL, desk.now);
        }
        for act in acts {
            let before = charges(&desk);
            let (which, path, form) = match act {
                Action::Confirm(which, absent) => (which, "/confirm", format!("off_session={absent}")),
                Action::Update(which) => (which, "", format!("payment_method={}", saved.1)),
                Action::Authenticate(which, success) => {
                    let secret = &desk.emulator.account().intent(&intents[which]).unwrap().secret;
                    (which, "/_authenticate", format!("client_secret={secret}&success={success}"))
                }
                Action::Cancel(which) => (which, "/cancel", String::new()),
                Action::Refund(which, amount) => {
                    let form = format!("payment_intent={}&amount={amount}", intents[which]);
                    desk.send("POST", "refunds", &form, None);
                    continue;
                }
            };
            desk.send("POST", &format!("payment_intents/{}{path}", intents[which]), &form, None);
            for (before, now) in before.iter().zip(charges(&desk)) {
                prop_assert!(before.is_none() || *before == now, "a second charge");
            }
        }
        let account = desk.emulator.account();
        for intent in account.intents() {
            let refunds = account.refunds().filter(|refund| refund.intent == intent.id);
            let refunded: u64 = refunds.map(|refund| refund.amount).sum();
            let charged = intent.charge.as_ref().map_or(0, |_| intent.amount);
            prop_assert!(refunded == intent.refunded && refunded <= charged);
            prop_assert_eq!(intent.charge.is_some(), intent.status == IntentStatus::Succeeded);
        }
    }
}
