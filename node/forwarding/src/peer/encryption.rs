//! The encryption of a connection between nodes after the handshake. Data arrives unchanged, in
//! order and once.
//!
//! The stream consists of records: a length (u16, big endian), and a transport message of Noise. A
//! record that is changed, missing, repeated or taken from another connection can't be decrypted,
//! and the connection ends.

use membership::ClusterKey;
use snow::TransportState;
use std::fmt;
use std::io::{self, ErrorKind};
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The most data in one record, in bytes before encryption.
const RECORD_BYTES_MAX: usize = 16 << 10;
/// The bytes that encryption adds.
const TAG_LEN: usize = 16;
/// Maximum number of encrypted bytes that wait for the stream. After that, writers wait.
const WRITE_BUFFER_MAX: usize = 64 << 10;
/// The bytes per read.
const READ_CHUNK_BYTES: usize = 32 << 10;

/// The result of a handshake.
pub struct Session {
    pub(super) noise: TransportState,
    /// The cluster key that both sides have proven to hold.
    pub(super) key: ClusterKey,
}

impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Session(hidden)")
    }
}

impl Session {
    /// Encrypts some bytes and appends them as a record.
    fn seal(&mut self, bytes: &[u8], to: &mut Vec<u8>) -> io::Result<()> {
        let length = u16::try_from(bytes.len() + TAG_LEN).map_err(io::Error::other)?;
        to.extend_from_slice(&length.to_be_bytes());
        let begin = to.len();
        // Makes room. Without optimisation, `resize` would write byte by byte.
        to.extend_from_slice(bytes);
        to.extend_from_slice(&[0; TAG_LEN]);
        let written = self.noise.write_message(bytes, &mut to[begin..]);
        written.map(drop).map_err(|error| io::Error::other(error.to_string()))
    }

    /// Decrypts the first record if it is complete. Returns its data, and its size on the wire.
    fn open(&mut self, heard: &[u8]) -> io::Result<Option<(Vec<u8>, usize)>> {
        let bad = || io::Error::new(ErrorKind::InvalidData, "a record that can't be decrypted");
        let Some((length, rest)) = heard.split_first_chunk::<2>() else { return Ok(None) };
        let length = usize::from(u16::from_be_bytes(*length));
        if !(TAG_LEN..=RECORD_BYTES_MAX + TAG_LEN).contains(&length) {
            return Err(bad());
        }
        let Some(sealed) = rest.get(..length) else { return Ok(None) };
        let mut opened = vec![0; length];
        let size = self.noise.read_message(sealed, &mut opened).map_err(|_| bad())?;
        opened.truncate(size);
        Ok(Some((opened, 2 + length)))
    }
}

/// An encrypted stream to the peer.
pub struct EncryptedStream<S> {
    stream: S,
    session: Session,
    /// Encrypted data that the stream has not accepted yet, from `sent` on.
    write_buffer: Vec<u8>,
    sent: usize,
    /// Received data that is not decrypted yet, from `decrypted_upto` on.
    read_buffer: Vec<u8>,
    decrypted_upto: usize,
    /// Decrypted data that was not read yet, from `read` on.
    plaintext: Vec<u8>,
    read: usize,
}

impl<S> fmt::Debug for EncryptedStream<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Private").finish_non_exhaustive()
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> EncryptedStream<S> {
    /// Wraps a stream with the session of its handshake.
    pub fn new(stream: S, session: Session) -> Self {
        let write_buffer = Vec::new();
        let read_buffer = Vec::new();
        let plaintext = Vec::new();
        Self {
            stream,
            session,
            write_buffer,
            sent: 0,
            read_buffer,
            decrypted_upto: 0,
            plaintext,
            read: 0,
        }
    }

    /// Writes the waiting data to the stream.
    fn poll_write_buffer(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.sent < self.write_buffer.len() {
            let stream = Pin::new(&mut self.stream);
            match ready!(stream.poll_write(cx, &self.write_buffer[self.sent..]))? {
                0 => return Poll::Ready(Err(ErrorKind::WriteZero.into())),
                taken => self.sent += taken,
            }
        }
        self.write_buffer.clear();
        self.sent = 0;
        Poll::Ready(Ok(()))
    }

    /// Waits until there is data to read. Returns false at the end of the stream.
    fn poll_decrypt(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<bool>> {
        loop {
            if self.read < self.plaintext.len() {
                return Poll::Ready(Ok(true));
            }
            if let Some((plain, size)) =
                self.session.open(&self.read_buffer[self.decrypted_upto..])?
            {
                (self.plaintext, self.read) = (plain, 0);
                self.decrypted_upto += size;
                continue;
            }
            self.read_buffer.drain(..self.decrypted_upto);
            self.decrypted_upto = 0;
            let mut bytes = [MaybeUninit::uninit(); READ_CHUNK_BYTES];
            let mut buffer = ReadBuf::uninit(&mut bytes);
            ready!(Pin::new(&mut self.stream).poll_read(cx, &mut buffer))?;
            match buffer.filled() {
                [] if self.read_buffer.is_empty() => return Poll::Ready(Ok(false)),
                [] => return Poll::Ready(Err(ErrorKind::UnexpectedEof.into())),
                more => self.read_buffer.extend_from_slice(more),
            }
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for EncryptedStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if ready!(self.poll_decrypt(cx))? {
            let part = &self.plaintext[self.read..];
            let part = &part[..part.len().min(buffer.remaining())];
            buffer.put_slice(part);
            let read = part.len();
            self.read += read;
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for EncryptedStream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let this = &mut *self;
        if this.write_buffer.len() - this.sent >= WRITE_BUFFER_MAX {
            ready!(this.poll_write_buffer(cx))?;
        }
        let part = &bytes[..bytes.len().min(RECORD_BYTES_MAX)];
        if !part.is_empty() {
            this.session.seal(part, &mut this.write_buffer)?;
            // Data that the stream does not accept now is sent with the next write or flush.
            if let Poll::Ready(Err(error)) = this.poll_write_buffer(cx) {
                return Poll::Ready(Err(error));
            }
        }
        Poll::Ready(Ok(part.len()))
    }
    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_write_buffer(cx))?;
        Pin::new(&mut self.stream).poll_flush(cx)
    }
    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_write_buffer(cx))?;
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer::handshake::tests::sessions;
    use proptest::prelude::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    /// Returns the bytes on the wire for some parts, each of them flushed.
    async fn wire(parts: &[&[u8]]) -> Vec<u8> {
        let (near, mut far) = duplex(1 << 20);
        let mut private = EncryptedStream::new(near, sessions().await.0);
        for part in parts {
            private.write_all(part).await.unwrap();
            private.flush().await.unwrap();
        }
        drop(private);
        let mut bytes = Vec::new();
        far.read_to_end(&mut bytes).await.unwrap();
        bytes
    }

    async fn decrypt(wire: &[u8]) -> io::Result<Vec<u8>> {
        let (mut near, far) = duplex(1 << 20);
        near.write_all(wire).await.unwrap();
        drop(near);
        let mut bytes = Vec::new();
        EncryptedStream::new(far, sessions().await.1).read_to_end(&mut bytes).await.map(|_| bytes)
    }

    #[tokio::test]
    async fn recorded_traffic_cannot_be_read_or_replayed() {
        let name = &b"+1 555 0100001"[..];
        let change = &b"go off duty"[..];
        let wire = wire(&[name, change]).await;
        assert!(!wire.windows(name.len()).any(|part| part == name));
        assert_eq!(decrypt(&wire).await.unwrap(), [name, change].concat());
        let first = 2 + name.len() + TAG_LEN;
        let repeated = [&wire, &wire[first..]].concat();
        assert_eq!(decrypt(&repeated).await.unwrap_err().kind(), ErrorKind::InvalidData);
        assert_eq!(
            decrypt(&wire[first..]).await.unwrap_err().kind(),
            ErrorKind::InvalidData,
            "left out"
        );
        let cut = decrypt(&wire[..wire.len() - 1]).await.unwrap_err();
        assert_eq!(cut.kind(), ErrorKind::UnexpectedEof);
    }

    proptest! {
        #[test]
        fn all_that_is_written_is_read(
            parts in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..40_000), 0..6),
            room in 1..5_000_usize,
        ) {
            let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
            let all = parts.concat();
            let read = runtime.block_on(async {
                let (near, far) = duplex(room);
                let (ours, theirs) = sessions().await;
                let mut near = EncryptedStream::new(near, ours);
                let mut far = EncryptedStream::new(far, theirs);
                let write = async {
                    for part in &parts {
                        near.write_all(part).await.unwrap();
                    }
                    near.shutdown().await.unwrap();
                };
                let mut read = Vec::new();
                let ((), done) = tokio::join!(write, far.read_to_end(&mut read));
                done.map(|_| read)
            });
            prop_assert_eq!(read.unwrap(), all);
        }

        #[test]
        fn a_changed_byte_ends_the_connection(at in 0..60_usize, bit in 0..8_u8) {
            let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
            let done = runtime.block_on(async {
                let mut bytes = wire(&[&[7; 30], &[8; 30]]).await;
                bytes[at] ^= 1 << bit;
                decrypt(&bytes).await
            });
            prop_assert!(done.is_err());
        }
    }
}
