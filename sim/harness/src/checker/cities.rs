//! Checks that each booking belongs to the city of its pickup, and that only drivers of this city
//! get offers for it.

use proto::{BookingId, DriverId};
use std::collections::BTreeMap;

/// A booking, with what decides its city.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ride {
    pub booking: BookingId,
    /// The city that the booking has.
    pub city: u16,
    /// The city that contains the pickup.
    pub pickup: u16,
    /// The drivers who got an offer or came.
    pub drivers: Vec<DriverId>,
}

/// Returns what is wrong with these bookings. `homes` has the city of each driver.
pub fn check(rides: &[Ride], homes: &BTreeMap<DriverId, u16>) -> Vec<String> {
    let mut wrong = Vec::new();
    for Ride { booking, city, pickup, drivers } in rides {
        if city != pickup {
            wrong.push(format!("booking {booking} belongs to city {city}, its pickup to {pickup}"));
        }
        for (driver, home) in drivers.iter().filter_map(|it| homes.get_key_value(it)) {
            if home != city {
                wrong.push(format!(
                    "driver {driver} of city {home} got an offer for booking {booking} of city {city}"
                ));
            }
        }
    }
    wrong
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::{Slot, WallMs};

    #[test]
    fn a_pickup_elsewhere_and_a_driver_of_another_city_are_named() {
        let booking = BookingId::generate(Slot(1), WallMs(1), 1);
        let [own, other] = [1, 2].map(DriverId::from_raw);
        let homes = BTreeMap::from([(own, 7), (other, 8)]);
        let ride = |pickup, driver| Ride { booking, city: 7, pickup, drivers: vec![driver] };
        assert_eq!(check(&[ride(7, own)], &homes), Vec::<String>::new());
        assert!(check(&[ride(8, own)], &homes)[0].contains("its pickup to 8"));
        assert!(check(&[ride(7, other)], &homes)[0].contains(&other.to_string()));
    }
}
