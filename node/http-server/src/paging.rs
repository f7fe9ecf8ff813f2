//! The parameters of lists that come in pages.

use crate::problem::Problem;
use serde::Deserialize;
use std::fmt::Display;
use std::str::FromStr;
use utoipa::IntoParams;

/// The default number of entries in a page.
const DEFAULT_PAGE_SIZE: u16 = 20;

/// Maximum number of entries in a page.
const PAGE_SIZE_MAX: u16 = 50;

/// The requested page.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct PageQuery {
    /// The `next_cursor` of the previous page. The first page needs none.
    cursor: Option<String>,
    /// Entries in the page; 20 by default.
    #[param(minimum = 1, maximum = 50)]
    limit: Option<u16>,
}

impl PageQuery {
    pub fn limit(&self) -> Result<u16, Problem> {
        let limit = self.limit.unwrap_or(DEFAULT_PAGE_SIZE);
        if (1..=PAGE_SIZE_MAX).contains(&limit) {
            Ok(limit)
        } else {
            Err(Problem::bad_request("limit", format!("must be 1 to {PAGE_SIZE_MAX}")))
        }
    }

    /// Returns the position after which the page begins.
    pub fn cursor<T: FromStr<Err: Display>>(&self) -> Result<Option<T>, Problem> {
        let read =
            |text: &String| text.parse().map_err(|error| Problem::bad_request("cursor", error));
        self.cursor.as_ref().map(read).transpose()
    }
}
