//! Responds to the followers of bookings and drivers: events of a partition's log after a log
//! position, and where drivers are.
//!
//! A log position is the same on every replica. So any replica can respond, and a follower can continue
//! on another node. No follower is registered here, because each question contains its log position. A
//! question costs a check for new log entries. Records are read only if there are some.

mod page;
mod tail;

pub(crate) use tail::Tails;

use crate::{BATCH_MAX, Runtime};
use futures_util::future::join_all;
use ledger::Cursor;
use page::{Page, Reading, cursor, mark};
use proto::code::{Code, Refusal};
use proto::record::events::event::EventKind;
use proto::record::{Booking, Key, Trip};
use proto::rpc::{Followed, Followee, Following, Happened, LastPosition, Mark, Now};
use proto::{DriverId, GroupId};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::timeout;

/// Maximum number of questions in one request.
const FOLLOWS_MAX: usize = 256;
/// Timeout for reading records. One reply contains the responses to all queries, and the caller
/// waits half a second for it. A query whose records are late gets its response the next time, and
/// does not delay the others.
const RECORDS_WITHIN: Duration = Duration::from_millis(300);
/// Maximum size of the responses in one reply, in bytes, by the estimates below. A frame takes 1
/// MiB. A query whose response does not fit gets it the next time.
const REPLY_MAX: usize = 700_000;
/// Size of an event. The largest is an offer to a driver.
const EVENT_SIZE: usize = 256;
/// Size of a booking with 64 offers and a trip with a hundred pauses.
const BOOKING_SIZE: usize = 24_000;
/// Size of a driver with four jobs and the outcomes of the last offers.
const DRIVER_SIZE: usize = 5_000;

/// Returns true if a response contains the records. For a driver, the events are enough after the
/// first response.
const fn wants_records(question: &Following, response: &Followed) -> bool {
    match question.of {
        Followee::Booking { .. } => {
            question.confirm || response.afresh || !response.events.is_empty()
        }
        Followee::Former { .. } => true,
        Followee::Driver(_) => response.afresh,
    }
}

/// Returns the maximum size of a response in a reply, in bytes.
const fn size(question: &Following, response: &Followed) -> usize {
    let records = match question.of {
        Followee::Booking { .. } | Followee::Former { .. } => BOOKING_SIZE,
        Followee::Driver(_) => DRIVER_SIZE,
    };
    let records = if wants_records(question, response) { records } else { 0 };
    records + EVENT_SIZE * response.events.len()
}

impl Runtime {
    /// Responds to each query from its log position on.
    pub(crate) async fn follow(
        &self,
        follows: Vec<Following>,
    ) -> Result<Vec<Option<Followed>>, Refusal> {
        if follows.len() > FOLLOWS_MAX {
            return Err(Code::TooLarge.into());
        }
        // If the response must cover everything acknowledged, a record is read before the log.
        // After that read, this replica has applied all of it.
        let to_confirm = follows.iter().filter(|question| question.confirm);
        let mut confirmed =
            join_all(to_confirm.map(|it| self.is_confirmed(it.of))).await.into_iter();
        let mut reading = Reading::default();
        let mut room = REPLY_MAX;
        let mut responses: Vec<Option<Followed>> = vec![None; follows.len()];
        let partitions = &self.deps().partitions;
        let mut order: Vec<usize> = (0..follows.len()).collect();
        order.retain(|place| !follows[*place].confirm || confirmed.next() == Some(true));
        order.sort_by_cached_key(|place| {
            let Following { of, after, .. } = follows[*place];
            (partitions.group(of.slot()), after)
        });
        let mut end: Option<(GroupId, Option<Cursor>)> = None;
        for place in order {
            let question = &follows[place];
            let group = partitions.group(question.of.slot());
            if end.is_none_or(|(of, _)| of != group) {
                end = Some((group, self.extend_tail(group).await));
            }
            let Some((_, Some(newest))) = end else { continue };
            let response = self.news(question, newest, &mut reading).await;
            let left = response.as_ref().and_then(|it| room.checked_sub(size(question, it)));
            room = left.unwrap_or(room);
            responses[place] = response.filter(|_| left.is_some());
        }
        for (question, place) in follows.iter().zip(&mut responses) {
            if let Some(response) = place
                && self.complete(question, response).await.is_none()
            {
                *place = None;
            }
        }
        Ok(responses)
    }

    /// Adds the records to a response that needs them. Returns `None` if it must not be sent.
    async fn complete(&self, question: &Following, response: &mut Followed) -> Option<()> {
        if wants_records(question, response) {
            // The events were read here, so the records are at least as new.
            let now = self.applied_records(question.of)?;
            // The records must match the response's log position. Otherwise the next response
            // would repeat events that they already contain.
            if response.afresh && self.goes_on(&now, response.upto).await? {
                return None;
            }
            response.now = Some(now);
        }
        for Happened { what, .. } in &mut response.events {
            if let EventKind::OfferPut { offer } = what {
                self.set_time_left(offer);
            }
        }
        Some(())
    }

    /// Returns true if the log has events of these records after a log position.
    async fn goes_on(&self, now: &Now, upto: Mark) -> Option<bool> {
        let of = match now {
            Now::Booking(ride) => Followee::Booking { booking: ride.0.id, trip: ride.0.trip },
            Now::Driver(driver) => Followee::Driver(driver.id),
        };
        self.extend_tail(self.deps().partitions.group(of.slot())).await?;
        let (happened, ..) = self.page(of, cursor(upto), &mut Reading::default()).await?;
        Some(!happened.is_empty())
    }

    /// Returns the events of a booking or driver after a log position, the position that they
    /// reach, and whether there may be more.
    async fn page(
        &self,
        of: Followee,
        after: Cursor,
        reading: &mut Reading,
    ) -> Option<(Vec<Happened>, Mark, bool)> {
        let partitions = &self.deps().partitions;
        let group = partitions.group(of.slot());
        if let Some(told) = self.0.tails.after(group, after, |tail| tail.told(of, after)) {
            return Some(told);
        }
        if let Some(page) = reading.at(group, after) {
            return Some(page.told(of, after));
        }
        let max = reading.room()?;
        let ledger = partitions.ledger();
        let page =
            Page::load(after, max, |from, max| ledger.events(group, from, max)).await.ok()?;
        Some(reading.turn(group, page).told(of, after))
    }

    /// Returns the response to a query, without records. Returns `None` if this replica can't
    /// respond.
    async fn news(
        &self,
        question: &Following,
        newest: Cursor,
        reading: &mut Reading,
    ) -> Option<Followed> {
        let after = match question.after.map(cursor) {
            Some(after) if after <= newest => after,
            // The position is beyond this log. Without a confirmed read, this replica may only lag.
            // With one, the position belongs to another log, and the response starts afresh.
            Some(_) if !question.confirm => return None,
            Some(_) | None => {
                let upto = mark(newest);
                let events = Vec::new();
                return Some(Followed { upto, afresh: true, more: false, events, now: None });
            }
        };
        let (events, upto, more) = self.page(question.of, after, reading).await?;
        Some(Followed { upto, afresh: false, more, events, now: None })
    }

    /// Returns the records of a followed booking or driver, as this replica has applied them.
    fn applied_records(&self, of: Followee) -> Option<Now> {
        match of {
            Followee::Booking { booking, .. } => {
                let booking: Booking = self.applied(Key::Booking(booking))?;
                let trip = match booking.trip {
                    Some(trip) => Some(self.applied(Key::Trip(trip))?),
                    None => None,
                };
                Some(Now::Booking(Box::new((booking, trip))))
            }
            Followee::Former { booking, trip } => {
                let booking: Booking = self.applied(Key::Booking(booking))?;
                let trip: Trip = self.applied(Key::Trip(trip))?;
                let same = trip.booking == booking.id;
                same.then(|| Now::Booking(Box::new((booking, Some(trip)))))
            }
            Followee::Driver(driver) => {
                let driver = self.applied(Key::Driver(driver))?;
                Some(Now::Driver(Box::new(self.with_times_left(driver))))
            }
        }
    }

    /// Returns true if a quorum confirms this leader in time.
    async fn is_confirmed(&self, of: Followee) -> bool {
        matches!(timeout(RECORDS_WITHIN, self.confirm(of)).await, Ok(Ok(())))
    }

    /// Reads the record of a followed booking or driver, confirmed by a quorum. A booking's trips are
    /// in the same partition, so that confirms them too.
    async fn confirm(&self, of: Followee) -> Result<(), Refusal> {
        match of {
            Followee::Booking { booking, .. } | Followee::Former { booking, .. } => {
                self.booking(booking).await.map(drop)
            }
            Followee::Driver(driver) => self.driver(driver).await.map(drop),
        }
    }

    /// Returns the ring key of the cell that last saw each driver.
    pub(crate) fn driver_cells(&self, drivers: &[DriverId]) -> Result<Vec<Option<u64>>, Refusal> {
        if drivers.len() > BATCH_MAX {
            return Err(Code::TooLarge.into());
        }
        Ok(drivers.iter().map(|driver| self.0.drivers.ring_key(*driver)).collect())
    }

    /// Returns the positions of those drivers who are in this node's cells.
    pub(crate) fn positions(
        &self,
        sought: Vec<(DriverId, u64)>,
    ) -> Result<Vec<LastPosition>, Refusal> {
        if sought.len() > BATCH_MAX {
            return Err(Code::TooLarge.into());
        }
        let mut by_key: BTreeMap<u64, Vec<DriverId>> = BTreeMap::new();
        for (driver, ring_key) in sought {
            by_key.entry(ring_key).or_default().push(driver);
        }
        let cells = by_key.into_iter().filter_map(|(ring_key, drivers)| {
            let cell = self.0.cells.find(ring_key)?;
            Some(cell.positions(&drivers))
        });
        Ok(cells.flatten().collect())
    }
}
