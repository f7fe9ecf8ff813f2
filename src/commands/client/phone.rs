//! The storage of a driver's phone, for `hansom client drive --phone`: copies of trips, and the
//! list of regions.

use super::context::CommandContext;
use super::error::CommandError;
use super::event_printer::{ClientEvent, EventPrinter};
use api::client::{BackupError, Client, Failure, Files, RegionPolicy, store_copy};
use api::{Regions, Trip};
use node::print;
use proto::record::phone_backup::BackupKey;
use proto::units::Clock as _;
use proto::{Code, DriverId, MonoMs, RegionId};
use serde_json::json;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

/// Name and version of this app, for the region's statistics.
const APP: &str = concat!("hansom-client/", env!("CARGO_PKG_VERSION"));
/// The file with the list of regions.
const REGIONS_FILE: &str = "regions.json";
/// The interval between exchanges if nothing happens, in milliseconds.
const SYNC_INTERVAL_MS: u64 = 60_000;
/// The pause after a failed exchange: in the first minute, and then.
const RETRY_DELAY_MS: u64 = 5_000;
const SLOW_RETRY_DELAY_MS: u64 = 30_000;
const SLOW_RETRY_AFTER_MS: u64 = 60_000;

/// A driver's phone.
#[derive(Debug)]
pub(super) struct Phone {
    driver: DriverId,
    copies: Files,
    /// The file with the list of regions, and its content.
    file: PathBuf,
    regions: Option<Regions>,
    /// The region in use after the last exchange.
    region: Option<RegionId>,
    /// True if that region has seen the copies.
    knows_trip: bool,
    /// When the next exchange begins.
    due: MonoMs,
    failing_since: Option<MonoMs>,
}

impl Phone {
    /// Opens the storage of a driver in a folder, which may have several drivers.
    pub(super) fn open(folder: &Path, driver: DriverId) -> Result<Self, CommandError> {
        let copies = Files::open(folder.join(driver.to_string())).map_err(|error| {
            CommandError::Sentence(format!("--phone {}: {error}", folder.display()))
        })?;
        let file = folder.join(REGIONS_FILE);
        // Without a readable list, the client starts with `--node`.
        let regions = fs::read(&file).ok().and_then(|text| serde_json::from_slice(&text).ok());
        Ok(Self {
            driver,
            copies,
            file,
            regions,
            region: None,
            knows_trip: false,
            due: MonoMs(0),
            failing_since: None,
        })
    }

    /// Returns the context of a client that begins in the region that the phone used last, and
    /// leaves it if it is silent.
    pub(super) fn context(&self, context: &CommandContext) -> CommandContext {
        let policy = RegionPolicy { known: self.regions.clone(), ..RegionPolicy::default() };
        let client = context.client.clone().with_regions(policy);
        let transport = Arc::clone(&context.transport);
        CommandContext { client, transport, clock: context.clock.clone(), json: context.json }
    }

    /// Stores the copy that came with a changed trip. Without one, an exchange is due.
    pub(super) fn keep(
        &mut self,
        trip: &Trip,
        printer: &EventPrinter<'_>,
    ) -> Result<(), CommandError> {
        let Some(stored) = store_copy(trip, &self.copies) else {
            self.due = MonoMs(0);
            return Ok(());
        };
        print_stored_keys(printer, &stored)
    }

    /// Makes an exchange due, because the region may have lost the trip.
    pub(super) fn suspect_data_loss(&mut self) {
        self.knows_trip = false;
        self.due = MonoMs(0);
    }

    /// Returns true if the client has changed the region since the last exchange.
    fn has_moved(&self, client: &Client) -> bool {
        client.region() != self.region
    }

    /// Exchanges copies of trips with the region if that is due. Returns false while the region in
    /// use may lack the driver's trip. Its other responses then mean nothing.
    pub(super) async fn back_up(
        &mut self,
        printer: &EventPrinter<'_>,
    ) -> Result<bool, CommandError> {
        let CommandContext { client, clock, .. } = printer.context;
        if clock.mono() < self.due && !self.has_moved(client) {
            return Ok(self.knows_trip);
        }
        let result = client.back_up(self.driver, APP, &self.copies).await;
        self.knows_trip = match &result {
            Ok(_) | Err(BackupError::Store(_)) => true,
            Err(BackupError::Call(Failure::OutcomeUnknown(_))) => {
                self.knows_trip && !self.has_moved(client)
            }
            // The region knows the driver, and refuses a copy.
            Err(BackupError::Call(failure)) => !failure.is(Code::WrongRegion),
        };
        self.region = client.region();
        let now = clock.mono();
        match result {
            Ok(done) => {
                self.failing_since = None;
                self.due = if done.complete { now.plus_ms(SYNC_INTERVAL_MS) } else { now };
                if let Err(error) = self.save_regions(client.regions()) {
                    print_event(
                        printer,
                        format_args!("cannot write {}: {error}", self.file.display()),
                    );
                }
                print_stored_keys(printer, &done.stored)?;
            }
            Err(error) => {
                let retry_after_ms = error.retry_after_ms().unwrap_or(0);
                self.due = now.plus_ms(self.pause_ms(now).max(retry_after_ms));
                // A new driver is registered after the first exchange.
                let new = matches!(&error, BackupError::Call(it) if it.is(Code::DriverNotFound));
                if !new {
                    print_event(printer, format_args!("no backup: {error}"));
                }
            }
        }
        Ok(self.knows_trip)
    }

    /// Returns the pause after a failed exchange.
    fn pause_ms(&mut self, now: MonoMs) -> u64 {
        let since = *self.failing_since.get_or_insert(now);
        if now.since(since) < SLOW_RETRY_AFTER_MS { RETRY_DELAY_MS } else { SLOW_RETRY_DELAY_MS }
    }

    /// Stores the list of regions if it has changed.
    fn save_regions(&mut self, regions: Option<Regions>) -> io::Result<()> {
        if regions.is_some() && regions != self.regions {
            let draft = self.file.with_extension("new");
            fs::write(&draft, serde_json::to_vec(&regions)?)?;
            fs::rename(draft, &self.file)?;
            self.regions = regions;
        }
        Ok(())
    }
}

/// Prints the keys that the phone has stored.
fn print_stored_keys(printer: &EventPrinter<'_>, stored: &[BackupKey]) -> Result<(), CommandError> {
    let keys: Vec<String> = stored.iter().map(ToString::to_string).collect();
    if keys.is_empty() {
        return Ok(());
    }
    printer.print(ClientEvent {
        event: "backup",
        text: format!("the phone has stored {}", keys.join(" ")),
        about: json!({ "keys": keys }),
    })
}

fn print_event(printer: &EventPrinter<'_>, message: std::fmt::Arguments<'_>) {
    print::print_message(format_args!("{:>7.1} s  {message}", printer.elapsed().seconds()));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_phone_keeps_the_list_of_regions_and_polls_less_often_after_a_minute() {
        let folder = tempfile::tempdir().unwrap();
        let open = || Phone::open(folder.path(), DriverId::of_name("dee")).unwrap();
        let mut phone = open();
        assert_eq!(phone.regions, None);
        let regions = Some(Regions { this: 2, ..Regions::default() });
        phone.save_regions(regions.clone()).unwrap();
        phone.save_regions(None).unwrap();
        assert_eq!(open().regions, regions);
        let pauses = [0, 59_999, 60_000].map(|at| phone.pause_ms(MonoMs(at)));
        assert_eq!(pauses, [RETRY_DELAY_MS, RETRY_DELAY_MS, SLOW_RETRY_DELAY_MS]);
    }
}
