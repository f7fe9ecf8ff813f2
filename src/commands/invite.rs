//! `hansom invite`: prints the link with which a person signs in, also the first operator of a
//! cluster.

use super::token::{SigningKeys, TokenError};
use super::{NodeOption, RetryingClient, ToolError};
use api::{Invitation, NewInvitation};
use http_server::auth::Role;
use node::documents::endpoints::DocumentView;
use node::print;
use reqwest::{Method, StatusCode};
use serde_json::json;
use std::process::ExitCode;

const STAFF: &str = "/v1/documents/staff";
/// How long the command's own token lasts, in seconds.
const TOKEN_TTL_S: u64 = 300;

/// The options of `hansom invite`.
#[derive(Debug, clap::Args)]
#[command(after_long_help = "\
The link signs in one device, within a day. Give it only to that person.

Examples:
  The first operator of a new cluster
    hansom invite ada --role operator --keys token-keys.json

  A driver, with the token of an operator in HANSOM_TOKEN
    hansom invite drv_0G06NWT0CBSZJ")]
pub(crate) struct InviteArgs {
    /// Id of a rider (rdr_) or driver (drv_), or of a member of staff: lower-case letters, digits,
    /// dots and hyphens.
    person: String,
    /// Add the person to the document `staff` with this role, or change their role: operator,
    /// dispatcher, support or accountant.
    #[arg(long, value_name = "ROLE", hide_possible_values = true)]
    role: Option<Role>,
    /// Name of that member of staff [default: the one that they have, or their id]
    #[arg(long, value_name = "NAME", requires = "role")]
    name: Option<String>,
    /// Tenant of that member of staff, or * for the platform. Only for a cluster with --tenants
    /// [default: the one that they have]
    #[arg(long, value_name = "NAME", requires = "role")]
    tenant: Option<String>,
    #[command(flatten)]
    keys: SigningKeys,
    #[command(flatten)]
    target: NodeOption,
}

#[derive(Debug, thiserror::Error)]
enum InviteError {
    #[error(transparent)]
    Keys(#[from] TokenError),
    #[error(transparent)]
    Node(#[from] ToolError),
}

/// `hansom invite`.
pub(crate) async fn run(args: InviteArgs) -> ExitCode {
    print::finish("hansom invite", invite(args).await)
}

async fn invite(args: InviteArgs) -> Result<String, InviteError> {
    let InviteArgs { person, role, name, tenant, keys, target } = args;
    let target = keys.authorize(target, Role::Operator, "hansom invite", TOKEN_TTL_S)?;
    let session = RetryingClient::new(&target)?;
    if let Some(role) = role {
        upsert_staff_member(&session, &person, role, name, tenant).await?;
    }
    let new = NewInvitation { person, reveal: true };
    let invitation: Invitation =
        session.request(Method::POST, "/v1/invitations", |it| it.json(&new)).await?;
    Ok(invitation.link.unwrap_or_default())
}

/// Adds a member to the document `staff`, or changes their role, name and tenant.
async fn upsert_staff_member(
    session: &RetryingClient<'_>,
    id: &str,
    role: Role,
    name: Option<String>,
    tenant: Option<String>,
) -> Result<(), ToolError> {
    let (version, before) = match session.request(Method::GET, STAFF, |it| it).await {
        Ok(DocumentView { version, body, .. }) => {
            (version, body["members"].as_array().cloned().unwrap_or_default())
        }
        Err(ToolError::Refused { status: Some(StatusCode::NOT_FOUND), .. }) => (0, Vec::new()),
        Err(error) => return Err(error),
    };
    let mut members = before.clone();
    let known = members.iter().position(|member| member["id"] == id);
    if known.is_none() {
        members.push(json!({ "id": id, "name": id }));
    }
    let member = &mut members[known.unwrap_or(before.len())];
    member["role"] = json!(role);
    if let Some(name) = name {
        member["name"] = json!(name);
    }
    if let Some(tenant) = tenant {
        member["tenant"] = json!(tenant);
    }
    if members != before {
        let new = json!({ "version": version, "body": { "members": members } });
        let _: DocumentView = session.request(Method::PUT, STAFF, |it| it.json(&new)).await?;
    }
    Ok(())
}
