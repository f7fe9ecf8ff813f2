//! Adds the examples in `examples.json` to the OpenAPI document. The file has one exchange for each
//! operation and each webhook, by `operationId`. They were taken from real nodes, and are edited by
//! hand. `node/tests/it/openapi.rs` checks that none is missing, and that each fits its schema.

use super::formats::{operations, unless_ref};
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;
use utoipa::openapi::path::{Operation, ParameterBuilder};
use utoipa::openapi::{OpenApi, RefOr};

/// A request and its successful response. For a stream, the response is one event.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RequestExample {
    /// The values in path, query and headers, by name.
    #[serde(default)]
    parameters: BTreeMap<String, Value>,
    request: Option<Value>,
    response: Option<Value>,
}

/// Adds the examples to a document.
pub(crate) fn add(document: &mut OpenApi) {
    let mut exchanges: BTreeMap<String, RequestExample> =
        serde_json::from_str(include_str!("examples.json")).expect("a test has read this file");
    for operation in document.paths.paths.values_mut().flat_map(operations) {
        if let Some(exchange) = operation.operation_id.as_ref().and_then(|id| exchanges.remove(id))
        {
            add_exchange(operation, &exchange);
        }
    }
    // `utoipa` has no type for webhooks.
    let webhooks = document.extensions.as_mut().and_then(|all| all.get_mut("webhooks"));
    for (_, webhook) in webhooks.and_then(Value::as_object_mut).into_iter().flatten() {
        let operation = &mut webhook["post"];
        let exchange = operation["operationId"].as_str().and_then(|id| exchanges.remove(id));
        if let Some(message) = exchange.and_then(|exchange| exchange.request) {
            operation["requestBody"]["content"]["application/json"]["example"] = message;
        }
    }
}

fn add_exchange(operation: &mut Operation, exchange: &RequestExample) {
    for parameter in operation.parameters.iter_mut().flatten().filter_map(unless_ref) {
        if let Some(value) = exchange.parameters.get(&parameter.name) {
            let builder = ParameterBuilder::from(parameter.clone());
            *parameter = builder.example(Some(value.clone())).build();
        }
    }
    if let Some(RefOr::T(body)) = &mut operation.request_body {
        for content in body.content.values_mut().filter_map(unless_ref) {
            content.example.clone_from(&exchange.request);
        }
    }
    for (status, response) in &mut operation.responses.responses {
        if status.starts_with('2')
            && let RefOr::T(response) = response
        {
            for content in response.content.values_mut().filter_map(unless_ref) {
                content.example.clone_from(&exchange.response);
            }
        }
    }
}
