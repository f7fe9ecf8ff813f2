//! Scripts for notifications: the commands of `payment`, and the notifications that follow from
//! each.

use super::names::shorten;
use super::payment::Stage;
use domain::notifications::{Draft, Medium, Message, Records, Source, notifications, sources};
use domain::policy::country::Country;
use proto::codec;
use proto::machine::Applied;
use proto::record::Key;
use proto::record::command::Outcome;
use proto::record::events::event::Event;

pub(crate) fn interpret(lines: &[&str]) -> Vec<Vec<String>> {
    let mut stage = Stage::default();
    let step = |line: &&str| match stage.apply(line) {
        Ok(applied) => tell(&stage, &applied),
        Err(shown) => shown,
    };
    lines.iter().map(step).collect()
}

/// Returns the notifications after a command, or its refusal.
fn tell(stage: &Stage, applied: &Applied) -> Vec<String> {
    let outcome: Outcome = codec::decode(&applied.outcome).unwrap();
    if let Err(code) = outcome {
        return vec![format!("refused {code}")];
    }
    let events = applied.events.iter().map(|event| codec::decode(event).unwrap());
    let events: Vec<Event> = events.collect();
    let told = sources(&events).into_iter();
    told.flat_map(|(n, source)| {
        notifications(&events[n], &records(stage, source), Country::UNKNOWN)
    })
    .map(brief)
    .collect()
}

fn records(stage: &Stage, source: Source) -> Records {
    match source {
        Source::Nothing => Records::Nothing,
        Source::Booking(booking) => Records::Booking(Box::new(stage.read(Key::Booking(booking)))),
        Source::Trip(trip) => Records::Trip(Box::new(stage.read(Key::Trip(trip)))),
        Source::Payment(payment) => {
            let trip = stage.read(Key::Trip(payment.trip()));
            Records::Payment(Box::new((trip, stage.payment(payment))))
        }
    }
}

/// Formats a notification in one line.
fn brief(draft: Draft) -> String {
    let Draft { to, medium, message, values, valid_ms, topic, if_away, .. } = draft;
    // A receipt lacks the lines of 0, and what the node adds. The scripts show which values it has.
    let mut named = message.values();
    named.retain(|name| medium != Medium::Mail || values.contains_key(name));
    named.retain(|name| *name != "deadline");
    // Only the SMS to a caller gets the start code, which `to_passenger` adds.
    named.retain(|name| *name != "code" || message == Message::DeliveryCode);
    named.sort_unstable();
    assert!(values.keys().eq(&named), "{message:?} {values:?}");
    let away = if if_away { " if away" } else { "" };
    let topic = topic.map_or(String::new(), |topic| format!(", topic {topic}"));
    let valid_s = valid_ms / 1_000;
    let name = message.name();
    shorten(format!("{medium:?} to {to}{away}, {valid_s} s{topic}: {name} {values:?}"))
}
