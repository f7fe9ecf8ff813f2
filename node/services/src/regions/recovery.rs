//! Takes the rides for later out of the backup of a lost region. That is the last resort if the
//! serving region lacks its own copies, because the link was down or the other region was older.
//!
//! The bookings are sent as the lost region would [transfer] them, and keep their ids. So neither a
//! repeat nor the return of that region makes a second booking.

use super::neighbours::{Failover, HttpTransport, RegionClient};
use super::sealed::{BOOKINGS_PER_REQUEST_MAX, Copies, CopiesRequest};
use super::transfers::home_of;
use crate::documents::TENANTS;
use crate::documents::regions::RegionTable;
use crate::seal_keys::SealKeys;
use api::{RegionPlace, Regions};
use domain::policy::tenants::Tenants;
use domain::rides::booking::{schedule, transfer};
use domain::rides::fence::Fence;
use forwarding::random::SeededRandom;
use ledger::LiveRecords;
use ledger::replicated::backup::Image;
use proto::random::RandomSource as _;
use proto::record::{Booking, BookingState, CityId, Key, Phone, Rider};
use proto::units::Clock;
use proto::{BookingId, RegionId, Tenancy, WallMs, codec};
use reqwest::Certificate;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;

/// Why rides cannot be recovered.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecoveryError {
    #[error("this region does not serve city {0}; run `hansom region take {0}` first")]
    NotServed(u16),
    #[error(
        "that region is not fenced for city {0}, so it may still serve these rides; if it is down, \
         run `hansom region take {0}`, and otherwise it sends them by itself"
    )]
    NotFenced(u16),
    #[error("several regions are fenced for city {0}; name the one of this backup with --from")]
    Ambiguous(u16),
    #[error("this is a backup of the region of --node; give that of the lost region")]
    OwnBackup,
    #[error("the backup's document `tenants` cannot be read: {0}")]
    Tenants(String),
    #[error("--seal-keys: {0}")]
    SealKeys(String),
    #[error("failed to send the rides: {0}. Repeating the command does no harm")]
    Send(String),
}

/// What has become of a ride.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Status {
    /// The serving region has it, now or from an earlier recovery.
    Recovered,
    /// The serving region has not stored it, for example because it lacks the rider.
    NotStored,
    /// Its search was due before the takeover, so it may have been driven. It is not sent.
    MaybeDriven,
    /// Its pickup is so long ago that it would expire at once. It is not sent.
    Overdue,
    /// It was on its way to a third region, which may have it. It is not sent.
    MaybeMoved,
    /// `copies_to` keeps its rider from the serving region. It is not sent.
    Withheld,
}

/// A ride for later in the backup.
#[derive(Debug)]
pub struct Ride {
    pub booking: Booking,
    /// The number of the passenger, or else that of the rider.
    pub phone: Option<Phone>,
    pub status: Status,
}

/// The way to the region that serves the city, and what proves to it that the rides are genuine.
#[derive(Debug)]
pub struct Destination<'a> {
    /// The URL of one of its nodes.
    pub node: &'a str,
    /// Certificate authorities to trust besides those of this machine.
    pub authorities: &'a [Certificate],
    pub seal_keys: &'a Path,
    /// The `--cluster` of all regions.
    pub cluster: &'a str,
}

/// Collects the rides of one city from a backup, and sends them.
#[derive(Debug)]
pub struct Recovery {
    table: RegionTable,
    city: CityId,
    from: RegionId,
    to: RegionId,
    fence: Fence,
    /// The times of the pickups that are recovered.
    pickups: RangeInclusive<WallMs>,
    tenants: Tenants,
    rides: Vec<Ride>,
}

impl Recovery {
    /// Begins a recovery into the region that has sent `view`. `from` names the lost region, and
    /// may be `None` if only one other region is fenced. `pickups` begins now, and later pickups
    /// are left out.
    pub fn new(
        view: &Regions,
        city: u16,
        from: Option<u16>,
        pickups: RangeInclusive<WallMs>,
    ) -> Result<Self, RecoveryError> {
        let table = RegionTable::from_view(view);
        let serves = view.serving.get(&city).is_some_and(|served| served.region == view.this);
        let to =
            RegionId::new(view.this).filter(|_| serves).ok_or(RecoveryError::NotServed(city))?;
        let others = table.others(to).map(|(region, _)| region);
        let named = others.filter(|region| from.is_none_or(|from| from == region.get()));
        // A region with an older fence was up at the last move, and has sent its rides itself.
        let fence = Fence(table.moved_at(CityId(city)));
        let fenced: Vec<_> =
            named.filter(|region| table.fence(*region, CityId(city)) == Some(fence)).collect();
        let from = match fenced[..] {
            [] => return Err(RecoveryError::NotFenced(city)),
            [only] => only,
            _ => return Err(RecoveryError::Ambiguous(city)),
        };
        let (tenants, rides) = Default::default();
        Ok(Self { table, city: CityId(city), from, to, fence, pickups, tenants, rides })
    }

    /// Reads one group of the backup: the tenants in group 0, and the rides in the others.
    pub fn add_image(&mut self, image: &Image) -> Result<(), RecoveryError> {
        if image.group == ledger::replicated::CLUSTER_GROUP {
            self.tenants = read_tenants(image).map_err(RecoveryError::Tenants)?;
            return Ok(());
        }
        let live = image.live();
        for booking in bookings(&live) {
            let Some(status) = self.select(&booking, home_of(&live, &booking)) else { continue };
            let rider = live.get(&Key::Rider(booking.rider).to_bytes());
            let rider = rider.and_then(|record| codec::decode::<Rider>(record).ok());
            let passenger = booking.passenger().and_then(|passenger| passenger.phone.clone());
            let phone = passenger.or_else(|| rider?.profile.phone);
            self.rides.push(Ride { booking, phone, status });
        }
        Ok(())
    }

    /// Returns the status of a booking before anything is sent. `None` if it is of no concern.
    /// `home` is the region of its rider.
    fn select(&self, booking: &Booking, home: Option<RegionId>) -> Option<Status> {
        let is_scheduled = booking.state == BookingState::Scheduled;
        let waits = is_scheduled || booking.state.is_searching();
        let pickup_at = booking.pickup_at()?;
        if !waits || booking.requirements.city != self.city || pickup_at > *self.pickups.end() {
            return None;
        }
        Some(if !is_scheduled || schedule::due(booking).is_none_or(|at| at < self.fence.0) {
            Status::MaybeDriven
        } else if self.pickups.start().since(pickup_at) >= schedule::OVERDUE_MS {
            Status::Overdue
        } else if transfer::leaving_to(booking).is_some_and(|region| region != self.to) {
            Status::MaybeMoved
        } else if self.table.may_send(home, self.from, self.to) {
            Status::NotStored
        } else {
            Status::Withheld
        })
    }

    /// Sends the rides, and returns all of them by the time of their pickup. `backup_of` is the id
    /// of the cluster that has made the backup.
    pub async fn send(
        mut self,
        destination: Destination<'_>,
        backup_of: u64,
        clock: Arc<dyn Clock>,
        rng: Arc<SeededRandom>,
    ) -> Result<Vec<Ride>, RecoveryError> {
        let Destination { node, authorities, seal_keys, cluster } = destination;
        let keys =
            SealKeys::open(Some(seal_keys), cluster, rng.clone(), clock.clone(), Arc::default());
        let keys = keys.map_err(|error| RecoveryError::SealKeys(error.to_string()))?;
        let transport = Arc::new(HttpTransport::new(authorities.to_vec()));
        let client = RegionClient::new(transport, Arc::clone(&rng), Arc::default());
        let place = RegionPlace { nodes: vec![node.to_owned()], ..RegionPlace::default() };
        let from = self.from;
        let to = self.to;
        let send = async |bookings| {
            let number = rng.random();
            let at = clock.wall();
            let copies = Copies::Bookings(bookings);
            let request = CopiesRequest { number, at, from, to, copies };
            let response = client.exchange(&place, &keys, &request, Failover::Sequential).await;
            response.map_err(|error| RecoveryError::Send(error.to_string()))
        };
        if send(Vec::new()).await?.cluster == backup_of {
            return Err(RecoveryError::OwnBackup);
        }
        let mut rides = std::mem::take(&mut self.rides);
        rides.sort_by_key(|ride| ride.booking.pickup_at());
        let mut unsent: Vec<&mut Ride> =
            rides.iter_mut().filter(|ride| ride.status == Status::NotStored).collect();
        for batch in unsent.chunks_mut(BOOKINGS_PER_REQUEST_MAX) {
            let exported = batch.iter().map(|ride| self.export(ride.booking.clone(), clock.wall()));
            let adopted = send(exported.collect()).await?.adopted;
            for ride in batch.iter_mut().filter(|ride| adopted.contains(&ride.booking.id)) {
                ride.status = Status::Recovered;
            }
        }
        Ok(rides)
    }

    /// Returns a booking as the lost region would send it, with the name of its tenant.
    fn export(&self, mut booking: Booking, now: WallMs) -> (Option<String>, Booking) {
        transfer::begin(&mut booking, self.to, self.fence.0.0, now);
        let tenant = self.tenants.name(self.tenants.scope_of(booking.rider.slot()));
        (tenant.map(str::to_owned), transfer::export(booking))
    }
}

fn read_tenants(image: &Image) -> Result<Tenants, String> {
    let Some(document) = image.document(TENANTS).map_err(|error| error.to_string())? else {
        return Ok(Tenants::default());
    };
    let entries = serde_json::from_slice(&document.body).map_err(|error| error.to_string())?;
    Tenants::none(Tenancy::Multi).next(entries)
}

/// Returns the bookings among the live records of a partition.
fn bookings(live: &LiveRecords) -> impl Iterator<Item = Booking> {
    let records = live.starting_at(Key::Booking(BookingId::from_raw(0)).to_bytes());
    let records =
        records.take_while(|(key, _)| matches!(Key::from_bytes(key), Ok(Key::Booking(_))));
    records.filter_map(|(_, record)| codec::decode(record).ok())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::record::rides::booking::Schedule;
    use serde_json::json;

    /// Returns the view of region 2, which has taken city 1 at the time 100.
    fn view(fences: serde_json::Value) -> Regions {
        let place = json!({ "nodes": ["a:1"] });
        let view = json!({
            "this": 2,
            "regions": { "1": place, "2": place, "3": { "nodes": ["a:1"], "copies_to": [] } },
            "cities": { "1": [1, 2, 3], "7": [1, 2] },
            "serving": { "1": { "epoch": 100, "region": 2 }, "7": { "epoch": 0, "region": 1 } },
            "fences": { "1": fences },
        });
        serde_json::from_value(view).unwrap()
    }

    #[test]
    fn only_the_serving_region_recovers_and_only_from_a_fenced_one() {
        let from = |fences, city, from| {
            Recovery::new(&view(fences), city, from, WallMs(0)..=WallMs(0)).map(|it| it.from.get())
        };
        assert_eq!(from(json!({ "1": 100, "2": 5 }), 1, None), Ok(1));
        assert_eq!(from(json!({ "1": 100 }), 7, None), Err(RecoveryError::NotServed(7)));
        assert_eq!(from(json!({ "1": 99 }), 1, None), Err(RecoveryError::NotFenced(1)));
        assert_eq!(from(json!({ "1": 100 }), 1, Some(3)), Err(RecoveryError::NotFenced(1)));
        assert_eq!(from(json!({ "1": 100, "3": 100 }), 1, None), Err(RecoveryError::Ambiguous(1)));
        assert_eq!(from(json!({ "1": 100, "3": 100 }), 1, Some(3)), Ok(3));
    }

    #[test]
    fn only_rides_between_the_fence_and_the_horizon_are_sent() {
        let recovery =
            Recovery::new(&view(json!({ "1": 100 })), 1, None, WallMs(0)..=WallMs(500)).unwrap();
        let later = |due_at, pickup_at| {
            let mut booking = samples::booking(BookingState::Scheduled);
            booking.requirements.city = CityId(1);
            booking.schedule =
                Some(Schedule { pickup_at: WallMs(pickup_at), due_at: Some(WallMs(due_at)) });
            booking
        };
        let select = |booking: &Booking| recovery.select(booking, None);
        assert_eq!(select(&later(100, 500)), Some(Status::NotStored));
        assert_eq!(select(&later(99, 500)), Some(Status::MaybeDriven));
        assert_eq!(select(&later(100, 501)), None);
        assert_eq!(select(&Booking { schedule: None, ..later(100, 500) }), None);
        assert_eq!(select(&Booking { state: BookingState::Expired, ..later(100, 500) }), None);
        let three = RegionId::new(3).unwrap();
        assert_eq!(recovery.select(&later(100, 500), Some(three)), Some(Status::Withheld));
        let mut leaving = later(100, 500);
        transfer::begin(&mut leaving, three, 50, WallMs(50));
        assert_eq!(select(&leaving), Some(Status::MaybeMoved));
        let now = WallMs(500 + schedule::OVERDUE_MS);
        let late = Recovery { pickups: now..=now, ..recovery };
        assert_eq!(late.select(&later(100, 500), None), Some(Status::Overdue));
    }
}
