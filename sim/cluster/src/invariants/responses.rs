//! Each response means one of three things: success, a final refusal, or "retry". Its status and
//! its code must agree on which.

use super::Violation;
use proto::Code;
use serde_json::Value;

/// The name of the invariant.
pub const INVARIANT: &str = "only OK, REJECTED or RETRY";

/// The meaning of a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResponseClass {
    /// The request succeeded.
    Ok,
    /// The request is refused, and a retry would be too.
    Rejected,
    /// The client should retry.
    Retry,
}

/// Returns the meaning of a response. Fails if status and code do not agree, or are unknown.
pub fn classify(request: &str, status: u16, body: &Value) -> Result<ResponseClass, Violation> {
    let name = body["code"].as_str().unwrap_or_default();
    let code = Code::ALL.iter().find(|code| code.as_str() == name);
    match (status, code) {
        (200..=299, _) => Ok(ResponseClass::Ok),
        (429 | 503, Some(code)) if code.retryable() => Ok(ResponseClass::Retry),
        (400..=499, Some(code)) if !code.retryable() => Ok(ResponseClass::Rejected),
        _ => Err(Violation::new(INVARIANT, format!("{request} got the response {status} {body}"))),
    }
}

/// Checks the refusal of a `POST` by an honest rider or driver. It must say that the request came
/// too late, or that the price or a debt needs the rider's attention.
pub fn of_honest_client(path: &str, problem: &Value, moved: bool) -> Option<Violation> {
    const LATE: [&str; 4] = ["OFFER_EXPIRED", "OFFER_TAKEN", "BOOKING_ENDED", "TRIP_CANCELLED"];
    // The next region names the lost one for a ride that it lacks.
    const LOST: [&str; 4] =
        ["BOOKING_NOT_FOUND", "OFFER_NOT_FOUND", "TRIP_NOT_FOUND", "WRONG_REGION"];
    let code = problem["code"].as_str().unwrap_or_default();
    let is_expected = match path.rsplit('/').next().unwrap_or_default() {
        // A node that has just started may lack a city. After the loss of a region, an earlier ride
        // may be under way again.
        "bookings" => {
            ["PAYMENT_DUE", "BILLS_WAITING", "PRICE_CHANGED", "NOT_SERVED"].contains(&code)
                || moved && code == "RIDER_HAS_ACTIVE_BOOKING"
        }
        "cancel" if path.starts_with("/v1/bookings") => {
            ["BOOKING_ENDED", "CANNOT_CANCEL_IN_PROGRESS"].contains(&code)
        }
        // The offer has ended, and the driver has accepted another: the one before a next ride, or
        // a newer one that their phone showed while they were still answering this one.
        "accept" if code == "DRIVER_BUSY" => true,
        // The start was lost with the region before the phone had its copy. The driver repeats it.
        "end" if moved && code == "TRIP_NOT_STARTED" => true,
        "arrive" if code == "EARLIER_TRIP_OPEN" => true,
        "accept" | "decline" | "arrive" | "start" | "end" | "cancel" | "online" => {
            LATE.contains(&code)
        }
        _ => true,
    };
    let is_odd = !(is_expected || moved && LOST.contains(&code));
    is_odd.then(|| Violation::new("honest requests are not refused", format!("{path}: {problem}")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_response_is_one_of_three_or_violates_the_invariant() {
        let classify = |status, code: &str| classify("GET /", status, &json!({ "code": code }));
        assert_eq!(classify(201, ""), Ok(ResponseClass::Ok));
        assert_eq!(classify(503, "RETRY"), Ok(ResponseClass::Retry));
        assert_eq!(classify(429, "RATE_LIMITED"), Ok(ResponseClass::Retry));
        assert_eq!(classify(409, "DRIVER_BUSY"), Ok(ResponseClass::Rejected));
        for (status, code) in [(500, ""), (500, "RETRY"), (503, ""), (409, "RETRY"), (404, "X")] {
            assert!(classify(status, code).is_err(), "{status} {code}");
        }
    }
}
