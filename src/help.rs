//! Short texts for `-h` and for lists of commands, and hints for wrong values.

use clap::builder::StyledStr;
use clap::error::{ContextKind, ContextValue};
use clap::{Arg, Command};
use std::error::Error;
use std::net::AddrParseError;
use std::num::{IntErrorKind, ParseFloatError, ParseIntError};

/// Shortens the texts of a command and its subcommands to their first sentences in `-h` and in
/// lists of commands. `--help` has the whole texts.
pub(crate) fn shorten_help(command: Command) -> Command {
    let text = command.get_long_about().or(command.get_about()).map(ToString::to_string);
    let command = match text {
        Some(text) => command.about(first_sentence(&text).to_owned()).long_about(text),
        None => command,
    };
    command.mut_args(shorten_arg_help).mut_subcommands(shorten_help)
}

fn shorten_arg_help(arg: Arg) -> Arg {
    let text = arg.get_long_help().or(arg.get_help()).map(ToString::to_string);
    // An equal text would make clap show the long layout for `-h`.
    match text.filter(|text| first_sentence(text).len() + 1 < text.len()) {
        Some(text) => arg.help(first_sentence(&text).to_owned()).long_help(text),
        None => arg,
    }
}

/// Returns the first sentence without its full stop. Three dots end no sentence.
fn first_sentence(text: &str) -> &str {
    let line = text.lines().next().unwrap_or_default();
    let stop = line.match_indices(". ").find(|(at, _)| !line[..*at].ends_with('.'));
    match stop {
        Some((at, _)) => &line[..at],
        None => line.strip_suffix('.').unwrap_or(line),
    }
}

/// Replaces a reason of the standard library, such as "invalid digit found in string", by a value
/// that would be right.
pub(crate) fn explain_error(error: clap::Error, command: &Command) -> clap::Error {
    let Some(hint) = error.source().and_then(hint) else { return error };
    let mut explained = clap::Error::new(error.kind()).with_cmd(command);
    for kind in [ContextKind::InvalidArg, ContextKind::InvalidValue] {
        if let Some(value) = error.get(kind) {
            explained.insert(kind, value.clone());
        }
    }
    let hint = ContextValue::StyledStrs(vec![StyledStr::from(hint)]);
    explained.insert(ContextKind::Suggested, hint);
    explained
}

fn hint(reason: &(dyn Error + 'static)) -> Option<&'static str> {
    let number = reason.downcast_ref::<ParseIntError>();
    if number.is_some_and(|error| *error.kind() == IntErrorKind::InvalidDigit) {
        Some("write only digits, as in 90")
    } else if reason.is::<ParseFloatError>() {
        Some("write a number, as in 0.5")
    } else if reason.is::<AddrParseError>() {
        Some("write an IP address and a port, as in 127.0.0.1:8001")
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Cli;
    use clap::CommandFactory as _;

    #[test]
    fn a_summary_is_the_first_sentence_and_the_help_has_every_word() {
        let text = "Show the cars that can serve a ride: sedans, ... and buses. Cars that are \
                    off duty are not shown.";
        let command = shorten_help(Command::new("cars").about(text));
        let shown = |text: Option<&StyledStr>| text.map(ToString::to_string).unwrap_or_default();
        assert_eq!(
            shown(command.get_about()),
            "Show the cars that can serve a ride: sedans, ... and buses"
        );
        assert_eq!(shown(command.get_long_about()), text);
    }

    #[test]
    fn a_wrong_number_or_address_gets_an_example_of_a_right_one() {
        for (arguments, right) in [
            ("demo --seconds 1m", "90"),
            ("demo --speed fast", "0.5"),
            ("node --single --http 8001", "127.0.0.1:8001"),
        ] {
            let mut command = Cli::command();
            let words = std::iter::once("hansom").chain(arguments.split(' '));
            let error = command.try_get_matches_from_mut(words).unwrap_err();
            let (flag, value) = arguments.rsplit_once(' ').unwrap();
            let flag = flag.rsplit_once(' ').unwrap().1;
            let text = explain_error(error, &command).to_string();
            assert!([flag, value, right].iter().all(|word| text.contains(word)), "{text}");
            assert!(!text.contains("invalid digit") && !text.contains("syntax"), "{text}");
        }
    }
}
