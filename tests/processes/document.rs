//! Compares each response with the API's document. A field of another type, or a value that the
//! document does not list, fails the test that got it. The document's own examples get the same check.

use jsonschema::Validator;
use parking_lot::Mutex;
use reqwest::Method;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

type Validators = BTreeMap<(String, u16), Option<Arc<Validator>>>;

pub(crate) static DOCUMENT: LazyLock<Value> =
    LazyLock::new(|| serde_json::to_value(node::startup::routes::document()).unwrap());
static VALIDATORS: Mutex<Validators> = Mutex::new(Validators::new());

/// Returns the path of the document that a request matches. Literal parts take precedence over ids.
fn template(path: &str) -> Option<&'static str> {
    let fits = |template: &&String| {
        let a = path.split('/');
        let b = template.split('/');
        a.clone().count() == b.clone().count()
            && a.zip(b).all(|(a, b)| a == b || b.starts_with('{'))
    };
    let paths = DOCUMENT["paths"].as_object().unwrap().keys().filter(fits);
    paths.min_by_key(|template| template.matches('{').count()).map(String::as_str)
}

/// Compiles a schema that may refer to the types of the document.
fn compile(schema: &Value) -> Validator {
    let mut whole = schema.clone();
    whole["components"] = DOCUMENT["components"].clone();
    jsonschema::options().build(&whole).unwrap_or_else(|error| panic!("{schema}: {error}"))
}

fn validator(template: &str, method: &Method, status: u16) -> Option<Arc<Validator>> {
    let key = (format!("{method} {template}"), status);
    let mut known = VALIDATORS.lock();
    let made = known.entry(key).or_insert_with(|| {
        let operation = &DOCUMENT["paths"][template][method.as_str().to_lowercase()];
        let content = operation["responses"][status.to_string()]["content"].as_object()?;
        let (_, body) = content.iter().find(|(kind, _)| kind.ends_with("json"))?;
        body.get("schema").map(|schema| Arc::new(compile(schema)))
    });
    made.clone()
}

/// Panics if the body of a response does not match the document.
pub(crate) fn check(method: &Method, path: &str, status: u16, body: &Value) {
    let validator = template(path).and_then(|template| validator(template, method, status));
    let Some(validator) = validator.filter(|_| !body.is_null()) else { return };
    if let Some(error) = validator.iter_errors(body).next() {
        panic!("{method} {path} ({status}) at {}: {error}\n{body:#}", error.instance_path());
    }
}

fn members(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

/// Returns the parts of an operation that need an example, or have one: its required parameters, its
/// body, and the bodies of its successful responses.
fn exemplified(operation: &Value) -> impl Iterator<Item = (&str, &Value)> {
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
        for (name, part) in exemplified(operation) {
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
