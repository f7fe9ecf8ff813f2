//! Applies each command to a partition's state. Short commands are applied here, by calling the
//! pure function that checks their preconditions. Longer commands have a method in a sibling
//! module.

use super::rides::{Assign, CancelBooking, StepTrip};
use super::{Effects, Machine};
use crate::matching::queue;
use crate::payments::payment::{self, Settlement};
use crate::payments::raise::Raise;
use crate::payments::{split, wallet};
use crate::people::strikes::{self, Penalty};
use crate::people::{avoided, profile, rating};
use crate::rides::booking::{self, reassign, transfer};
use crate::rides::{driver, rider, street};
use proto::record::command::{CarLocation, Command, Entity, Outcome};
use proto::record::events::event::EventKind;
use proto::record::people::notes::Note;
use proto::record::people::party::Party;
use proto::record::{Key, Queue};
use proto::{Code, WallMs};

impl Machine {
    /// Applies a command. Deduplication by idempotency key is the caller's job.
    #[expect(clippy::too_many_lines, reason = "a table of all commands")]
    pub(super) fn command(
        &mut self,
        at: WallMs,
        command: Command,
        effects: &mut Effects,
    ) -> Outcome {
        self.check_same_tenant(&command)?;
        self.check_not_leaving(&command)?;
        street::check_command(&command)?;
        let seeded_bugs = self.seeded_bugs;
        match command {
            Command::RegisterRider { rider: id, external_id, name, profile, brought } => self
                .register_rider(rider::new_rider(id, external_id, name, profile), brought, effects),
            Command::CreateBooking { booking, rider, draft } => {
                self.create_booking(at, booking, rider, draft, effects)
            }
            Command::ReplaceBooking { booking, replacement, draft } => {
                self.replace_booking(at, booking, replacement, draft, effects)
            }
            Command::OfferStart { offer, attempts } => {
                self.check_not_avoided(&offer)?;
                self.update_booking(at, offer.booking, effects, |booking, events| {
                    booking::offer_start(booking, &offer, &attempts, events)
                })
            }
            Command::OfferEnd { booking, offer, fate } => {
                self.update_booking(at, booking, effects, |booking, events| {
                    booking::offer_end(booking, offer, fate, events)
                })
            }
            Command::ExpireBooking { booking, attempts } => {
                self.update_booking(at, booking, effects, |booking, events| {
                    booking::expire(booking, &attempts, events);
                    Ok(())
                })
            }
            Command::CancelBooking {
                booking,
                by,
                reason,
                attempts,
                car,
                region,
                staff,
                is_silent,
                max_fee_minor,
            } => {
                let car = CarLocation { at: car, is_silent, ..CarLocation::default() };
                let command = CancelBooking {
                    booking,
                    by,
                    reason,
                    attempts,
                    car,
                    region,
                    staff,
                    max_fee_minor,
                };
                self.cancel_booking(at, command, effects)
            }
            Command::ChangeBooking { booking, rider, changes } => {
                self.change_booking(at, booking, rider, *changes, effects)
            }
            Command::SearchAgain { booking, replacement, attempts } => {
                self.search_again(at, booking, replacement, &attempts, effects)
            }
            Command::OpenBooking { booking, is_served } => {
                self.open_booking(at, booking, is_served, effects)
            }
            Command::Reassign { offer, max, rest_ms } => {
                self.check_not_avoided(&offer)?;
                let id = offer.booking;
                let booking = self.bookings.get(&id).ok_or(Code::BookingNotFound)?;
                let trip = booking.trip.and_then(|id| self.trips.get(&id)).cloned();
                let limits = reassign::Limits { max, rest_ms };
                self.update_booking(at, id, effects, |booking, events| {
                    reassign::reassign(booking, trip.as_ref(), &offer, limits, at, events)
                })
            }
            Command::Assign { booking, offer, driver, trip, card, after, rules } => {
                self.end_avoided_offer(at, booking, offer, effects)?;
                let command = Assign { booking, offer, driver, trip, card, after, rules };
                self.assign(at, command, effects)
            }
            Command::StepTrip {
                trip,
                step,
                by,
                driver,
                rider,
                rebook,
                car,
                region,
                staff,
                max_fee_minor,
            } => {
                let command = StepTrip {
                    trip,
                    step,
                    by,
                    driver,
                    rider,
                    rebook,
                    car,
                    region,
                    staff,
                    max_fee_minor,
                };
                self.step_trip(at, command, effects)
            }
            Command::Released { trip } => self.released(at, trip, effects),
            Command::RegisterDriver {
                driver: id,
                external_id,
                name,
                city,
                vehicle,
                kyc,
                profile,
                brought,
            } => {
                let details =
                    driver::Registration { id, external_id, name, city, vehicle, kyc, profile };
                self.register_driver(driver::new_driver(details), brought, effects)
            }
            Command::OpenBalance { party, currency, minor, signature } => {
                self.open_balance(at, party, (currency, minor), signature, effects)
            }
            Command::SetDuty { driver, online } => {
                self.update_driver(at, driver, effects, |driver, events| {
                    driver::set_duty(driver, online, at, events)
                })
            }
            Command::Hold { offer } => {
                self.update_driver(at, offer.driver, effects, |driver, events| {
                    driver::hold(driver, &offer, at, seeded_bugs, events)
                })
            }
            Command::ExpireHold { driver, offer } => {
                self.update_driver(at, driver, effects, |driver, events| {
                    driver::expire_hold(driver, offer, seeded_bugs, events);
                    Ok(())
                })
            }
            Command::Decline { driver, offer } => {
                self.update_driver(at, driver, effects, |driver, events| {
                    driver::decline(driver, offer, events)
                })
            }
            Command::Accept { driver, offer, key } => {
                self.update_driver(at, driver, effects, |driver, events| {
                    driver::accept(driver, offer, key, events)
                })
            }
            Command::Confirm { driver, offer, trip } => {
                self.update_driver(at, driver, effects, |driver, _| {
                    driver::confirm(driver, offer, trip);
                    Ok(())
                })
            }
            Command::Release { driver, offer, ended, with_strike } => {
                self.release(at, driver, offer, ended, with_strike, effects)
            }
            Command::TrailBatch { pieces } => self.trail_batch(at, pieces, effects),
            Command::Sighted { seen } => self.add_live_position(at, seen, effects.rules),
            Command::BanRider { rider, ban } => self.update_rider(rider, |rider| {
                rider.ban = ban;
                Ok(())
            }),
            Command::ChangeRider { rider, changes } => {
                self.change_rider(at, rider, changes, effects)
            }
            Command::ChangeDriver { driver, changes, by } => {
                let loses_phone =
                    self.drivers.get(&driver).zip(changes.phone.as_ref()).is_some_and(
                        |(it, new)| {
                            profile::replaces_phone(
                                it.profile.phone.as_ref(),
                                new.as_ref(),
                                changes.calling_code,
                            )
                        },
                    );
                let keeps_licences = effects.rules.keeps_former_licences;
                let changed = self.update_driver(at, driver, effects, |driver, events| {
                    let licence = driver.profile.licence.clone().filter(|_| keeps_licences);
                    profile::change_driver(driver, changes, by, at, events)?;
                    profile::keep_former_licence(driver, licence, at);
                    Ok(())
                })?;
                if loses_phone {
                    self.revoke_old_phone(at, Party::Driver(driver), effects)?;
                }
                Ok(changed)
            }
            Command::SetKyc { driver, kyc } => {
                self.update_driver(at, driver, effects, |driver, events| {
                    driver::set_kyc(driver, kyc, at, events);
                    Ok(())
                })
            }
            Command::BanDriver { driver, ban } => {
                self.update_driver(at, driver, effects, |driver, events| {
                    driver::ban(driver, ban, at, events);
                    Ok(())
                })
            }
            Command::MoveQueue { zone, steps } => {
                let mut queue = self.queues.remove(&zone).unwrap_or(Queue::empty(zone));
                steps.into_iter().for_each(|step| queue::step(&mut queue, step, at));
                if !queue.places.is_empty() {
                    self.queues.insert(zone, queue.clone());
                }
                Ok(Entity::Queue(Box::new(queue)))
            }
            Command::SetSurge { surge_table } => self.set_surge(surge_table, effects),
            Command::LearnTravelTimes { id, samples } => self.learn_travel_times(id, samples),
            Command::ForgetTravelTimes { id } => self.forget_travel_times(id),
            Command::Rate { rider, trip, by_driver, stars } => {
                let rated =
                    self.update_rider(rider, |it| rating::rate(it, trip, by_driver, stars))?;
                if effects.rules.reports_drivers_work {
                    effects.emit(Key::Rider(rider), [EventKind::Rated { trip, by_driver, stars }]);
                }
                Ok(rated)
            }
            Command::RatingSent { rider, trip } => self.update_rider(rider, |rider| {
                rating::mark_rating_sent(rider, trip);
                Ok(())
            }),
            Command::AddRating { rating } => {
                self.update_driver(at, rating.driver, effects, |driver, _| {
                    rating::receive(driver, rating);
                    Ok(())
                })
            }
            Command::Penalise { party, strikes_max, ban_s } => {
                let until = effects.time.trusted.plus_ms(u64::from(ban_s) * 1_000);
                self.penalise(at, party, Penalty { strikes_max, until }, effects)
            }
            Command::EndSilentDuty { driver } => {
                self.update_driver(at, driver, effects, |driver, events| {
                    strikes::end_silent_duty(driver, at, events)
                })
            }
            Command::SetCard { rider, card } => self.update_rider(rider, |rider| {
                rider.card = card;
                Ok(())
            }),
            Command::SetIntent { payment, intent, replaces } => {
                self.update_payment(payment, effects, |payment, _| {
                    payment::set_intent(payment, intent, replaces.as_deref());
                    Ok(())
                })
            }
            Command::RecordCharge { payment, result } => {
                self.record_charge(at, payment, result, effects)
            }
            Command::PayAgain { payment, cancelled, card } => {
                self.pay_again(at, payment, cancelled.as_deref(), card.as_deref(), effects)
            }
            Command::BeginNotice { payment } => self.begin_notice(at, payment),
            Command::WriteOff { payment, intent } => {
                self.write_off(at, payment, intent.as_deref(), effects)
            }
            Command::SettleBill { payment, minor, intent, extras_minor } => {
                let settlement = Settlement { minor, extras_minor: extras_minor.unwrap_or(0) };
                self.settle_bill(at, payment, settlement, intent.as_deref(), effects)
            }
            Command::SetBreakdown { payment, billed, refunds } => {
                self.set_breakdown(&payment, billed, refunds.map(|it| *it), effects)
            }
            Command::RaiseBill { payment, minor, breakdown, reason } => {
                self.raise_bill(at, &payment, Raise { minor, breakdown, reason }, effects)
            }
            Command::DecideSharedBill { payment, billed_in, fee_intent } => {
                self.decide_shared_bill(at, payment, billed_in, fee_intent, effects)
            }
            Command::DebitWallet { rider, trip, minor, currency } => {
                self.update_wallet(at, rider, effects, |rider| {
                    Ok(wallet::bill_elsewhere(rider, trip, minor, currency, at))
                })
            }
            Command::RecordDebit { payment, result } => {
                self.record_debit(at, payment, result, effects)
            }
            Command::StoreDormantRides { rider, from, rides } => {
                self.store_dormant_rides(rider, from, rides)
            }
            Command::ObjectToBill { payment, reason } => {
                let rules = effects.rules;
                self.update_payment(payment, effects, |payment, _| {
                    payment::object_to_bill(payment, reason, rules, at)
                })
            }
            Command::ChargeAfterNotice { payment } => {
                let time = effects.time;
                self.update_payment(payment, effects, |payment, card| {
                    payment::charge_after_notice(payment, card, time);
                    Ok(())
                })
            }
            Command::AddTip { payment, fare, minor } => {
                self.add_tip(at, &payment, *fare, minor, effects)
            }
            Command::RecordCash { payment, intent, receiver } => {
                let receiver = receiver.unwrap_or_default();
                self.record_cash(at, payment, intent.as_deref(), receiver, effects)
            }
            Command::StartRefund { payment, minor, extras_minor } => {
                self.start_refund(at, &payment, minor, extras_minor, effects)
            }
            Command::SettleRefund { payment, number, refunded } => {
                self.settle_refund(at, payment, number, refunded, effects)
            }
            Command::CorrectRefunds { known, returned } => {
                self.correct_refunds(at, known, returned, effects)
            }
            Command::AdjustBalance { driver, change, signature } => {
                self.change_balance(at, driver, change, Some(signature), effects)
            }
            Command::ApplyEarning { earning } => self.apply_earning(at, earning, effects),
            Command::EarningSent { rider, earning } => self.update_rider(rider, |rider| {
                rider.earnings.retain(|unsent| *unsent != earning);
                Ok(())
            }),
            Command::FundWallet { rider, change, currency, key, signature } => {
                self.update_wallet(at, rider, effects, |rider| {
                    wallet::fund(rider, change, currency, key, signature)
                })
            }
            Command::SplitFare { payment, friends } => self.split_fare(at, &payment, &friends),
            Command::PayShare { share } => self.pay_share(at, share, effects),
            Command::CreditShare { share } => {
                self.update_wallet(at, share.booker, effects, |booker| split::credit(booker, share))
            }
            Command::ShareSent { share, is_credited } => {
                self.update_wallet(at, share.friend, effects, |friend| {
                    Ok(split::mark_share_sent(friend, share, is_credited))
                })
            }
            Command::ChangeContacts { party, change } => self.change_contacts(party, *change),
            Command::ChangeLogins { person, change, min_generation } => {
                self.change_logins(at, person, change, min_generation, effects)
            }
            Command::RevokeLinks { booking } => self.revoke_links(booking),
            Command::SetSmsFailed { booking, has_failed } => {
                self.set_sms_failed(booking, has_failed)
            }
            Command::EndPromise { booking, driver } => self.end_promise(booking, driver),
            Command::MoveCursors { slot, moves } => self.move_cursors(slot, moves),
            Command::RemoveCursor { slot, sink } => self.remove_cursor(slot, &sink),
            Command::Readmit { driver, offer, trip, after } => {
                self.reserve_for_restored_trip(at, *driver, &offer, trip, after, effects)
            }
            Command::Restore { copy, region } => self.restore_ride(at, *copy, region, effects),
            Command::Settle { ended, region } => self.settle_trip(at, ended, region, effects),
            Command::Padding { .. } => Ok(Entity::Nothing),
            Command::BeginTransfer { booking, to, epoch } => {
                self.begin_transfer(at, booking, to, epoch, effects)
            }
            Command::AdoptBooking { booking } => self.adopt_booking(at, *booking, effects),
            Command::EndTransfer { booking, version, is_delivered } => {
                self.update_booking(at, booking, effects, |booking, _| {
                    transfer::end(booking, version, is_delivered);
                    Ok(())
                })
            }
            Command::ErasePassenger { booker, numbers, repeats } => {
                self.erase_passenger(booker, &numbers, repeats)
            }
            Command::SetAvoided { rider, entry, is_avoided } => {
                self.update_rider(rider, |rider| avoided::set(rider, entry, is_avoided))
            }
            Command::Erase { party, repeats } => self.erase(at, party, repeats, effects),
            Command::MergePerson { copy } => self.merge_person(at, *copy, effects),
            Command::SetCopyCursor { slot, region, cursor } => {
                Ok(self.set_copy_cursor(slot, region, cursor))
            }
            Command::AskRider { trip, sign } => self.ask_rider(trip, sign, effects),
            Command::AddNote { party, author, text, booking } => {
                self.add_note(party, Note { at, author, text, booking }, effects.rules)
            }
            Command::NotePickup { trip, observation } => {
                self.note_pickup(at, trip, observation, effects)
            }
        }
    }
}
