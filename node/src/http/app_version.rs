//! Refuses apps that are too old for a city. Only launching, booking and going online check this,
//! so that an old app can finish its ride, and call for help.

use crate::App;
use axum::extract::FromRequestParts;
use axum::http::HeaderValue;
use axum::http::request::Parts;
use domain::policy::app_version::find_unmet_minimum;
use http_server::guard::APP_VERSION;
use proto::code::{Code, Refusal};
use proto::record::CityId;

/// The header `X-App-Version` of a request.
#[derive(Default)]
pub(crate) struct AppVersion(Option<HeaderValue>);

impl FromRequestParts<App> for AppVersion {
    type Rejection = !;
    async fn from_request_parts(parts: &mut Parts, _: &App) -> Result<Self, !> {
        Ok(Self(parts.headers.get(APP_VERSION).cloned()))
    }
}

impl AppVersion {
    pub(crate) const fn is_sent(&self) -> bool {
        self.0.is_some()
    }

    /// Refuses a version below `app_versions_min`. A missing or unreadable one passes.
    pub(crate) fn check(&self, app: &App, city: Option<CityId>) -> Result<(), Refusal> {
        let Some(version) = self.0.as_ref().and_then(|it| it.to_str().ok()) else { return Ok(()) };
        let book = app.documents.current().policy.load();
        let of_city = city.map(|city| book.of_city(city));
        let lowest = of_city.as_ref().map_or(&book.app_versions_min, |it| &it.app_versions_min);
        find_unmet_minimum(lowest, version).map_or(Ok(()), |lowest| {
            let detail = format!("this app is too old; update it to {lowest} or later");
            Err(Refusal::new(Code::UpdateRequired, detail))
        })
    }
}
