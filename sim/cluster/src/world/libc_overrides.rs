//! Replaces the sources of randomness and time for all crates. This binary defines its own
//! `getrandom` and `clock_gettime`, which every crate in it ends up calling. On a simulation's
//! thread they return values from the seed and virtual time. On all other threads they call the
//! operating system.
//!
//! This affects the keys of `RandomState` (chitchat keeps peers in hash maps) and `rand`'s thread
//! generator (chitchat chooses its gossip partners with it). It also affects `std::time::Instant`
//! (tarpc's deadlines, hyper's `Date` header).
#![expect(unsafe_code, reason = "libc's functions can only be replaced by unsafe ones")]

use core::ffi::{c_char, c_int, c_long, c_uint, c_void};
use std::cell::Cell;
use std::time::Duration;

/// When every simulation begins, as time since 1970: late in the evening of 14 November 2023.
pub const EPOCH: Duration = Duration::from_secs(1_700_000_000);

thread_local! {
    /// The state of the random generator. 0 outside simulations.
    static RNG_STATE: Cell<u64> = const { Cell::new(0) };
    /// Time since the simulation began. `None` outside simulations.
    static NOW: Cell<Option<Duration>> = const { Cell::new(None) };
}

/// Turns this thread into a simulation's thread. It must be a new thread, because the standard
/// library and `rand` keep what they have drawn for a thread.
pub fn begin(seed: u64) {
    // Zero would mean that there is no simulation. Multiplying by an odd number maps different
    // seeds to different states.
    RNG_STATE.set(seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1);
    set_now(Duration::ZERO);
}

/// Sets the clocks of this thread.
pub fn set_now(since_began: Duration) {
    NOW.set(Some(since_began));
}

/// Time since this thread's simulation began.
pub fn now() -> Duration {
    NOW.try_with(Cell::get).ok().flatten().unwrap_or_default()
}

/// The layout of libc's `struct timespec` on 64-bit Linux.
#[repr(C)]
struct Timespec {
    seconds: i64,
    nanoseconds: c_long,
}

type GetRandom = unsafe extern "C" fn(*mut c_void, usize, c_uint) -> isize;
type ClockGetTime = unsafe extern "C" fn(c_int, *mut Timespec) -> c_int;

const CLOCK_REALTIME: c_int = 0;
/// `RTLD_NEXT`: finds the next library's definition of a symbol.
const NEXT: *mut c_void = usize::MAX as *mut c_void;

unsafe extern "C" {
    fn dlsym(library: *mut c_void, symbol: *const c_char) -> *mut c_void;
}

/// xorshift64, one draw for each byte. That is random enough for hash keys.
fn draw(state: u64) -> u64 {
    let state = state ^ (state << 13);
    let state = state ^ (state >> 7);
    state ^ (state << 17)
}

/// # Safety
/// As for libc's function: `buffer` has room for `length` bytes.
#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut c_void, length: usize, flags: c_uint) -> isize {
    // A thread that is being torn down has no thread-locals any more, and runs no simulation.
    let mut state = RNG_STATE.try_with(Cell::get).unwrap_or(0);
    if state == 0 {
        // SAFETY: libc has this symbol with this signature, and the caller fulfils its contract.
        return unsafe {
            let next = dlsym(NEXT, c"getrandom".as_ptr());
            core::mem::transmute::<*mut c_void, GetRandom>(next)(buffer, length, flags)
        };
    }
    for n in 0..length {
        state = draw(state);
        // SAFETY: n < length.
        unsafe { *buffer.cast::<u8>().add(n) = state.to_be_bytes()[0] };
    }
    RNG_STATE.set(state);
    isize::try_from(length).unwrap_or(isize::MAX)
}

/// # Safety
/// As for libc's function: `to` points to a timespec.
#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: c_int, to: *mut Timespec) -> c_int {
    let Some(now) = NOW.try_with(Cell::get).ok().flatten() else {
        // SAFETY: libc has this symbol with this signature, and the caller fulfils its contract.
        return unsafe {
            let next = dlsym(NEXT, c"clock_gettime".as_ptr());
            core::mem::transmute::<*mut c_void, ClockGetTime>(next)(clock, to)
        };
    };
    // Monotonic time starts at one hour, because some crates subtract a duration from the current
    // time.
    let at = now + if clock == CLOCK_REALTIME { EPOCH } else { Duration::from_secs(3_600) };
    let seconds = i64::try_from(at.as_secs()).unwrap_or(i64::MAX);
    // SAFETY: the caller fulfils the contract.
    unsafe {
        *to = Timespec { seconds, nanoseconds: c_long::from(at.subsec_nanos().cast_signed()) }
    };
    0
}
