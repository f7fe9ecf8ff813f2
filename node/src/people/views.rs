//! Converts riders, drivers and vehicles to JSON.

use crate::http::versions;
use domain::matching::dispatch::cost::MISSED_OFFER_TTL_MS;
use domain::payments::wallet::reserved_amount;
use http_server::reader::{DataKind, Reader};
use proto::Code;
use proto::code::Refusal;
use proto::record::payments::{Card, Standing};
use proto::record::people::party::{Party, Rating, is_banned};
use proto::record::people::vehicle::Capabilities;
use proto::record::pricing::fare::{Currency, ONE_BP};
use proto::record::rides::driver::DriverStatus;
use proto::record::wallet::Wallet;
use proto::record::{Ban, Driver, Initiator, Phone, Rider, Vehicle};
use proto::rpc::LastPosition;

pub(crate) fn rider_balances(reader: Reader, rider: Rider) -> Result<api::RiderBalances, Refusal> {
    reader.require_owner(DataKind::Accounts, Party::Rider(rider.id))?;
    Ok(api::RiderBalances { rider_id: rider.id, balances: wallet_balances(&rider.wallet) })
}

fn wallet_balances(wallet: &Wallet) -> Vec<api::WalletBalance> {
    let balance = |(currency, minor): (&Currency, &i64)| api::WalletBalance {
        currency: currency.to_string(),
        balance_minor: *minor,
        reserved_minor: reserved_amount(wallet, *currency),
    };
    wallet.balances.iter().map(balance).collect()
}

pub(crate) fn rider(reader: Reader, rider: Rider) -> Result<api::Rider, Refusal> {
    reader.require_owner(DataKind::Dispatch, Party::Rider(rider.id))?;
    let balances = wallet_balances(&rider.wallet);
    let version = versions::text(domain::versions::of_rider(&rider));
    let avoided_driver_ids = domain::people::avoided::by_rider(&rider).collect();
    let Rider { id, external_id, name, active, profile, ban, tier, rating, card, unpaid, .. } =
        rider;
    let payment_ids = |is_wanted: fn(Standing) -> bool| {
        unpaid.iter().filter(|it| is_wanted(it.standing)).map(|it| it.payment).collect()
    };
    Ok(api::Rider {
        rider_id: id,
        version,
        external_id,
        name,
        locale: profile.locale,
        quiet_ride: profile.quiet_ride,
        account: profile.account,
        tier,
        rating: mean(rating),
        phone: profile.phone.map(|Phone(number)| number),
        banned_until_ms: ban.map(|ban| ban.until.0),
        active_booking_id: active,
        card: card.map(self::card),
        unpaid_payment_ids: payment_ids(|it| {
            matches!(it, Standing::Charging { .. } | Standing::Debt)
        }),
        waiting_payment_ids: payment_ids(|it| {
            matches!(it, Standing::Waiting | Standing::UncheckedCash | Standing::Raise)
        }),
        daily_allowance_minor: profile.daily_allowance_minor,
        avoided_driver_ids,
        balances,
    })
}

/// Returns the mean of ratings. With fewer than five, single ratings could be recognised.
pub(crate) fn mean(rating: Rating) -> Option<f64> {
    let Rating { sum, count } = rating;
    (count >= 5).then(|| (f64::from(sum) / f64::from(count) * 10.0).round() / 10.0)
}

pub(crate) fn names(capabilities: Capabilities) -> Vec<String> {
    let has = |bit: u32| capabilities.0 & bit != 0;
    Capabilities::NAMES
        .iter()
        .filter(|(_, bit)| has(*bit))
        .map(|(name, _)| (*name).into())
        .collect()
}

pub(crate) fn vehicle(vehicle: Vehicle) -> api::Vehicle {
    let Vehicle {
        kind,
        seats,
        boxes,
        capabilities,
        plate,
        make,
        model,
        color,
        call_sign,
        licence: _,
    } = vehicle;
    api::Vehicle {
        kind,
        seats,
        boxes,
        capabilities: names(capabilities),
        plate,
        make,
        model,
        color,
        call_sign,
        licence_number: None,
    }
}

pub(crate) fn driver(reader: Reader, driver: Driver) -> Result<api::Driver, Refusal> {
    reader.require_owner(DataKind::Accounts, Party::Driver(driver.id))?;
    let (next, current): (Vec<_>, Vec<_>) = driver.accepted().partition(|job| driver.is_next(job));
    let (booking, trip) = current.first().map(|job| (job.offer.booking, job.trip())).unzip();
    let next_booking = next.first().map(|job| job.offer.booking);
    let offer = driver.offered().map(|offer| offer.id);
    let status = driver_status(driver.status());
    let is_free = driver.status() == DriverStatus::Free;
    let rate = driver.acceptance_bp();
    let verified = driver.kyc.is_some();
    let asked_last_until = driver.idle_since.plus_ms(MISSED_OFFER_TTL_MS);
    let is_asked_last = is_free && driver.has_missed_offer && reader.now() < asked_last_until;
    Ok(api::Driver {
        version: versions::text(domain::versions::of_driver(&driver)),
        asked_last_until_ms: is_asked_last.then_some(asked_last_until.0),
        balances: balances_of(reader, &driver)?,
        acceptance_rate: rate.map(|bp| f64::from(bp) / f64::from(ONE_BP)),
        phone: driver.profile.phone.map(|Phone(number)| number),
        banned_until_ms: driver.ban.map(|ban| ban.until.0),
        driver_id: driver.id,
        name: driver.name,
        city_id: driver.city.0,
        status,
        licence_number: driver.profile.licence,
        vehicle: api::Vehicle {
            licence_number: driver.vehicle.licence.clone(),
            ..vehicle(driver.vehicle)
        },
        kyc_verified: verified,
        kyc_until_ms: driver.kyc.map(|kyc| kyc.until.0),
        locale: driver.profile.locale,
        rating: mean(driver.rating),
        external_id: driver.external_id,
        can_accept_bookings: is_free && verified,
        current_offer_id: offer,
        current_booking_id: booking,
        current_trip_id: trip.flatten(),
        next_booking_id: next_booking,
    })
}

pub(crate) const fn initiator(initiator: Initiator) -> api::Initiator {
    match initiator {
        Initiator::Rider => api::Initiator::Rider,
        Initiator::Driver => api::Initiator::Driver,
        Initiator::System => api::Initiator::System,
    }
}

pub(crate) const fn driver_status(status: DriverStatus) -> api::DriverStatus {
    match status {
        DriverStatus::Offline => api::DriverStatus::Offline,
        DriverStatus::Free | DriverStatus::Offered => api::DriverStatus::Online,
        DriverStatus::Accepted => api::DriverStatus::OnTrip,
    }
}

/// Shows a driver with the last position.
pub(crate) fn driver_meta(
    reader: Reader,
    known: Driver,
    fix: LastPosition,
) -> Result<api::DriverMeta, Refusal> {
    reader.require_owner(DataKind::Dispatch, Party::Driver(known.id))?;
    let trip_count_today = domain::rides::driver::trips_today(&known, reader.now());
    let api::Driver {
        driver_id,
        city_id,
        status,
        vehicle,
        acceptance_rate,
        current_booking_id,
        rating,
        ..
    } = driver(reader, known)?;
    Ok(api::DriverMeta {
        driver_id,
        city_id,
        status,
        vehicle_type: vehicle.kind,
        at: fix.point.into(),
        acceptance_rate,
        trip_count_today,
        last_updated_ms: fix.pinged_at.0,
        rating,
        current_booking_id,
    })
}

/// Only staff see the reason of a ban, because it may name the person who complained.
pub(crate) fn eligibility(
    reader: Reader,
    may: Result<(), Code>,
    ban: Option<&Ban>,
) -> api::Eligibility {
    let ban = ban.filter(|_| reader.is_staff() && is_banned(ban, reader.now()));
    let code = may.err();
    api::Eligibility {
        allowed: code.is_none(),
        code: code.map(|code| code.as_str().to_owned()),
        detail: code.map(|code| code.meaning().trim().to_owned()),
        ban_reason: ban.map(|ban| ban.reason.to_string()).filter(|reason| !reason.is_empty()),
    }
}

pub(crate) fn card(card: Card) -> api::Card {
    let Card { brand, last4, .. } = card;
    api::Card { brand, last4 }
}

pub(crate) fn balances_of(reader: Reader, driver: &Driver) -> Result<Vec<api::Balance>, Refusal> {
    reader.require_owner(DataKind::Accounts, Party::Driver(driver.id))?;
    let held = |currency| driver.holds.iter().filter(move |hold| hold.currency == currency);
    let balances = driver.balances.iter().map(|(currency, minor)| api::Balance {
        currency: currency.to_string(),
        balance_minor: *minor,
        held_minor: held(*currency).map(|hold| hold.minor).sum(),
    });
    Ok(balances.collect())
}
