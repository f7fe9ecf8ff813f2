//! The trace of an HTTP request: its id, which a client may choose, and its span.
//!
//! A client names its trace in `X-Trace-Id`, or in `traceparent` as tracing libraries do (W3C Trace
//! Context). Dispatches have traces of their own.

use axum::http::HeaderMap;
use forwarding::spans::Tags;
use proto::random::RandomSource;
use proto::rpc::{BOOKING_TAG, TRIP_TAG};
use proto::slot::frozen_hash;
use proto::units::Clock;
use proto::{BookingId, TripId};

/// The trace id of a request. The guard sets it.
#[derive(Debug, Clone, Copy)]
pub struct Trace(pub u128);

/// Marks the response of an endpoint whose requests get no span.
#[derive(Debug, Clone, Copy)]
pub(super) struct Untraced;

/// Marks the response of a request whose inner spans were exported. It has their tags.
#[derive(Debug, Clone)]
pub(super) struct Sampled(pub(super) Tags);

/// The trace of a request in progress.
#[derive(Debug, Clone, Copy)]
pub struct RequestTrace {
    pub id: u128,
    pub is_id_from_client: bool,
    /// The client's span, which contains the request.
    pub parent: Option<u64>,
    /// Whether the client has sampled the trace, and wants this request in it.
    pub is_wanted: bool,
    /// Microseconds since 1970.
    pub began_us: u64,
}

impl RequestTrace {
    /// Begins the span of a request. If the headers have no valid id, its trace gets a random one.
    pub fn begin(rng: &dyn RandomSource, clock: &dyn Clock, headers: &HeaderMap) -> Self {
        let random = || (u128::from(rng.random()) << 64) | u128::from(rng.random());
        let named = client_trace(headers);
        let (id, parent) = named.unwrap_or_else(|| (random(), None));
        let is_wanted = parent.is_some_and(|(_, is_sampled)| is_sampled);
        let (parent, is_id_from_client) = (parent.map(|(span, _)| span), named.is_some());
        Self { id, is_id_from_client, parent, is_wanted, began_us: clock.wall_us() }
    }

    /// Returns the id of the request's own span.
    pub fn span_id(&self) -> u64 {
        frozen_hash(&[self.id, self.began_us.into()].map(u128::to_be_bytes).concat()).max(1)
    }
}

/// Returns the ids of the booking or trip in a path, as attributes of spans.
pub fn tags_in_path(path: &str) -> Tags {
    let tag = |part: &str| {
        let booking = part.parse::<BookingId>().map(|id| (BOOKING_TAG, id.to_string()));
        booking.or_else(|_| part.parse::<TripId>().map(|id| (TRIP_TAG, id.to_string()))).ok()
    };
    path.split('/').filter_map(tag).collect()
}

/// A client's span, and whether it is sampled.
type ClientSpan = (u64, bool);

/// Returns the trace that a client names, and its span. `None` if it is missing or malformed.
fn client_trace(headers: &HeaderMap) -> Option<(u128, Option<ClientSpan>)> {
    let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
    let own = text("x-trace-id").and_then(|text| parse_hex(text, 32)).filter(|id| *id != 0);
    match own {
        Some(id) => Some((id, None)),
        None => text("traceparent").and_then(parse_traceparent),
    }
}

/// Reads a `traceparent`: version, trace, span and flags.
fn parse_traceparent(text: &str) -> Option<(u128, Option<ClientSpan>)> {
    let mut parts = text.trim().split('-');
    let version = parse_hex(parts.next()?, 2)?;
    let trace = parse_hex(parts.next()?, 32).filter(|id| *id != 0)?;
    let span = parse_hex(parts.next()?, 16).filter(|id| *id != 0)?;
    let is_sampled = parse_hex(parts.next()?, 2)? & 1 == 1;
    // Later versions may have more parts.
    let valid = version != 0xff && (version > 0 || parts.next().is_none());
    valid.then(|| (trace, u64::try_from(span).ok().map(|span| (span, is_sampled))))
}

/// Reads a number with this many hexadecimal digits.
fn parse_hex(text: &str, digits: usize) -> Option<u128> {
    let plain = text.len() == digits && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    plain.then(|| u128::from_str_radix(text, 16).ok())?
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::HeaderName;

    #[test]
    fn a_client_names_its_trace_in_either_header() {
        let client_trace = |list: &[(&'static str, &str)]| {
            let pair = |(name, value): &(&'static str, &str)| {
                (HeaderName::from_static(name), value.parse().unwrap())
            };
            client_trace(&list.iter().map(pair).collect())
        };
        let own = "000000000000000000000000000000ff";
        let theirs = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
        let trace = 0x4bf9_2f35_77b3_4da6_a3ce_929d_0e0e_4736;
        let span = Some((0x00f0_67aa_0ba9_02b7, true));
        assert_eq!(client_trace(&[("x-trace-id", own)]), Some((255, None)));
        assert_eq!(client_trace(&[("traceparent", theirs)]), Some((trace, span)));
        assert_eq!(
            client_trace(&[("x-trace-id", own), ("traceparent", theirs)]),
            Some((255, None))
        );
        assert_eq!(
            client_trace(&[("x-trace-id", "?"), ("traceparent", theirs)]),
            Some((trace, span))
        );
        let unsampled = format!("{}0", &theirs[..54]);
        assert!(matches!(
            client_trace(&[("traceparent", &unsampled)]),
            Some((_, Some((_, false))))
        ));
        let later = format!("01{}-more", &theirs[2..]);
        assert_eq!(client_trace(&[("traceparent", &later)]), Some((trace, span)));
        let zero = format!("00-{}-00f067aa0ba902b7-01", "0".repeat(32));
        let more = format!("{theirs}-more");
        let invalid = format!("ff{}", &theirs[2..]);
        for bad in ["", "00", "+", &zero, &more, &invalid, &theirs[..54], &theirs.replace('f', "g")]
        {
            assert_eq!(client_trace(&[("traceparent", bad)]), None, "{bad}");
        }
        assert_eq!(client_trace(&[("x-trace-id", "+000000000000000000000000000000f")]), None);
    }
}
