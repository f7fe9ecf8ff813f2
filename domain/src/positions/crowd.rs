//! How crowded the cells of one ring key are: how many of their recent bookings wait for a driver.
//!
//! Dispatch has other priorities in a shortage of cars than on a quiet evening. The number of
//! waiting bookings does not show a shortage, because a large city always has more. Their share
//! does.
//!
//! After another node has taken over the ring key, it knows only the bookings that wait. The place
//! then seems crowded for some seconds, which changes priorities only.

use super::board::Board;
use super::recent::RecentRiders;
use proto::MonoMs;
use proto::record::positions::cell::{Crowd, Demand};

/// How long a count is used, in milliseconds. A count reads up to 4,096 riders, which takes some
/// 50 us, and hundreds of bookings may search in one second.
const COUNT_TTL_MS: u64 = 500;

/// The last count of one ring key.
#[derive(Debug, Default)]
pub struct CrowdCounter {
    counted: Option<(MonoMs, Crowd)>,
}

impl CrowdCounter {
    /// Returns the bookings of the last `within_ms`, without that of `demand`.
    pub fn count_other_bookings(
        &mut self,
        demand: &Demand,
        within_ms: u64,
        riders: &RecentRiders,
        board: &Board,
        now: MonoMs,
    ) -> Crowd {
        let (at, crowd) = match self.counted {
            Some((at, crowd)) if now.since(at) < COUNT_TTL_MS => (at, crowd),
            Some(_) | None => {
                (now, riders.crowd(within_ms, now, |booking| board.is_waiting(booking, now)))
            }
        };
        self.counted = Some((at, crowd));
        let age_ms = u64::from(demand.age_ms);
        // The count contains the booking if it was made before, here, and not too long ago.
        let is_counted = (now.since(at)..within_ms).contains(&age_ms) && riders.has(demand.booking);
        let own = u32::from(is_counted);
        Crowd {
            recent: crowd.recent.saturating_sub(own),
            waiting: crowd.waiting.saturating_sub(own),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::geo::cell_of;
    use proto::record::VehicleType;
    use proto::record::rides::booking::Need;
    use proto::{BookingId, Point, Slot, WallMs};

    const TTL_MS: u64 = 60_000;

    /// Ten bookings, of which the first three wait.
    #[derive(Default)]
    struct Place {
        riders: RecentRiders,
        board: Board,
        counter: CrowdCounter,
    }

    fn demand(number: u16, age_ms: u32) -> Demand {
        Demand {
            booking: BookingId::generate(Slot(number), WallMs(1), number.into()),
            pickup: Point::from_degrees(40.758, -73.9855).unwrap(),
            need: Need::seat(VehicleType::SEDAN),
            age_ms,
            radius_m: 1_000,
            priority_ms: 0,
        }
    }

    impl Place {
        fn search(&mut self, demand: &Demand, now: u64) -> (u32, u32) {
            let now = MonoMs(now);
            if self.board.post(*demand, now) {
                self.riders.record_booking(demand, cell_of(demand.pickup), now);
            }
            let Self { riders, board, counter } = self;
            let Crowd { recent, waiting } =
                counter.count_other_bookings(demand, TTL_MS, riders, board, now);
            (recent, waiting)
        }
    }

    #[test]
    fn the_others_count_and_those_of_them_that_wait() {
        let mut place = Place::default();
        assert_eq!(place.search(&demand(0, 0), 1_000), (0, 0), "nobody else");
        for number in 1..10 {
            place.search(&demand(number, 0), 1_000);
        }
        for number in 3..10 {
            place.board.withdraw(demand(number, 0).booking);
            place.riders.mark_assigned(demand(number, 0).booking);
        }
        // The first count is in use for half a second.
        assert_eq!(place.search(&demand(0, 499), 1_499), (0, 0));
        assert_eq!(place.search(&demand(0, 500), 1_500), (9, 2));
        // A booking that was made after the count is not part of it.
        assert_eq!(place.search(&demand(77, 0), 1_600), (10, 3));
        assert_eq!(place.search(&demand(0, 1_100), 2_100), (10, 3));
    }

    #[test]
    fn a_booking_with_an_open_offer_does_not_wait_and_an_old_one_does_not_count() {
        let mut place = Place::default();
        for number in 0..2 {
            place.search(&demand(number, 0), 0);
        }
        // The second booking has not searched for three seconds, so its post has expired.
        assert_eq!(place.search(&demand(0, 3_000), 3_000), (1, 0));
        assert_eq!(place.search(&demand(2, 0), TTL_MS), (0, 0));
    }
}
