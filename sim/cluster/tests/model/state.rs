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
pub(crate) enum Promise {
    Held(Offer),
    Accepted(Offer),
}

impl Promise {
    pub(crate) const fn offer(self) -> Offer {
        let (Self::Held(offer) | Self::Accepted(offer)) = self;
        offer
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Driver {
    pub(crate) current: Option<Promise>,
    pub(crate) next: Option<Promise>,
    /// Offers that ended for this driver.
    pub(crate) done: Offers,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Phase {
    #[default]
    Open,
    /// Its driver comes after their current ride.
    Waits(Offer),
    Rides {
        offer: Offer,
        picked_up: bool,
    },
    Over,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Booking {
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
    /// `Accept` was committed, for the current or the next ride, so an `Assign` with that slot may
    /// arrive.
    pub(crate) accepted: Offers,
    pub(crate) accepted_next: Offers,
    /// A next ride became the current one, so its `Assign` may arrive: the `Promote` of the design.
    pub(crate) promoted: Offers,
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

    pub(crate) fn ride(&mut self, offer: Offer) {
        self.bookings[offer.booking()].phase = Phase::Rides { offer, picked_up: false };
        self.trips.add(offer);
    }

    /// Ends an offer for its driver. A promised next ride then becomes the current one.
    pub(crate) fn release(&mut self, offer: Offer, ignores: bool) {
        let driver = &mut self.drivers[offer.driver()];
        driver.done.add(offer);
        if driver.current.is_some_and(|it| it.offer() == offer || ignores) {
            driver.current = driver.next.take();
            if let Some(Promise::Accepted(next)) = driver.current {
                self.promoted.add(next);
            }
        } else if driver.next.is_some_and(|it| it.offer() == offer) {
            driver.next = None;
        }
    }

    /// Clears facts that can change nothing any more, so that states which differ only in them
    /// become equal. This is correct for the saga as designed, but not with its bugs.
    pub(crate) fn forget_the_dead(&mut self) {
        // A booking that has finished with an offer never accepts it again.
        for facts in [&mut self.accepted, &mut self.accepted_next, &mut self.promoted] {
            facts.0 &= !self.settled.0;
        }
        for offer in Offer::all() {
            let Driver { current, next, done } = &self.drivers[offer.driver()];
            let has = [current, next].into_iter().flatten().any(|it| it.offer() == offer);
            if done.has(offer) && !has && self.settled.has(offer) {
                self.dead.add(offer);
            }
        }
        // No message can bring back an offer that has ended on both sides.
        self.settled.0 &= !self.dead.0;
        self.started.0 &= !self.dead.0;
        let Self { drivers, dead, .. } = self;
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
        let promise = |promise: Promise| match promise {
            Promise::Held(it) => Promise::Held(offer(it)),
            Promise::Accepted(it) => Promise::Accepted(offer(it)),
        };
        let mut drivers = self.drivers.clone().map(|Driver { current, next, done }| Driver {
            current: current.map(promise),
            next: next.map(promise),
            done: done.renamed(names),
        });
        let mut bookings = self.bookings.clone().map(|it| Booking {
            pending: it.pending.renamed(names),
            phase: match it.phase {
                Phase::Waits(it) => Phase::Waits(offer(it)),
                Phase::Rides { offer: it, picked_up } => {
                    Phase::Rides { offer: offer(it), picked_up }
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
        }
        Self {
            drivers,
            bookings,
            trips: self.trips.renamed(names),
            started: self.started.renamed(names),
            accepted: self.accepted.renamed(names),
            accepted_next: self.accepted_next.renamed(names),
            promoted: self.promoted.renamed(names),
            settled: self.settled.renamed(names),
            dead: self.dead.renamed(names),
            ..*self
        }
    }

    pub(crate) fn on_the_road(&self, of: impl Fn(Offer) -> bool) -> usize {
        self.trips.iter().filter(|trip| of(*trip)).count()
    }
}
