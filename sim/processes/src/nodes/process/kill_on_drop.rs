//! A child process that does not outlive its owner, even if the owner panics.

use rustix::process::{Pid, Signal, kill_process};
use std::ops::{Deref, DerefMut};
use std::process::Child;

/// Dropping this kills the process with SIGKILL, and waits until it has ended.
#[derive(Debug)]
pub struct KillOnDrop(pub Child);

impl KillOnDrop {
    /// Sends a signal to the process. Returns false if it did not get the signal.
    #[must_use]
    pub fn signal(&self, signal: Signal) -> bool {
        kill_process(Pid::from_child(&self.0), signal).is_ok()
    }
}

impl Deref for KillOnDrop {
    type Target = Child;

    fn deref(&self) -> &Child {
        &self.0
    }
}

impl DerefMut for KillOnDrop {
    fn deref_mut(&mut self) -> &mut Child {
        &mut self.0
    }
}

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        // Both fail only if the process has already ended.
        let _gone = self.0.kill();
        let _status = self.0.wait();
    }
}
