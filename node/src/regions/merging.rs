//! Responds to the copying of another region: merges its people, and gives it documents.

use super::RegionService;
use super::sealed::{Copies, CopiesRequest, CopiesResponse, Message as _, PEOPLE_MAX, SentPerson};
use crate::telemetry::metrics::regions::COPIES_PATH;
use futures_util::future::join_all;
use proto::code::{Code, Refusal};
use proto::record::command::Command;
use proto::record::logins::Person;
use proto::record::regions::PersonCopy;
use proto::rpc::Submit;

fn bad(what: &str) -> Refusal {
    Refusal::new(Code::BadRequest, format!("body: {what}"))
}

impl RegionService {
    /// Returns the sealed response to a sealed request. After an error, some of its people may have been
    /// merged, and sending them again does no harm.
    pub(crate) async fn take_copies(&self, sealed: &[u8]) -> Result<Vec<u8>, Refusal> {
        let Some(request) = CopiesRequest::open(&self.vault, sealed) else {
            return Err(bad("is not sealed with a key that this region has; see --seal-keys"));
        };
        if !request.is_for(self.region, self.clock.wall()) {
            return Err(bad("is for another region, or the clocks differ by over ten minutes"));
        }
        let CopiesRequest { number, from, copies, .. } = request;
        let table = self.store.table();
        if table.place(from).is_none() {
            return Err(bad("is from a region that is not in this region's file"));
        }
        self.metrics.regions.count_received(COPIES_PATH, sealed.len());
        let documents = match copies {
            Copies::People(people) => self.merge_all(people).await.map(|()| Vec::new())?,
            Copies::Documents(known) => {
                // One list replaces the other, so it goes in both directions or in none.
                let with_staff = table.copies(self.region, from) && table.copies(from, self.region);
                self.store.documents().newer_than(&known, with_staff)?
            }
        };
        let cluster = self.ledger.member().cluster_id.0;
        let response = CopiesResponse { number, cluster, documents }.seal(&self.vault);
        let response = response.ok_or_else(|| bad("this region has no seal keys any more"))?;
        self.metrics.regions.count_sent(COPIES_PATH, response.len());
        Ok(response)
    }

    async fn merge_all(&self, people: Vec<SentPerson>) -> Result<(), Refusal> {
        if people.len() > PEOPLE_MAX {
            return Err(bad("has too many people"));
        }
        if people.iter().any(|sent| sent.tenant != self.tenant_of(sent.copy.person)) {
            return Err(bad("has a person whose tenant has another number here, or none yet"));
        }
        let count = u32::try_from(people.len()).unwrap_or(u32::MAX);
        let _places = self.merges.try_acquire_many(count).map_err(|_| Code::Overloaded)?;
        join_all(people.into_iter().map(|sent| self.merge(sent.copy))).await.into_iter().collect()
    }

    /// Merges a copy in the partition of its person.
    pub(super) async fn merge(&self, copy: PersonCopy) -> Result<(), Refusal> {
        let command = Box::new(Command::MergePerson { copy: Box::new(copy) });
        let request = Submit { command, idempotency: None };
        self.router.served(request, self.context()).await.result.map(drop)
    }

    /// Returns the name of the tenant whose number is in the id of a rider or driver.
    pub(super) fn tenant_of(&self, person: Person) -> Option<String> {
        let Person::Party(party) = person else { return None };
        let tenants = self.store.documents().current().tenants();
        tenants.name(tenants.scope_of(party.slot())).map(str::to_owned)
    }
}
