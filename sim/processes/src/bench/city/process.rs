//! A process with a part of the phones. Each phone needs a socket, and a process may open only so
//! many files. The benchmark and its workers exchange lines of JSON: first a [`WorkerSpec`], then
//! an [`Order`] and a [`WorkerReply`] each second. A worker ends with its standard input.

use super::phone::Phone;
use super::pool::ConnectionPool;
use super::script::Script;
use super::worker::{Order, Worker, WorkerReply, WorkerSpec};
use super::{driver, rider, riders_of};
use crate::bench::BenchError;
use futures_util::{StreamExt as _, stream};
use parking_lot::Mutex;
use proto::units::Clock;
use roads::Roads;
use serde::Serialize;
use sim_harness::city::travel::Routes;
use std::io;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, Command};

/// How many people register at once, and how many book their first ride, in all workers together.
const REGISTRATIONS_MAX: usize = 384;
const FIRST_BOOKINGS_MAX: usize = 64;

/// The benchmark's handle on a worker. Dropping it kills the process.
pub(super) struct WorkerProcess(Child);

impl WorkerProcess {
    pub(super) async fn start(program: &Path, spec: &WorkerSpec) -> io::Result<Self> {
        let mut command = Command::new(program);
        command.args(["bench", "phones"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut worker = Self(command.kill_on_drop(true).spawn()?);
        worker.exchange(spec).await?;
        Ok(worker)
    }

    pub(super) fn id(&self) -> Option<u32> {
        self.0.id()
    }

    pub(super) async fn exchange(&mut self, message: &impl Serialize) -> io::Result<WorkerReply> {
        let pipes = self.0.stdin.as_mut().zip(self.0.stdout.as_mut());
        let (input, output) = pipes.ok_or(io::ErrorKind::BrokenPipe)?;
        input.write_all((serde_json::to_string(message)? + "\n").as_bytes()).await?;
        let line = BufReader::new(output).lines().next_line().await?;
        Ok(serde_json::from_str(&line.ok_or(io::ErrorKind::UnexpectedEof)?)?)
    }
}

impl Worker {
    /// Adds this worker's part of the people by which two orders differ.
    async fn grow(&'static self, old: Order, new: Order) {
        let WorkerSpec { index, workers, .. } = self.spec;
        let own = |from, to| stream::iter((from..to).filter(move |n| n % workers == index));
        let count = move |is_done: bool| self.reply.lock().joined += usize::from(is_done);
        // Idempotency keys follow from the name, so each call needs its own.
        let name = format!("gateway {index} {}", old.drivers);
        let gateway = &Phone::new(self, "gateway", name, index);
        let at_once = REGISTRATIONS_MAX.div_ceil(workers);
        // Riders register beside the drivers, because many can do that at once.
        let register = |n| async move {
            rider::register(gateway, &rider::name(n)).await;
        };
        let riders = own(riders_of(old.drivers), riders_of(new.drivers));
        riders.for_each_concurrent(at_once, register).await;
        let drive = |n| async move { count(driver::join(gateway, n).await.is_some()) };
        own(old.drivers, new.drivers).for_each_concurrent(at_once, drive).await;
        let ride = |n| async move { count(rider::join(self, n).await) };
        let at_once = FIRST_BOOKINGS_MAX.div_ceil(workers);
        own(old.riders, new.riders).for_each_concurrent(at_once, ride).await;
    }

    fn take_reply(&self) -> WorkerReply {
        let mut reply = std::mem::take(&mut *self.reply.lock());
        let now_ms = self.now_ms();
        for car in self.watchers.lock().values() {
            reply.tally.positions.count(car.is_timely(now_ms, self.spec.ping_ms));
            reply.tally.approaching += u64::from(car.is_approaching);
        }
        reply
    }
}

/// Runs this process as a worker of `hansom bench city`, until its standard input ends.
pub fn run_worker(clock: Arc<dyn Clock>) -> Result<(), BenchError> {
    crate::demo::raise_file_limit();
    // One thread needs less CPU than several that wake each other.
    let thread = std::thread::spawn(|| {
        tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(serve(clock))
    });
    let ended = thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
    ended.map_err(BenchError::system("run the phones"))
}

async fn serve(clock: Arc<dyn Clock>) -> io::Result<()> {
    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    let spec: WorkerSpec = serde_json::from_str(&lines.next_line().await?.unwrap_or_default())?;
    let roads = Roads::open(&spec.roads, &roads::Settings::default()).map_err(io::Error::other)?;
    // It lives as long as the process.
    let worker: &Worker = Box::leak(Box::new(Worker {
        script: Script::load(spec.polling),
        routes: Routes::streets(roads),
        clock,
        read_pool: ConnectionPool::new(&spec.nodes),
        write_pool: ConnectionPool::new(&spec.nodes),
        order: Mutex::default(),
        reply: Mutex::default(),
        watchers: Mutex::default(),
        spec,
    }));
    loop {
        roads::print(&(serde_json::to_string(&worker.take_reply())? + "\n"))?;
        let Some(line) = lines.next_line().await? else { return Ok(()) };
        let new = serde_json::from_str(&line)?;
        let old = std::mem::replace(&mut *worker.order.lock(), new);
        tokio::spawn(worker.grow(old, new));
    }
}
