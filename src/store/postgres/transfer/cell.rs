//! Converts between the types of PostgreSQL and the cells of a backup.

use std::collections::BTreeMap;
use std::error::Error;

use bytes::BytesMut;
use serde_json::json;
use tokio_postgres::types::{FromSql, IsNull, ToSql, Type, to_sql_checked};

use crate::postgres::connection::text::{escape, unescape};
use crate::transfer::{Cell, SqlCell};

type Converted<T> = std::result::Result<T, Box<dyn Error + Sync + Send>>;

/// The only array is that of labels, which has `["name"]` and `["name","value"]` for each. A cell has them as a JSON object.
impl FromSql<'_> for SqlCell {
    fn from_sql(kind: &Type, raw: &[u8]) -> Converted<SqlCell> {
        Ok(SqlCell(match *kind {
            Type::BOOL => Cell::Integer(bool::from_sql(kind, raw)?.into()),
            Type::INT4 => Cell::Integer(i32::from_sql(kind, raw)?.into()),
            Type::INT8 => Cell::Integer(i64::from_sql(kind, raw)?),
            Type::UUID | Type::BYTEA => Cell::Bytes(raw.to_vec()),
            Type::TEXT | Type::JSON => Cell::Text(unescape(String::from_sql(kind, raw)?)),
            Type::TEXT_ARRAY => {
                let pairs = Vec::<&str>::from_sql(kind, raw)?.into_iter().flat_map(serde_json::from_str::<(String, String)>);
                Cell::Text(serde_json::Value::from_iter(pairs).to_string())
            }
            _ => return Err(format!("a backup can't carry the type {kind}").into()),
        }))
    }

    fn from_sql_null(_: &Type) -> Converted<SqlCell> {
        Ok(SqlCell(Cell::Null))
    }

    fn accepts(_: &Type) -> bool {
        true
    }
}

impl ToSql for SqlCell {
    fn to_sql(&self, kind: &Type, out: &mut BytesMut) -> Converted<IsNull> {
        match (&self.0, kind) {
            (Cell::Null, _) => Ok(IsNull::Yes),
            (Cell::Integer(number), &Type::BOOL) => (*number != 0).to_sql(kind, out),
            (Cell::Integer(number), &Type::INT4) => i32::try_from(*number)?.to_sql(kind, out),
            (Cell::Integer(number), &Type::INT8) => number.to_sql(kind, out),
            (Cell::Bytes(bytes), &Type::UUID | &Type::BYTEA) => bytes.to_sql(kind, out),
            (Cell::Text(text), &Type::TEXT | &Type::JSON) => escape(text).to_sql(kind, out),
            (Cell::Text(text), &Type::TEXT_ARRAY) => {
                let labels: BTreeMap<String, String> = serde_json::from_str(text)?;
                let both = labels.iter().flat_map(|(name, value)| [json!([name]).to_string(), json!([name, value]).to_string()]);
                both.collect::<Vec<_>>().to_sql(kind, out)
            }
            _ => Err(format!("the value does not fit the type {kind}").into()),
        }
    }

    fn accepts(_: &Type) -> bool {
        true
    }

    to_sql_checked!();
}
