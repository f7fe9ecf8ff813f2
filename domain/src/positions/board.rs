//! The demand board of one ring key: bookings that wait for a car nearby.
//!
//! A booking posts itself on the boards of its search circle every [`REPOST_INTERVAL_MS`]. A post that is
//! not renewed expires after [`POST_TTL_MS`], so a crashed node leaves nothing to clean up.
//!
//! When a driver becomes free, the board wakes the few bookings that fit best, and they claim the
//! driver. The driver's actor decides which booking gets the driver.
//!
//! # Not done
//! * Posts and withdrawals are not ordered. A post that arrives after its withdrawal stays for up
//!   to [`POST_TTL_MS`]. It may wake a booking that has a driver already, and that booking ignores
//!   it.

use super::{meets, spare_capabilities};
use crate::geo::FlatProjection;
use proto::record::positions::cell::{Candidate, Demand};
use proto::record::rides::driver::{DriverAvailability, DriverStatus};
use proto::{BookingId, MonoMs, Point};
use std::collections::{BTreeMap, BTreeSet};

/// Period at which a waiting booking renews its post, in milliseconds.
pub const REPOST_INTERVAL_MS: u64 = 1_000;

/// Lifetime of a post, in milliseconds. Two renewals in a row may be lost.
pub const POST_TTL_MS: u64 = 3_000;

/// Maximum number of bookings on one board.
///
/// The Manhattan hour creates 4.4 bookings a second. At 30 times that speed, with no booking served
/// and a search time of 5 minutes (10 s then), 1,334 wait. Three times that, at about 130 bytes
/// each, is half a megabyte.
pub const BOOKINGS_PER_BOARD_MAX: usize = 4_096;

/// A node stops counting the bookings that wait nearby here. Dispatch only needs to know whether
/// there are any, and counting all of a full board took most of a search's time.
pub const WAITING_MAX: usize = 256;

/// Number of bookings that one freed car wakes. If a few of them get another driver meanwhile, some
/// are left. A larger number would cause a flood of claims in a busy cell.
pub const WOKEN_BOOKINGS_MAX: usize = 8;

#[derive(Debug, Clone, Copy)]
struct Post {
    demand: Demand,
    posted_at: MonoMs,
}

/// The waiting bookings of one ring key. See the module's text.
#[derive(Debug, Default)]
pub struct Board {
    posts: BTreeMap<BookingId, Post>,
    /// The posts in the order in which they expire.
    by_expiry: BTreeSet<(MonoMs, BookingId)>,
    /// Number of unexpired posts that were removed because the board was full.
    evicted: u64,
}

impl Board {
    /// Returns an empty board.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds or renews a post. Returns true if it is new. On a full board it replaces the post that
    /// expires first.
    pub fn post(&mut self, demand: Demand, now: MonoMs) -> bool {
        self.expire(now);
        let is_new = !self.withdraw(demand.booking);
        if self.posts.len() >= BOOKINGS_PER_BOARD_MAX
            && let Some((_, first)) = self.by_expiry.first().copied()
        {
            self.withdraw(first);
            self.evicted += 1;
        }
        self.by_expiry.insert((now, demand.booking));
        self.posts.insert(demand.booking, Post { demand, posted_at: now });
        is_new
    }

    /// Removes a post. Returns false if there was none.
    pub fn withdraw(&mut self, booking: BookingId) -> bool {
        let Some(post) = self.posts.remove(&booking) else { return false };
        self.by_expiry.remove(&(post.posted_at, booking));
        true
    }

    /// Removes expired posts. [`Self::post`] does it too, so this call only saves memory.
    pub fn expire(&mut self, now: MonoMs) {
        while let Some((posted_at, booking)) = self.by_expiry.first().copied()
            && now.since(posted_at) >= POST_TTL_MS
        {
            self.withdraw(booking);
        }
    }

    /// Returns how many other bookings than `booking` wait within `radius_m` of `center`, at most
    /// `max`.
    pub fn waiting_near(
        &self,
        center: Point,
        radius_m: u32,
        booking: BookingId,
        max: usize,
        now: MonoMs,
    ) -> u32 {
        let flat = FlatProjection::around(center);
        let others = self.unexpired(now).filter(|post| post.demand.booking != booking);
        let near = others
            .filter(|post| flat.distance_within(post.demand.pickup, radius_m).is_some())
            .take(max)
            .count();
        u32::try_from(near).expect("at most BOOKINGS_PER_BOARD_MAX")
    }

    /// Returns true if a booking has an unexpired post.
    pub fn is_waiting(&self, booking: BookingId, now: MonoMs) -> bool {
        self.posts.get(&booking).is_some_and(|post| now.since(post.posted_at) < POST_TTL_MS)
    }

    /// Returns the bookings to wake for a car that became free, at most `max`.
    ///
    /// These are the bookings whose circle contains the car and whose need it meets. They are
    /// ordered by driving time minus priority, then by id. Each comes with the car as seen from its
    /// pickup. `eta_ms` converts straight metres into milliseconds. A driver that is not free wakes
    /// no booking.
    pub fn wake(
        &self,
        car: &Candidate,
        availability: &DriverAvailability,
        eta_ms: impl Fn(u32) -> u64,
        max: usize,
        now: MonoMs,
    ) -> Vec<(BookingId, Candidate)> {
        if availability.status != DriverStatus::Free {
            return Vec::new();
        }
        let flat = FlatProjection::around(car.point);
        let mut woken: Vec<(i64, BookingId, u32, u8)> = self
            .unexpired(now)
            .filter(|post| meets(availability, &post.demand.need))
            .filter_map(|post| {
                let Demand { booking, pickup, radius_m, need, priority_ms, .. } = post.demand;
                let inaccuracy_m = u32::from(car.inaccuracy_m);
                let distance_m = flat
                    .distance_within(pickup, radius_m.checked_sub(inaccuracy_m)?)?
                    + inaccuracy_m;
                let eta_ms = i64::try_from(eta_ms(distance_m)).unwrap_or(i64::MAX);
                let cost_ms = eta_ms.saturating_sub(priority_ms);
                let spare = spare_capabilities(availability, &need);
                Some((cost_ms, booking, distance_m, spare))
            })
            .collect();
        if woken.len() > max {
            woken.select_nth_unstable(max);
            woken.truncate(max);
        }
        woken.sort_unstable();
        woken
            .into_iter()
            .map(|(_, booking, distance_m, spare)| {
                (booking, Candidate { distance_m, spare, ..*car })
            })
            .collect()
    }

    /// Returns the number of posts, including expired ones that are not yet removed.
    pub fn len(&self) -> usize {
        self.posts.len()
    }

    /// Returns true if the board has no post.
    pub fn is_empty(&self) -> bool {
        self.posts.is_empty()
    }

    /// Returns how many unexpired posts a full board has removed so far.
    pub fn evicted_count(&self) -> u64 {
        self.evicted
    }

    /// Panics if the fields contradict each other. For tests and simulation.
    pub fn check_invariants(&self) {
        assert!(self.posts.len() <= BOOKINGS_PER_BOARD_MAX, "{} posts", self.posts.len());
        assert_eq!(self.posts.len(), self.by_expiry.len(), "every post has one expiry");
        for (booking, post) in &self.posts {
            assert_eq!(*booking, post.demand.booking, "a post is under its own id");
            assert!(
                self.by_expiry.contains(&(post.posted_at, *booking)),
                "{booking} expires on time"
            );
        }
    }

    /// Returns all waiting bookings.
    pub fn waiting(&self, now: MonoMs) -> impl Iterator<Item = &Demand> {
        self.unexpired(now).map(|post| &post.demand)
    }

    fn unexpired(&self, now: MonoMs) -> impl Iterator<Item = &Post> {
        self.posts.values().filter(move |post| now.since(post.posted_at) < POST_TTL_MS)
    }
}

#[cfg(test)]
mod tests;
