//! A simulated dispatch centre. It takes over the incidents that nodes report, and fails as real
//! services do.
//!
//! * [`DispatchCentre`]: a plain value that turns a request into a response. Time and chance are
//!   given. [`Alarm`]: what it has taken over. [`CentreFaults`]: what may go wrong.
//! * [`CentreServer`]: a small HTTP server around it. `command`: `hansom sos centre`.

mod command;
mod dispatch_centre;
mod server;

pub use command::{CentreArgs, run_centre};
pub use dispatch_centre::{Alarm, CentreFaults, CentreReply, DispatchCentre};
pub use server::{CentreServer, ListenError};
