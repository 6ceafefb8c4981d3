//! Finds the queries in `sql/postgres/queries`.

/// The text of a query, by the name of its file.
macro_rules! sql {
    ($name:literal) => {
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../sql/postgres/queries/", $name, ".sql"))
    };
}
pub(super) use sql;
