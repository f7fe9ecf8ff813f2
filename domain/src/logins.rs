//! The rules of invitations. An invitation signs in one device, within a day.

use proto::record::logins::{Digest, Login, Logins, LoginsChange};
use proto::{Code, WallMs};

/// How long an invitation is valid, in milliseconds: a day.
pub const INVITATION_TTL_MS: u64 = 24 * 60 * 60 * 1_000;
/// Maximum number of invitations of a person in a day. Each may cost an SMS.
pub const INVITATIONS_MAX: usize = 5;
/// Maximum number of devices of a person. A further one replaces the oldest.
const DEVICES_MAX: usize = 5;

/// Returns the device with this secret.
pub fn device(logins: &Logins, secret: Digest) -> Option<Login> {
    logins.devices.iter().copied().find(|device| device.secret == secret)
}

/// Returns when the open invitation was made. `None` if it is used or has expired.
pub fn open_invitation(logins: &Logins, now: WallMs) -> Option<WallMs> {
    let made_at = logins.code.and(logins.invited_at.last().copied());
    made_at.filter(|at| now.since(*at) < INVITATION_TTL_MS)
}

/// Returns when the invitation with this code was made, if it is still open.
pub fn invitation(logins: &Logins, code: Digest, now: WallMs) -> Option<WallMs> {
    open_invitation(logins, now).filter(|_| logins.code == Some(code))
}

/// Returns how long it takes until the person may be invited again, in milliseconds; 0 for at once.
pub fn next_invitation_in_ms(logins: &Logins, now: WallMs) -> u64 {
    let oldest = logins.invited_at.iter().rev().nth(INVITATIONS_MAX - 1);
    oldest.map_or(0, |at| at.plus_ms(INVITATION_TTL_MS).since(now))
}

/// Applies a change. A refusal changes nothing: `RATE_LIMITED` for one invitation too many, and
/// `UNAUTHENTICATED` for a code that is used, expired or wrong.
pub fn change(logins: &mut Logins, change: LoginsChange, at: WallMs) -> Result<(), Code> {
    match change {
        LoginsChange::Invite { code } if logins.code == Some(code) => {}
        LoginsChange::Invite { code } => {
            if next_invitation_in_ms(logins, at) > 0 {
                return Err(Code::RateLimited);
            }
            logins.code = Some(code);
            push(&mut logins.invited_at, at, INVITATIONS_MAX);
        }
        // The device has not got the first response.
        LoginsChange::Redeem { secret, .. } if device(logins, secret).is_some() => {}
        LoginsChange::Redeem { code, secret } => {
            let invited_at = invitation(logins, code, at).ok_or(Code::Unauthenticated)?;
            logins.code = None;
            push(&mut logins.devices, Login { secret, invited_at, signed_in_at: at }, DEVICES_MAX);
        }
        LoginsChange::SignOut { secret } => logins.devices.retain(|it| it.secret != secret),
        // The times of the invitations stay, or this would lift the daily limit.
        LoginsChange::RemoveAll => (logins.code, logins.devices) = (None, Vec::new()),
    }
    Ok(())
}

/// Appends a value, and keeps the last `max`.
fn push<T>(all: &mut Vec<T>, value: T, max: usize) {
    all.push(value);
    all.drain(..all.len().saturating_sub(max));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn invite(logins: &mut Logins, code: &str, at: u64) -> Result<(), Code> {
        change(logins, LoginsChange::Invite { code: Digest::of(code) }, WallMs(at))
    }

    fn redeem(logins: &mut Logins, code: &str, secret: &str, at: u64) -> Result<(), Code> {
        let (code, secret) = (Digest::of(code), Digest::of(secret));
        change(logins, LoginsChange::Redeem { code, secret }, WallMs(at))
    }

    #[test]
    fn an_invitation_signs_in_one_device_which_may_repeat_its_request() {
        let mut logins = Logins::default();
        invite(&mut logins, "code", 0).unwrap();
        assert_eq!(redeem(&mut logins, "guess", "thief", 1), Err(Code::Unauthenticated));
        assert_eq!(redeem(&mut logins, "code", "phone", 2), Ok(()));
        assert_eq!(redeem(&mut logins, "code", "thief", 3), Err(Code::Unauthenticated));
        assert_eq!(redeem(&mut logins, "code", "phone", 4), Ok(()));
        assert_eq!(logins.devices.len(), 1);
        change(&mut logins, LoginsChange::RemoveAll, WallMs(5)).unwrap();
        assert_eq!(redeem(&mut logins, "code", "phone", 6), Err(Code::Unauthenticated));
    }

    #[test]
    fn an_invitation_ends_after_a_day_or_with_the_next_one() {
        let mut logins = Logins::default();
        invite(&mut logins, "old", 0).unwrap();
        invite(&mut logins, "new", 10).unwrap();
        assert_eq!(redeem(&mut logins, "old", "phone", 11), Err(Code::Unauthenticated));
        let end = 10 + INVITATION_TTL_MS;
        assert_eq!(redeem(&mut logins, "new", "phone", end), Err(Code::Unauthenticated));
        assert_eq!(redeem(&mut logins, "new", "phone", end - 1), Ok(()));
    }

    #[test]
    fn a_person_gets_five_invitations_a_day_and_keeps_five_devices() {
        let mut logins = Logins::default();
        for n in 0..5 {
            invite(&mut logins, &format!("code {n}"), n).unwrap();
            redeem(&mut logins, &format!("code {n}"), &format!("phone {n}"), n).unwrap();
        }
        let mut emptied = logins.clone();
        change(&mut emptied, LoginsChange::RemoveAll, WallMs(5)).unwrap();
        assert_eq!(invite(&mut emptied, "sixth", INVITATION_TTL_MS - 1), Err(Code::RateLimited));

        invite(&mut logins, "sixth", INVITATION_TTL_MS).unwrap();
        redeem(&mut logins, "sixth", "phone 5", INVITATION_TTL_MS).unwrap();
        let is_known = |secret| device(&logins, Digest::of(secret)).is_some();
        assert_eq!(["phone 0", "phone 1", "phone 5"].map(is_known), [false, true, true]);
    }
}
