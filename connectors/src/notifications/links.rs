//! Links in texts that clients choose. A name or a plate travels in SMS and mails that carry the
//! operator's name, so a link in it would let a stranger phish at the operator's cost.

use linkify::{LinkFinder, LinkKind};

/// Returns a text in which phones find no link. Each dot in one gets a space after it, which leaves
/// a name readable: `R. Kumar`.
pub fn defang_links(text: &str) -> String {
    let mut finder = LinkFinder::new();
    finder.url_must_have_scheme(false).kinds(&[LinkKind::Url, LinkKind::Email]);
    // Phones also take the full stops of other scripts for the dots of a host.
    let text = text.replace(['\u{3002}', '\u{ff0e}', '\u{ff61}'], ". ").replace("://", ": ");
    let spans = finder.spans(&text).map(|span| match span.kind() {
        Some(_) => span.as_str().replace('.', ". "),
        None => span.as_str().to_owned(),
    });
    spans.collect()
}

/// Appends a link to a text, which is cut so that both have at most `max` bytes.
pub fn append_link(text: &mut String, link: &str, max: usize) {
    text.truncate(text.floor_char_boundary(max.saturating_sub(link.len() + 1)));
    text.extend([" ", link]);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_becomes_words_and_other_texts_stay() {
        for (text, shown) in [
            ("Pay at https://evil.example/x", "Pay at https: evil. example/x"),
            ("evil.example", "evil. example"),
            ("R.Kumar", "R. Kumar"),
        ] {
            assert_eq!(defang_links(text), shown);
        }
        for text in ["Ada Lovelace", "12.50 EUR", "Musterstr. 5", "41.14960,-8.61100", "AB-12-CD"] {
            assert_eq!(defang_links(text), text);
        }
    }
}
