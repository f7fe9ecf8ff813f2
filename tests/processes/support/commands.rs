//! Runs commands of the built binary: to their end, or in the background.

use crate::support::test_lock::ClusterPermit;
use parking_lot::Mutex;
use rustix::process::{Pid, Signal, kill_process_group};
use sim_processes::nodes::process::KillOnDrop;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Output, Stdio};
use std::sync::mpsc::sync_channel;
use std::time::Duration;
use tempfile::NamedTempFile;
use testkit::{eventually, note_seen};

/// A command that starts nodes hangs if it takes this long. It usually needs a minute.
const COMMAND_TIMEOUT: Duration = Duration::from_mins(15);
/// Maximum number of lines of an output in the message of a failed wait.
const LINES_SHOWN_MAX: usize = 8;

/// Runs a command that must end by itself. Returns its exit status, output and error output.
pub(crate) async fn run(mut command: Command) -> (i32, String, String) {
    const POLL_INTERVAL: Duration = Duration::from_millis(5);
    // Two minutes: some commands wait for a whole ride, or until replicas have moved.
    const POLLS: u32 = 24_000;
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    for _ in 0..POLLS {
        if child.try_wait().unwrap().is_some() {
            let output = child.wait_with_output().unwrap();
            let text = |bytes| String::from_utf8(bytes).unwrap();
            return (output.status.code().unwrap(), text(output.stdout), text(output.stderr));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    child.kill().unwrap();
    let output = child.wait_with_output().unwrap();
    panic!("{command:?} did not end by itself: {}", String::from_utf8_lossy(&output.stderr));
}

/// Runs a command that starts nodes itself. All its processes are killed when it ends or hangs.
pub(crate) fn run_group(command: &mut Command) -> Output {
    command.process_group(0).stdout(Stdio::piped()).stderr(Stdio::piped());
    let child = command.spawn().unwrap();
    let group = Pid::from_child(&child);
    let (running, ended) = sync_channel::<()>(0);
    let watchdog = std::thread::spawn(move || {
        let _ended_or_hangs = ended.recv_timeout(COMMAND_TIMEOUT);
        let _none_left = kill_process_group(group, Signal::KILL);
    });
    let output = child.wait_with_output().unwrap();
    drop(running);
    watchdog.join().unwrap();
    output
}

/// Runs a command that keeps its nodes busy, such as a benchmark. It takes a [`ClusterPermit`], and
/// runs beside clusters that mostly wait, but not beside another such command.
pub(crate) fn run_busy(command: &mut Command) -> Output {
    static BUSY: Mutex<()> = Mutex::new(());
    let _only_one = BUSY.lock();
    let _permit = ClusterPermit::acquire();
    run_group(command)
}

/// A command in the background, which ends with the test. Its output goes to files, so that no full
/// pipe stops it.
pub(crate) struct BackgroundCommand {
    child: KillOnDrop,
    out: NamedTempFile,
    pub(crate) stderr: NamedTempFile,
}

impl BackgroundCommand {
    pub(crate) fn start(command: Command) -> Self {
        let out = NamedTempFile::new().unwrap();
        let stdout = out.reopen().unwrap();
        Self::spawn(command, out, stdout)
    }

    /// Starts a command whose reader closes the pipe, as `head` does, but before it has read a
    /// line.
    pub(crate) fn start_with_closed_stdout(command: Command) -> Self {
        let (reader, stdout) = std::io::pipe().unwrap();
        drop(reader);
        Self::spawn(command, NamedTempFile::new().unwrap(), stdout)
    }

    fn spawn(mut command: Command, out: NamedTempFile, stdout: impl Into<Stdio>) -> Self {
        let stderr = NamedTempFile::new().unwrap();
        command.stdout(stdout).stderr(stderr.reopen().unwrap());
        Self { child: KillOnDrop(command.spawn().unwrap()), out, stderr }
    }

    /// Waits until the output has all these words, in this order.
    pub(crate) async fn wait_for_output(&self, words: &[&str]) -> String {
        eventually(&format!("the output has {words:?}"), async || {
            let said = std::fs::read_to_string(self.out.path()).unwrap();
            let lines: Vec<&str> = said.lines().collect();
            note_seen(&lines[lines.len().saturating_sub(LINES_SHOWN_MAX)..].join("\n"));
            missing(&said, words).is_none().then_some(said)
        })
        .await
    }

    /// Sends SIGINT and waits for the end. Returns the exit status, the output and the error
    /// output.
    pub(crate) async fn interrupt(&mut self) -> (i32, String, String) {
        assert!(self.child.signal(rustix::process::Signal::INT));
        self.ended().await
    }

    pub(crate) async fn ended(&mut self) -> (i32, String, String) {
        let status = eventually("the command ends", async || self.child.try_wait().unwrap()).await;
        let text = |file: &NamedTempFile| std::fs::read_to_string(file.path()).unwrap();
        (status.code().unwrap(), text(&self.out), text(&self.stderr))
    }
}

/// Returns the first word that does not come after those before it.
pub(crate) fn missing<'a>(text: &str, words: &[&'a str]) -> Option<&'a str> {
    let mut rest = text;
    words.iter().copied().find(|word| match rest.find(word) {
        Some(at) => {
            rest = &rest[at + word.len()..];
            false
        }
        None => true,
    })
}
