//! Versions of the records that people edit, for optimistic concurrency.
//!
//! A version is a hash of what an edit can change. So it is not stored, is the same in all regions,
//! and outlasts the steps of a ride. It can be inverted, so only readers who see all those fields
//! may get it. The functions are frozen, because replicas compare their results.

use proto::codec;
use proto::record::{Booking, Driver, Rider};
use proto::slot::frozen_hash;

/// Returns the version of a booking's details. A new time or pickup makes a new booking.
pub fn of_booking(Booking { desk, quote, stops, destination, .. }: &Booking) -> u64 {
    let details = desk.as_ref().map(|it| (&it.passenger, &it.note, &it.reference));
    frozen_hash(&codec::encode(&(details, stops, destination, quote.agreed_minor, quote.tip_minor)))
}

/// Returns the version of a rider's profile.
pub fn of_rider(Rider { name, profile, tier, .. }: &Rider) -> u64 {
    let allowance_minor = profile.daily_allowance_minor;
    let settings = (&profile.locale, profile.quiet_ride, profile.account, allowance_minor, tier);
    frozen_hash(&codec::encode(&(name, &profile.phone, settings)))
}

/// Returns the version of a driver's profile, car and verification, and of the adjustments of their
/// balance.
pub fn of_driver(Driver { name, profile, city, vehicle, kyc, adjustments, .. }: &Driver) -> u64 {
    let profile = (name, &profile.phone, &profile.locale, &profile.licence);
    let verified_until = kyc.as_ref().map(|it| it.until);
    frozen_hash(&codec::encode(&(profile, city, vehicle, verified_until, adjustments)))
}
