//! Errors of PostgreSQL, as sentences for operators.

use crate::http_client::cause;
use tokio_postgres::error::SqlState;

const CHECK_LOGIN: &str = "check `credentials`, and the server's pg_hba.conf";
const GRANT_RIGHTS: &str =
    "the user must own Hansom's tables, and needs the right to create tables in their schema";

/// What an operator can do about a refusal.
const ADVICE: [(SqlState, &str); 6] = [
    (SqlState::INVALID_PASSWORD, CHECK_LOGIN),
    (SqlState::INVALID_AUTHORIZATION_SPECIFICATION, CHECK_LOGIN),
    (SqlState::INVALID_CATALOG_NAME, "correct `address`, or create or restore the database"),
    (SqlState::INSUFFICIENT_PRIVILEGE, GRANT_RIGHTS),
    (SqlState::INVALID_SCHEMA_NAME, GRANT_RIGHTS),
    (SqlState::TOO_MANY_CONNECTIONS, "raise the server's max_connections"),
];

/// Why a call has failed. The text contains no password.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(crate) struct PostgresError(pub(crate) String);

impl PostgresError {
    /// Explains why a connection could not be opened.
    pub(super) fn of_connect(error: tokio_postgres::Error) -> Self {
        if error.as_db_error().is_some() {
            return error.into();
        }
        let cause = cause(&error);
        let advice = if cause.contains("does not support TLS") {
            "turn TLS on there, or end `address` with ?sslmode=disable"
        } else {
            "check that the server runs, and that `address` and `credentials` are right"
        };
        Self(format!("cannot connect to PostgreSQL: {cause}; {advice}"))
    }
}

impl From<tokio_postgres::Error> for PostgresError {
    fn from(error: tokio_postgres::Error) -> Self {
        let Some(refusal) = error.as_db_error() else { return Self(cause(&error)) };
        // The other texts of a refusal have several lines, and may quote rows.
        let message = refusal.message();
        match ADVICE.iter().find(|(code, _)| code == refusal.code()) {
            Some((_, advice)) => Self(format!("{message}; {advice}")),
            None => Self(message.to_owned()),
        }
    }
}
