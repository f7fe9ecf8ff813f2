//! Metrics of the emergency service.

use forwarding::metrics::LATENCY_BUCKETS_S;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;
use proto::record::sos::incident::Action;

/// The labels of a delivery.
#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct DeliveryLabels {
    action: &'static str,
    outcome: &'static str,
}

/// Metrics of the emergency service.
#[derive(Debug)]
pub struct SosMetrics {
    /// The time until phones have their responses.
    pub response_seconds: Histogram,
    /// Incidents that are not closed.
    pub open_incidents: Gauge,
    /// Open incidents whose caller is unknown.
    pub anonymous_incidents: Gauge,
    /// All incidents that people can see.
    pub stored_incidents: Gauge,
    /// The disk space of all incidents.
    pub stored_bytes: Gauge,
    deliveries: Family<DeliveryLabels, Counter>,
}

impl Default for SosMetrics {
    fn default() -> Self {
        let deliveries = Family::<DeliveryLabels, Counter>::default();
        // Emergencies are rare. Prometheus sees the first failure only if the counter was there.
        for action in Action::ALL.map(Action::as_str) {
            drop(deliveries.get_or_create(&DeliveryLabels { action, outcome: "failed" }));
        }
        Self {
            response_seconds: Histogram::new(LATENCY_BUCKETS_S),
            open_incidents: Gauge::default(),
            anonymous_incidents: Gauge::default(),
            stored_incidents: Gauge::default(),
            stored_bytes: Gauge::default(),
            deliveries,
        }
    }
}

impl SosMetrics {
    pub fn register(&self, r: &mut Registry) {
        let response_seconds = self.response_seconds.clone();
        r.register(
            "sos_answer_seconds",
            "Time to respond to phones in an emergency",
            response_seconds,
        );
        let open = self.open_incidents.clone();
        r.register("sos_open_incidents", "Incidents that are not closed", open);
        let anonymous = self.anonymous_incidents.clone();
        r.register("sos_anonymous_incidents", "Open incidents without a valid token", anonymous);
        let stored = self.stored_incidents.clone();
        r.register("sos_stored_incidents", "Incidents on this node, also closed ones", stored);
        let bytes = self.stored_bytes.clone();
        r.register("sos_stored_bytes", "Disk space of the incidents", bytes);
        let deliveries = self.deliveries.clone();
        r.register("sos_deliveries", "Messages and tasks about incidents", deliveries);
    }

    /// Counts a try to deliver a message or a task.
    pub fn count_delivery(&self, action: &'static str, outcome: &'static str) {
        self.deliveries.get_or_create(&DeliveryLabels { action, outcome }).inc();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_counters_of_failed_messages_are_there_before_the_first_failure() {
        let (mut registry, mut text) = (Registry::with_prefix("hansom"), String::new());
        SosMetrics::default().register(&mut registry);
        prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
        for action in ["inform_centre", "inform_contact", "inform_support"] {
            let line =
                format!(r#"hansom_sos_deliveries_total{{action="{action}",outcome="failed"}} 0"#);
            assert!(text.lines().any(|it| it == line), "no `{line}` in\n{text}");
        }
    }
}
