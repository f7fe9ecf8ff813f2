//! The header `X-Step-Age-Ms`. An age grows with each try, so it cannot be in the body, which an
//! idempotency key binds. Unlike a timestamp, it does not depend on the phone's clock being right.

use crate::App;
use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use http_server::problem::Problem;
use proto::Point;
use proto::record::command::StepReport;
use utoipa::IntoParams;

/// The age of a driver's step.
#[derive(Debug, Clone, Copy, IntoParams)]
#[into_params(parameter_in = Header)]
pub(crate) struct StepAge {
    /// How long ago the driver pressed the button, in milliseconds. Calculate it again for each
    /// try. From 2,000 on, `arrive`, `start`, `pause`, `resume` and `end` count from the press, but
    /// not from before the previous step. A start also counts no earlier than the last live
    /// position, so send it before any newer one.
    #[param(rename = "X-Step-Age-Ms")]
    ms: Option<u64>,
}

impl StepAge {
    /// Returns what the phone says about a step at this place. `None` if it says nothing.
    pub(super) fn report(self, point: Option<Point>) -> Option<StepReport> {
        let age_ms = u32::try_from(self.ms.unwrap_or(0)).unwrap_or(u32::MAX);
        (age_ms > 0 || point.is_some()).then_some(StepReport { age_ms, point })
    }
}

impl FromRequestParts<App> for StepAge {
    type Rejection = Problem;
    async fn from_request_parts(parts: &mut Parts, _: &App) -> Result<Self, Problem> {
        let Some(value) = parts.headers.get("x-step-age-ms") else { return Ok(Self { ms: None }) };
        match value.to_str().ok().and_then(|text| text.parse().ok()) {
            None => Err(Problem::bad_request(
                "header X-Step-Age-Ms",
                "must be whole milliseconds, 0 or more",
            )),
            ms => Ok(Self { ms }),
        }
    }
}
