//! The operator of both regions.

use api::client::{BuildError, Reason, Refused, Seeds as _};
use api::{RegionPlace, Regions, RegionsFile};
use reqwest::Method;
use reqwest::header::CONTENT_TYPE;
use sim_harness::clients::addresses::NodeAddresses;
use sim_harness::clients::context::WorkloadError;
use sim_harness::clients::workload::People;
use sim_harness::random::SeededRng;
use std::collections::BTreeMap;
use std::time::Duration;

/// The city that both regions can serve.
const CITY: u16 = 1;
/// How long phones are queried for their copies in a drill, in seconds; a minute in a real city.
const DRILL_S: usize = 3;
/// A crowd gets a second more for so many phones.
const PHONES_PER_S: usize = 150;
/// How often a request is sent, to one node after the other. With the pauses that is half a minute.
const TRIES_MAX: usize = 150;
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// The operator.
#[derive(Debug)]
pub(super) struct RegionOperator {
    http: reqwest::Client,
    rng: SeededRng,
}

impl RegionOperator {
    pub(super) fn new(seed: u64) -> Result<Self, WorkloadError> {
        let http = reqwest::Client::builder().no_proxy().timeout(ATTEMPT_TIMEOUT).build();
        let http = http.map_err(BuildError::from)?;
        Ok(Self { http, rng: SeededRng::of(seed, "operator") })
    }

    /// Tells both regions where the nodes are, and that region 1 serves the city first. Returns the
    /// list that phones store.
    pub(super) async fn connect(
        &mut self,
        regions: [&NodeAddresses; 2],
    ) -> Result<Regions, WorkloadError> {
        let place = |nodes: &NodeAddresses| RegionPlace {
            nodes: nodes.addresses(),
            ..RegionPlace::default()
        };
        let file = RegionsFile {
            regions: (1..).zip(regions.map(place)).collect(),
            cities: BTreeMap::from([(CITY, vec![1, 2])]),
        };
        // Numbers and texts can always be written as JSON.
        let body = serde_json::to_vec(&file).unwrap_or_default();
        for nodes in regions {
            self.send_to_any_node(nodes, Method::PUT, "/v1/regions", &body).await?;
        }
        let RegionsFile { regions, cities } = file;
        Ok(Regions { this: 1, regions, cities, ..Regions::default() })
    }

    /// Waits until a region has copied all people.
    pub(super) async fn until_copied(
        &mut self,
        nodes: &NodeAddresses,
        people: &People,
    ) -> Result<(), WorkloadError> {
        let drivers = people.drivers.iter().map(|id| format!("/v1/drivers/{id}"));
        for path in drivers.chain(people.riders.iter().map(|id| format!("/v1/riders/{id}"))) {
            self.send_to_any_node(nodes, Method::GET, &path, b"").await?;
        }
        Ok(())
    }

    /// Starts a drill: the next region tries to restore the trips under way, with load. If that
    /// fails, the report lacks its result.
    pub(super) async fn drill(&self, nodes: &NodeAddresses, crowd: usize) {
        let within_s = DRILL_S + crowd / PHONES_PER_S;
        let url = format!("http://{}/v1/regions/drill?load=true&within_s={within_s}", nodes.at(0));
        let _begun = self.http.post(url).send().await;
    }

    /// Lets a region serve the city from now on.
    pub(super) async fn take(&mut self, nodes: &NodeAddresses) -> Result<(), WorkloadError> {
        let path = format!("/v1/regions/cities/{CITY}/take");
        self.send_to_any_node(nodes, Method::POST, &path, b"{}").await
    }

    /// Sends a request to the nodes in turn until one accepts it.
    async fn send_to_any_node(
        &mut self,
        nodes: &NodeAddresses,
        method: Method,
        path: &str,
        body: &[u8],
    ) -> Result<(), WorkloadError> {
        let key = self.rng.key().to_string();
        let mut last = (0, String::new());
        for turn in 0..TRIES_MAX {
            let node = nodes.at(turn % nodes.node_count());
            let request = self.http.request(method.clone(), format!("http://{node}{path}"));
            let request = request.header("idempotency-key", &key);
            let request = request.header(CONTENT_TYPE, "application/json").body(body.to_vec());
            last = match request.send().await {
                Ok(response) if response.status().is_success() => return Ok(()),
                Ok(response) => {
                    (response.status().as_u16(), response.text().await.unwrap_or_default())
                }
                Err(error) => (0, error.to_string()),
            };
            tokio::time::sleep(RETRY_DELAY).await;
        }
        let (status, detail) = last;
        let code = Reason::Other(String::new());
        let failure = Refused { status, code, detail }.into();
        Err(WorkloadError::Failed { request: format!("{method} {path}"), failure })
    }
}
