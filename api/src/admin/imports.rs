//! Imports and exports. Both have rows of text, so an export can be imported as it is.

use crate::schema::api_enum;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// Maximum number of rows of one request to import.
pub const IMPORT_ROWS_MAX: usize = 50;

/// The cells of a row by the names of their columns. Empty ones are left out.
pub type Cells = BTreeMap<String, String>;

api_enum! {
    /// What the rows of an import or export are.
    #[serde(rename_all = "snake_case")]
    pub enum RowsOf {
        /// Riders and accounts, with their cards and wallets.
        Riders,
        /// Drivers, with their cars and balances.
        Drivers,
        /// Rides for later.
        Rides,
    }
}

/// A row of a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ImportRow {
    /// The number of its line, by which results name it.
    pub line: u64,
    /// The cells by the names of their columns. Numbers have a decimal point, times are as in RFC
    /// 3339, and flags are `true` or `false`.
    pub cells: BTreeMap<String, String>,
}

/// Something that is wrong with a row.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RowProblem {
    /// The line of the row.
    pub line: u64,
    /// The column, unless the problem is with the whole row.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub column: Option<String>,
    /// What is wrong.
    pub problem: String,
}

/// The content of a CSV file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ImportTable {
    /// The rows, without the cells that could not be read.
    pub rows: Vec<ImportRow>,
    /// The rows and cells that could not be read.
    pub problems: Vec<RowProblem>,
    /// The columns of the file that an import does not know.
    pub unknown_columns: Vec<String>,
}

/// Rows to check or to import.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewImport {
    /// What the rows are.
    pub of: RowsOf,
    /// True only checks them, and changes nothing.
    pub check: bool,
    /// The rows.
    #[schema(max_items = 50)]
    pub rows: Vec<ImportRow>,
}

/// What an import has done, or would do.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ImportResult {
    /// The good rows.
    pub rows: Vec<ImportedRow>,
    /// The problems of the others, which were not imported.
    pub problems: Vec<RowProblem>,
}

/// A good row of an import.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ImportedRow {
    /// The line of the row.
    pub line: u64,
    /// The id of its rider or driver, or a hash of its ride. Two rows with the same one would
    /// become a single record, so compare those of a whole file before you import it.
    pub key: String,
    /// False if its record exists already.
    pub is_new: bool,
    /// The columns in which that record differs from the row. It keeps its own values.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub differs_in: Vec<String>,
}

/// A page of an export.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ExportPage {
    /// The rows, as an import takes them. There may be none, although more follow.
    pub rows: Vec<BTreeMap<String, String>>,
    /// The `cursor` of the next page. `null` on the last one.
    pub next_cursor: Option<String>,
}

/// The border of a city or a zone, as it fits into its document.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct FittedBorder {
    /// The corners of each ring. The first is not repeated.
    pub rings: Vec<Vec<crate::LatLng>>,
    /// What was simplified or left out, in words.
    pub summary: String,
}
