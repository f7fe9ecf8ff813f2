//! Reads the format of [`super`]. bincode decodes each number, text and length.

use super::{CodecError, config, malformed};
use serde::de::{self, DeserializeSeed, IntoDeserializer, Visitor};

type DecodeResult<T> = Result<T, CodecError>;

/// The deepest nesting of enums. A command can contain a command, and each level takes stack.
const DEPTH_MAX: u8 = 32;

pub(super) struct Decoder<'de> {
    rest: &'de [u8],
    depth: u8,
}

impl<'de> Decoder<'de> {
    pub(super) const fn new(bytes: &'de [u8]) -> Self {
        Self { rest: bytes, depth: 0 }
    }

    /// Returns the number of unread bytes.
    pub(super) const fn remaining(&self) -> usize {
        self.rest.len()
    }

    #[inline]
    fn take<T: bincode::BorrowDecode<'de, ()>>(&mut self) -> DecodeResult<T> {
        let (value, read) =
            bincode::borrow_decode_from_slice(self.rest, config()).map_err(malformed)?;
        self.rest = &self.rest[read..];
        Ok(value)
    }

    /// Reads the length of a sequence or map. Each element takes at least a byte, so a false length
    /// is refused before memory is allocated for it.
    fn sequence(&mut self) -> DecodeResult<Parts<'_, 'de>> {
        let len: usize = self.take()?;
        if len > self.remaining() {
            return Err(malformed(format!("{len} elements in {} bytes", self.remaining())));
        }
        Ok(self.parts(len))
    }

    const fn parts(&mut self, stored: usize) -> Parts<'_, 'de> {
        Parts { decoder: self, stored, omitted: 0 }
    }

    /// Reads how many fields are stored of a struct that has `known` fields in this build.
    fn fields(&mut self, name: &'static str, known: usize) -> DecodeResult<Parts<'_, 'de>> {
        let stored = usize::from(self.take::<u8>()?);
        let omitted = known.checked_sub(stored).ok_or(CodecError::UnknownFields(name))?;
        Ok(Parts { decoder: self, stored, omitted })
    }
}

macro_rules! scalars {
    ($($method:ident: $visit:ident),*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> DecodeResult<V::Value> {
            visitor.$visit(self.take()?)
        }
    )*};
}

impl<'de> de::Deserializer<'de> for &mut Decoder<'de> {
    type Error = CodecError;

    scalars! {
        deserialize_bool: visit_bool, deserialize_char: visit_char,
        deserialize_str: visit_borrowed_str, deserialize_string: visit_borrowed_str,
        deserialize_bytes: visit_borrowed_bytes, deserialize_byte_buf: visit_borrowed_bytes,
        deserialize_u8: visit_u8, deserialize_u16: visit_u16, deserialize_u32: visit_u32,
        deserialize_i8: visit_i8, deserialize_i16: visit_i16, deserialize_i32: visit_i32,
        deserialize_u64: visit_u64, deserialize_u128: visit_u128, deserialize_f32: visit_f32,
        deserialize_i64: visit_i64, deserialize_i128: visit_i128, deserialize_f64: visit_f64
    }
    serde::forward_to_deserialize_any!(identifier ignored_any);

    fn is_human_readable(&self) -> bool {
        false
    }
    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> DecodeResult<V::Value> {
        Err(malformed("the format stores no types"))
    }
    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> DecodeResult<V::Value> {
        if self.take()? { visitor.visit_some(self) } else { visitor.visit_none() }
    }
    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> DecodeResult<V::Value> {
        visitor.visit_unit()
    }
    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        _: &str,
        visitor: V,
    ) -> DecodeResult<V::Value> {
        visitor.visit_unit()
    }
    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &str,
        visitor: V,
    ) -> DecodeResult<V::Value> {
        visitor.visit_newtype_struct(self)
    }
    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> DecodeResult<V::Value> {
        visitor.visit_seq(self.sequence()?)
    }
    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> DecodeResult<V::Value> {
        visitor.visit_map(self.sequence()?)
    }
    fn deserialize_tuple<V: Visitor<'de>>(self, len: usize, visitor: V) -> DecodeResult<V::Value> {
        visitor.visit_seq(self.parts(len))
    }
    fn deserialize_tuple_struct<V>(self, _: &str, len: usize, visitor: V) -> DecodeResult<V::Value>
    where
        V: Visitor<'de>,
    {
        visitor.visit_seq(self.parts(len))
    }
    fn deserialize_struct<V>(
        self,
        name: &'static str,
        known: &[&str],
        visitor: V,
    ) -> DecodeResult<V::Value>
    where
        V: Visitor<'de>,
    {
        visitor.visit_seq(self.fields(name, known.len())?)
    }
    fn deserialize_enum<V>(
        self,
        name: &'static str,
        _: &[&str],
        visitor: V,
    ) -> DecodeResult<V::Value>
    where
        V: Visitor<'de>,
    {
        if self.depth == DEPTH_MAX {
            return Err(malformed("the value is nested too deeply"));
        }
        self.depth += 1;
        let value = visitor.visit_enum(Variant { decoder: self, name });
        self.depth -= 1;
        value
    }
}

/// The unread elements of a sequence or map, or fields of a struct.
struct Parts<'a, 'de> {
    decoder: &'a mut Decoder<'de>,
    stored: usize,
    /// The fields after the stored ones. They are `None`.
    omitted: usize,
}

impl<'de> de::SeqAccess<'de> for Parts<'_, 'de> {
    type Error = CodecError;

    fn next_element_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> DecodeResult<Option<T::Value>> {
        if self.stored > 0 {
            self.stored -= 1;
            seed.deserialize(&mut *self.decoder).map(Some)
        } else if self.omitted > 0 {
            self.omitted -= 1;
            // An option reads the unit value as `None`. Other types refuse it.
            seed.deserialize(().into_deserializer()).map(Some)
        } else {
            Ok(None)
        }
    }
    fn size_hint(&self) -> Option<usize> {
        Some(self.stored + self.omitted)
    }
}

impl<'de> de::MapAccess<'de> for Parts<'_, 'de> {
    type Error = CodecError;

    fn next_key_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> DecodeResult<Option<T::Value>> {
        de::SeqAccess::next_element_seed(self, seed)
    }
    fn next_value_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> DecodeResult<T::Value> {
        seed.deserialize(&mut *self.decoder)
    }
}

/// A variant of the enum `name`.
struct Variant<'a, 'de> {
    decoder: &'a mut Decoder<'de>,
    name: &'static str,
}

impl<'de> de::EnumAccess<'de> for Variant<'_, 'de> {
    type Error = CodecError;
    type Variant = Self;

    fn variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> DecodeResult<(T::Value, Self)> {
        let index = de::value::U32Deserializer::<CodecError>::new(self.decoder.take()?);
        Ok((seed.deserialize(index)?, self))
    }
}

impl<'de> de::VariantAccess<'de> for Variant<'_, 'de> {
    type Error = CodecError;

    fn unit_variant(self) -> DecodeResult<()> {
        Ok(())
    }
    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> DecodeResult<T::Value> {
        seed.deserialize(self.decoder)
    }
    fn tuple_variant<V: Visitor<'de>>(self, len: usize, visitor: V) -> DecodeResult<V::Value> {
        visitor.visit_seq(self.decoder.parts(len))
    }
    fn struct_variant<V: Visitor<'de>>(self, known: &[&str], visitor: V) -> DecodeResult<V::Value> {
        visitor.visit_seq(self.decoder.fields(self.name, known.len())?)
    }
}
