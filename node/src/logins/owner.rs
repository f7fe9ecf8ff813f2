//! The people who can sign in: riders, drivers, and the members in the document `staff`.

use crate::App;
use http_server::auth::staff::{self, Member, Staff};
use http_server::auth::{Role, revoked};
use proto::code::{Code, Refusal};
use proto::record::command::Command;
use proto::record::logins::{Generation, Logins, LoginsChange, Person};
use proto::record::people::party::Party;
use proto::record::{CityId, Key, Phone, Profile};
use proto::rpc::scope::check_visible;
use proto::rpc::{Context, GetDriver, GetLogins, GetRider, Submit};
use proto::{Scope, WallMs};
use std::str::FromStr;

/// How many versions of the document are read at once. Mostly the first one decides.
const HISTORY_PAGE_SIZE: u16 = 4;

/// The id of a person who may or may not exist.
#[derive(Debug, Clone)]
pub(super) struct LoginOwner {
    /// The subject of their tokens.
    pub(super) id: String,
    pub(super) person: Person,
}

/// What the records say about a person.
pub(super) struct Details {
    pub(super) name: String,
    pub(super) role: Role,
    /// The claim `tenant` of their tokens.
    pub(super) tenant: Option<String>,
    pub(super) phone: Option<Phone>,
    pub(super) locale: Option<String>,
    /// The city of a driver.
    pub(super) city: Option<CityId>,
    /// True for a rider with an `external_id`, who signs in with an identity provider.
    pub(super) has_other_login: bool,
}

impl FromStr for LoginOwner {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, &'static str> {
        if staff::is_valid_id(text) {
            return Ok(Self::staff(text));
        }
        let party = text.parse().map(Party::Rider).or_else(|_| text.parse().map(Party::Driver));
        let party =
            party.map_err(|_| "must be the id of a rider, a driver or a member of staff")?;
        Ok(Self::party(party))
    }
}

impl LoginOwner {
    pub(super) fn party(party: Party) -> Self {
        Self { id: party.to_string(), person: Person::Party(party) }
    }

    pub(super) fn staff(id: &str) -> Self {
        Self { id: id.to_owned(), person: Person::staff(id) }
    }

    /// Returns the person as their tokens and the document `revoked` name them.
    pub(super) fn token_holder(&self, app: &App) -> Person {
        if !self.is_staff() {
            return self.person;
        }
        let tenant = self.member(app, Scope::All).ok().and_then(|member| member.tenant);
        let scope = tenant.and_then(|name| app.documents.current().tenants().named(&name));
        revoked::holder(None, scope.unwrap_or(Scope::All), &self.id)
    }

    pub(super) const fn is_staff(&self) -> bool {
        matches!(self.person, Person::Staff(_))
    }

    /// Reads the person's record. Fails if there is none.
    pub(super) async fn details(&self, app: &App, context: Context) -> Result<Details, Refusal> {
        let mut has_other_login = false;
        let mut city = None;
        let tenants = app.documents.current().tenants();
        let mut tenant = tenants.name(tenants.scope_of(self.person.slot())).map(str::to_owned);
        let (name, role, Profile { phone, locale, .. }) = match self.person {
            Person::Party(Party::Rider(rider)) => {
                let rider = app.router.send(GetRider { rider }, context).await.result?;
                has_other_login = rider.external_id.is_some();
                (rider.name, Role::Rider, rider.profile)
            }
            Person::Party(Party::Driver(driver)) => {
                let driver = app.router.send(GetDriver { driver }, context).await.result?;
                city = Some(driver.city);
                (driver.name, Role::Driver, driver.profile)
            }
            Person::Staff(_) => {
                let member = self.member(app, context.scope)?;
                tenant = member.tenant;
                let profile = Profile { phone: member.phone.map(Phone), ..Profile::default() };
                (member.name, member.role, profile)
            }
        };
        Ok(Details { name, role, tenant, phone, locale, city, has_other_login })
    }

    /// Returns the entry of a member of staff. A tenant sees only its own.
    pub(super) fn member(&self, app: &App, scope: Scope) -> Result<Member, Refusal> {
        app.documents.ready()?;
        let current = app.documents.current();
        let tenants = current.tenants();
        let is_seen = |it: &&Member| {
            scope == Scope::All
                || it.tenant.as_deref().and_then(|it| tenants.named(it)) == Some(scope)
        };
        let staff = current.staff.load_full().unwrap_or_default();
        staff.member(&self.id).filter(is_seen).cloned().ok_or_else(|| {
            let detail = format!("person: the document staff has no member {}", self.id);
            Refusal::new(Code::BadRequest, detail)
        })
    }

    /// Returns the context with which the person's logins are reached, if they are in its scope.
    /// The slot of a member of staff shows no tenant, so the document decides.
    pub(super) fn scoped_context(&self, app: &App, context: Context) -> Result<Context, Refusal> {
        match self.person {
            Person::Party(party) => check_visible(context.scope, Key::of_party(party))?,
            Person::Staff(_) if context.scope == Scope::All => {}
            Person::Staff(_) => drop(self.member(app, context.scope)?),
        }
        Ok(context.unscoped())
    }

    /// Returns false for a member of staff who was missing from the document, or with another
    /// tenant, at some time since `since`. Their old devices must not work again when they return,
    /// or when another person gets their id. The same holds for all staff after a restore, because
    /// the backup may have devices that were removed since.
    pub(super) fn is_member_since(&self, app: &App, since: WallMs) -> Result<bool, Refusal> {
        let recovery = app.cluster_info.ledger.watch_cluster_info().borrow().cluster.recovery;
        if self.is_staff() && recovery.and_then(|it| it.restored_at).is_some_and(|at| since < at) {
            return Ok(false);
        }
        let mut before = None;
        let mut tenant = None;
        while self.is_staff() {
            let versions = app.documents.history(staff::NAME, before, HISTORY_PAGE_SIZE)?;
            for version in &versions {
                let staff: Staff = serde_json::from_slice(&version.body).unwrap_or_default();
                let Some(member) = staff.member(&self.id) else { return Ok(false) };
                if *tenant.get_or_insert_with(|| member.tenant.clone()) != member.tenant {
                    return Ok(false);
                }
                if version.at <= since {
                    return Ok(true);
                }
            }
            let Some(oldest) = versions.last() else { break };
            before = Some(oldest.version);
        }
        Ok(true)
    }

    pub(super) async fn logins(&self, app: &App, context: Context) -> Result<Logins, Refusal> {
        let context = self.scoped_context(app, context)?;
        app.router.send(GetLogins { person: self.person }, context).await.result
    }

    pub(super) async fn change(
        &self,
        app: &App,
        context: Context,
        change: LoginsChange,
        min_generation: Option<Generation>,
    ) -> Result<(), Refusal> {
        let context = self.scoped_context(app, context)?;
        let command =
            Box::new(Command::ChangeLogins { person: self.person, change, min_generation });
        app.router.send(Submit { command, idempotency: None }, context).await.result.map(drop)
    }
}
