//! Reads many sockets in one go, as network cards coalesce their interrupts.
//!
//! Each phone sends a position a second, at a moment of its own. Waking a thread for it costs far more than
//! the position does. So a socket whose client waits for no response can move from tokio's `epoll` to a
//! second one, on which no thread sleeps. A task checks that one every [`READ_INTERVAL`]. For example, 2,000
//! phones then cause 20 wake-ups a second in place of 2,000. Writes, such as offers, are not delayed.

use connectors::stream::BoxStream;
use futures_util::task::AtomicWaker;
use mio::{Events, Interest, Token};
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use std::any::Any;
use std::io::{self, ErrorKind, Read, Write};
use std::mem;
use std::net::Shutdown;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::task::coop;
use tokio::time::{MissedTickBehavior, interval};

/// The longest time for which received bytes wait. A car in a city moves half a metre meanwhile.
const READ_INTERVAL: Duration = Duration::from_millis(50);
/// Maximum number of sockets that one system call reports.
const EVENTS_PER_CALL_MAX: usize = 1_024;

/// Lets a handler allow delayed reads on its connection.
#[derive(Debug, Clone, Default)]
pub struct CoalescingSwitch(Arc<AtomicBool>);

impl CoalescingSwitch {
    /// Delays all further reads by up to [`READ_INTERVAL`].
    pub fn turn_on(&self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Coalesces the reads of one listener. It has a task only while it has sockets.
#[derive(Clone, Default)]
pub struct ReadCoalescer(Arc<Mutex<Weak<Mutex<Poller>>>>);

impl ReadCoalescer {
    /// Returns a stream that obeys the switch. A simulated stream stays as it is.
    pub fn wrap(&self, stream: BoxStream, switch: &CoalescingSwitch) -> BoxStream {
        if !(&*stream as &dyn Any).is::<TcpStream>() {
            return stream;
        }
        let stream = (stream as Box<dyn Any>).downcast::<TcpStream>().expect("checked above");
        Box::new(Socket::Immediate(*stream, switch.clone(), self.clone()))
    }

    fn get_or_start_poller(&self) -> io::Result<Arc<Mutex<Poller>>> {
        let mut current = self.0.lock();
        if let Some(poller) = current.upgrade() {
            return Ok(poller);
        }
        let poller =
            Poller { poll: mio::Poll::new()?, sockets: FxHashMap::default(), last_token: 0 };
        let poller = Arc::new(Mutex::new(poller));
        *current = Arc::downgrade(&poller);
        tokio::spawn(poll_periodically(Arc::downgrade(&poller)));
        Ok(poller)
    }
}

/// The second `epoll`, which is edge-triggered.
struct Poller {
    poll: mio::Poll,
    /// Never iterated.
    sockets: FxHashMap<Token, Arc<Readiness>>,
    last_token: usize,
}

#[derive(Default)]
struct Readiness {
    is_readable: AtomicBool,
    /// True once the client has closed its side. No further event will come.
    is_closed: AtomicBool,
    reader: AtomicWaker,
    writer: AtomicWaker,
}

async fn poll_periodically(poller: Weak<Mutex<Poller>>) {
    let mut events = Events::with_capacity(EVENTS_PER_CALL_MAX);
    let mut ticks = interval(READ_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    loop {
        ticks.tick().await;
        let Some(poller) = poller.upgrade() else { return };
        poller.lock().wake_ready_sockets(&mut events);
    }
}

impl Poller {
    fn wake_ready_sockets(&mut self, events: &mut Events) {
        for _ in 0..self.sockets.len().div_ceil(EVENTS_PER_CALL_MAX) {
            // The events of an interrupted call remain for the next one.
            if self.poll.poll(events, Some(Duration::ZERO)).is_err() {
                return;
            }
            for event in &*events {
                let Some(socket) = self.sockets.get(&event.token()) else { continue };
                if event.is_read_closed() || event.is_error() {
                    socket.is_closed.store(true, Ordering::Release);
                }
                socket.is_readable.store(true, Ordering::Release);
                socket.reader.wake();
                socket.writer.wake();
            }
            if events.iter().count() < EVENTS_PER_CALL_MAX {
                return;
            }
        }
    }
}

struct CoalescedSocket {
    stream: mio::net::TcpStream,
    readiness: Arc<Readiness>,
    token: Token,
    poller: Arc<Mutex<Poller>>,
}

impl CoalescedSocket {
    fn register(stream: TcpStream, poller: Arc<Mutex<Poller>>) -> io::Result<Self> {
        let mut stream = mio::net::TcpStream::from_std(stream.into_std()?);
        let readiness = Arc::<Readiness>::default();
        let mut locked = poller.lock();
        locked.last_token += 1;
        let token = Token(locked.last_token);
        let interest = Interest::READABLE | Interest::WRITABLE;
        locked.poll.registry().register(&mut stream, token, interest)?;
        locked.sockets.insert(token, Arc::clone(&readiness));
        drop(locked);
        Ok(Self { stream, readiness, token, poller })
    }

    fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        // A client that never stops sending must not keep the thread.
        let budget = ready!(coop::poll_proceed(cx));
        let Readiness { is_readable, is_closed, reader, .. } = &*self.readiness;
        reader.register(cx.waker());
        if !is_readable.swap(false, Ordering::AcqRel) && !is_closed.load(Ordering::Acquire) {
            return Poll::Pending;
        }
        let count = ready!(pending_if_blocked(self.stream.read(buffer.initialize_unfilled())))?;
        buffer.advance(count);
        // A short read has emptied the socket, which saves the system call that would say so.
        if count == 0 || buffer.remaining() == 0 {
            is_readable.store(true, Ordering::Release);
        }
        budget.made_progress();
        Poll::Ready(Ok(()))
    }

    fn poll_write(&mut self, cx: &Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.readiness.writer.register(cx.waker());
        pending_if_blocked(self.stream.write(bytes))
    }
}

impl Drop for CoalescedSocket {
    fn drop(&mut self) {
        // Closing the socket removes it from the `epoll`.
        self.poller.lock().sockets.remove(&self.token);
    }
}

fn pending_if_blocked<T>(result: io::Result<T>) -> Poll<io::Result<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::WouldBlock => Poll::Pending,
        result => Poll::Ready(result),
    }
}

enum Socket {
    Immediate(TcpStream, CoalescingSwitch, ReadCoalescer),
    Coalesced(CoalescedSocket),
    /// The move to the second `epoll` failed.
    Closed,
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        // Without a file handle for the poller, the socket stays as it is.
        if let Self::Immediate(_, switch, coalescer) = &*self
            && switch.0.load(Ordering::Relaxed)
            && let Ok(poller) = coalescer.get_or_start_poller()
            && let Self::Immediate(stream, ..) = mem::replace(&mut *self, Self::Closed)
        {
            *self = Self::Coalesced(CoalescedSocket::register(stream, poller)?);
        }
        match &mut *self {
            Self::Immediate(stream, ..) => Pin::new(stream).poll_read(cx, buffer),
            Self::Coalesced(socket) => socket.poll_read(cx, buffer),
            Self::Closed => Poll::Ready(Err(ErrorKind::NotConnected.into())),
        }
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        match &mut *self {
            Self::Immediate(stream, ..) => Pin::new(stream).poll_write(cx, bytes),
            Self::Coalesced(socket) => socket.poll_write(cx, bytes),
            Self::Closed => Poll::Ready(Err(ErrorKind::NotConnected.into())),
        }
    }

    /// TLS passes all its records at once, and they should share a packet.
    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if let Self::Immediate(stream, ..) = &mut *self {
            return Pin::new(stream).poll_write_vectored(cx, parts);
        }
        self.poll_write(cx, parts.iter().find(|part| !part.is_empty()).map_or(&[][..], |part| part))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut *self {
            Self::Immediate(stream, ..) => Pin::new(stream).poll_shutdown(cx),
            Self::Coalesced(socket) => Poll::Ready(socket.stream.shutdown(Shutdown::Write)),
            Self::Closed => Poll::Ready(Ok(())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;
    use tokio::task::yield_now;

    /// Returns a phone's end of a connection, and the node's end, which is coalesced.
    async fn connect(coalescer: &ReadCoalescer) -> (TcpStream, BoxStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let phone = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let switch = CoalescingSwitch::default();
        let mut socket = coalescer.wrap(Box::new(listener.accept().await.unwrap().0), &switch);
        switch.turn_on();
        assert!(socket.read_u8().now_or_never().is_none());
        (phone, socket)
    }

    #[tokio::test(start_paused = true)]
    async fn a_read_waits_for_the_next_interval_and_a_write_does_not() {
        let (mut phone, mut socket) = connect(&ReadCoalescer::default()).await;
        phone.write_u8(1).await.unwrap();
        assert_eq!(socket.read(&mut [0; 8]).await.unwrap(), 1);
        phone.write_u8(2).await.unwrap();
        for _ in 0..100 {
            yield_now().await; // tokio checks its own sockets, and no time passes
            assert!(socket.read_u8().now_or_never().is_none());
        }
        assert!(matches!(socket.write_u8(3).now_or_never(), Some(Ok(()))));
        assert_eq!(socket.read_u8().await.unwrap(), 2);
    }

    #[tokio::test]
    async fn the_end_of_a_connection_is_seen_if_it_arrives_with_the_last_bytes() {
        let coalescer = ReadCoalescer::default();
        let (mut phone, mut socket) = connect(&coalescer).await;
        phone.write_all(b"bye").await.unwrap();
        drop(phone);
        assert_eq!(socket.read_to_end(&mut Vec::new()).await.unwrap(), 3);
        drop(socket);
        assert!(coalescer.0.lock().upgrade().is_none(), "the poller ends with its last socket");
    }

    #[tokio::test(start_paused = true)]
    async fn more_bytes_than_the_buffers_hold_arrive_in_both_directions() {
        let (mut phone, mut socket) = connect(&ReadCoalescer::default()).await;
        let (sent, mut received) = (vec![7; 16 << 20], vec![0; 16 << 20]);
        tokio::try_join!(socket.write_all(&sent), phone.read_exact(&mut received)).unwrap();
        let in_parts = async {
            for part in received.chunks_mut(4_096) {
                socket.read_exact(part).await?;
            }
            io::Result::Ok(())
        };
        tokio::try_join!(phone.write_all(&sent), in_parts).unwrap();
    }
}
