//! What to do next after a refusal, for all commands.

use proto::Code;

/// The next step after each refusal where it is not obvious.
const HINTS: &[(Code, &str)] = &[
    (Code::DriverNotFound, "check the id; a new driver needs `hansom client register driver NAME`"),
    (Code::RiderNotFound, "check the id; a new rider needs `hansom client register rider NAME`"),
    (Code::NameTaken, "use another name, or the same details as the first time"),
    (Code::RiderBusy, "hansom client cancel --rider RIDER cancels it"),
    (Code::PriceChanged, "hansom client quote shows the prices; book with --quote to agree"),
    (Code::NotServed, "hansom documents get city.N shows the borders of city N"),
    (Code::KeyReused, "repeat it without --key, or with the same arguments as the first time"),
    (
        Code::Unauthenticated,
        "set --token or HANSOM_TOKEN; hansom token mint creates a token from this cluster's keys",
    ),
    (Code::Forbidden, "use the token of the person or role that may do it"),
    (Code::ZoneNotFound, "hansom zones lists all zones"),
    (
        Code::IncidentNotFound,
        "hansom sos list shows the emergencies; add --state closed for the closed ones",
    ),
    (
        Code::IncidentRaisedAgain,
        "hansom sos show INCIDENT shows the taps; close it with their number",
    ),
];

/// Returns a line with the next step after a refusal with this code. Empty if there is none.
pub(super) fn hint(code: &str) -> String {
    let found = HINTS.iter().find(|(known, _)| known.as_str() == code);
    found.map_or(String::new(), |(_, next)| format!("\n  {next}"))
}
