//! Tests of whole nodes from outside: invalid input on their ports, unauthenticated peers, and
//! three nodes as a cluster.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on should stop")]

mod advice;
mod apps;
mod backup;
mod bad_input;
mod browsers;
mod cheats;
mod cities;
mod clocks;
mod cluster;
mod config;
mod console;
mod disk;
mod failures;
mod firm;
mod fuzz;
mod inputs;
mod itineraries;
mod kit;
mod late_commits;
mod live;
mod logins;
mod map;
mod names;
mod offers;
mod openapi;
mod payments;
mod peers;
mod prices;
mod repeats;
mod reports;
mod search;
mod seats;
mod second_car;
mod sms;
mod sos;
mod starting;
mod streams;
mod support;
mod surge;
mod tracking;
mod travel_times;
mod wallets;
mod years;
