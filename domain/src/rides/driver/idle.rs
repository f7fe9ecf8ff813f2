//! Start of a driver's waiting time. It counts in the driver's favour when several could get a
//! booking.

use proto::record::rides::driver::{Driver, Duty};
use proto::{Code, WallMs};

/// Changes a driver, and stores when the waiting time began if this change began it. That is when
/// the driver comes on duty, or declines an offer or lets it expire.
///
/// [`super::release`] does the same at the end of a ride. An offer that another driver took does
/// not restart the time.
pub fn with_idle_tracking(
    driver: &mut Driver,
    now: WallMs,
    change: impl FnOnce(&mut Driver) -> Result<(), Code>,
) -> Result<(), Code> {
    let before = (driver.duty, driver.refused);
    change(driver)?;
    if is_idle(driver) && (driver.duty, driver.refused) != before {
        driver.idle_since = now;
    }
    Ok(())
}

/// Returns true if the driver is on duty and has no accepted ride.
pub(super) fn is_idle(driver: &Driver) -> bool {
    driver.duty == Duty::Online && driver.accepted().next().is_none()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rides::driver;
    use crate::seeded_bugs::SeededBugs;

    use proto::record::TripState;
    use proto::record::events::event::EventKind;
    use samples::nth_offer;

    #[test]
    fn a_driver_waits_from_when_they_were_last_free_by_their_own_doing() {
        let mut dee = samples::driver(samples::dee(), "dee");
        type Change = dyn Fn(&mut Driver, &mut Vec<EventKind>) -> Result<(), Code>;
        let since = |dee: &mut Driver, now, change: &Change| {
            with_idle_tracking(dee, WallMs(now), |dee| change(dee, &mut Vec::new())).unwrap();
            dee.idle_since.0
        };
        let hold = |n| {
            move |dee: &mut Driver, events: &mut _| {
                driver::hold(dee, &nth_offer(n), WallMs(0), SeededBugs::default(), events)
            }
        };
        let accept = |n: u64| {
            move |dee: &mut Driver, events: &mut Vec<EventKind>| {
                driver::accept(dee, nth_offer(n).id, None, events)
            }
        };
        let duty = |online: bool| {
            move |dee: &mut Driver, events: &mut Vec<EventKind>| {
                driver::set_duty(dee, online, WallMs(0), events)
            }
        };
        let release = |dee: &mut Driver, now, n: u64, ended: Option<TripState>| {
            driver::release(dee, nth_offer(n).id, ended, WallMs(now), &mut Vec::new());
            dee.idle_since.0
        };
        assert_eq!(since(&mut dee, 10, &duty(true)), 10);
        assert_eq!(since(&mut dee, 15, &duty(true)), 10, "the driver was already on duty");
        assert_eq!(since(&mut dee, 20, &hold(1)), 10);
        assert_eq!(release(&mut dee, 30, 1, None), 10, "another driver took the booking");
        since(&mut dee, 40, &hold(2));
        let let_pass = |dee: &mut Driver, events: &mut Vec<EventKind>| {
            driver::expire_hold(dee, nth_offer(2).id, SeededBugs::default(), events);
            Ok(())
        };
        assert_eq!(since(&mut dee, 50, &let_pass), 50);
        since(&mut dee, 60, &hold(3));
        let decline = |dee: &mut Driver, events: &mut Vec<EventKind>| {
            driver::decline(dee, nth_offer(3).id, events)
        };
        assert_eq!(since(&mut dee, 70, &decline), 70);
        since(&mut dee, 80, &hold(4));
        assert_eq!(since(&mut dee, 90, &accept(4)), 70);
        assert_eq!(release(&mut dee, 95, 4, None), 70, "another driver was faster");
        since(&mut dee, 96, &hold(5));
        since(&mut dee, 97, &accept(5));
        assert_eq!(release(&mut dee, 100, 5, Some(TripState::Completed)), 100);
        since(&mut dee, 110, &duty(false));
        assert_eq!(since(&mut dee, 120, &duty(true)), 120);
    }
}
