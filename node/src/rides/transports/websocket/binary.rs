//! Binary messages of drivers' apps: frames of positions, as edge gateways send them.

use super::OpenSocket;
use crate::positions::frames;
use axum::extract::ws::Message;
use futures_util::future::BoxFuture;
use http_server::auth::Identity;
use proto::Scope;
use proto::WallMs;
use proto::code::{Code, Refusal};
use proto::edge::{Frame, Pinged};
use proto::record::positions::cell::Ping;
use std::future::pending;

/// A future that returns the bytes of the reply frame.
pub(super) type Response = BoxFuture<'static, Vec<u8>>;

/// Why a message was refused, and the number of its frame if it was one.
pub(super) type FrameRejection = (Option<u32>, Refusal);

impl OpenSocket {
    /// Checks a frame of positions. The returned future applies them and makes the reply.
    pub(super) fn handle_frame(
        &self,
        message: &[u8],
        now: WallMs,
    ) -> Result<Response, FrameRejection> {
        let none = |why: String| (None, Refusal::new(Code::BadRequest, why));
        let frame = Frame::first(message)
            .map_err(|bad| none(bad.to_string()))?
            .filter(|frame| frame.size() == message.len())
            .ok_or_else(|| none("a binary message must be exactly one frame".to_owned()))?;
        let number = frame.number;
        let (pings, bad) =
            self.decode_pings(&frame, now).map_err(|refusal| (Some(number), refusal))?;
        let app = self.app.clone();
        Ok(Box::pin(async move {
            let mut counts = app.pings.apply(&pings).await;
            counts.refused += bad;
            let mut response = Vec::new();
            Pinged(counts).put(number, &mut response);
            response
        }))
    }

    /// Returns the positions of a frame, and the number of unusable ones.
    fn decode_pings(&self, frame: &Frame<'_>, now: WallMs) -> Result<(Vec<Ping>, u32), Refusal> {
        let count = frame.pings().map_err(frames::refusal)?.len();
        frames::check_sender(Identity::Driver(self.driver), Scope::All, frame)?;
        self.app.http.rate_limits.admit_pings(self.driver, count)?;
        let mut pings = Vec::new();
        let bad = frames::decode(frame, now, &mut pings)?;
        self.app.metrics.ping("refused", bad.into());
        Ok((pings, bad))
    }
}

/// Returns the number of a message that is a frame.
pub(super) fn frame_number(message: &Message) -> Option<u32> {
    let Message::Binary(bytes) = message else { return None };
    Some(Frame::first(bytes).ok()??.number)
}

/// Waits for the reply. Without one, it waits forever.
pub(super) async fn await_response(response: &mut Option<Response>) -> Vec<u8> {
    match response {
        Some(making) => making.await,
        None => pending().await,
    }
}
