//! Positions in binary frames, from gateways and from drivers' WebSockets: who may send them, and
//! what they contain.

use domain::positions::validate::{check_usable, correct_future_times};
use http_server::auth::Identity;
use proto::Scope;
use proto::WallMs;
use proto::code::Refusal;
use proto::edge::{BadBody, Frame};
use proto::record::Key;
use proto::record::positions::cell::Ping;
use proto::rpc::scope::check_visible;

/// Appends the valid positions of a frame. Returns the number of the others.
pub(crate) fn decode(frame: &Frame<'_>, now: WallMs, to: &mut Vec<Ping>) -> Result<u32, Refusal> {
    let before = to.len();
    let mut bad = 0;
    for ping in frame.pings().map_err(refusal)? {
        match ping {
            Ok(ping) if check_usable(&ping).is_ok() => to.push(ping),
            Ok(_) | Err(_) => bad += 1,
        }
    }
    correct_future_times(now, &mut to[before..]);
    Ok(bad)
}

/// Checks that the client may send positions of the drivers in a frame. The drivers are only read
/// if the client's role or tenant requires it.
pub(crate) fn check_sender(
    identity: Identity,
    scope: Scope,
    frame: &Frame<'_>,
) -> Result<(), Refusal> {
    if identity.acts_for_others() && scope == Scope::All {
        return Ok(());
    }
    // Pings that are not valid are refused later, one by one.
    for ping in frame.pings().map_err(refusal)?.flatten() {
        check_visible(scope, Key::Driver(ping.driver))?;
        identity.require_driver_access(ping.driver)?;
    }
    Ok(())
}

/// Returns the refusal of a frame that is not valid.
pub(crate) fn refusal(bad: BadBody) -> Refusal {
    Refusal::new(bad.code(), bad.to_string())
}
