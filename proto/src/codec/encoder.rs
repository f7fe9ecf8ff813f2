//! Writes the format of [`super`]. bincode encodes each number, text and length.

use super::{CodecError, config, malformed};
use serde::ser::{self, Serialize};

type EncodeResult = Result<(), CodecError>;

/// Most commands and records fit into this. A buffer that begins empty would be copied six times.
const INITIAL_CAPACITY: usize = 512;

pub(super) struct Encoder {
    bytes: Vec<u8>,
    /// Whether the value that was written last is `None` itself, and not a value that ends in one.
    wrote_none: bool,
}

impl Encoder {
    pub(super) fn after(version: u8) -> Self {
        let mut bytes = Vec::with_capacity(INITIAL_CAPACITY);
        bytes.push(version);
        Self { bytes, wrote_none: false }
    }

    pub(super) fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }

    #[inline]
    fn put(&mut self, value: impl bincode::Encode) -> EncodeResult {
        bincode::encode_into_std_write(value, &mut self.bytes, config()).map_err(malformed)?;
        Ok(())
    }

    /// Writes a part of a larger value.
    fn part<T: Serialize + ?Sized>(&mut self, value: &T) -> EncodeResult {
        value.serialize(&mut *self)?;
        self.wrote_none = false;
        Ok(())
    }

    fn sequence(&mut self, len: Option<usize>) -> Result<&mut Self, CodecError> {
        self.put(len.ok_or_else(|| malformed("a sequence of unknown length"))?)?;
        Ok(self)
    }

    fn fields(&mut self) -> Fields<'_> {
        let count_at = self.bytes.len();
        self.bytes.push(0);
        Fields { encoder: self, count_at, written: 0, kept_until: count_at + 1 }
    }
}

macro_rules! scalars {
    ($($method:ident: $type:ty),*) => {$(
        #[inline]
        fn $method(self, value: $type) -> EncodeResult {
            self.put(value)
        }
    )*};
}

impl<'a> ser::Serializer for &'a mut Encoder {
    type Ok = ();
    type Error = CodecError;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Fields<'a>;
    type SerializeStructVariant = Fields<'a>;

    scalars! {
        serialize_bool: bool, serialize_char: char, serialize_str: &str, serialize_bytes: &[u8],
        serialize_u8: u8, serialize_u16: u16, serialize_u32: u32, serialize_u64: u64,
        serialize_i8: i8, serialize_i16: i16, serialize_i32: i32, serialize_i64: i64,
        serialize_u128: u128, serialize_i128: i128, serialize_f32: f32, serialize_f64: f64
    }

    fn is_human_readable(&self) -> bool {
        false
    }
    fn serialize_none(self) -> EncodeResult {
        self.wrote_none = true;
        self.put(false)
    }
    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> EncodeResult {
        self.put(true)?;
        self.part(value)
    }
    fn serialize_unit(self) -> EncodeResult {
        Ok(())
    }
    fn serialize_unit_struct(self, _: &str) -> EncodeResult {
        Ok(())
    }
    fn serialize_unit_variant(self, _: &str, index: u32, _: &str) -> EncodeResult {
        self.put(index)
    }
    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &str, value: &T) -> EncodeResult {
        self.part(value)
    }
    fn serialize_newtype_variant<T>(self, _: &str, index: u32, _: &str, value: &T) -> EncodeResult
    where
        T: Serialize + ?Sized,
    {
        self.put(index)?;
        self.part(value)
    }
    fn serialize_seq(self, len: Option<usize>) -> Result<Self, CodecError> {
        self.sequence(len)
    }
    fn serialize_map(self, len: Option<usize>) -> Result<Self, CodecError> {
        self.sequence(len)
    }
    fn serialize_tuple(self, _: usize) -> Result<Self, CodecError> {
        Ok(self)
    }
    fn serialize_tuple_struct(self, _: &str, _: usize) -> Result<Self, CodecError> {
        Ok(self)
    }
    fn serialize_tuple_variant(
        self,
        _: &str,
        index: u32,
        _: &str,
        _: usize,
    ) -> Result<Self, CodecError> {
        self.put(index)?;
        Ok(self)
    }
    fn serialize_struct(self, _: &str, _: usize) -> Result<Fields<'a>, CodecError> {
        Ok(self.fields())
    }
    fn serialize_struct_variant(
        self,
        _: &str,
        index: u32,
        _: &str,
        _: usize,
    ) -> Result<Fields<'a>, CodecError> {
        self.put(index)?;
        Ok(self.fields())
    }
}

macro_rules! sequences {
    ($($kind:ident: $($method:ident),*;)*) => {$(
        impl ser::$kind for &mut Encoder {
            type Ok = ();
            type Error = CodecError;
            $(fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> EncodeResult {
                self.part(value)
            })*
            fn end(self) -> EncodeResult {
                Ok(())
            }
        }
    )*};
}

sequences! {
    SerializeSeq: serialize_element;
    SerializeTuple: serialize_element;
    SerializeTupleStruct: serialize_field;
    SerializeTupleVariant: serialize_field;
    SerializeMap: serialize_key, serialize_value;
}

/// A struct that is being written.
pub(super) struct Fields<'a> {
    encoder: &'a mut Encoder,
    /// The position of the byte that counts the stored fields.
    count_at: usize,
    written: u8,
    /// The end of the last field that is not `None`.
    kept_until: usize,
}

impl Fields<'_> {
    #[inline]
    fn note_field(&mut self) {
        self.written += 1;
        if !std::mem::take(&mut self.encoder.wrote_none) {
            self.encoder.bytes[self.count_at] = self.written;
            self.kept_until = self.encoder.bytes.len();
        }
    }
}

macro_rules! structs {
    ($($kind:ident),*) => {$(
        impl ser::$kind for Fields<'_> {
            type Ok = ();
            type Error = CodecError;
            fn serialize_field<T: Serialize + ?Sized>(&mut self, _: &str, value: &T) -> EncodeResult {
                value.serialize(&mut *self.encoder)?;
                self.note_field();
                Ok(())
            }
            fn skip_field(&mut self, name: &str) -> EncodeResult {
                Err(malformed(format!("skipping {name} would move the fields after it")))
            }
            fn end(self) -> EncodeResult {
                self.encoder.bytes.truncate(self.kept_until);
                Ok(())
            }
        }
    )*};
}

structs!(SerializeStruct, SerializeStructVariant);
