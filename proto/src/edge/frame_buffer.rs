//! A buffer for received bytes that are not yet parsed.

use super::{BODY_MAX, BadFrame, Frame, HEADER_BYTES};

/// A buffer with room for the longest accepted frame. Bytes are read into its free part. Frames are
/// parsed at its front, without copying.
pub struct FrameBuffer {
    bytes: Vec<u8>,
    body_max: usize,
    /// The received, unparsed bytes are `bytes[start..end]`.
    start: usize,
    end: usize,
}

impl Default for FrameBuffer {
    fn default() -> Self {
        Self::up_to(BODY_MAX)
    }
}

impl std::fmt::Debug for FrameBuffer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Intake").field("waiting", &(self.end - self.start)).finish_non_exhaustive()
    }
}

impl FrameBuffer {
    /// Creates a buffer for bodies of at most `body_max` bytes, and never more than [`BODY_MAX`].
    pub fn up_to(body_max: usize) -> Self {
        let body_max = body_max.min(BODY_MAX);
        Self { bytes: vec![0; HEADER_BYTES + body_max], body_max, start: 0, end: 0 }
    }

    /// Accepts bodies of up to [`BODY_MAX`] bytes from now on. Unparsed bytes are kept.
    pub fn raise_limit(&mut self) {
        let mut wide = Self::default();
        let waiting = &self.bytes[self.start..self.end];
        wide.bytes[..waiting.len()].copy_from_slice(waiting);
        wide.end = waiting.len();
        *self = wide;
    }

    /// Returns the free part of the buffer, for reading into. It is never empty after
    /// [`take`](Self::take) has returned `None`.
    pub fn room(&mut self) -> &mut [u8] {
        if self.start > 0 {
            // The remaining bytes are the beginning of one frame.
            self.bytes.copy_within(self.start..self.end, 0);
            self.end -= self.start;
            self.start = 0;
        }
        &mut self.bytes[self.end..]
    }

    /// Records that `bytes` bytes were read to the start of the free part.
    ///
    /// # Panics
    /// If the free part is smaller.
    pub fn filled(&mut self, bytes: usize) {
        assert!(bytes <= self.bytes.len() - self.end, "{bytes} bytes exceed the free space");
        self.end += bytes;
    }

    /// Removes and returns the next complete frame, if there is one.
    pub fn take(&mut self) -> Result<Option<Frame<'_>>, BadFrame> {
        let frame = Frame::first_within(&self.bytes[self.start..self.end], self.body_max)?;
        if let Some(frame) = &frame {
            self.start += frame.size();
        }
        Ok(frame)
    }
}
