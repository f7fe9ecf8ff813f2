//! Golden scripts and property tests for the pure rules. They are one program, so that they are
//! linked once.
#![expect(clippy::unwrap_used, reason = "an unreadable record or script must fail its test")]

mod avoided;
mod bills;
mod books;
mod daybook;
mod debts;
mod golden;
mod history;
mod incidents;
mod lists;
mod matching;
mod offline_rides;
mod old_rules;
mod payments;
mod phone_backup;
mod refusals;
mod region_change;
mod regions;
mod replacements;
mod replay;
mod schedule;
mod script;
mod sign_up;
mod time;
mod transfers;
mod wallets;
