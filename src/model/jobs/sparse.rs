//! Writes a specification without the fields that have their defaults. It drops them while it writes, so it needs no copy of the job.

use serde::ser::{Error, Impossible, Serialize, SerializeStruct, Serializer};

use super::spec::JobSpec;

/// `default` gets the position of a field. If it returns the JSON of the field, that field is left out.
pub fn serialize<S: Serializer>(spec: &JobSpec, default: impl Fn(usize) -> Option<&'static str>, serializer: S) -> Result<S::Ok, S::Error> {
    spec.serialize(Filter { inner: serializer, default, place: 0, json: Vec::new() })
}

struct Filter<S, D> {
    inner: S,
    default: D,
    place: usize,
    /// The JSON of the current field.
    json: Vec<u8>,
}

impl<S: SerializeStruct, D: Fn(usize) -> Option<&'static str>> SerializeStruct for Filter<S, D> {
    type Ok = S::Ok;
    type Error = S::Error;

    fn serialize_field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Result<(), S::Error> {
        let default = (self.default)(self.place);
        self.place += 1;
        self.json.clear();
        match default {
            Some(default) if serde_json::to_writer(&mut self.json, value).is_ok() && self.json == default.as_bytes() => Ok(()),
            _ => self.inner.serialize_field(name, value),
        }
    }

    fn end(self) -> Result<S::Ok, S::Error> {
        self.inner.end()
    }
}

macro_rules! refuse {
    ($result:ty: $($method:ident $(<$value:ident>)? ($($argument:ty),*))+) => {$(
        fn $method $(<$value: Serialize + ?Sized>)? (self, $(_: $argument),*) -> Result<$result, S::Error> {
            Err(Error::custom("expected a struct"))
        }
    )+};
}

impl<S: Serializer, D: Fn(usize) -> Option<&'static str>> Serializer for Filter<S, D> {
    type Ok = S::Ok;
    type Error = S::Error;
    type SerializeStruct = Filter<S::SerializeStruct, D>;
    type SerializeSeq = Impossible<S::Ok, S::Error>;
    type SerializeMap = Self::SerializeSeq;
    type SerializeTuple = Self::SerializeSeq;
    type SerializeTupleStruct = Self::SerializeSeq;
    type SerializeTupleVariant = Self::SerializeSeq;
    type SerializeStructVariant = Self::SerializeSeq;

    fn serialize_struct(self, name: &'static str, length: usize) -> Result<Self::SerializeStruct, S::Error> {
        Ok(Filter { inner: self.inner.serialize_struct(name, length)?, default: self.default, place: 0, json: Vec::with_capacity(256) })
    }

    refuse! { S::Ok:
        serialize_bool(bool) serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64) serialize_u8(u8) serialize_u16(u16)
        serialize_u32(u32) serialize_u64(u64) serialize_f32(f32) serialize_f64(f64) serialize_char(char) serialize_str(&str)
        serialize_bytes(&[u8]) serialize_none() serialize_some<T>(&T) serialize_unit() serialize_unit_struct(&str)
        serialize_unit_variant(&str, u32, &str) serialize_newtype_struct<T>(&str, &T) serialize_newtype_variant<T>(&str, u32, &str, &T)
    }
    refuse! { Self::SerializeSeq:
        serialize_seq(Option<usize>) serialize_map(Option<usize>) serialize_tuple(usize) serialize_tuple_struct(&str, usize)
        serialize_tuple_variant(&str, u32, &str, usize) serialize_struct_variant(&str, u32, &str, usize)
    }
}
