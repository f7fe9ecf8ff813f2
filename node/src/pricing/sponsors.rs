//! Checks the sponsor that a quote or a booking names.

use crate::App;
use http_server::extractors::RequestContext;
use http_server::problem::Problem;
use proto::machine::Level;
use proto::record::people::party::is_banned;
use proto::record::pricing::sponsor::Sponsor;
use proto::rpc::{Context, GetRider};
use proto::{Code, RiderId};

/// Returns the terms of a sponsor for a ride of `rider`.
pub(crate) async fn check(
    app: &App,
    call: &RequestContext,
    rider: RiderId,
    new: api::Sponsor,
) -> Result<Sponsor, Problem> {
    app.cluster_info.require_level(Level::FOURTH)?;
    let api::Sponsor { account_id: account, share_pct, max_minor } = new;
    if !(1..=100).contains(&share_pct) {
        return Err(Problem::bad_request("sponsor.share_pct", "must be 1 to 100"));
    }
    if rider.is_street() {
        return Err(Problem::bad_request("sponsor", "needs a rider; send X-User-ID"));
    }
    if let Some(account) = account {
        // The account must belong to the rider's tenant, even if the caller reaches all of them.
        let context = Context { scope: app.tenancy.scope_of(rider.slot()), ..call.context() };
        let may_pay = match app.router.send(GetRider { rider: account }, context).await.result {
            Err(refusal) if refusal.code == Code::RiderNotFound => false,
            found => {
                let found = found?;
                found.profile.account && !is_banned(found.ban.as_ref(), app.clock.wall())
            }
        };
        if !may_pay {
            let why = "must be a rider who has an account, and is not banned";
            return Err(Problem::bad_request("sponsor.account_id", why));
        }
    }
    Ok(Sponsor { account, share_pct, max_minor })
}

pub(crate) const fn view(Sponsor { account, share_pct, max_minor }: Sponsor) -> api::Sponsor {
    api::Sponsor { account_id: account, share_pct, max_minor }
}
