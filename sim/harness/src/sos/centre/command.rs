//! `hansom sos centre`: the simulated dispatch centre for a developer.

use super::dispatch_centre::{CentreFaults, DispatchCentre};
use super::server::{CentreServer, ListenError};
use api::IncidentDetails;
use proto::units::Clock;
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::sync::Arc;

/// Run a simulated dispatch centre, and print the emergencies that nodes report.
///
/// Nobody is sent. Each request of a node is one line. The first message on stderr has the matching
/// table `emergencies` as JSON.
#[derive(Debug, Clone, clap::Args)]
#[command(after_long_help = HELP)]
pub struct CentreArgs {
    /// Address at which nodes reach it. Port 0 chooses a free one.
    #[arg(long, default_value = "127.0.0.1:9900", value_name = "IP:PORT")]
    pub listen: SocketAddr,

    /// How long a response takes, in milliseconds.
    #[arg(long, default_value_t = 0, value_name = "MS", value_parser = clap::value_parser!(u64).range(0..=60_000))]
    pub response_ms: u64,

    /// Fail, delay or drop one response in ten.
    #[arg(long)]
    pub faults: bool,

    /// Seed of the faults.
    #[arg(long, default_value_t = 1, value_name = "N")]
    pub seed: u64,
}

const HELP: &str = "\
Example: a node, and an emergency
  echo '{\"centres\": [{\"name\": \"city\", \"adapter\": \"http\",
    \"url\": \"http://127.0.0.1:9900/incidents\"}]}' > sos.json
  hansom sos centre &
  hansom node --single --set emergencies.json_file=sos.json &
  hansom sos raise --at 41.1496,-8.6110
";

/// Runs the centre until the process ends.
pub async fn run_centre(args: CentreArgs, clock: Arc<dyn Clock>) -> Result<!, ListenError> {
    let CentreArgs { listen, response_ms, faults, seed } = args;
    let mut centre = DispatchCentre::new(seed);
    centre.set_response_ms(response_ms);
    if faults {
        centre.set_faults(CentreFaults::ONE_IN_TEN);
    }
    let server = CentreServer::start(centre, listen, clock, log_request).await?;
    roads::print_message(server.settings().trim_end());
    std::future::pending().await
}

fn log_request(details: &IncidentDetails) {
    // Nobody reads any more. The centre still responds.
    let _closed = roads::print(&line(details));
}

/// Returns a request in one line.
fn line(details: &IncidentDetails) -> String {
    let incident = &details.incident;
    let mut line = format!("{} taps {}", incident.incident_id, incident.taps);
    // Writing to a string cannot fail, here and below.
    if let Some(position) = &incident.position {
        let at = position.at;
        let _infallible = write!(line, ", at {},{}", at.lat, at.lng);
    }
    if let Some(address) = &incident.address {
        let street = address.street.as_deref().unwrap_or("no known street");
        let _infallible = write!(line, " ({street}, {})", address.plus_code);
    }
    if let Some(car) = &incident.car {
        let at = car.position.at;
        let _infallible = write!(line, ", car at {},{}", at.lat, at.lng);
    }
    if let Some(update @ 1..) = details.update {
        let _infallible = write!(line, ", update {update}");
    }
    let silent = if incident.silent { ", silent: do not call" } else { "" };
    let _infallible = write!(line, "{silent}; caller {}", incident.name);
    roads::one_line(&line) + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_request_is_one_line() {
        let details = json!({
            "incident_id": "sos_0000000000000000000000000A", "state": "OPEN", "taps": 2,
            "raised_at_ms": 5, "verified": true, "silent": true, "safe": false, "name": "ada\nb",
            "position": null, "address": { "plus_code": "8CHH49XQ+RJR" }, "tasks": [],
            "caller": null, "battery_pct": null, "notes": [], "deliveries": [], "decisions": [],
        });
        let line = line(&serde_json::from_value(details).unwrap());
        assert_eq!(
            line,
            "sos_0000000000000000000000000A taps 2 (no known street, 8CHH49XQ+RJR), \
             silent: do not call; caller ada b\n"
        );
    }
}
