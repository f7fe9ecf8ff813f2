//! Measures other servers with the same work in the same run, and compares their results with the
//! nodes'.

use super::super::BenchError;
use super::super::connection::{Pacing, Phase};
use super::super::load::{FLUSH_BYTES, RunningLoad};
use super::super::redis::{self, Commands, Layout};
use super::super::traffic::CarGroup;
use super::row::Ratio;
use super::{IngestBench, Row, Scenario};
use crate::bench::raw_http::{self, PingRequests, RawConnection};
use proto::units::Clock;
use std::sync::Arc;
use tokio::net::TcpStream;

impl IngestBench<'_> {
    /// Sends the same pings to Redis.
    pub(super) async fn measure_redis(
        &mut self,
        plan: Scenario,
        version: &str,
        layout: Layout,
    ) -> Result<Row, BenchError> {
        let server = redis::start().await?;
        let phase = Phase::default();
        let mut protocols = Vec::new();
        for car_group in self.car_groups(plan) {
            let broken = |source| BenchError::System { what: "connect to redis".into(), source };
            let stream = TcpStream::connect(server.at).await.map_err(broken)?;
            stream.set_nodelay(true).map_err(broken)?;
            protocols.push((
                stream,
                Commands::new(layout, car_group, plan.batch, Arc::clone(self.clock)),
            ));
        }
        let pacing = self.pacing(usize::from(self.args.window), plan.batch, protocols.len());
        let load = RunningLoad::load(protocols, &pacing, &phase, self.clock);
        let what = format!(
            "{version}, {}, {} drivers, {} a batch",
            layout.name(),
            plan.drivers,
            plan.batch
        );
        let (_, row) = self.measure_baseline(what, plan, load, &phase, || server.usage()).await?;
        Ok(row)
    }

    /// Sends one ping as JSON in each request.
    pub(super) async fn measure_json(&mut self) -> Result<Row, BenchError> {
        let drivers = self.drivers.len();
        let plan = Scenario { drivers, batch: 1, skew_pct: 0 };
        let addresses = self.stage.addresses();
        let phase = Phase::default();
        let mut protocols = Vec::new();
        for (car_group, number) in self.car_groups(plan).into_iter().zip(0usize..) {
            let broken = |source| BenchError::System { what: "connect to a server".into(), source };
            let connection =
                RawConnection::open(addresses[number % addresses.len()]).await.map_err(broken)?;
            let next = requests(car_group, Arc::clone(self.clock));
            protocols.push((connection.stream(), PingRequests { next, applied: 0, other: 0 }));
        }
        let pacing = Pacing { window: 1, per_s: None, flush_bytes: FLUSH_BYTES };
        let load = RunningLoad::load(protocols, &pacing, &phase, self.clock);
        let (what, usage) = ("hansom, one ping a request as JSON", || self.stage.usage());
        let span = super::measure_usage(
            &phase,
            self.args.warm_up(),
            self.args.duration(),
            self.clock,
            usage,
            what,
        )
        .await;
        let (protocols, samples) = load.wait_until_ended().await?;
        self.at = self.clock.wall().max(self.at);
        let refused = protocols.iter().map(|protocol| protocol.other).sum();
        let row = self.row(what.to_owned(), plan, &samples, span);
        Ok(Row { refused, ..row })
    }
}

/// Creates requests from the pings of these cars.
fn requests(
    mut car_group: CarGroup,
    clock: Arc<dyn Clock>,
) -> impl FnMut(&mut Vec<u8>) + Send + 'static {
    move |to| {
        let Some((_, car, at)) = car_group.next_car(clock.wall()) else { return };
        let point = car.point();
        let at = at.0;
        let driver = car.driver;
        let body = format!(
            "{{\"lat\":{:.7},\"lng\":{:.7},\"speed_kmh\":36.0,\"heading_deg\":90.0,\
             \"accuracy_m\":5.0,\"ts\":{at}}}",
            point.lat(),
            point.lng()
        );
        let path = format!("/v1/drivers/{driver}/location");
        raw_http::write_post(&path, &format!("x-driver-id: {driver}\r\n"), &body, to);
    }
}

/// Returns the ratios of rows with the same work: the nodes' result divided by the other one.
pub(super) fn ratios(rows: &[Row]) -> Vec<Ratio> {
    let mut all = Vec::new();
    let is_redis = |row: &Row| row.what.starts_with("redis");
    for theirs in rows.iter().filter(|row| is_redis(row)) {
        let same = |row: &&Row| {
            !is_redis(row) && row.batch == theirs.batch && row.drivers == theirs.drivers
        };
        let Some(ours) = rows.iter().find(same) else { continue };
        let redis = &theirs.what;
        all.push(Ratio::of(format!("updates/s to {redis}"), ours.per_s, theirs.per_s));
        let what = format!("updates per server CPU second to {redis}");
        all.push(Ratio::of(what, ours.per_server_cpu_s, theirs.per_server_cpu_s));
    }
    let skewed = |row: &&Row| row.what.ends_with("in one cell");
    for hot in rows.iter().filter(skewed) {
        let same = |row: &&Row| {
            !skewed(row) && row.what.starts_with("hansom") && row.drivers == hot.drivers
        };
        let Some(even) = rows.iter().find(same) else { continue };
        all.push(Ratio::of("p99 of skewed to uniform traffic".into(), hot.p99_ms, even.p99_ms));
        let nodes = hot.node_shares_pct.len().max(1) as f64;
        let most = hot.node_shares_pct.iter().copied().fold(0.0, f64::max);
        let what = "busiest node's share of skewed traffic to the mean".into();
        all.push(Ratio::of(what, most, 100.0 / nodes));
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(what: &str, batch: usize, per_s: f64, p99_ms: f64) -> Row {
        let per_server_cpu_s = 2.0 * per_s;
        Row {
            what: what.into(),
            batch,
            drivers: 9,
            per_s,
            per_server_cpu_s,
            p99_ms,
            ..Row::default()
        }
    }

    fn shown(rows: &[Row]) -> Vec<(String, f64)> {
        ratios(rows).into_iter().map(|ratio| (ratio.what, ratio.times)).collect()
    }

    #[test]
    fn rows_of_the_same_work_are_compared() {
        let rows = [
            row("hansom, 9 drivers, 16 a frame", 16, 100.0, 1.0),
            row("hansom, 9 drivers, 64 a frame", 64, 300.0, 1.0),
            row("redis 7.0.15, 9 drivers, 16 a batch", 16, 20.0, 1.0),
            row("redis 7.0.15, 9 drivers, 64 a batch", 64, 30.0, 1.0),
        ];
        let times: Vec<f64> = shown(&rows).into_iter().map(|(_, times)| times).collect();
        assert_eq!(times, [5.0, 5.0, 10.0, 10.0]);
    }

    #[test]
    fn a_skewed_row_is_compared_with_the_uniform_one() {
        let mut hot = row("hansom, 9 drivers, 64 a frame, 50 % in one cell", 64, 1.0, 6.0);
        hot.node_shares_pct = vec![50.0, 30.0, 20.0];
        let rows = [row("hansom, 9 drivers, 64 a frame", 64, 1.0, 4.0), hot];
        let times: Vec<f64> = shown(&rows).into_iter().map(|(_, times)| times).collect();
        assert_eq!(times[0], 1.5);
        assert!((times[1] - 1.5).abs() < 1e-9, "{times:?}");
        assert!(shown(&rows[..1]).is_empty());
    }
}
