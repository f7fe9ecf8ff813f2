//! Form-encoded parameters as the provider reads them, such as `metadata[payment]=pay_...`.

use super::refusal::Refusal;
use std::collections::BTreeMap;

/// The parameters of a request. Each operation takes those that it knows, and refuses the others,
/// so that a misspelt name is noticed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Form(BTreeMap<String, String>);

impl Form {
    /// Parses a query string or a body. Of a repeated name, the last value counts.
    pub(super) fn parse(text: &str) -> Self {
        Self(form_urlencoded::parse(text.as_bytes()).into_owned().collect())
    }

    /// Removes and returns a text. An empty one counts as missing.
    pub(super) fn text(&mut self, name: &str) -> Option<String> {
        self.0.remove(name).filter(|text| !text.is_empty())
    }

    /// Removes and returns a number.
    pub(super) fn number(&mut self, name: &'static str) -> Result<Option<u64>, Refusal> {
        let Some(text) = self.text(name) else { return Ok(None) };
        let number = text.parse().map_err(|_| Refusal::Invalid { name, why: "not a number" })?;
        Ok(Some(number))
    }

    /// Removes and returns all values of an object, such as `metadata`, by their names in it.
    pub(super) fn object(&mut self, name: &str) -> BTreeMap<String, String> {
        let within = |key: &str| {
            let key = key.strip_prefix(name)?.strip_prefix('[')?.strip_suffix(']')?;
            Some(key.to_owned())
        };
        let mut object = BTreeMap::new();
        self.0.retain(|key, value| match within(key) {
            Some(key) => {
                object.insert(key, std::mem::take(value));
                false
            }
            None => true,
        });
        object
    }

    /// Fails if a parameter is left that is not among `ignored`.
    pub(super) fn end(self, ignored: &[&str]) -> Result<(), Refusal> {
        let unknown = self.0.into_keys().find(|key| {
            let base = key.split('[').next().unwrap_or_default();
            !ignored.contains(&base)
        });
        unknown.map_or(Ok(()), |name| Err(Refusal::Unexpected { name }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_taken_by_name_and_the_rest_is_refused() {
        let text = "amount=1186&metadata%5Bpayment%5D=pay_1&metadata[a b]=c%26d&expand[]=x&odd=1";
        let mut form = Form::parse(text);
        assert_eq!(form.number("amount"), Ok(Some(1186)));
        assert_eq!(form.number("amount"), Ok(None));
        let metadata = form.object("metadata");
        assert_eq!(metadata["payment"], "pay_1");
        assert_eq!(metadata["a b"], "c&d");
        assert_eq!(form.clone().end(&["expand", "odd"]), Ok(()));
        assert_eq!(form.end(&["expand"]), Err(Refusal::Unexpected { name: "odd".into() }));
        let refused = Refusal::Invalid { name: "amount", why: "not a number" };
        assert_eq!(Form::parse("amount=1.5").number("amount"), Err(refused));
    }
}
