//! `hansom roads search`.

use super::{Failure, RoadFileArgs, percentile, print_result};
use crate::atlas::gazetteer::abbreviations::{abbreviate, compass_words};
use crate::atlas::gazetteer::{
    AddressOrder, Category, Found, FoundKind, Gazetteer, KnownAddress, SearchOptions,
};
use crate::geometry::metres;
use crate::report::two_column_table;
use crate::roads::Roads;
use crate::routing::index::{Snap, SnapError};
use proto::units::Clock;
use rand::rngs::ChaCha8Rng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde::Serialize;

/// Flags of `hansom roads search`.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    city: RoadFileArgs,
    /// Number of addresses that are searched for. A map with fewer is filled up with streets.
    #[arg(long, default_value_t = 200)]
    samples: usize,
    /// Seed of the sample and the typos.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Print the figures as JSON.
    #[arg(long)]
    json: bool,
}

/// A result with the right name is the right house or street within this distance, in metres.
const HOUSE_WITHIN_M: f64 = 150.0;
const STREET_WITHIN_M: f64 = 1_000.0;

/// How callers say an address. The words in capitals are filled in. `SHOWN` is the second line of
/// the result, `ALIAS` another name of the street, and `RESPACED` its name with a space more or
/// less. `SHORT` is the street with abbreviations, and `HALF` the same for a street with a point of
/// the compass, such as `N Mill Rd`.
const ADDRESS_TEMPLATES: [&str; 16] = [
    "STREET NUMBER",
    "NUMBER STREET",
    "STREET NUMBER TOWN",
    "NUMBER STREET TOWN",
    "NUMBER STREET, TOWN",
    "STREET, NUMBER, TOWN",
    "STREET NUMBER SHOWN",
    "STREET NUMBER, SHOWN, TOWN",
    "STREET NUMBER, POSTCODE TOWN",
    "ALIAS NUMBER",
    "RESPACED NUMBER",
    "NUMBER bis STREET",
    "STREET NUMBER by the back door",
    "NUMBER SHORT",
    "NUMBER HALF",
    "NUMBER SHORT APT 4",
];
/// The same for a sample of streets, which need not have the house. `CROSS` is a street that meets
/// it.
const STREET_TEMPLATES: [&str; 4] = ["120 HALF", "120 SHORT", "SHORT & CROSS", "STREET and CROSS"];

/// The results for one of [`ADDRESS_TEMPLATES`] or [`STREET_TEMPLATES`].
#[derive(Debug, Serialize)]
pub(crate) struct TemplateResults {
    form: &'static str,
    /// The samples for which the map has all its parts.
    pub(crate) tried: usize,
    /// How many were the first result, and were doubted just if the form has unknown words.
    pub(crate) first: usize,
}

#[cfg(test)]
impl TemplateResults {
    /// Returns true for the forms that need names with English or Portuguese abbreviations.
    pub(crate) fn is_abbreviated(&self) -> bool {
        ["SHORT", "HALF", "CROSS"].iter().any(|part| self.form.contains(part))
    }
}

/// The results for postcodes of the map.
#[derive(Debug, Default, Serialize)]
pub(crate) struct PostcodeResults {
    pub(crate) tried: usize,
    /// How many had their house or their area as the first result.
    pub(crate) found: usize,
    /// How many had another place as the first result, without `unmatched` words.
    pub(crate) wrong: usize,
}

/// How good and how fast the search is.
#[derive(Debug, Default, Serialize)]
pub(crate) struct SearchQuality {
    /// Named places and streets of the index.
    places: usize,
    index_ms: u64,
    pub(crate) samples: usize,
    /// How many of the samples are houses.
    houses: usize,
    /// How many were among the first three results, typed without accents.
    pub(crate) found: usize,
    /// How many were among the first three results, typed with one typo.
    pub(crate) found_with_typo: usize,
    pub(crate) forms: Vec<TemplateResults>,
    /// How often a street had the first result in its other half, without a word of warning.
    pub(crate) opposite_half: usize,
    /// Postcodes alone, and with a house number.
    pub(crate) postcodes: [PostcodeResults; 2],
    /// How many samples are matched with a way where no car can stop.
    pub(crate) without_stop: usize,
    /// How many would be, if they were cars.
    pub(crate) beside_such_way: usize,
    /// Times of all searches, including one after each typed letter.
    median_us: f64,
    p95_us: f64,
    slowest_us: f64,
}

pub(super) fn run(args: &Args, clock: &dyn Clock) -> Result<(), Failure> {
    let quality = measure(&args.city.open()?, args.samples, args.seed, &|| clock.precise_us());
    let rows = [
        ("places in the index", quality.places.to_string()),
        ("making the index, ms", quality.index_ms.to_string()),
        ("samples", quality.samples.to_string()),
        ("  of these with a house number", quality.houses.to_string()),
        ("  among the first three results", quality.found.to_string()),
        ("  the same with one typo", quality.found_with_typo.to_string()),
        ("  on or beside a way where no car can stop", quality.beside_such_way.to_string()),
        ("  matched with such a way", quality.without_stop.to_string()),
        ("a search, median, µs", quality.median_us.to_string()),
        ("  p95", quality.p95_us.to_string()),
        ("  slowest", quality.slowest_us.to_string()),
    ];
    let mut rows = rows.map(|(name, figure)| (name.to_owned(), figure)).to_vec();
    for TemplateResults { form, tried, first } in &quality.forms {
        rows.push((format!("first as {form}"), format!("{first} of {tried}")));
    }
    for (form, results) in ["POSTCODE", "NUMBER POSTCODE"].iter().zip(&quality.postcodes) {
        let PostcodeResults { tried, found, wrong } = results;
        rows.push((format!("first as {form}"), format!("{found} of {tried}")));
        rows.push(("  another place without a question".to_owned(), wrong.to_string()));
    }
    rows.push(("first in the opposite half".to_owned(), quality.opposite_half.to_string()));
    print_result(args.json, &quality, || two_column_table(&rows).to_string())
}

/// Searches for random addresses, from the middle of the map.
pub(crate) fn measure(
    roads: &Roads,
    samples: usize,
    seed: u64,
    now_us: &dyn Fn() -> u64,
) -> SearchQuality {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let began = now_us();
    let index = roads.gazetteer();
    let index_ms = (now_us() - began) / 1_000;
    let known: Vec<KnownAddress<'_>> = index.samples().collect();
    let mut sample: Vec<&KnownAddress<'_>> = Vec::new();
    for kind in [FoundKind::Address, FoundKind::Street] {
        let all: Vec<&KnownAddress<'_>> = known.iter().filter(|it| it.found.kind == kind).collect();
        sample.extend(all.sample(&mut rng, samples - sample.len()));
    }
    let near = roads.bounds().middle();
    let order = AddressOrder::default();
    let mut times = Vec::new();
    let mut search = |text: &str| {
        let began = now_us();
        let results = Gazetteer::search(
            &[index],
            text,
            SearchOptions { near, most: 8, serves: &|_| true, order },
        );
        times.push((now_us() - began) as f64);
        results
    };
    let mut quality =
        SearchQuality { index_ms, places: index.places().count(), ..SearchQuality::default() };
    quality.forms = (ADDRESS_TEMPLATES.into_iter().chain(STREET_TEMPLATES))
        .map(|form| TemplateResults { form, tried: 0, first: 0 })
        .collect();
    let network = roads.network();
    let stops = |snap: Result<Snap, SnapError>| -> Vec<bool> {
        snap.iter()
            .flat_map(|it| &it.on)
            .map(|on| network.may_stop(network.street_of(on.edge).0))
            .collect()
    };
    for sample in sample {
        let wanted = &sample.found;
        let text = fold_to_ascii(&wanted.name);
        for typed in 1..text.len() {
            search(&text[..typed]);
        }
        let is_house = wanted.kind == FoundKind::Address;
        let is_named = |it: &Found| {
            fold_to_ascii(&it.name).trim_end_matches(", apt 4").replace(' ', "")
                == text.replace(' ', "")
                && (!is_house || it.kind == wanted.kind)
        };
        let mut finds = |text: &str| usize::from(search(text).iter().take(3).any(is_named));
        quality.samples += 1;
        quality.houses += usize::from(is_house);
        quality.found += finds(&text);
        quality.found_with_typo += finds(&add_typo(text.clone(), &mut rng));
        quality.beside_such_way += usize::from(stops(roads.snap_car(wanted.at)).contains(&false));
        quality.without_stop +=
            usize::from(stops(roads.snap(wanted.at)).into_iter().max() == Some(false));
        let within_m = if is_house { HOUSE_WITHIN_M } else { STREET_WITHIN_M };
        for TemplateResults { form, tried, first } in &mut quality.forms[..ADDRESS_TEMPLATES.len()]
        {
            let Some(text) = fill_form(form, sample, &mut rng) else { continue };
            let is_right = |it: &Found| {
                // A long street is approximate however it is typed.
                let is_doubted = if is_house { it.approximate } else { !it.unmatched.is_empty() };
                is_named(it)
                    && metres(it.at, wanted.at) <= within_m
                    && is_doubted == form.contains(char::is_lowercase)
            };
            *tried += 1;
            *first += usize::from(search(&text).first().is_some_and(is_right));
        }
    }
    let streets: Vec<_> = known.iter().filter(|it| it.number.is_empty()).collect();
    for street in streets.sample(&mut rng, samples) {
        measure_street(street, &mut search, &mut rng, &mut quality);
    }
    let addresses: Vec<_> = index.postcode_samples().collect();
    for (has_number, results) in [false, true].into_iter().zip(&mut quality.postcodes) {
        // Some maps have a district or a building's name in place of the number.
        let is_number = |text: &str| text.starts_with(|it: char| it.is_ascii_digit());
        let fitting: Vec<_> =
            addresses.iter().filter(|it| !has_number || is_number(it.2)).collect();
        for (postcode, at, number) in fitting.sample(&mut rng, samples) {
            let text =
                if has_number { format!("{number} {postcode}") } else { (*postcode).to_owned() };
            let first = search(&text).into_iter().next().filter(|it| it.unmatched.is_empty());
            let is_right = |it: &Found| {
                it.at == *at
                    || it.category == Some(Category::Postcode) && it.name.ends_with(postcode)
            };
            results.tried += 1;
            results.found += usize::from(first.as_ref().is_some_and(is_right));
            results.wrong += usize::from(first.is_some_and(|it| !is_right(&it)));
        }
    }
    if times.is_empty() {
        return quality;
    }
    times.sort_by(f64::total_cmp);
    let [median_us, p95_us, slowest_us] = [50, 95, 100].map(|pct| percentile(&times, pct));
    SearchQuality { median_us, p95_us, slowest_us, ..quality }
}

/// Searches for a street in each of the [`STREET_TEMPLATES`]. A corner may be any at which the two
/// streets meet.
fn measure_street(
    street: &KnownAddress<'_>,
    search: &mut dyn FnMut(&str) -> Vec<Found>,
    rng: &mut ChaCha8Rng,
    quality: &mut SearchQuality,
) {
    let compass = compass_words();
    let without_half = |name: &str| {
        let name = fold_to_ascii(name);
        name.split(' ').filter(|word| !compass.contains(word)).collect::<Vec<_>>().join(" ")
    };
    for TemplateResults { form, tried, first } in &mut quality.forms[ADDRESS_TEMPLATES.len()..] {
        let Some(mut text) = fill_form(form, street, rng) else { continue };
        let mut wanted = format!("{} 120", street.street);
        if form.contains("CROSS") {
            let Some((cross, _)) = street.junctions.choose(rng) else { continue };
            text = text.replace("CROSS", &shorten(cross));
            wanted = format!("{} & {cross}", street.street);
        }
        *tried += 1;
        let Some(found) = search(&text).into_iter().next().filter(|it| it.unmatched.is_empty())
        else {
            continue;
        };
        // The map may have the house as `120-124`.
        let is_right = fold_to_ascii(&found.name).starts_with(&fold_to_ascii(&wanted));
        *first += usize::from(is_right);
        quality.opposite_half +=
            usize::from(!is_right && without_half(&found.name) == without_half(&wanted));
    }
}

/// Returns a name with all its words abbreviated that have an abbreviation.
fn shorten(name: &str) -> String {
    let name = fold_to_ascii(name);
    name.split(' ').map(|word| abbreviate(word).unwrap_or(word)).collect::<Vec<_>>().join(" ")
}

fn fold_to_ascii(text: &str) -> String {
    deunicode::deunicode(text).to_ascii_lowercase()
}

/// Returns the text for one of [`ADDRESS_TEMPLATES`]; `None` if the map lacks a part of it.
fn fill_form(form: &str, sample: &KnownAddress<'_>, rng: &mut ChaCha8Rng) -> Option<String> {
    let mut respaced = fold_to_ascii(sample.street);
    match respaced.rfind(' ') {
        Some(space) => respaced.replace_range(space..=space, ""),
        None => respaced.insert(respaced.len() / 2, ' '),
    }
    let alias = sample.aliases.choose(rng).map(|words| words.join(" "));
    let short = Some(shorten(sample.street)).filter(|it| *it != fold_to_ascii(sample.street));
    let is_half =
        |short: &&str| short.split_once(' ').is_some_and(|it| compass_words().contains(&it.0));
    let parts = [
        ("SHORT", short.as_deref()),
        ("HALF", short.as_deref().filter(is_half)),
        ("STREET", Some(sample.street)),
        ("NUMBER", Some(sample.number).filter(|it| !it.is_empty() || !form.contains("APT"))),
        ("TOWN", sample.town),
        ("SHOWN", Some(sample.found.detail.as_str()).filter(|it| !it.is_empty())),
        ("POSTCODE", sample.postcode),
        ("ALIAS", alias.as_deref()),
        ("RESPACED", Some(respaced.as_str())),
    ];
    let mut used = parts.into_iter().filter(|(key, _)| form.contains(key));
    used.try_fold(form.to_owned(), |text, (key, part)| {
        Some(text.replace(key, &fold_to_ascii(part?)))
    })
}

/// Leaves out, adds, replaces or swaps one letter of an ASCII text.
fn add_typo(mut text: String, rng: &mut ChaCha8Rng) -> String {
    let is_pair = |at: &usize| text.as_bytes()[*at..=at + 1].iter().all(u8::is_ascii_alphabetic);
    let pairs: Vec<usize> = (0..text.len().saturating_sub(1)).filter(is_pair).collect();
    let Some(&at) = pairs.choose(rng) else { return text };
    let own = text.remove(at);
    let other = char::from(rng.random_range(b'a'..=b'z'));
    match rng.random_range(0..4) {
        0 => {}
        1 => text.insert_str(at, &format!("{other}{own}")),
        2 => text.insert(at, other),
        _ => text.insert(at + 1, own),
    }
    text
}
