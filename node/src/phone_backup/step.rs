//! The copy in the response to a driver's step. With it, a step that a phone has seen confirmed is
//! on that phone.

use crate::App;
use crate::phone_backup::views;
use actors::deps::Vault as _;
use domain::rides::trip::ended;
use http_server::extractors::RequestContext;
use proto::Scope;
use proto::record::Trip;
use proto::record::phone_backup::{Backup, BackupKey, BackupOrders};
use proto::rpc::{Context, GetDriver, GetRideCopy};

/// How many earlier versions of its trip a phone is told to delete. An exchange removes any that
/// are older.
const REPLACED_MAX: usize = 3;

/// Returns what a phone must store after a step, if it has asked for that. The orders are empty if
/// this region makes no copies. A failure never fails the step: the result is `None`, and the phone
/// runs an exchange.
pub(crate) async fn orders_after_step(
    app: &App,
    call: &RequestContext,
    trip: Option<&Trip>,
) -> Option<Box<api::BackupOrders>> {
    let trip = trip.filter(|_| call.wants_backup())?;
    let orders = if app.seal_keys.has_keys() {
        Box::pin(seal(app, Context { scope: Scope::All, ..call.context() }, trip)).await?
    } else {
        BackupOrders::default()
    };
    views::backup_orders(call.reader(), trip.driver, orders).ok().map(Box::new)
}

async fn seal(app: &App, context: Context, trip: &Trip) -> Option<BackupOrders> {
    let (keys, value) = if trip.state.is_over() {
        (BackupKey::latest_of(trip, REPLACED_MAX + 1), Backup::Over(ended(trip)))
    } else {
        let (ride, driver) = tokio::join!(
            app.router.send(GetRideCopy { trip: trip.id }, context),
            app.router.send(GetDriver { driver: trip.driver }, context),
        );
        let ride = ride.result.ok()?;
        let keys = BackupKey::latest_of(&ride.trip, REPLACED_MAX + 1);
        (keys, domain::phone_backup::value(ride, driver.result.ok())?)
    };
    let (key, replaced) = keys.split_first()?;
    let set = vec![(key.clone(), app.seal_keys.seal(trip.driver, key, &value)?)];
    Some(BackupOrders { set, delete: replaced.to_vec(), get: Vec::new() })
}
