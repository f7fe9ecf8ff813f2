//! The records of the model, and the facts that messages bring from one to another.

pub(crate) const DRIVERS: u8 = 2;
pub(crate) const BOOKINGS: u8 = 2;
pub(crate) const ATTEMPTS: u8 = 2;
/// The bits of an offer's number that encode its driver and its booking.
const SWAP_DRIVERS: u8 = 1;
const SWAP_BOOKINGS: u8 = 4;

/// An offer is identified by its booking, attempt and driver.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Offer(pub(crate) u8);

impl Offer {
    pub(crate) const fn of(booking: u8, attempt: u8, driver: u8) -> Self {
        Self((booking * ATTEMPTS + attempt) * DRIVERS + driver)
    }
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        (0..BOOKINGS * ATTEMPTS * DRIVERS).map(Self)
    }
    pub(crate) const fn driver(self) -> usize {
        (self.0 % DRIVERS) as usize
    }
    pub(crate) const fn booking(self) -> usize {
        (self.0 / DRIVERS / ATTEMPTS) as usize
    }
}

/// A set of offers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Offers(pub(crate) u8);

impl Offers {
    pub(crate) const fn has(self, offer: Offer) -> bool {
        self.0 >> offer.0 & 1 == 1
    }
    pub(crate) fn add(&mut self, offer: Offer) {
        self.0 |= 1 << offer.0;
    }
    pub(crate) fn drop(&mut self, offer: Offer) {
        self.0 &= !(1 << offer.0);
    }
    fn renamed(self, names: u8) -> Self {
        let Self(mut bits) = self;
        if names & SWAP_DRIVERS != 0 {
            bits = (bits & 0x55) << 1 | (bits & 0xaa) >> 1;
        }
        if names & SWAP_BOOKINGS != 0 {
            bits = bits.rotate_left(4);
        }
        Self(bits)
    }
    pub(crate) fn iter(self) -> impl Iterator<Item = Offer> {
        Offer::all().filter(move |offer| self.has(*offer))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Job {
    pub(crate) offer: Offer,
    pub(crate) is_accepted: bool,
    /// The offer whose trip must end first.
    pub(crate) after: Option<Offer>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Driver {
    /// A driver has at most one job of each booking.
    pub(crate) jobs: [Option<Job>; BOOKINGS as usize],
    /// Offers that ended for this driver.
    pub(crate) done: Offers,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Phase {
    #[default]
    Open,
    Rides {
        offer: Offer,
        picked_up: bool,
        after: Option<Offer>,
    },
    Over,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Booking {
    pub(crate) shares: bool,
    pub(crate) attempt: u8,
    pub(crate) phase: Phase,
    pub(crate) pending: Offers,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct State {
    pub(crate) drivers: [Driver; DRIVERS as usize],
    pub(crate) bookings: [Booking; BOOKINGS as usize],
    /// Trips on the road.
    pub(crate) trips: Offers,
    /// Facts: `OfferStart` was committed, so a `Hold` may arrive.
    pub(crate) started: Offers,
    /// `Accept` was committed, so an `Assign` may arrive.
    pub(crate) accepted: Offers,
    /// `Assign` has created a trip, so the driver may know it.
    pub(crate) assigned: Offers,
    /// A booking has finished with an offer, so a `Release` may arrive.
    pub(crate) settled: Offers,
    /// Offers that no later message can affect.
    pub(crate) dead: Offers,
    /// For S4, and to check that the important states are reached.
    pub(crate) back_again: bool,
    pub(crate) reassigned: bool,
}

impl State {
    /// The booking has finished with an offer for good.
    pub(crate) fn settle(&mut self, offer: Offer) {
        self.bookings[offer.booking()].pending.drop(offer);
        self.settled.add(offer);
    }

    pub(crate) fn settle_all(&mut self, booking: usize) {
        for offer in self.bookings[booking].pending.iter() {
            self.settle(offer);
        }
    }

    pub(crate) fn job(&self, offer: Offer) -> Option<Job> {
        self.drivers[offer.driver()].jobs[offer.booking()].filter(|job| job.offer == offer)
    }

    pub(crate) fn ride(&mut self, offer: Offer) {
        let after = self.job(offer).and_then(|job| job.after);
        self.bookings[offer.booking()].phase = Phase::Rides { offer, picked_up: false, after };
        self.trips.add(offer);
        self.assigned.add(offer);
    }

    /// Ends an offer for its driver.
    pub(crate) fn release(&mut self, offer: Offer, ignores: bool) {
        let driver = &mut self.drivers[offer.driver()];
        driver.done.add(offer);
        for job in &mut driver.jobs {
            job.take_if(|job| job.offer == offer || ignores);
        }
    }

    /// Clears facts that can change nothing any more, so that states which differ only in them
    /// become equal. This is correct for the saga as designed, but not with its bugs.
    pub(crate) fn forget_the_dead(&mut self) {
        // A booking that has finished with an offer never accepts it again.
        self.accepted.0 &= !self.settled.0;
        for offer in Offer::all() {
            if self.drivers[offer.driver()].done.has(offer)
                && self.job(offer).is_none()
                && self.settled.has(offer)
            {
                self.dead.add(offer);
            }
        }
        // No message can bring back an offer that has ended on both sides.
        self.settled.0 &= !self.dead.0;
        self.started.0 &= !self.dead.0;
        self.assigned.0 &= !self.dead.0;
        let Self { drivers, bookings, dead, .. } = self;
        for job in drivers.iter_mut().flat_map(|driver| driver.jobs.iter_mut().flatten()) {
            job.after.take_if(|after| dead.has(*after));
        }
        for booking in bookings {
            if let Phase::Rides { after, .. } = &mut booking.phase {
                after.take_if(|after| dead.has(*after));
            }
        }
        drivers.iter_mut().for_each(|driver| driver.done.0 &= !dead.0);
    }

    /// Drivers are interchangeable, and so are bookings. One state represents all four that differ
    /// only in their names.
    pub(crate) fn first_of_its_likes(self) -> Self {
        let renamed = [SWAP_DRIVERS, SWAP_BOOKINGS, SWAP_DRIVERS | SWAP_BOOKINGS];
        renamed.into_iter().map(|names| self.renamed(names)).fold(self.clone(), Ord::min)
    }

    fn renamed(&self, names: u8) -> Self {
        let offer = |offer: Offer| Offer(offer.0 ^ names);
        let job = |job: Job| Job { offer: offer(job.offer), after: job.after.map(offer), ..job };
        let mut drivers = self.drivers.clone().map(|Driver { jobs, done }| Driver {
            jobs: jobs.map(|it| it.map(job)),
            done: done.renamed(names),
        });
        let mut bookings = self.bookings.clone().map(|it| Booking {
            pending: it.pending.renamed(names),
            phase: match it.phase {
                Phase::Rides { offer: it, picked_up, after } => {
                    Phase::Rides { offer: offer(it), picked_up, after: after.map(offer) }
                }
                Phase::Open | Phase::Over => it.phase,
            },
            ..it
        });
        if names & SWAP_DRIVERS != 0 {
            drivers.reverse();
        }
        if names & SWAP_BOOKINGS != 0 {
            bookings.reverse();
            drivers.iter_mut().for_each(|driver| driver.jobs.reverse());
        }
        Self {
            drivers,
            bookings,
            trips: self.trips.renamed(names),
            started: self.started.renamed(names),
            accepted: self.accepted.renamed(names),
            assigned: self.assigned.renamed(names),
            settled: self.settled.renamed(names),
            dead: self.dead.renamed(names),
            ..*self
        }
    }

    pub(crate) fn on_the_road(&self, of: impl Fn(Offer) -> bool) -> usize {
        self.trips.iter().filter(|trip| of(*trip)).count()
    }

    /// Returns true if both bookings are in one car. A next ride is not before its pickup.
    pub(crate) fn are_together(&self) -> bool {
        let waits = |one: &Booking, other: Offer| matches!(one.phase, Phase::Rides { picked_up: false, after, .. } if after == Some(other));
        self.trips.iter().any(|one| {
            self.trips.iter().any(|other| {
                one != other
                    && one.driver() == other.driver()
                    && !waits(&self.bookings[one.booking()], other)
                    && !waits(&self.bookings[other.booking()], one)
            })
        })
    }
}
