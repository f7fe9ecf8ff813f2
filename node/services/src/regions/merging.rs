//! Responds to the copying of another region: merges its people, adopts its bookings, and gives it
//! documents.

use super::RegionService;
use super::sealed::{
    BILLS_PER_REQUEST_MAX, BOOKINGS_PER_REQUEST_MAX, Copies, CopiesRequest, CopiesResponse,
    ExportedPerson, Message as _, PEOPLE_PER_REQUEST_MAX,
};
use super::transfers::rider_of;
use crate::telemetry::metrics::regions::COPIES_PATH;
use futures_util::future::join_all;
use proto::code::{Code, Refusal};
use proto::machine::Level;
use proto::record::Booking;
use proto::record::command::Command;
use proto::record::logins::Person;
use proto::record::payments::Account;
use proto::record::pricing::fare::Currency;
use proto::record::regions::PersonCopy;
use proto::rpc::GetAccounts;
use proto::{BookingId, Scope};
use std::collections::BTreeMap;
use tokio::sync::SemaphorePermit;

fn bad_request(what: &str) -> Refusal {
    Refusal::new(Code::BadRequest, format!("body: {what}"))
}

impl RegionService {
    /// Returns the sealed response to a sealed request. After an error, some of its people may have
    /// been merged, and sending them again does no harm.
    pub async fn handle_copies(&self, sealed: &[u8]) -> Result<Vec<u8>, Refusal> {
        let Some(request) = CopiesRequest::open(&self.seal_keys, sealed) else {
            return Err(bad_request(
                "is not sealed with a key that this region has; see --seal-keys",
            ));
        };
        let cluster = self.ledger.member().cluster_id.0;
        let number = request.number;
        let mut response = CopiesResponse { number, cluster, ..CopiesResponse::default() };
        // Moves must spread also while the clocks or the files differ. A replay only reads them.
        if request.copies.is_view_request() && request.to == self.region {
            response.set_view(&self.store.table().view(self.region));
        } else {
            self.serve_copies(request, &mut response).await?;
        }
        self.metrics.regions.count_received(COPIES_PATH, sealed.len());
        let response = response.seal(&self.seal_keys);
        let response =
            response.ok_or_else(|| bad_request("this region has no seal keys any more"))?;
        self.metrics.regions.count_sent(COPIES_PATH, response.len());
        Ok(response)
    }

    async fn serve_copies(
        &self,
        request: CopiesRequest,
        response: &mut CopiesResponse,
    ) -> Result<(), Refusal> {
        if !request.is_for(self.region, self.clock.wall()) {
            return Err(bad_request(
                "is for another region, or the clocks differ by over ten minutes",
            ));
        }
        let CopiesRequest { from, copies, .. } = request;
        let table = self.store.table();
        if table.place(from).is_none() {
            return Err(bad_request("is from a region that is not in this region's file"));
        }
        match copies {
            Copies::People(people) => self.merge_all(people).await?,
            Copies::Bookings(bookings) => response.adopted = self.adopt_all(bookings).await?,
            Copies::Wallets => response.wallets = self.wallets().await?,
            Copies::RidesForLater(all) => {
                let _places = self.admit(all.len(), PEOPLE_PER_REQUEST_MAX)?;
                self.require_level_4()?;
                let store =
                    |(rider, rides)| self.submit(Command::StoreDormantRides { rider, from, rides });
                join_all(all.into_iter().map(store))
                    .await
                    .into_iter()
                    .collect::<Result<(), _>>()?;
            }
            Copies::Bills(questions) => {
                let _places = self.admit(questions.len(), BILLS_PER_REQUEST_MAX)?;
                self.require_level_4()?;
                let answering = questions.into_iter().map(|question| self.answer(from, question));
                response.bills = Some(join_all(answering).await);
            }
            Copies::Documents(known) => {
                // One list replaces the other, so it goes in both directions or in none.
                let with_staff =
                    table.may_copy(self.region, from) && table.may_copy(from, self.region);
                response.documents = self.store.documents().newer_than(&known, with_staff)?;
            }
        }
        Ok(())
    }

    /// Takes a place for each of the commands that a request causes.
    fn admit(&self, count: usize, max: usize) -> Result<SemaphorePermit<'_>, Refusal> {
        let count = u32::try_from(count).ok().filter(|_| count <= max);
        let count = count.ok_or_else(|| bad_request("has too many entries"))?;
        Ok(self.merge_permits.try_acquire_many(count).map_err(|_| Code::Overloaded)?)
    }

    /// Refuses a request as a node of the previous release would, which cannot read it.
    pub(super) fn require_level_4(&self) -> Result<(), Refusal> {
        let level = self.ledger.watch_cluster_info().borrow().cluster.level;
        level.require(Level::FOURTH).map_err(|refusal| bad_request(&refusal.detail))
    }

    async fn merge_all(&self, people: Vec<ExportedPerson>) -> Result<(), Refusal> {
        let _places = self.admit(people.len(), PEOPLE_PER_REQUEST_MAX)?;
        if people.iter().any(|sent| sent.tenant != self.tenant_of(sent.copy.person)) {
            return Err(bad_request(
                "has a person whose tenant has another number here, or none yet",
            ));
        }
        join_all(people.into_iter().map(|sent| self.merge(sent.copy))).await.into_iter().collect()
    }

    /// Returns the bookings that are stored here now. One that is refused does not hold up the
    /// others.
    async fn adopt_all(
        &self,
        bookings: Vec<(Option<String>, Booking)>,
    ) -> Result<Vec<BookingId>, Refusal> {
        let _places = self.admit(bookings.len(), BOOKINGS_PER_REQUEST_MAX)?;
        let own =
            bookings.into_iter().filter(|(tenant, it)| *tenant == self.tenant_of(rider_of(it)));
        let adopted = join_all(own.map(|(_, booking)| self.adopt(booking))).await;
        Ok(adopted.into_iter().flatten().collect())
    }

    /// Returns the sums of all wallets, by currency.
    async fn wallets(&self) -> Result<BTreeMap<Currency, i64>, Refusal> {
        let partitions = self.ledger.partitions();
        let read = |group| {
            let request = GetAccounts { slot: partitions.first_slot(group), scope: Scope::All };
            self.router.send(request, self.context())
        };
        let mut wallets = BTreeMap::new();
        for accounts in join_all(partitions.groups().map(read)).await {
            for ((account, currency), sum) in accounts.result?.sums {
                if account == Account::Wallets {
                    // The account has debits less credits.
                    *wallets.entry(currency).or_default() -= sum;
                }
            }
        }
        Ok(wallets)
    }

    /// Merges a copy in the partition of its person.
    pub(super) async fn merge(&self, copy: PersonCopy) -> Result<(), Refusal> {
        self.submit(Command::MergePerson { copy: Box::new(copy) }).await
    }

    /// Returns the name of the tenant whose number is in the id of a rider or driver.
    pub(super) fn tenant_of(&self, person: Person) -> Option<String> {
        let Person::Party(party) = person else { return None };
        let tenants = self.store.documents().current().tenants();
        tenants.name(tenants.scope_of(party.slot())).map(str::to_owned)
    }
}
