//! Feature flags, in the shapes of the OpenFeature Remote Evaluation Protocol (OFREP) 0.3.

use crate::schema::api_enum;
use crate::text;
use proto::record::VehicleType;
use proto::schema::Capability;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

/// The request for the values of flags.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct FlagRequest {
    /// The person and the place.
    #[serde(default)]
    pub context: FlagContext,
}

/// What the rules of flags test. Apps may add fields of their own, which are ignored.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct FlagContext {
    /// The person: the id or `external_id` of a rider or driver, or any other text. It does not
    /// matter if the token or a header names a rider or driver.
    #[serde(rename = "targetingKey")]
    pub targeting_key: Option<String>,
    /// Degrees north.
    #[schema(minimum = -90, maximum = 90)]
    pub lat: Option<f64>,
    /// Degrees east.
    #[schema(minimum = -180, maximum = 180)]
    pub lng: Option<f64>,
    /// The type of the driver's vehicle, or the type that the rider selected.
    #[serde(default, with = "text::maybe")]
    pub vehicle_type: Option<VehicleType>,
    /// The rider's level, as their record has it.
    #[serde(default)]
    #[schema(minimum = 0, maximum = 9)]
    pub tier: u8,
    /// What the vehicle offers, or must offer.
    #[serde(default)]
    #[schema(value_type = Vec<Capability>)]
    pub capabilities: Vec<String>,
}

/// The value of a flag.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct EvaluatedFlag {
    /// The key of the flag.
    pub key: String,
    /// True, false, a number, a text or an object.
    pub value: Value,
    /// The name of the variant that has this value.
    pub variant: String,
    /// Why the flag has this value.
    pub reason: FlagReason,
}

api_enum! {
    /// Why a flag has its value.
    #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
    pub enum FlagReason {
        /// The flag has no rules.
        Static,
        /// The rules of the flag have decided.
        TargetingMatch,
        /// The person or the city belongs to a share that has this value.
        Split,
        /// The flag is off or has expired.
        Disabled,
        /// A reason that this version does not know.
        #[serde(other, skip_serializing)]
        Unknown,
    }
}

/// Why a flag has no value. The app then uses the default in its code.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FlagFailure {
    /// The key of the flag. Missing if the whole request is invalid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The reason.
    #[serde(rename = "errorCode")]
    pub error_code: FlagError,
    /// What was wrong with this request.
    #[serde(rename = "errorDetails")]
    pub error_details: String,
}

api_enum! {
    /// The reasons for a flag without a value.
    #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
    pub enum FlagError {
        /// No flag has this key.
        FlagNotFound,
        /// The flag depends on the person, and the request names none.
        TargetingKeyMissing,
        /// The request is malformed, or lacks the place that the flag depends on.
        InvalidContext,
        /// A reason that this version does not know.
        #[serde(other, skip_serializing)]
        Unknown,
    }
}

/// A flag in the response for all flags: its value, or why there is none.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(untagged)]
#[expect(missing_docs, reason = "generators of TypeScript fail on variants with descriptions")]
pub enum FlagResult {
    Value(EvaluatedFlag),
    Failure(FlagFailure),
}

/// All flags.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct EvaluatedFlags {
    /// The flags, ordered by key.
    pub flags: Vec<FlagResult>,
}
