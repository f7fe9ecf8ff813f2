//! The demand board of one ring key: bookings that wait for a car nearby.
//!
//! Each search posts its booking on the boards of its circle. A post that is not renewed expires,
//! so a crashed node leaves nothing to clean up.
//!
//! When a driver becomes free, the board wakes the few bookings that fit best, and they claim the
//! driver. The driver's actor decides which booking gets the driver. If none of them does, the next
//! few are woken.
//!
//! # Not done
//! * Posts and withdrawals are not ordered. A post that arrives after its withdrawal stays until it
//!   expires, or until it is woken in vain.

use super::{meets, spare_capabilities};
use crate::geo::FlatProjection;
use proto::record::positions::cell::{Candidate, Demand};
use proto::record::rides::booking::Requirements;
use proto::record::rides::driver::{DriverAvailability, DriverStatus};
use proto::{BookingId, MonoMs, Point};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of bookings on one board, which has the posts from about 400 km².
///
/// The Manhattan hour creates 4.4 bookings a second. If none were served, 4,000 would wait after 15
/// minutes. Four times that, at about 150 bytes each, is 2.5 MB.
pub const BOOKINGS_PER_BOARD_MAX: usize = 16_384;

/// A node stops counting the bookings that wait nearby here. Dispatch only compares them with the
/// cars of one search, and counting all of a full board took most of a search's time.
pub const WAITING_MAX: usize = 256;

/// Number of bookings that one freed car wakes at a time. If a few of them get another driver
/// meanwhile, some are left. A larger number would cause a flood of claims in a busy cell.
pub const WOKEN_AT_ONCE: usize = 8;
/// Number of bookings that one freed car wakes in all. The others find it with their next search.
pub const WOKEN_BOOKINGS_MAX: usize = 8 * WOKEN_AT_ONCE;

#[derive(Debug, Clone, Copy)]
struct Post {
    demand: Demand,
    posted_at: MonoMs,
}

impl Post {
    const fn expires_at(&self) -> MonoMs {
        self.posted_at.plus_ms(self.demand.ttl_ms)
    }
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
        let post = Post { demand, posted_at: now };
        self.by_expiry.insert((post.expires_at(), demand.booking));
        self.posts.insert(demand.booking, post);
        is_new
    }

    /// Removes a post. Returns false if there was none.
    pub fn withdraw(&mut self, booking: BookingId) -> bool {
        let Some(post) = self.posts.remove(&booking) else { return false };
        self.by_expiry.remove(&(post.expires_at(), booking));
        true
    }

    /// Removes expired posts. [`Self::post`] does it too, so this call only saves memory.
    pub fn expire(&mut self, now: MonoMs) {
        while let Some((expires_at, booking)) = self.by_expiry.first().copied()
            && now >= expires_at
        {
            self.withdraw(booking);
        }
    }

    /// Returns how many other bookings than `booking` wait within `radius_m` of `center`, at most
    /// `max`.
    ///
    /// Only those count that any car for these `requirements` could serve too. All others together
    /// count as one, because they may still claim the same driver.
    pub fn waiting_near(
        &self,
        center: Point,
        radius_m: u32,
        requirements: Requirements,
        booking: Option<BookingId>,
        max: usize,
        now: MonoMs,
    ) -> u32 {
        let flat = FlatProjection::around(center);
        let is_near = |other: &&Demand| flat.distance_within(other.pickup, radius_m).is_some();
        let is_rival = |other: &&Demand| {
            other.requirements.kind == requirements.kind
                && requirements.capabilities.cover(other.requirements.capabilities)
        };
        let others = || self.waiting(now).filter(|other| Some(other.booking) != booking);
        let rivals = others().filter(is_rival).filter(is_near);
        let rest = others().filter(|other| !is_rival(other)).filter(is_near).take(1);
        let near = rivals.chain(rest).take(max).count();
        u32::try_from(near).expect("at most BOOKINGS_PER_BOARD_MAX")
    }

    /// Returns the bookings to wake for a car that became free, at most `max`.
    ///
    /// These are the bookings whose circle contains the car and whose need it meets. They are
    /// ordered by driving time minus priority, then by id. Those that the car seems to reach too
    /// late come last, and are not left out because roads may be faster than `eta_ms`, which
    /// converts straight metres into milliseconds. Each booking comes with the car as seen from its
    /// pickup. A driver that is not free wakes no booking.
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
        let mut woken: Vec<(bool, i64, BookingId, u32, u8)> = self
            .unexpired(now)
            .filter(|post| meets(availability, &post.demand.requirements))
            .filter_map(|post| {
                let Demand { booking, pickup, radius_m, requirements, priority_ms, .. } =
                    post.demand;
                let inaccuracy_m = u32::from(car.inaccuracy_m);
                let distance_m = flat
                    .distance_within(pickup, radius_m.checked_sub(inaccuracy_m)?)?
                    + inaccuracy_m;
                let eta_ms = eta_ms(distance_m);
                let is_too_far = eta_ms + now.since(post.posted_at) > post.demand.reach_ms;
                let cost_ms = i64::try_from(eta_ms).unwrap_or(i64::MAX).saturating_sub(priority_ms);
                let spare = spare_capabilities(availability, &requirements);
                Some((is_too_far, cost_ms, booking, distance_m, spare))
            })
            .collect();
        if woken.len() > max {
            woken.select_nth_unstable(max);
            woken.truncate(max);
        }
        woken.sort_unstable();
        woken
            .into_iter()
            .map(|(_, _, booking, distance_m, spare)| {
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
                self.by_expiry.contains(&(post.expires_at(), *booking)),
                "{booking} expires on time"
            );
        }
    }

    /// Returns all waiting bookings.
    pub fn waiting(&self, now: MonoMs) -> impl Iterator<Item = &Demand> {
        self.unexpired(now).map(|post| &post.demand)
    }

    fn unexpired(&self, now: MonoMs) -> impl Iterator<Item = &Post> {
        self.posts.values().filter(move |post| now < post.expires_at())
    }
}

#[cfg(test)]
mod tests;
