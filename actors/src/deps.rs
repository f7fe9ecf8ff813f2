//! Traits for what the actors need from outside. `node` implements them over sockets, and the
//! simulation over a simulated network.

use domain::sos::safety::Sign;
use ledger::BoxFuture;
use proto::code::Refusal;
use proto::machine::Level;
use proto::record::command::Command;
use proto::record::matching::explain::Explanation;
use proto::record::notifications::{Device, EmergencyContact};
use proto::record::phone_backup::{Backup, BackupKey};
use proto::record::{CityId, Trip};
use proto::rpc::{LastPosition, Push, Session};
use proto::{BookingId, DriverId, IncidentId, TripId, WallMs};
use std::sync::Arc;

/// The client sockets of this node.
pub trait Sockets: Send + Sync + 'static {
    /// Queues a push for a socket. Returns false if there is no such socket or its queue is full.
    fn push(&self, session: Session, push: Push) -> bool;
    /// Returns true if a socket is open.
    fn has(&self, session: Session) -> bool;
    /// Queues a push for a socket, and waits until it was written or given up. Returns false if
    /// there was no such socket or its queue was full.
    fn push_and_flush(&self, session: Session, push: Push) -> BoxFuture<'static, bool>;
}

/// Stores explanations of how bookings were dispatched, for a day. Losing one loses no ride.
pub trait Explanations: Send + Sync + 'static {
    /// Stores an explanation of a booking. Never waits: if too many wait to be written, it is
    /// dropped and counted.
    fn save(&self, booking: BookingId, explanation: Explanation);
    /// Returns the explanations of a booking that this node still has, oldest term first.
    fn load(&self, booking: BookingId) -> BoxFuture<'_, Vec<Explanation>>;
}

/// Says how riders and drivers can be notified.
pub trait Notifications: Send + Sync + 'static {
    /// Returns true if a push can be expected to reach one of a driver's devices.
    fn can_push(&self, driver: DriverId, devices: &[Device]) -> bool;

    /// Returns true if this node sends SMS for a tenant.
    fn can_send_sms(&self, tenant: Option<&str>) -> bool;
}

/// A rider who needs help, or may need it.
#[derive(Debug, Clone)]
pub struct Alarm {
    pub trip: Trip,
    /// Where the driver was last seen.
    pub car: Option<LastPosition>,
    /// Why the rider was asked. `None` if this node does not know it.
    pub sign: Option<Sign>,
    /// True if the rider asks for help, false if they have not answered.
    pub wants_help: bool,
    /// The people whom the rider has named for an emergency.
    pub contacts: Vec<EmergencyContact>,
    /// The rider's language; may be empty.
    pub language: String,
}

/// Reports riders to the emergency service. No decision about a ride depends on it.
pub trait Alarms: Send + Sync + 'static {
    /// Begins an incident, and returns it. A repeated alarm about the same trip gets the same one.
    fn raise(&self, alarm: Alarm) -> BoxFuture<'_, Result<IncidentId, Refusal>>;
    /// Tells support that a rider is safe who had not answered.
    fn is_safe(&self, trip: TripId) -> BoxFuture<'_, ()>;
}

/// What a phone had of a trip that it was told to store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BackupStatus {
    /// The version that it was told to store.
    Current,
    /// Another version.
    Behind,
    /// No version.
    Missing,
    /// A value that does not open.
    Unreadable,
}

/// The result of taking back a trip from a phone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Restoration {
    /// The trip goes on.
    Restored,
    /// The trip is over, or its driver or rider has another one.
    Refused,
    /// The value does not open.
    Unreadable,
}

/// Seals copies of trips for drivers' phones, and counts what comes back.
pub trait Vault: Send + Sync + 'static {
    /// Returns true if this cluster has seal keys. Without them, every phone gets an empty
    /// response.
    fn has_keys(&self) -> bool;
    /// Seals a copy for one phone and one key. `None` if this cluster has no seal keys, or if no
    /// phone could return the key or the value.
    fn seal(&self, driver: DriverId, key: &BackupKey, value: &Backup) -> Option<Vec<u8>>;
    /// Opens a copy. `None` if it was changed, belongs to another phone or key, or its seal key is
    /// missing.
    fn open(&self, driver: DriverId, key: &BackupKey, sealed: &[u8]) -> Option<Backup>;
    /// Counts what a phone had, by name and version of its app.
    fn count_check(&self, driver: DriverId, app: &str, found: BackupStatus);
    fn count_restoration(&self, result: Restoration);
}

/// Keeps a region from acting on rides that another region may have taken over. See
/// [`domain::rides::fence`].
pub trait Fencing: Send + Sync + 'static {
    /// Returns the check that a command must pass before it is proposed. The check may take the
    /// fee and the replacement booking out of the command. `None` if the command cannot concern a
    /// stale ride.
    fn check<'a>(&'a self, command: &'a mut Command) -> Option<BoxFuture<'a, Result<(), Refusal>>>;
}

/// Returns when the cluster was last restored from a backup, or recovered with losses.
pub type RecoveredAt = Arc<dyn Fn() -> Option<WallMs> + Send + Sync>;

/// Returns when an operator last accepted that the archive database has lost records.
pub type ArchiveLostAt = Arc<dyn Fn() -> Option<WallMs> + Send + Sync>;

/// Returns the feature level of the cluster.
pub type FeatureLevel = Arc<dyn Fn() -> Level + Send + Sync>;

/// A condition on a city that may change while the node runs.
pub type CityPredicate = Arc<dyn Fn(CityId) -> bool + Send + Sync>;
