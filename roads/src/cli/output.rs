//! Prints the data and the messages of commands.

use std::borrow::Cow;
use std::fmt::Display;
use std::io::{self, ErrorKind, Write};

/// Writes a command's data to stdout, as [`printable`] text. A closed pipe is no error: a reader
/// such as `| head -1` closes it when it has enough.
pub fn print(text: &str) -> io::Result<()> {
    let mut out = io::stdout().lock();
    match out.write_all(printable(text).as_bytes()).and_then(|()| out.flush()) {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        written => written,
    }
}

/// Writes a message to stderr, as [`printable`] text. If stderr is closed, the message is lost.
/// `eprintln!` would panic, and the command would end with another status.
pub fn print_message(text: impl Display) {
    let _unheard = writeln!(io::stderr(), "{}", printable(&text.to_string()));
}

/// Returns true if a terminal obeys a character instead of showing it. Some move the cursor, and
/// some turn the direction of the text.
fn is_terminal_control(c: char) -> bool {
    let is_layout = matches!(c, '\n' | '\t');
    c.is_control() && !is_layout || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Returns a text that is safe to print, also if a user has written it. A character that a terminal
/// would obey becomes its JSON escape, such as `\u001b`, so JSON keeps its meaning. Line breaks and
/// tabs stay.
pub fn printable(text: &str) -> Cow<'_, str> {
    if !text.contains(is_terminal_control) {
        return Cow::Borrowed(text);
    }
    let mut shown = String::new();
    for c in text.chars() {
        if is_terminal_control(c) {
            shown += &format!("\\u{:04x}", u32::from(c))
        } else {
            shown.push(c)
        }
    }
    Cow::Owned(shown)
}

/// Returns a [`printable`] text without line breaks, so that what users have written cannot look
/// like further lines of a command.
pub fn one_line(text: &str) -> String {
    printable(text).replace('\n', " ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_terminal_obeys_no_text_of_a_user_and_json_keeps_its_meaning() {
        let name = "Ada\u{1b}[2J \u{9b}2J \u{202e}\r\u{7f}";
        assert_eq!(printable(name), r"Ada\u001b[2J \u009b2J \u202e\u000d\u007f");
        for harmless in ["", "two\n\tlines", "José 你好", "{\"a\": \"\\u001b\"}"] {
            assert!(matches!(printable(harmless), Cow::Borrowed(same) if same == harmless));
        }
        let json = serde_json::to_string(name).unwrap();
        assert_eq!(serde_json::from_str::<String>(&printable(&json)).unwrap(), name);
        assert_eq!(one_line("Ada\nsos_1 CLOSED\u{1b}"), r"Ada sos_1 CLOSED\u001b");
    }
}
