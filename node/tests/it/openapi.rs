//! The committed OpenAPI document, which clients and all other tests read, is the one that a node
//! serves. Its examples fit their schemas.

use serde_json::{Value, json};
use std::path::Path;
use testkit::document::{DOCUMENT, compile, members};

/// Compares the document with the committed one, so that no field changes unnoticed: servers
/// and clients share their types, and would change together.
#[test]
fn the_document_is_the_frozen_one() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../api/fixtures/openapi.json");
    let document = serde_json::to_value(node::startup::routes::document()).unwrap();
    let document = format!("{document:#}\n");
    if std::env::var_os("UPDATE_FIXTURES").is_some() {
        std::fs::write(&path, &document).unwrap();
    }
    let frozen = std::fs::read_to_string(&path).unwrap();
    let differs = (1..).zip(document.lines().zip(frozen.lines())).find(|(_, (a, b))| a != b);
    assert_eq!(differs, None, "UPDATE_FIXTURES=1 writes the new document");
    assert!(document == frozen, "one document is longer; UPDATE_FIXTURES=1 writes the new one");
}

/// Returns the parts of an operation that need an example, or have one: its required parameters,
/// its body, and the bodies of its successful responses.
fn parts_with_examples(operation: &Value) -> impl Iterator<Item = (&str, &Value)> {
    let parameters = operation["parameters"].as_array().into_iter().flatten();
    let parameters = parameters.filter(|it| it["required"] == true || !it["example"].is_null());
    let parameters = parameters.map(|it| (it["name"].as_str().unwrap(), it));
    let request = members(&operation["requestBody"]["content"]).map(|(_, it)| ("request", it));
    let responses = members(&operation["responses"]).filter(|(status, _)| status.starts_with('2'));
    let responses = responses.flat_map(|(_, response)| members(&response["content"]));
    parameters.chain(request).chain(responses.map(|(_, it)| ("response", it)))
}

#[test]
fn every_operation_has_an_example_that_fits_its_schema() {
    // One schema has all of them as its properties, so that the types are compiled once.
    let (mut schemas, mut examples) = (json!({}), json!({}));
    let paths = members(&DOCUMENT["paths"]).chain(members(&DOCUMENT["webhooks"]));
    for (_, operation) in paths.flat_map(|(_, methods)| members(methods)) {
        for (name, part) in parts_with_examples(operation) {
            let place = format!("{}: {name}", operation["operationId"].as_str().unwrap());
            assert!(
                !part["example"].is_null(),
                "node/src/http/openapi/examples.json lacks {place}"
            );
            schemas[&place] = part["schema"].clone();
            examples[&place] = part["example"].clone();
        }
    }
    let validator = compile(&json!({ "properties": schemas }));
    let errors = validator.iter_errors(&examples);
    let wrong: Vec<_> = errors.map(|error| format!("{}: {error}", error.instance_path())).collect();
    assert!(wrong.is_empty(), "in node/src/http/openapi/examples.json: {wrong:#?}");
}
