//! The messages for other systems: their topics, their schemas, and the part of the API document
//! that describes them.

use crate::http::openapi::formats;
use connectors::events::DRIVER_LOCATION;
use serde_json::{Map, Value, json};
use utoipa::{Modify, OpenApi};

/// Each topic, the type of its content, and what has happened. The type is `None` if its messages
/// have no more than all others.
const TOPICS: [(&str, Option<&str>, &str); 31] = [
    ("booking.created", Some("BookingCreated"), "A booking was made."),
    ("booking.cancelled", Some("BookingCancelled"), "A booking was cancelled."),
    ("booking.opened", None, "The search of a booking for later has begun."),
    ("booking.expired", None, "A booking has found no driver in its time."),
    (
        "booking.replaced",
        Some("BookingReplaced"),
        "Another booking has taken the place of this one.",
    ),
    ("offers.created", Some("OffersCreated"), "A booking was offered to a driver."),
    ("offer.declined", Some("OfferDeclined"), "A driver has declined an offer."),
    ("offers.cancelled", Some("OffersCancelled"), "An offer has ended without an answer."),
    ("dispatch.retry_scheduled", Some("RetryScheduled"), "A search has begun its next attempt."),
    ("trip.created", Some("TripStepped"), "A driver has accepted an offer."),
    ("trip.arrived", Some("TripStepped"), "The driver is at the pickup."),
    ("trip.started", Some("TripStepped"), "The ride has begun."),
    ("trip.paused", Some("TripStepped"), "The driver has paused the ride."),
    ("trip.resumed", Some("TripStepped"), "The ride goes on after a pause."),
    ("trip.rerouted", Some("TripStepped"), "The stops or the destination have changed."),
    ("trip.location_updated", Some("LocationUpdated"), "A phone has uploaded positions of a ride."),
    ("trip.completed", Some("TripStepped"), "The ride has ended, and has its fare."),
    ("trip.cancelled", Some("TripStepped"), "A trip was cancelled."),
    ("payment.waiting", Some("PaymentStepped"), "A bill waits, or its payer has objected."),
    ("payment.processing", Some("PaymentStepped"), "A payment is under way."),
    ("payment.failed", Some("PaymentStepped"), "An attempt has failed, or that debt was reduced."),
    ("payment.paid", Some("PaymentStepped"), "A bill or a tip is paid."),
    ("payment.written_off", Some("PaymentStepped"), "An unpaid amount was given up."),
    ("payment.refunded", Some("PaymentStepped"), "A payment was refunded, wholly or in part."),
    ("payment.corrected", Some("PaymentStepped"), "The payment service reports other sums."),
    ("rating.created", Some("RatingCreated"), "A rider or a driver has rated the other."),
    ("driver.duty_changed", Some("DutyChanged"), "A driver has gone on or off duty."),
    ("driver.adjusted", Some("DriverAdjusted"), "A driver's balance has changed beside a ride."),
    ("person.erased", Some("PersonErased"), "The data of a rider or driver was erased."),
    (DRIVER_LOCATION, Some("DriverLocated"), "A driver on duty has a new position."),
    ("supply.snapshot", Some("SurgeTable"), "Every fifth minute: a city's riders and cars."),
];

/// The types of the messages. No endpoint names the contents.
#[derive(OpenApi)]
#[openapi(components(schemas(
    api::Event,
    api::BookingCreated,
    api::BookingCancelled,
    api::BookingReplaced,
    api::DutyChanged,
    api::DriverAdjusted,
    api::RatingCreated,
    api::OffersCreated,
    api::OfferDeclined,
    api::OffersCancelled,
    api::RetryScheduled,
    api::TripStepped,
    api::PaymentStepped,
    api::PersonErased,
    api::LocationUpdated,
    api::DriverLocated,
    api::SurgeTable,
)))]
pub(crate) struct EventTypes;

/// Returns the topics.
pub(crate) fn topics() -> impl Iterator<Item = &'static str> {
    TOPICS.into_iter().map(|(topic, ..)| topic)
}

/// Lists the messages as webhooks in the API document.
pub(crate) struct Webhooks;

impl Modify for Webhooks {
    fn modify(&self, api: &mut utoipa::openapi::OpenApi) {
        let webhooks: Map<String, Value> = TOPICS
            .into_iter()
            .map(|(topic, content, meaning)| webhook(topic, content, meaning))
            .collect();
        let extensions = api.extensions.get_or_insert_default();
        extensions.insert("webhooks".to_owned(), webhooks.into());
    }
}

fn webhook(topic: &str, content: Option<&str>, meaning: &str) -> (String, Value) {
    let types = ["Event"].into_iter().chain(content);
    let types = types.map(|name| json!({ "$ref": format!("#/components/schemas/{name}") }));
    let schema = json!({ "allOf": types.collect::<Vec<_>>() });
    let operation = json!({
        "summary": format!("A message of the topic `{topic}`"),
        "description": meaning,
        "operationId": format!("on_{}", topic.replace('.', "_")),
        "requestBody": { "required": true, "content": { "application/json": { "schema": schema } } },
        "responses": { "200": { "description": "The message is stored. Any 2xx means this." } },
    });
    (topic.to_owned(), json!({ "post": operation }))
}

/// Returns the JSON Schema of the messages of a topic. `None` if there is no such topic.
pub(crate) fn event_schema(topic: &str) -> Option<Value> {
    let (_, content, _) = TOPICS.iter().find(|(known, ..)| *known == topic)?;
    let mut document = EventTypes::openapi();
    formats::complete(&mut document);
    let types = serde_json::to_string(&document.components?.schemas).ok()?;
    let types = types.replace("#/components/schemas/", "#/$defs/");
    let mut types: Map<String, Value> = serde_json::from_str(&types).ok()?;
    let mut schema = types.remove("Event")?;
    let content = content.and_then(|name| types.remove(name)).unwrap_or_default();
    types.retain(|name, _| TOPICS.iter().all(|(_, content, _)| *content != Some(name)));

    let properties = schema["properties"].as_object_mut()?;
    properties.extend(content["properties"].as_object().cloned().unwrap_or_default());
    properties.insert("event_type".to_owned(), json!({ "const": topic }));
    let required = schema["required"].as_array_mut()?;
    required.extend(content["required"].as_array().cloned().unwrap_or_default());
    if topic == "supply.snapshot" {
        required.push("city_id".into());
    } else if !["driver.", "person.", "payment."].iter().any(|start| topic.starts_with(start)) {
        required.extend(["booking_id".into(), "city_id".into()]);
    }
    schema["$schema"] = "https://json-schema.org/draft/2020-12/schema".into();
    schema["title"] = topic.into();
    schema["$defs"] = types.into();
    Some(schema)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    /// Collects the targets of all references.
    fn references(value: &Value, to: &mut BTreeSet<String>) {
        match value {
            Value::Object(members) => {
                if let Some(Value::String(target)) = members.get("$ref") {
                    to.insert(target.clone());
                }
                members.values().for_each(|member| references(member, to));
            }
            Value::Array(items) => items.iter().for_each(|item| references(item, to)),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
        }
    }

    #[test]
    fn each_topic_has_a_schema_that_is_complete() {
        for (topic, content, _) in TOPICS {
            let schema = event_schema(topic).unwrap();
            assert_eq!(schema["properties"]["event_type"]["const"], topic);
            let required = schema["required"].as_array().unwrap();
            // An erasure is about a rider or a driver, so it requires neither.
            let has_more = content.is_some_and(|content| content != "PersonErased");
            let envelope = "event_id previous_event_id event_type timestamp booking_id city_id";
            let is_content = |name: &Value| envelope.split(' ').all(|known| name != known);
            assert_eq!(required.iter().any(is_content), has_more, "{topic}: {required:?}");
            let mut targets = BTreeSet::new();
            references(&schema, &mut targets);
            for target in targets {
                let pointer = target.strip_prefix('#').unwrap();
                assert!(schema.pointer(pointer).is_some(), "{topic} lacks {target}");
            }
        }
        assert_eq!(event_schema("trip.flown"), None);
    }

    #[test]
    fn the_document_has_each_type_that_a_webhook_names() {
        let document = crate::http::openapi::committed_document();
        assert_eq!(document["webhooks"].as_object().unwrap().len(), TOPICS.len());
        let mut targets = BTreeSet::new();
        references(&document["webhooks"], &mut targets);
        assert_eq!(targets.len(), 17);
        for target in targets {
            assert!(document.pointer(&target[1..]).is_some(), "{target}");
        }
    }

    #[test]
    fn the_sink_of_receipts_gets_topics_that_exist() {
        let wanted = services::notifications::RECEIPT_TOPICS;
        assert!(wanted.iter().all(|wanted| topics().any(|topic| topic == *wanted)));
    }
}
