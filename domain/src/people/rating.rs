//! Ratings of the last completed trip. Rider and driver can each rate the other side once, until
//! the rider completes another trip.
//!
//! The rider's partition stores both ratings. That of the driver stays there as owed, until the
//! driver's partition has acknowledged it.

use proto::record::people::party::Rating;
use proto::record::rides::driver::OUTCOMES_MAX;
use proto::record::rides::rider::{LastTrip, OwedRating};
use proto::record::{Driver, Rider, Trip, TripState};
use proto::{Code, TripId};

/// At this number, sum and number of ratings are halved, so that recent rides count more.
const DECAY_THRESHOLD: u32 = 200;

/// Returns the rating of a person who has had `count` ratings with this mean, in thousandths of a
/// star. Many ratings weigh no more than they would if they had been given here.
pub fn brought(mean_milli: u32, count: u32) -> Rating {
    let count = count.min(DECAY_THRESHOLD - 1);
    Rating { sum: (mean_milli * count + 500) / 1_000, count }
}

/// Lets both sides rate a trip, if it is completed. The rider's trip before it can no longer be
/// rated.
pub fn open(rider: &mut Rider, trip: &Trip) {
    if trip.state == TripState::Completed && !rider.id.is_street() {
        rider.last_trip = Some(LastTrip {
            trip: trip.id,
            driver: trip.driver,
            rated_by_rider: false,
            rated_by_driver: false,
        });
    }
}

/// Stores a rating by one side. Refused if the trip is not the rider's last one, or if this side
/// has rated it before. The rider can owe one rating at a time, and has to wait with the next one.
pub fn rate(rider: &mut Rider, trip: TripId, by_driver: bool, stars: u8) -> Result<(), Code> {
    let last = rider.last_trip.as_mut().filter(|last| last.trip == trip);
    let last = last.ok_or(Code::RatingClosed)?;
    let rated = if by_driver { &mut last.rated_by_driver } else { &mut last.rated_by_rider };
    if *rated {
        return Err(Code::RatingClosed);
    }
    if by_driver {
        add(&mut rider.rating, stars);
    } else if rider.owed.is_some() {
        return Err(Code::Retry);
    } else {
        rider.owed = Some(OwedRating { trip, driver: last.driver, stars });
    }
    *rated = true;
    Ok(())
}

/// Clears the owed rating if it is the one of this trip.
pub fn mark_rating_sent(rider: &mut Rider, trip: TripId) {
    rider.owed = rider.owed.filter(|owed| owed.trip != trip);
}

/// Adds a rating to the driver's, unless it has arrived before.
pub fn receive(driver: &mut Driver, rating: OwedRating) {
    if driver.rated.contains(&rating.trip) {
        return;
    }
    if driver.rated.len() == OUTCOMES_MAX {
        driver.rated.pop_front();
    }
    driver.rated.push_back(rating.trip);
    add(&mut driver.rating, rating.stars);
}

fn add(rating: &mut Rating, stars: u8) {
    rating.sum += u32::from(stars);
    rating.count += 1;
    if rating.count >= DECAY_THRESHOLD {
        rating.sum /= 2;
        rating.count /= 2;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recent_rides_count_more() {
        let mut rating = Rating::default();
        (0..200).for_each(|_| add(&mut rating, 5));
        assert_eq!(rating, Rating { sum: 500, count: 100 });
        (0..100).for_each(|_| add(&mut rating, 1));
        assert_eq!(rating, Rating { sum: 300, count: 100 }, "3.0, the mean of all would be 3.7");
    }
}
