//! No code panics, even if ractor or a task wrapper catches the panic and clients notice nothing.
//!
//! The panic hook records each panic before anything can catch it. Injected panics are raised with
//! [`std::panic::resume_unwind`], which skips the hook, so all that it sees are bugs.

use super::Violation;
use crate::world::libc_overrides;
use std::cell::RefCell;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Once;

/// The name of the invariant.
pub const INVARIANT: &str = "no panic";
/// Only the first panics of a run are reported. Later ones are often their consequences.
const REPORTED_MAX: usize = 8;

thread_local! {
    /// The panics of this thread. `None` outside [`check`].
    static PANICS: RefCell<Option<Vec<Violation>>> = const { RefCell::new(None) };
}

/// Runs a simulation on a new thread. Returns its result, or `None` if a panic ended it, and a
/// violation for each panic.
pub fn check<T: Send + 'static>(
    simulate: impl FnOnce() -> T + Send + 'static,
) -> (Option<T>, Vec<Violation>) {
    install_hook();
    let thread = std::thread::spawn(move || {
        PANICS.set(Some(Vec::new()));
        let result = panic::catch_unwind(AssertUnwindSafe(simulate)).ok();
        let mut panics = PANICS.take().unwrap_or_default();
        if result.is_none() && panics.is_empty() {
            panics.push(Violation::new(INVARIANT, "nothing caught an injected panic"));
        }
        (result, panics)
    });
    thread.join().expect("the thread catches its panics")
}

/// Records panics instead of printing them. If the process aborts before the report, set
/// `DST_LIVE=1` to print them at once.
fn install_hook() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let previous = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            let recorded = PANICS.try_with(|panics| {
                let what = format!("at {} ms, {info}", libc_overrides::now().as_millis());
                panics.borrow_mut().as_mut().map(|panics| {
                    panics.push(Violation::new(INVARIANT, what));
                    panics.truncate(REPORTED_MAX);
                })
            });
            match recorded {
                Ok(Some(())) => tracing::error!(target: "sim_cluster", "{info}"),
                Ok(None) | Err(_) => previous(info),
            }
        }));
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_caught_panic_is_a_violation() {
        let (result, violations) = check(|| panic::catch_unwind(|| panic!("a bug")).is_err());
        assert_eq!(result, Some(true));
        assert!(matches!(&violations[..], [one] if one.what.contains("a bug")), "{violations:?}");
    }

    #[test]
    fn an_injected_panic_is_a_violation_only_if_nothing_catches_it() {
        fn inject() {
            panic::resume_unwind(Box::new(()));
        }
        assert_eq!(check(|| panic::catch_unwind(inject).is_err()), (Some(true), vec![]));
        assert_eq!(check(inject).1.len(), 1);
    }
}
