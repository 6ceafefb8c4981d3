//! Statements that leave nothing on their connection: they have no name, and each parameter has its type. So the next statement can use
//! another connection, as with a pooler (PgBouncer in transaction mode).

use std::borrow::Cow;

use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Row};
use uuid::Uuid;

use super::error::Outcome;
use crate::StoreError;

/// A value with its SQL type.
pub trait Value: ToSql {
    fn sql_type(&self) -> Type;
}

/// The SQL type of a Rust type, and of an array of it.
trait Typed {
    const ONE: Type;
    const ARRAY: Type;
}

macro_rules! typed {
    ($($rust:ty => $one:ident, $array:ident;)*) => {
        $(impl Typed for $rust {
            const ONE: Type = Type::$one;
            const ARRAY: Type = Type::$array;
        })*
    };
}
typed! {
    bool => BOOL, BOOL_ARRAY;
    i32 => INT4, INT4_ARRAY;
    i64 => INT8, INT8_ARRAY;
    Uuid => UUID, UUID_ARRAY;
    &str => TEXT, TEXT_ARRAY;
    String => TEXT, TEXT_ARRAY;
    Cow<'_, str> => TEXT, TEXT_ARRAY;
    &[u8] => BYTEA, BYTEA_ARRAY;
}

impl<T: Typed> Typed for Option<T> {
    const ONE: Type = T::ONE;
    const ARRAY: Type = T::ARRAY;
}

impl<T: Typed> Typed for Vec<T> {
    const ONE: Type = T::ARRAY;
    const ARRAY: Type = T::ARRAY; // In PostgreSQL, an array of arrays has the same type as an array.
}

impl<T: ToSql + Typed> Value for T {
    fn sql_type(&self) -> Type {
        T::ONE
    }
}

pub(crate) type Values<'a> = &'a [&'a (dyn Value + Sync)];

fn typed(values: Values<'_>) -> Vec<(&(dyn ToSql + Sync), Type)> {
    values.iter().map(|value| (*value as &(dyn ToSql + Sync), value.sql_type())).collect()
}

pub async fn query(client: &Client, text: &str, values: Values<'_>) -> Outcome<Vec<Row>> {
    Ok(client.query_typed(text, &typed(values)).await?)
}

pub async fn one(client: &Client, text: &str, values: Values<'_>) -> Outcome<Row> {
    let rows = query(client, text, values).await?;
    rows.into_iter().next().ok_or_else(|| StoreError::Internal("a required row is missing".into()).into())
}

/// Runs a statement. Returns the number of written rows.
pub(crate) async fn execute(client: &Client, text: &str, values: Values<'_>) -> Outcome<u64> {
    Ok(client.execute_typed(text, &typed(values)).await?)
}
