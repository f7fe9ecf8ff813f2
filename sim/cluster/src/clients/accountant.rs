//! An accountant who reads the daybook and the accounts when everything else is over. So they
//! change nothing in the course of a run.

use crate::clients::phone::Phone;
use crate::clients::{City, POLL_INTERVAL, regions};
use crate::invariants::Violation;
use crate::invariants::books::{Books, check_model, check_regions};
use crate::invariants::daybook::{INVARIANT, check};
use crate::world::libc_overrides;
use api::{Accounts, DaybookPage};
use proto::BookingId;
use sim_harness::payments::records::PaymentsAtEnd;
use std::time::Duration;
use tokio::time::sleep;

/// The days around [`libc_overrides::EPOCH`], with room for time zones and wrong clocks. A node
/// that starts with a wrong clock may also date rides a year earlier or later.
pub(super) const DAYS: [&str; 3] = [
    "from=2023-11-12&to=2023-11-17",
    "from=2022-11-12&to=2022-11-17",
    "from=2024-11-11&to=2024-11-16",
];
/// The cities that a run can have.
pub(super) const CITIES: [u16; 2] = [1, 2];
/// Rows in a page. It is small, so that a daybook has several.
const PAGE: usize = 16;
/// How long the last row may take. A rider's partition writes it when it learns that the driver is
/// free, and a new leader looks for such work every five seconds.
const LAST_ROW_TIMEOUT: Duration = Duration::from_secs(8);

/// Returns what is still wrong with the books when the time is over.
pub async fn audit(city: &City, payments: Option<&PaymentsAtEnd>) -> Vec<Violation> {
    let ended: Vec<BookingId> = {
        let at_end = city.at_end.borrow();
        let known = at_end.bookings.iter().filter_map(|(id, read)| Some((*id, read.is()?.status)));
        known.filter(|(_, status)| status.is_terminal()).map(|(id, _)| id).collect()
    };
    // The region that serves the city comes first.
    let mut phones = vec![city.phone("accountant")];
    let returned = city.regions.returned.borrow().clone();
    phones.extend((!returned.is_empty()).then(|| regions::operator(returned)));
    let until = libc_overrides::now() + LAST_ROW_TIMEOUT;
    loop {
        let found = compare(city, &mut phones, &ended, payments).await;
        let found = found.unwrap_or_else(|| vec![Violation::new(INVARIANT, "it cannot be read")]);
        if found.is_empty() || libc_overrides::now() >= until {
            return found;
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Reads everything once, and checks it. `None` if a part is missing.
async fn compare(
    city: &City,
    phones: &mut [Phone],
    ended: &[BookingId],
    payments: Option<&PaymentsAtEnd>,
) -> Option<Vec<Violation>> {
    let (mut regions, mut found) = (Vec::new(), Vec::new());
    for phone in phones {
        let books = read(phone).await?;
        let ended = if regions.is_empty() { ended } else { &[] };
        found.extend(check(&books.rows, ended, &books.accounts));
        regions.push(books);
    }
    found.extend(payments.into_iter().flat_map(|it| check_model(&regions[0], it)));
    if city.regions.outage.get().is_some() {
        found.extend(check_regions(&regions));
    }
    Some(found)
}

/// Reads the books of a region, each page at some node.
async fn read(phone: &mut Phone) -> Option<Books> {
    let mut rows = Vec::new();
    for (city, days) in CITIES.into_iter().flat_map(|city| DAYS.map(|days| (city, days))) {
        let mut cursor = Some(String::new());
        while let Some(after) = cursor {
            let path = format!("/v1/daybook?city={city}&{days}&limit={PAGE}{after}");
            let page = phone.try_once("GET", &path, None).await?;
            let page: DaybookPage = serde_json::from_value(page).expect("a page of the daybook");
            rows.extend(page.rows);
            cursor = page.next_cursor.map(|next| format!("&cursor={next}"));
        }
    }
    let books = phone.try_once("GET", "/v1/books", None).await?;
    let accounts: Accounts = serde_json::from_value(books).expect("the accounts");
    (!accounts.partial).then_some(Books { rows, accounts })
}
