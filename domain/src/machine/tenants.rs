//! The guard that no ride joins a rider of one tenant and a driver of another. Searches never
//! propose such a pair, but they read soft state, and staff and phones name drivers too.

use super::Machine;
use proto::record::command::Command;
use proto::{Code, Tenancy};

impl Machine {
    /// Sets whether the cluster has tenants.
    #[must_use]
    pub fn with_tenancy(self, tenancy: Tenancy) -> Self {
        Self { tenancy, ..self }
    }

    /// Refuses a command that gives a booking to a driver of another tenant, as if there were no
    /// such driver.
    #[expect(clippy::wildcard_enum_match_arm, reason = "other commands need an offer or a trip")]
    pub(super) fn check_same_tenant(&self, command: &Command) -> Result<(), Code> {
        let (booking, driver) = match command {
            Command::OfferStart { offer, .. }
            | Command::Reassign { offer, .. }
            | Command::Hold { offer } => (offer.booking, offer.driver),
            Command::Readmit { offer, .. } => (offer.booking, offer.driver),
            Command::Assign { booking, driver, .. } => (*booking, *driver),
            Command::Restore { copy, .. } => (copy.trip.booking, copy.trip.driver),
            _ => return Ok(()),
        };
        let is_own = self.tenancy.scope_of(booking.slot()).owns(driver.slot());
        is_own.then_some(()).ok_or(Code::DriverNotFound)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::Effects;
    use proto::record::BookingState;
    use proto::record::phone_backup::RideCopy;
    use proto::{DriverId, RegionId, Scope, Tenant, WallMs};

    #[test]
    fn no_command_joins_a_booking_and_a_driver_of_two_tenants() {
        let ours = samples::nth_offer(1);
        let own = Tenant::of(ours.booking.slot()).get();
        let commands = |tenant: u8| {
            let tenant = Scope::Tenant(Tenant::new(tenant % Tenant::COUNT).unwrap());
            let offer = samples::offer(ours.id, ours.booking, DriverId::of_name_in(tenant, "dee"));
            let trip = samples::trip(&offer);
            let booking = samples::booking(BookingState::Open);
            let copy =
                RideCopy { rider: samples::rider(trip.rider, "Ada"), booking, trip: trip.clone() };
            let driver = Box::new(samples::driver(offer.driver, "Dee"));
            [
                samples::start_offer(&offer),
                samples::assign(&offer, trip.id),
                Command::Hold { offer: offer.clone() },
                Command::Reassign { offer: offer.clone(), max: 1, rest_ms: 0 },
                Command::Readmit { driver, offer: Box::new(offer), trip: trip.id, after: None },
                Command::Restore { copy: Box::new(copy), region: RegionId::FIRST },
            ]
        };
        let mut machine = Machine::default().with_tenancy(Tenancy::Multi);
        for (within, across) in commands(own).into_iter().zip(commands(own + 1)) {
            assert_eq!(machine.check_same_tenant(&within), Ok(()));
            assert_eq!(Machine::default().check_same_tenant(&across), Ok(()), "without tenants");
            let mut effects = Effects::default();
            assert_eq!(machine.command(WallMs(1), across, &mut effects), Err(Code::DriverNotFound));
            assert_eq!(machine.keys().count(), 0);
        }
    }
}
