//! Completes the OpenAPI document with what `utoipa` does not derive: the schemas of ids in their
//! places, the format of unsigned 64-bit numbers, and which bodies may be left out.

use std::collections::{BTreeMap, BTreeSet};
use utoipa::openapi::path::{Operation, PathItem};
use utoipa::openapi::schema::{
    AdditionalProperties, AnyOfBuilder, ArrayItems, KnownFormat, Object, SchemaFormat, SchemaType,
    Type,
};
use utoipa::openapi::{OpenApi, RefOr, Required, Schema};

/// Schemas with two variants, of which one has all fields of the other. A reply may match both,
/// which `oneOf` does not allow.
const OVERLAPPING_SCHEMAS: [&str; 2] = ["ClusterOrAddresses", "BookingOrOffer"];

/// The schemas of ids, by reference.
type IdSchemas = BTreeMap<String, Object>;

/// Completes a document.
pub(crate) fn complete(document: &mut OpenApi) {
    let ids = take_ids(document);
    let optional = optional_bodies(document);
    for operation in document.paths.paths.values_mut().flat_map(operations) {
        for parameter in operation.parameters.iter_mut().flatten().filter_map(unless_ref) {
            parameter.schema.iter_mut().for_each(|schema| complete_schema(schema, &ids));
        }
        if let Some(RefOr::T(body)) = &mut operation.request_body
            && body.content.values_mut().filter_map(unless_ref).any(|content| {
                matches!(&content.schema, Some(RefOr::Ref(to)) if optional.contains(&to.ref_location))
            })
        {
            body.required = Some(Required::False);
        }
    }
    let schemas = document.components.as_mut().map(|components| &mut components.schemas);
    for (name, schema) in schemas.into_iter().flatten() {
        complete_schema(schema, &ids);
        if OVERLAPPING_SCHEMAS.contains(&name.as_str())
            && let RefOr::T(Schema::OneOf(one)) = schema
        {
            let items = one.items.drain(..);
            let any = items.fold(AnyOfBuilder::new(), |any, item| any.item(item));
            *schema = RefOr::T(Schema::AnyOf(any.build()));
        }
    }
}

pub(super) fn operations(item: &mut PathItem) -> impl Iterator<Item = &mut Operation> {
    let all = [&mut item.get, &mut item.put, &mut item.post, &mut item.delete, &mut item.patch];
    all.into_iter().flatten()
}

/// Returns a part of the document, unless it is only a `$ref` to another place.
pub(super) const fn unless_ref<T>(part: &mut RefOr<T>) -> Option<&mut T> {
    match part {
        RefOr::T(part) => Some(part),
        RefOr::Ref(_) => None,
    }
}

fn reference(name: &str) -> String {
    format!("#/components/schemas/{name}")
}

/// Removes the schemas of ids and kinds of text from the components: strings without a list of
/// values. Generated clients would make a type of each.
fn take_ids(document: &mut OpenApi) -> IdSchemas {
    let mut ids = IdSchemas::new();
    let Some(components) = &mut document.components else { return ids };
    components.schemas.retain(|name, schema| match schema {
        RefOr::T(Schema::Object(text))
            if text.schema_type == SchemaType::Type(Type::String) && text.enum_values.is_none() =>
        {
            ids.insert(reference(name), text.clone());
            false
        }
        RefOr::T(_) | RefOr::Ref(_) => true,
    });
    ids
}

/// Returns references to the schemas without a required field. A missing body counts as `{}`, so
/// such a body may be left out.
fn optional_bodies(document: &OpenApi) -> BTreeSet<String> {
    let schemas = document.components.iter().flat_map(|components| &components.schemas);
    let optional = schemas.filter(|(_, schema)| {
        matches!(schema, RefOr::T(Schema::Object(object)) if object.required.is_empty())
    });
    optional.map(|(name, _)| reference(name)).collect()
}

/// Returns the schema of an id, or of an id that may be null. `None` for other schemas.
fn id(schema: &RefOr<Schema>, ids: &IdSchemas) -> Option<Object> {
    match schema {
        RefOr::Ref(to) => {
            let mut id = ids.get(&to.ref_location)?.clone();
            id.description = Some(to.description.clone()).filter(|text| !text.is_empty());
            Some(id)
        }
        RefOr::T(Schema::OneOf(one)) => {
            let [id_or_other, RefOr::T(_null)] = &one.items[..] else { return None };
            let mut id = id(id_or_other, ids)?;
            id.schema_type = SchemaType::from_iter([Type::String, Type::Null]);
            Some(id)
        }
        RefOr::T(_) => None,
    }
}

fn is_integer(schema: &Schema) -> bool {
    let integer = SchemaType::Type(Type::Integer);
    matches!(schema, Schema::Object(object) if object.schema_type == integer)
}

fn complete_schema(schema: &mut RefOr<Schema>, ids: &IdSchemas) {
    if let Some(id) = id(schema, ids) {
        *schema = RefOr::T(Schema::Object(id));
        return;
    }
    let RefOr::T(schema) = schema else { return };
    match schema {
        Schema::Object(object) => {
            // `int64` would limit generated clients to 2^63 - 1.
            if object.format == Some(SchemaFormat::KnownFormat(KnownFormat::Int64))
                && object.minimum.is_some()
            {
                object.format = Some(SchemaFormat::Custom("uint64".to_owned()));
            }
            // In JSON, names are texts, also those that Rust has as numbers.
            if object.property_names.as_deref().is_some_and(is_integer) {
                object.property_names = None;
            }
            object.properties.values_mut().for_each(|property| complete_schema(property, ids));
            if let Some(AdditionalProperties::RefOr(values)) =
                object.additional_properties.as_deref_mut()
            {
                complete_schema(values, ids);
            }
        }
        Schema::Array(array) => {
            if let ArrayItems::RefOrSchema(items) = &mut array.items {
                complete_schema(items, ids);
            }
        }
        Schema::AllOf(all) => all.items.iter_mut().for_each(|item| complete_schema(item, ids)),
        Schema::OneOf(one) => one.items.iter_mut().for_each(|item| complete_schema(item, ids)),
        Schema::AnyOf(any) => any.items.iter_mut().for_each(|item| complete_schema(item, ids)),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use crate::http::openapi::committed_document;
    use serde_json::Value;
    use std::collections::BTreeSet;

    #[test]
    fn the_document_has_each_operation_once_and_the_words_of_each_status() {
        let document = committed_document();
        let mut ids = BTreeSet::new();
        for (path, methods) in document["paths"].as_object().unwrap() {
            for operation in methods.as_object().unwrap().values() {
                let id = operation["operationId"].as_str().unwrap().to_owned();
                assert!(ids.insert(id.clone()), "the operation id {id} is used again at {path}");
            }
        }
        for (name, schema) in document["components"]["schemas"].as_object().unwrap() {
            for field in ["status", "filter", "claim", "cancelled_by"] {
                let property = &schema["properties"][field];
                let text = property["type"] == "string" || property["type"][0] == "string";
                assert!(!text || property["enum"].is_array(), "{name}.{field} has no values");
            }
        }
    }

    /// The enums whose values speak for themselves.
    const SELF_EXPLANATORY_ENUMS: [&str; 2] = ["Capability", "Filter"];

    #[test]
    fn each_enum_explains_its_values() {
        let document = committed_document();
        for (name, schema) in document["components"]["schemas"].as_object().unwrap() {
            let text = schema["description"].as_str().unwrap_or_default();
            for value in schema["enum"].as_array().into_iter().flatten() {
                let is_explained = text.contains(&format!("* `{}`: ", value.as_str().unwrap()));
                assert!(
                    is_explained || SELF_EXPLANATORY_ENUMS.contains(&name.as_str()),
                    "{name}: {value}"
                );
            }
        }
    }

    /// Calls `check` with the name and schema of each text field, at any depth.
    fn for_each_string_field(schema: &Value, check: &mut impl FnMut(&str, &Value)) {
        for (name, field) in schema["properties"].as_object().into_iter().flatten() {
            if field["type"] == "string" || field["type"][0] == "string" {
                check(name, field);
            }
            for_each_string_field(field, check);
        }
        for parts in ["allOf", "anyOf", "oneOf"] {
            for part in schema[parts].as_array().into_iter().flatten() {
                for_each_string_field(part, check);
            }
        }
        if schema["items"].is_object() {
            for_each_string_field(&schema["items"], check);
        }
    }

    #[test]
    fn a_field_whose_description_lists_values_has_an_enum_and_each_id_has_a_pattern() {
        let document = committed_document();
        let mut wrong = BTreeSet::new();
        for (name, schema) in document["components"]["schemas"].as_object().unwrap() {
            for_each_string_field(schema, &mut |field, text| {
                let lists = text["description"].as_str().is_some_and(|text| text.starts_with('`'));
                // An emergency accepts every text.
                let is_id = field.ends_with("_id") && field != "trace_id" && name != "SosCaller";
                if lists && !text["enum"].is_array() || is_id && !text["pattern"].is_string() {
                    wrong.insert(format!("{name}.{field}"));
                }
            });
        }
        assert_eq!(wrong, BTreeSet::new());
    }
}
