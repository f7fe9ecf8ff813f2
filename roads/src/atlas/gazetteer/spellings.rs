//! Derives other spellings of a name, such as "JJ Road" for "J. J. Marg".
//!
//! They are aliases in the index, and not rewrites of the query. A rewrite would break a half-typed
//! `Marg` for "Margaret", and would join the letters in `12 A N Mill St`.

/// The ordinals from 1 to 19.
const SMALL_ORDINALS: &str = "first second third fourth fifth sixth seventh eighth ninth tenth \
    eleventh twelfth thirteenth fourteenth fifteenth sixteenth seventeenth eighteenth nineteenth";
/// The tens from 20 to 90, without their final `y` or `ieth`.
const TEN_STEMS: [&str; 8] = ["twent", "thirt", "fort", "fift", "sixt", "sevent", "eight", "ninet"];

/// Returns the words of a name, and then those of its other spellings.
pub(super) fn spellings(name: Vec<String>) -> Vec<Vec<String>> {
    let mut all = vec![name];
    for respell in [join_initials, translate_marg, add_suffix, swap_ordinals] {
        let others = all.iter().map(|name| respell(name)).filter(|name| !all.contains(name));
        all.extend(others.collect::<Vec<_>>());
    }
    all
}

fn join_initials(name: &[String]) -> Vec<String> {
    let is_initial = |word: &str| matches!(word.as_bytes(), [b'a'..=b'z']);
    name.chunk_by(|a, b| is_initial(a) && is_initial(b)).map(<[String]>::concat).collect()
}

/// "Marg" is Hindi and Marathi for "Road", and callers use either.
fn translate_marg(name: &[String]) -> Vec<String> {
    match name {
        [before @ .., last] if last == "marg" => [before, &["road".to_owned()]].concat(),
        _ => name.to_vec(),
    }
}

/// Registers write "West 26 Street", and callers say "West 26th Street".
fn add_suffix(name: &[String]) -> Vec<String> {
    let [before @ .., digits, last] = name else { return name.to_vec() };
    match digits.parse() {
        Ok(number) if ["street", "avenue", "road", "place"].contains(&last.as_str()) => {
            [before, &[digits.clone(), suffix(number).to_owned(), last.clone()]].concat()
        }
        Ok(_) | Err(_) => name.to_vec(),
    }
}

/// Writes English ordinals below 100 the other way: `46 th` for `forty sixth`, and the reverse.
fn swap_ordinals(name: &[String]) -> Vec<String> {
    let mut swapped = Vec::new();
    let mut rest = name;
    while let [word, after @ ..] = rest {
        let (words, unread) = digits_to_words(rest)
            .or_else(|| words_to_digits(rest))
            .unwrap_or_else(|| (vec![word.clone()], after));
        swapped.extend(words);
        rest = unread;
    }
    swapped
}

/// Spells out a leading ordinal such as `46 th`. Also returns the words after it.
fn digits_to_words(name: &[String]) -> Option<(Vec<String>, &[String])> {
    let [digits, ending, rest @ ..] = name else { return None };
    let number: usize = digits.parse().ok().filter(|number| suffix(*number) == ending)?;
    let small =
        |number: usize| SMALL_ORDINALS.split(' ').nth(number.checked_sub(1)?).map(str::to_owned);
    let words = match (number / 10, number % 10) {
        (0 | 1, _) => vec![small(number)?],
        (tens, 0) => vec![format!("{}ieth", TEN_STEMS.get(tens - 2)?)],
        (tens, ones) => vec![format!("{}y", TEN_STEMS.get(tens - 2)?), small(ones)?],
    };
    Some((words, rest))
}

/// Writes a leading ordinal such as `forty sixth` in digits. Also returns the words after it.
pub(super) fn words_to_digits(name: &[String]) -> Option<(Vec<String>, &[String])> {
    let small = |word: &str| Some(1 + SMALL_ORDINALS.split(' ').position(|it| it == word)?);
    let tens = |stem: &str| Some(20 + 10 * TEN_STEMS.iter().position(|it| *it == stem)?);
    let (first, rest) = name.split_first()?;
    let (number, rest) = match first.strip_suffix('y').and_then(tens) {
        Some(tens) => (tens + small(rest.first()?).filter(|ones| *ones < 10)?, &rest[1..]),
        None => (first.strip_suffix("ieth").and_then(tens).or_else(|| small(first))?, rest),
    };
    Some((vec![number.to_string(), suffix(number).to_owned()], rest))
}

pub(super) const fn suffix(number: usize) -> &'static str {
    match (number / 10, number % 10) {
        (1, _) | (_, 0 | 4..) => "th",
        (_, 1) => "st",
        (_, 2) => "nd",
        (_, 3) => "rd",
    }
}

#[cfg(test)]
mod tests {
    use super::super::words::words;
    use super::*;

    #[test]
    fn derives_initials_roads_and_ordinals() {
        for (name, expected) in [
            ("J. J. Marg", "j j marg, jj marg, j j road, jj road"),
            ("Marg Hotel", "marg hotel"),
            ("Forty-Sixth Street", "forty sixth street, 46 th street"),
            ("W 12th Street", "w 12 th street, w twelfth street"),
            ("20th Street", "20 th street, twentieth street"),
            ("Forty Oaks, 4 St Anne, 100th", "forty oaks 4 st anne 100 th"),
        ] {
            let all: Vec<String> = spellings(words(name)).iter().map(|it| it.join(" ")).collect();
            assert_eq!(all.join(", "), expected);
        }
    }

    #[test]
    fn each_ordinal_survives_a_round_trip() {
        for number in 1..100 {
            let digits = [number.to_string(), suffix(number).to_owned()];
            assert_ne!(swap_ordinals(&digits), digits);
            assert_eq!(swap_ordinals(&swap_ordinals(&digits)), digits);
        }
    }
}
