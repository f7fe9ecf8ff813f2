//! Text that a person types has a type from `api::input` in each request.

use crate::support::solo;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use testkit::booking_body;

/// Fields that may be a `String`, by name or with their schema. Programs write them, or they must
/// equal a value that the node knows.
const NOT_TYPED_BY_PEOPLE: [&str; 5] = [
    // Opaque values from an earlier response, a device or a provider.
    "cursor quote events.after backup_object.handle NewBackup.keys NewBackup.values NewDevice.token \
     DeviceSecret.code DeviceSecret.secret NewTrackerKey.secret SavedCard.setup \
     LinkedPaymentAttempt.setup SignUpRedemption.code SignUpRedemption.secret BroughtCard.customer",
    // Codes and formats, each with its parser.
    "vehicle_type NewVehicle.type capabilities payment_method currency locale time_zone pickup_at app \
     live.box live.layers lookup.key return_url RegionPlace.nodes RegionPlace.phones",
    // An import gives each cell the type of its column.
    "ImportRow.cells",
    // Names of things that exist.
    "tenant person events.topic Extra.name NewRevocation.role NewRevocation.subject targetingKey",
    // Ids.
    "driver_id rider_id rider_ids booking_id trip_id offer_id account_id list_drivers.external_id \
     list_riders.external_id",
];

/// Collects the fields, at any depth, that are a `String` and not on the list above.
fn find_bare_strings(
    all: &Value,
    schema: &Value,
    (owner, field): (&str, &str),
    found: &mut BTreeSet<String>,
) {
    if let Some(name) = schema["$ref"].as_str().and_then(|to| to.rsplit('/').next()) {
        return find_bare_strings(all, &all[name], (name, field), found);
    }
    let is_string = schema["type"] == "string" || schema["type"][0] == "string";
    let is_typed = ["x-text-kind", "enum", "format"].iter().any(|key| schema.get(key).is_some());
    let name = format!("{owner}.{field}");
    let mut listed = NOT_TYPED_BY_PEOPLE.iter().flat_map(|group| group.split_whitespace());
    if is_string && !is_typed && !listed.any(|it| it == field || it == name) {
        found.insert(name);
    }
    for (field, schema) in schema["properties"].as_object().into_iter().flatten() {
        find_bare_strings(all, schema, (owner, field), found);
    }
    let lists = ["allOf", "anyOf", "oneOf"].into_iter().filter_map(|key| schema[key].as_array());
    for part in lists.flatten().chain(schema.get("items")).chain(schema.get("additionalProperties"))
    {
        find_bare_strings(all, part, (owner, field), found);
    }
}

#[test]
fn no_request_has_a_bare_string_for_what_people_type() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../api/fixtures/openapi.json");
    let document: Value = serde_json::from_slice(&std::fs::read(file).unwrap()).unwrap();
    let all = &document["components"]["schemas"];
    let mut found = BTreeSet::new();
    let paths = document["paths"].as_object().unwrap().values();
    for operation in paths.flat_map(|methods| methods.as_object().unwrap().values()) {
        let id = operation["operationId"].as_str().unwrap();
        let body = &operation["requestBody"]["content"]["application/json"]["schema"];
        find_bare_strings(all, body, (id, "body"), &mut found);
        let parameters = operation["parameters"].as_array().into_iter().flatten();
        for it in parameters.filter(|it| it["in"] == "query") {
            find_bare_strings(all, &it["schema"], (id, it["name"].as_str().unwrap()), &mut found);
        }
    }
    assert!(found.is_empty(), "give these a type from `api::input`, or list them here: {found:?}");

    let bare = json!({ "properties": { "nicknames": { "items": { "type": "string" } } } });
    find_bare_strings(all, &bare, ("NewRider", ""), &mut found);
    assert!(found.contains("NewRider.nicknames"), "the test finds a new field");
}

#[tokio::test]
async fn what_a_keyboard_adds_is_removed_and_a_refusal_names_the_nested_field() {
    let node = solo("").await;
    let new =
        json!({ "name": "Ada\u{a0}Lovelace ", "phone": "\u{202a}＋١ 555\u{2011}0100\u{202c}" });
    let ada = node.post("/v1/riders", &new).await.expect(201).json;
    assert_eq!([&ada["name"], &ada["phone"]], ["Ada Lovelace", "+1 555-0100"]);
    let pasted = format!("\u{200e}{} ", ada["rider_id"].as_str().unwrap());
    let found = node.complete("POST /v1/search", &json!({ "text": pasted })).await;
    assert_eq!(found["results"][0]["label"], "Ada Lovelace");

    let bob = node.rider("bob").await;
    let mut ride = booking_body((40.0, -73.0));
    ride["passenger"] = json!({ "name": " " });
    node.as_rider(&bob).post("/v1/bookings", &ride).await.refused(400, "passenger.name");
    node.stop().await;
}
