//! Reads that go to all partitions, because no id tells which one has the record: phone numbers,
//! names, call signs and promised rides. Each partition has indexes for all of these but names.

use crate::App;
use connectors::notifications::phone_numbers::{InternationalNumber, calling_code_of};
use futures_util::future::{join_all, try_join_all};
use proto::code::{Code, Refusal};
use proto::record::Rider;
use proto::record::admin::list::{ListKind, ListQuery, ListRow};
use proto::record::logins::{Logins, Person};
use proto::record::people::party::Party;
use proto::record::people::search::{FoundPeople, SearchText};
use proto::rpc::{Context, FindPeople, GetLogins, GetRider, ListRecords};
use proto::{GroupId, Scope, Slot};
use std::collections::BTreeSet;

/// Timeout of a node's search for people, in milliseconds. For a name, a node copies its records,
/// and then scans them for up to a second.
const SEARCH_TIMEOUT_MS: u32 = 1_600;
/// Maximum number of rows in a page of one partition.
const PAGE_ROWS_MAX: u16 = 200;
/// Maximum number of pages of one partition. That is 3,200 rows.
const PAGES_MAX: usize = 16;

/// The riders who have one phone number.
pub(crate) struct RidersByPhone {
    pub(crate) riders: Vec<(Rider, Logins)>,
    /// True if a partition did not respond, so a rider may be missing.
    pub(crate) is_partial: bool,
    /// True if more people have such a number than a search returns.
    pub(crate) has_more: bool,
}

impl App {
    /// Returns the riders and drivers with this phone number, number plate or name, and whether a
    /// partition is missing. Fails if a node has too many searches, and the others find nobody.
    pub(crate) async fn find_people(
        &self,
        context: Context,
        text: &str,
    ) -> Result<(FoundPeople, bool), Refusal> {
        let mut missing: BTreeSet<GroupId> =
            self.router.partitions().ok_or(Code::NotReady)?.groups().collect();
        let view = self.membership.view();
        let requests = view.members().iter().map(|member| {
            let text = SearchText(text.to_owned());
            let request = FindPeople { node: member.id, scope: context.scope, text };
            self.router.send(request, context.within_ms(SEARCH_TIMEOUT_MS))
        });
        let mut all = FoundPeople::default();
        let mut overloaded = None;
        for response in join_all(requests).await {
            match response.result {
                Ok(found) => {
                    all.more |= found.more;
                    found.people.into_iter().for_each(|person| all.add(person));
                    missing.retain(|group| !found.searched.contains(group));
                }
                Err(refusal) if refusal.code == Code::Overloaded => overloaded = Some(refusal),
                Err(_) => {} // its partitions are missing
            }
        }
        match overloaded {
            Some(refusal) if all.people.is_empty() => Err(refusal),
            Some(_) | None => Ok((all, !missing.is_empty())),
        }
    }

    /// Returns the calling codes that a phone number without one may have: those of a tenant's
    /// cities, and of its SMS service.
    pub(crate) fn calling_codes(&self, scope: Scope) -> BTreeSet<u16> {
        let current = self.documents.current();
        let (cities, tenants) = (current.cities(), current.tenants());
        let of_cities =
            cities.ids(scope).into_iter().filter_map(|id| calling_code_of(cities.country(id).code));
        of_cities.chain(self.channels.calling_code(tenants.name(scope))).collect()
    }

    /// Returns the riders with exactly this number. The search compares only the last digits, which
    /// numbers of two countries may share. `home` is the calling code of stored numbers that have
    /// none.
    pub(crate) async fn riders_by_phone(
        &self,
        context: Context,
        number: &InternationalNumber,
        home: Option<u16>,
    ) -> Result<RidersByPhone, Refusal> {
        let (found, is_partial) = self.find_people(context, &number.to_string()).await?;
        let mut riders = Vec::new();
        for party in found.people.iter().map(|it| it.person) {
            let Party::Rider(rider) = party else { continue };
            let rider = self.router.send(GetRider { rider }, context).await.result?;
            let phone = rider.profile.phone.as_ref();
            if phone.and_then(|it| InternationalNumber::parse(&it.0, home)).as_ref() == Some(number)
            {
                let logins = GetLogins { person: Person::Party(party) };
                riders.push((rider, self.router.send(logins, context).await.result?));
            }
        }
        Ok(RidersByPhone { riders, is_partial, has_more: found.more })
    }

    /// Returns the rows of all partitions. It fails with `RETRY` if one does not respond, because a
    /// part of the rows would mislead.
    pub(crate) async fn scan(
        &self,
        context: Context,
        of: ListKind,
    ) -> Result<Vec<ListRow>, Refusal> {
        let partitions = self.router.partitions().ok_or(Code::NotReady)?;
        let read = |group| self.scan_partition(context, partitions.first_slot(group), of.clone());
        let reads: Vec<_> = partitions.groups().map(read).collect();
        Ok(try_join_all(reads).await?.into_iter().flatten().collect())
    }

    async fn scan_partition(
        &self,
        context: Context,
        slot: Slot,
        of: ListKind,
    ) -> Result<Vec<ListRow>, Refusal> {
        let scope = context.scope;
        let max = PAGE_ROWS_MAX;
        let mut query = ListQuery { slot, scope, of, city: None, older_than_ms: 0, from: 0, max };
        let mut rows = Vec::new();
        for _ in 0..PAGES_MAX {
            let request = ListRecords { query: query.clone() };
            let page = self.router.send(request, context).await.result.map_err(unread)?;
            rows.extend(page.rows);
            let Some(next) = page.next else { return Ok(rows) };
            query.from = next;
        }
        Err(Refusal::new(Code::Overloaded, "a partition has too many records for this search"))
    }
}

/// Turns a failed read into `RETRY`, which is never stored under a booking's idempotency key.
pub(crate) fn unread(_: Refusal) -> Refusal {
    Refusal::new(Code::Retry, "a part of the cluster did not respond; send the request again")
}
