//! Mail through an SMTP server.

use super::settings::{MailSettings, is_local};
use super::{Delivered, Failed, Notification};
use lettre::message::{Mailbox, SinglePart};
use lettre::{AsyncSmtpTransport, AsyncTransport as _, Message, Tokio1Executor};
use proto::WallMs;
use proto::record::notifications::Private;
use reqwest::Url;
use sha2::{Digest as _, Sha256};
use std::fmt;
use std::time::{Duration, SystemTime};
use tokio::sync::Semaphore;
use tokio::time::timeout;

/// How long each step of a connection may take.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of connections at once. Mail servers accept few from one client.
const CONNECTIONS_MAX: usize = 8;
/// Maximum number of connections for receipts. Emergencies need the others.
const RECEIPTS_MAX: usize = 6;
/// How long the server may take for a receipt (RFC 5321, section 4.5.3.2.6). A mail that is given
/// up too early comes twice.
const RECEIPT_TIMEOUT: Duration = Duration::from_secs(600);
/// The status of a mail whose address is not valid (RFC 5321). No server gets it.
const INVALID_ADDRESS_STATUS: SmtpError = SmtpError(Some(553));

/// Why the SMTP server did not accept a mail: its status, or `None` if there was no response. The
/// text of the server is missing, because it may repeat the address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SmtpError(pub Option<u16>);

impl fmt::Display for SmtpError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(status) => write!(f, "status {status}"),
            None => f.write_str("the connection failed"),
        }
    }
}

/// The mail server.
pub(super) struct Mail {
    server: AsyncSmtpTransport<Tokio1Executor>,
    from: Mailbox,
    connections: Semaphore,
    receipts: Semaphore,
}

impl Mail {
    pub(super) fn new(settings: MailSettings) -> Result<Self, &'static str> {
        let MailSettings { url, from } = settings;
        let address = Url::parse(&url).map_err(|_| "url is not a URL")?;
        let is_encrypted = address.scheme() == "smtps"
            || address.query_pairs().any(|(name, value)| name == "tls" && value == "required");
        if !is_encrypted && !address.host_str().is_some_and(is_local) {
            return Err("url must begin with smtps://, or end with ?tls=required");
        }
        let server = AsyncSmtpTransport::<Tokio1Executor>::from_url(&url);
        let server = server.map_err(|_| "url must be as in smtps://user:password@host")?;
        let from = from.parse().map_err(|_| "from must be a mail address")?;
        let server = server.timeout(Some(COMMAND_TIMEOUT)).build();
        let connections = Semaphore::new(CONNECTIONS_MAX);
        Ok(Self { server, from, connections, receipts: Semaphore::new(RECEIPTS_MAX) })
    }

    pub(super) async fn send(
        &self,
        key: &str,
        to: &Private,
        notification: &Notification,
        now: WallMs,
    ) -> Result<Delivered, Failed> {
        match self.submit(key, to, notification, now).await {
            Ok(()) => Ok(Delivered::Sent),
            Err(untaken @ SmtpError(Some(500..))) => Err(Failed::Refused(untaken.to_string())),
            Err(untaken) => Err(Failed::NoResponse(untaken.to_string())),
        }
    }

    /// Sends a receipt. It waits longer than [`Self::send`], first for a connection and then for
    /// the server.
    pub(super) async fn receipt(
        &self,
        key: &str,
        to: &Private,
        notification: &Notification,
        now: WallMs,
    ) -> Result<(), SmtpError> {
        // The semaphore is never closed.
        let _place = self.receipts.acquire().await;
        let sent = timeout(RECEIPT_TIMEOUT, self.submit(key, to, notification, now)).await;
        sent.unwrap_or(Err(SmtpError(None)))
    }

    async fn submit(
        &self,
        key: &str,
        to: &Private,
        notification: &Notification,
        now: WallMs,
    ) -> Result<(), SmtpError> {
        let message = self.message(key, to, notification, now).ok_or(INVALID_ADDRESS_STATUS)?;
        // The semaphore is never closed.
        let _connection = self.connections.acquire().await;
        let sent = self.server.send(message).await;
        sent.map(drop).map_err(|error| match error.status() {
            // The server takes no address with such letters.
            None if error.is_client() && !to.0.is_ascii() => INVALID_ADDRESS_STATUS,
            status => SmtpError(status.map(u16::from)),
        })
    }

    /// Returns the mail. A repeated one has the same id, so a mailbox can drop it. `None` if the
    /// address is not valid.
    fn message(
        &self,
        key: &str,
        to: &Private,
        notification: &Notification,
        now: WallMs,
    ) -> Option<Message> {
        let to: Mailbox = to.0.parse().ok()?;
        let hash = Sha256::digest(key);
        let id: String = hash.iter().take(16).map(|byte| format!("{byte:02x}")).collect();
        Message::builder()
            .from(self.from.clone())
            .to(to)
            .subject(notification.title.clone())
            .date(SystemTime::UNIX_EPOCH + Duration::from_millis(now.0))
            .message_id(Some(format!("<{id}@{}>", self.from.email.domain())))
            .singlepart(SinglePart::plain(notification.text.clone()))
            .ok()
    }
}
