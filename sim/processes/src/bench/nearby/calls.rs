//! Searches and prices of rides as HTTP requests. A price list contains a search for each vehicle
//! type, so the two belong together. Also searches all people for a phone number, as operators do.

use super::super::BenchError;
use super::super::connection::{Pacing, Phase, Protocol};
use super::super::load::{FLUSH_BYTES, RunningLoad, measure_usage};
use super::super::series::Series;
use super::super::traffic::Area;
use super::{NearbyBench, PARKED_PING_INTERVAL_S, Row, WARM_UP, build_row};
use crate::bench::raw_http::{self, RawConnection};
use sim_harness::random::SeededRng;
use std::time::Duration;

/// The names of the rows.
const SEARCHES: &str = "GET /v1/nearby";
const QUOTES: &str = "POST /v1/quotes";
const PEOPLE: &str = "POST /v1/search";
/// How a response says that a part of the cluster is missing in it.
const PARTIAL_MARKER: &[u8] = b"\"partial\":true";
/// Distance from pickup to destination, in 1e-7 degrees north. This is about 2 km.
const RIDE_E7: i32 = 200_000;

/// What is requested.
#[derive(Debug, Clone, Copy)]
enum Call {
    Search { nearest: u16, radius_m: u32 },
    Quote,
    People,
}

impl Call {
    const fn name(self) -> &'static str {
        match self {
            Self::Search { .. } => SEARCHES,
            Self::Quote => QUOTES,
            Self::People => PEOPLE,
        }
    }

    /// Maximum number of connections. A node refuses a third search for people at the same time.
    fn connections(self, wanted: u16) -> usize {
        match self {
            Self::Search { .. } | Self::Quote => wanted.into(),
            Self::People => 1,
        }
    }

    /// Appends the request for a place, in 1e-7 degrees. A search for people has its digits as a
    /// phone number. Nobody has that, so the node reads all people.
    fn put(self, lat: i32, lng: i32, to: &mut Vec<u8>) {
        let digits = lng.unsigned_abs();
        let degrees = |e7: i32| f64::from(e7) / 1e7;
        let north = degrees(lat + RIDE_E7);
        let lat = degrees(lat);
        let lng = degrees(lng);
        match self {
            Self::Search { nearest, radius_m } => {
                let at = format!("lat={lat:.7}&lng={lng:.7}");
                raw_http::write_get(
                    &format!("/v1/nearby?{at}&radius_m={radius_m}&limit={nearest}"),
                    to,
                );
            }
            Self::Quote => {
                let body = format!(
                    "{{\"pickup\":{{\"lat\":{lat:.7},\"lng\":{lng:.7}}},\
                     \"destination\":{{\"lat\":{north:.7},\"lng\":{lng:.7}}}}}"
                );
                raw_http::write_post("/v1/quotes", "", &body, to);
            }
            Self::People => {
                raw_http::write_post("/v1/search", "", &format!("{{\"text\":\"{digits}\"}}"), to)
            }
        }
    }
}

/// The same request at random places.
struct HttpProtocol {
    call: Call,
    rng: SeededRng,
    area: Area,
    /// Number of incomplete responses.
    partial: u64,
}

impl Protocol for HttpProtocol {
    fn request(&mut self, to: &mut Vec<u8>) -> bool {
        let (lat, lng) = self.area.random_point(&mut self.rng);
        self.call.put(lat, lng, to);
        true
    }
    fn handle_response(
        &mut self,
        received: &[u8],
        counts: bool,
    ) -> Result<Option<(usize, u32)>, BenchError> {
        let Some((bytes, body)) = raw_http::expect_success(received)? else { return Ok(None) };
        let is_partial = || body.windows(PARTIAL_MARKER.len()).any(|part| part == PARTIAL_MARKER);
        self.partial += u64::from(counts && matches!(self.call, Call::People) && is_partial());
        Ok(Some((bytes, 1)))
    }
}

impl NearbyBench<'_> {
    /// Measures all requests over parked cars.
    pub(super) async fn measure_calls(&mut self, run: u32) -> Result<[Row; 3], BenchError> {
        let search = Call::Search { nearest: self.args.nearest, radius_m: self.args.radius_m };
        let search = self.call(run, search).await?;
        Ok([search, self.call(run, Call::Quote).await?, self.call(run, Call::People).await?])
    }

    async fn call(&mut self, run: u32, call: Call) -> Result<Row, BenchError> {
        let phase = Phase::default();
        let what = call.name();
        let pings_per_s = self.args.drivers as f64 / PARKED_PING_INTERVAL_S;
        let (pinging, _) = self.start_pings(&phase, Some(pings_per_s), false).await?;
        let addresses = self.stage.addresses();
        let mut protocols = Vec::new();
        for number in 0..call.connections(self.args.connections) {
            let broken = |source| BenchError::System { what: "connect to a node".into(), source };
            let connection =
                RawConnection::open(addresses[number % addresses.len()]).await.map_err(broken)?;
            let rng = SeededRng::of(u64::from(run), &format!("{what} {number}"));
            protocols.push((
                connection.stream(),
                HttpProtocol { call, rng, area: Area::city(), partial: 0 },
            ));
        }
        let pacing = Pacing { window: 1, per_s: None, flush_bytes: FLUSH_BYTES };
        let calling = RunningLoad::load(protocols, &pacing, &phase, self.clock);
        let duration = Duration::from_secs(self.args.seconds);
        let span =
            measure_usage(&phase, WARM_UP, duration, self.clock, || self.stage.usage(), what).await;
        let (protocols, samples) = calling.wait_until_ended().await?;
        let applied = self.stop_pings(pinging).await?;
        self.series.push(Series::of(what, &samples));
        let partial = protocols.iter().map(|protocol| protocol.partial).sum();
        Ok(Row { partial, ..build_row(what.to_owned(), &samples, span, applied, &[]) })
    }
}

/// Returns a line that compares the two requests. It is empty if they were not measured.
pub(super) fn comparison_line(rows: &[Row]) -> String {
    let p95_ms = |name: &str| rows.iter().find(|row| row.what == name).map(|row| row.p95_ms);
    let Some((search, quote)) = p95_ms(SEARCHES).zip(p95_ms(QUOTES)) else {
        return String::new();
    };
    let times = quote / search.max(f64::MIN_POSITIVE);
    format!("\np95 of {QUOTES}: {times:.1} times that of {SEARCHES}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_names_the_place() {
        let text = |call: Call| {
            let mut bytes = Vec::new();
            call.put(407_580_000, -739_855_000, &mut bytes);
            String::from_utf8(bytes).unwrap()
        };
        let search = text(Call::Search { nearest: 20, radius_m: 5_000 });
        let path = "/v1/nearby?lat=40.7580000&lng=-73.9855000&radius_m=5000&limit=20";
        assert!(search.starts_with(&format!("GET {path} HTTP/1.1\r\n")), "{search}");
        let quote = text(Call::Quote);
        let to = "\"destination\":{\"lat\":40.7780000,\"lng\":-73.9855000}}";
        assert!(quote.ends_with(to), "{quote}");
        let people = text(Call::People);
        assert!(people.ends_with("\r\n\r\n{\"text\":\"739855000\"}"), "{people}");
    }

    #[test]
    fn the_two_are_compared_if_both_were_measured() {
        let row = |what: &str, p95_ms| Row { what: what.to_owned(), p95_ms, ..Row::default() };
        let rows = [row(SEARCHES, 2.0), row(QUOTES, 7.0)];
        assert!(comparison_line(&rows).contains("3.5 times"), "{}", comparison_line(&rows));
        assert_eq!(comparison_line(&rows[..1]), "");
    }
}
