//! The fields of a job in responses.
//!
//! The client of release 2 exports unknown fields, and then refuses its own file. So later fields appear only if the job uses them.

use serde::ser::{Error, Impossible, Serialize, SerializeStruct, Serializer};

use crate::model::JobSpec;
use crate::model::jobs::spec_text::default_above;

/// The level of release 2.
const ALWAYS_SHOWN_LEVEL_MAX: u32 = 3;

pub struct ShownSpec<'a>(pub &'a JobSpec);

impl Serialize for ShownSpec<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.serialize(Filter(serializer))
    }
}

/// Drops fields while they are written, so a list needs no copy of each job.
struct Filter<S>(S);

impl<S: SerializeStruct> SerializeStruct for Filter<S> {
    type Ok = S::Ok;
    type Error = S::Error;

    fn serialize_field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Result<(), S::Error> {
        match default_above(ALWAYS_SHOWN_LEVEL_MAX, name) {
            Some(default) if serde_json::to_value(value).is_ok_and(|value| value == *default) => Ok(()),
            _ => self.0.serialize_field(name, value),
        }
    }

    fn end(self) -> Result<S::Ok, S::Error> {
        self.0.end()
    }
}

macro_rules! refuse {
    ($result:ty: $($method:ident $(<$value:ident>)? ($($argument:ty),*))+) => {$(
        fn $method $(<$value: Serialize + ?Sized>)? (self, $(_: $argument),*) -> Result<$result, S::Error> {
            Err(Error::custom("expected a struct"))
        }
    )+};
}

impl<S: Serializer> Serializer for Filter<S> {
    type Ok = S::Ok;
    type Error = S::Error;
    type SerializeStruct = Filter<S::SerializeStruct>;
    type SerializeSeq = Impossible<S::Ok, S::Error>;
    type SerializeMap = Self::SerializeSeq;
    type SerializeTuple = Self::SerializeSeq;
    type SerializeTupleStruct = Self::SerializeSeq;
    type SerializeTupleVariant = Self::SerializeSeq;
    type SerializeStructVariant = Self::SerializeSeq;

    fn serialize_struct(self, name: &'static str, length: usize) -> Result<Self::SerializeStruct, S::Error> {
        self.0.serialize_struct(name, length).map(Filter)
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
