//! Turns bytes into text. `chardetng` detects their encoding, and `encoding_rs` decodes them.

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs_rw::{DecodingReader, MalformedError};
use std::collections::BTreeSet;
use std::io::{self, BufReader, Chain, Cursor, ErrorKind, Read};

/// The encoding is detected from this many bytes, which are some 15,000 rows of a table.
const SAMPLE_BYTES: u64 = 1 << 20;
/// The detector takes the top-level domain of a country as a hint. That of any Western one keeps it
/// from taking a few accents of Windows-1252 for another Latin code page. With this many
/// different words with accents, the text tells its code page better than the hint.
const WESTERN_DOMAIN: &[u8] = b"pt";
const TELLING_WORDS_MIN: usize = 12;

/// Reads UTF-8, UTF-16 with a byte order mark, or a code page, and gives UTF-8 without such a mark.
/// Bytes that do not fit the encoding of the first MiB are an error, and are never replaced.
#[derive(Debug)]
pub struct Text<R: Read>(DecodingReader<BufReader<Chain<Cursor<Vec<u8>>, R>>>);

impl<R: Read> Text<R> {
    pub fn new(mut input: R) -> io::Result<Self> {
        let mut sample = Vec::new();
        let length = input.by_ref().take(SAMPLE_BYTES).read_to_end(&mut sample)?;
        let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
        detector.feed(&sample, (length as u64) < SAMPLE_BYTES);
        let words = sample.split(|byte| byte.is_ascii() && !byte.is_ascii_alphabetic());
        let accented: BTreeSet<&[u8]> = words.filter(|word| !word.is_ascii()).collect();
        let hint = (accented.len() < TELLING_WORDS_MIN).then_some(WESTERN_DOMAIN);
        // The decoder lets a byte order mark overrule the guess.
        let decoder = detector.guess(hint, Utf8Detection::Allow).new_decoder();
        Ok(Self(DecodingReader::new(BufReader::new(Cursor::new(sample).chain(input)), decoder)))
    }
}

impl<R: Read> Read for Text<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).map_err(|error| match MalformedError::wrapped_in(&error) {
            Some(_) => io::Error::new(
                ErrorKind::InvalidData,
                "a character is not in the encoding of the text before it; save the file as UTF-8",
            ),
            None => error,
        })
    }
}

/// Reads a whole [`Text`]. The caller bounds its length.
pub fn read_text(input: impl Read) -> io::Result<String> {
    io::read_to_string(Text::new(input)?)
}
