//! Reads the files that commands are given, up to a limit.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

/// The longest file of settings, in MiB. A stored document has 64 KiB, and the rest is room for
/// indentation. Parsed JSON can take a hundred times the memory of its text.
pub(super) const JSON_MIB_MAX: u64 = 1;
/// The longest border of a city, in MiB. That is 400,000 corners with 40 bytes each.
pub(super) const BORDER_MIB_MAX: u64 = 16;

/// Reads a text of at most `max_mib` MiB from a file, or from standard input for `-`.
pub(super) fn read_text(file: &Path, max_mib: u64) -> io::Result<String> {
    if file.as_os_str() == "-" {
        read_at_most(io::stdin(), max_mib)
    } else {
        read_at_most(File::open(file)?, max_mib)
    }
}

fn read_at_most(input: impl Read, max_mib: u64) -> io::Result<String> {
    let mut input = input.take((max_mib << 20) + 1);
    let mut bytes = Vec::new();
    input.read_to_end(&mut bytes)?;
    if input.limit() == 0 {
        let why = format!("it is longer than the limit of {max_mib} MiB");
        return Err(io::Error::new(ErrorKind::FileTooLarge, why));
    }
    files::read_text(bytes.as_slice())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_read_up_to_its_limit_and_an_endless_one_is_refused() {
        let longest = read_at_most(io::repeat(b' ').take(1 << 20), 1).unwrap();
        assert_eq!(longest.len(), 1 << 20);
        let endless = read_at_most(io::repeat(b' '), 1).unwrap_err();
        assert_eq!(endless.to_string(), "it is longer than the limit of 1 MiB");
    }

    #[test]
    fn a_byte_order_mark_is_not_part_of_the_text() {
        for bytes in [&b"\xef\xbb\xbf[]"[..], &b"\xff\xfe[\0]\0"[..]] {
            assert_eq!(read_at_most(bytes, 1).unwrap(), "[]");
        }
    }
}
