//! Compares each response with the API's document. A field of another type, or a value that the
//! document does not list, fails the test that got it.

use jsonschema::Validator;
use parking_lot::Mutex;
use reqwest::Method;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

type Validators = BTreeMap<(String, u16), Option<Arc<Validator>>>;

/// The OpenAPI document. A test of `node` keeps it equal to the one that nodes serve.
pub static DOCUMENT: LazyLock<Value> = LazyLock::new(|| {
    serde_json::from_str(include_str!("../../../api/fixtures/openapi.json")).unwrap()
});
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

/// Copies the types that a part of a schema refers to. With all types of the document, compiling
/// would stall a node that shares the test's thread.
fn copy_types(part: &Value, whole: &mut Value) {
    let name = part["$ref"].as_str().and_then(|to| to.strip_prefix("#/components/schemas/"));
    if let Some(name) = name.filter(|name| whole["components"]["schemas"][name].is_null()) {
        let schema = &DOCUMENT["components"]["schemas"][name];
        whole["components"]["schemas"][name] = schema.clone();
        copy_types(schema, whole);
    }
    let items = part.as_array().into_iter().flatten();
    members(part).map(|(_, it)| it).chain(items).for_each(|it| copy_types(it, whole));
}

/// Compiles a schema that may refer to the types of the document.
pub fn compile(schema: &Value) -> Validator {
    let mut whole = schema.clone();
    copy_types(schema, &mut whole);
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
pub fn check(method: &Method, path: &str, status: u16, body: &Value) {
    let validator = template(path).and_then(|template| validator(template, method, status));
    let Some(validator) = validator.filter(|_| !body.is_null()) else { return };
    if let Some(error) = validator.iter_errors(body).next() {
        panic!("{method} {path} ({status}) at {}: {error}\n{body:#}", error.instance_path());
    }
}

/// Returns the members of a JSON object, and none for any other value.
pub fn members(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}
