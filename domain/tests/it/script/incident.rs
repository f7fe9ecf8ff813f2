//! Scripts for the core of the emergency service. Each line is a time and an entry, or `look`: what
//! a node must do now. The members take over in the order n1, n2, n3. The settings name the centre
//! `city`, and the support tiers `night` and `eve`. The caller has the emergency contact `42`.

use domain::sos::incident::escalation::{Ages, Due, Recipients, due, is_responsible};
use domain::sos::incident::{State, add, state, taps, tasks};
use proto::record::notifications::{EmergencyContact, Private};
use proto::record::people::party::Phone;
use proto::record::sos::incident::{
    Action, Caller, Delivery, DeliveryOutcome, DeliverySequence, Entry, EntryKey, EntryKind, Fix,
    Incident, PHONE, Raised,
};
use proto::{IncidentId, NodeId, Point, WallMs};

/// The source of the entries of nodes.
const NODES: u64 = 7;

#[derive(Default)]
struct Stage {
    incident: Incident,
    from_phone: u32,
    from_nodes: u32,
    open_at_ms: u64,
    verified_at_ms: Option<u64>,
    heard_at_ms: u64,
}

pub(crate) fn interpret(lines: &[&str]) -> Vec<Vec<String>> {
    let mut stage = Stage::default();
    lines.iter().map(|line| stage.step(line)).collect()
}

impl Stage {
    fn step(&mut self, line: &str) -> Vec<String> {
        let words: Vec<&str> = line.split_whitespace().collect();
        let seconds: u64 = words[0].strip_suffix('s').unwrap().parse().unwrap();
        let now_ms = seconds * 1_000;
        let number = |text: &str| text.parse::<u32>().unwrap();
        match words[1..] {
            ["look", node, ref accepted @ ..] => return self.look(now_ms, node, accepted),
            ["tap"] => {
                let contact =
                    EmergencyContact { name: Private("bob".into()), phone: Phone("42".into()) };
                let caller = Caller { contacts: vec![contact], ..Caller::default() };
                let raised = Raised { caller: Some(caller), ..Raised::default() };
                self.phone(now_ms, EntryKind::Raised(Box::new(raised)));
            }
            ["position"] => {
                let point = Point::from_degrees(1.0, 2.0).unwrap();
                self.phone(now_ms, EntryKind::Position(Fix { point, accuracy_m: 5, age_ms: 0 }));
            }
            ["safe"] => self.phone(now_ms, EntryKind::Safe),
            ["token"] => {
                self.verified_at_ms.get_or_insert(now_ms);
                self.node(now_ms, EntryKind::Identified { party: None });
            }
            ["acknowledge", seen] => {
                self.node(
                    now_ms,
                    EntryKind::Acknowledged { agent: "eve".into(), taps: number(seen) },
                );
            }
            ["close", seen] => {
                let reason = String::new();
                let agent = "eve".into();
                self.node(now_ms, EntryKind::Closed { agent, reason, taps: number(seen) });
            }
            // A number tells reminders apart, and `-` is the recipient of a task.
            [outcome, action, recipient, reminder, node] => {
                let outcomes =
                    [DeliveryOutcome::Failed, DeliveryOutcome::Sent, DeliveryOutcome::Confirmed];
                let is_meant =
                    |known: &DeliveryOutcome| format!("{known:?}").to_lowercase() == outcome;
                let delivery = Delivery {
                    node: node.parse().unwrap(),
                    action: *Action::ALL.iter().find(|known| known.as_str() == action).unwrap(),
                    recipient: recipient.replace('-', ""),
                    turn: DeliverySequence {
                        round: self.incident.closed.taps,
                        number: number(reminder),
                    },
                    outcome: *outcomes.iter().find(|known| is_meant(known)).unwrap(),
                    detail: String::new(),
                };
                self.node(now_ms, EntryKind::Delivery(delivery));
            }
            _ => panic!("no such line: {line}"),
        }
        vec![self.shown()]
    }

    fn phone(&mut self, now_ms: u64, kind: EntryKind) {
        self.heard_at_ms = now_ms;
        self.from_phone += 1;
        self.add(now_ms, PHONE, self.from_phone - 1, kind);
    }

    fn node(&mut self, now_ms: u64, kind: EntryKind) {
        self.from_nodes += 1;
        self.add(now_ms, NODES, self.from_nodes - 1, kind);
    }

    fn add(&mut self, now_ms: u64, source: u64, n: u32, kind: EntryKind) {
        let was_closed = state(&self.incident) == State::Closed;
        let key = EntryKey { incident: IncidentId::from_raw(1), source, n };
        assert!(add(&mut self.incident, &Entry { key, at: WallMs(now_ms), kind }));
        if was_closed {
            self.open_at_ms = now_ms;
            self.verified_at_ms = self.verified_at_ms.map(|_| now_ms);
        }
    }

    fn shown(&self) -> String {
        let state = format!("{:?}", state(&self.incident)).to_lowercase();
        let tasks = tasks(&self.incident).into_iter().map(|(action, _)| action.as_str());
        let tasks: String = tasks.map(|task| format!(", task {task}")).collect();
        format!("{state}, taps {}{tasks}", taps(&self.incident))
    }

    fn look(&self, now_ms: u64, node: &str, accepted: &[&str]) -> Vec<String> {
        let recipients = Recipients {
            centres: vec!["city".into()],
            centres_with_updates: vec!["city".into()],
            tiers: vec![vec!["night".into()], vec!["eve".into()]],
        };
        let ages = Ages {
            open_ms: now_ms - self.open_at_ms,
            verified_ms: self.verified_at_ms.map(|at_ms| now_ms - at_ms),
            silent_ms: now_ms - self.heard_at_ms,
            car_lookup_ms: 0,
        };
        let order = [1, 2, 3].map(NodeId);
        let me = node.parse().unwrap();
        let accepted = !accepted.is_empty();
        let all = due(&self.incident, &recipients, ages).into_iter();
        let mine = all.filter(|due| is_responsible(&self.incident, due, me, accepted, &order));
        let describe = |due: Due| match (due.action, due.turn.number) {
            (Action::InformCentre, update @ 1..) => format!("update {update} to {}", due.recipient),
            (action, _) => format!("{} {}", action.as_str(), due.recipient).trim_end().to_owned(),
        };
        mine.map(describe).collect()
    }
}
