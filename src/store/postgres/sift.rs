//! Writes rows even if some of them are invalid (PROTOCOL F4).

use std::future::Future;

use tokio_postgres::Client;

use crate::aside::{self, Aside};

use super::connection::error::{Fault, Outcome};
use super::connection::statement::execute;
use super::connection::text::escape;
use super::sql::sql;

/// The written rows in groups, and the rows that can't be written with the reasons.
pub(super) struct Sifted<'r, R, T> {
    pub(super) written: Vec<T>,
    pub(super) aside: Vec<(&'r R, String)>,
}

/// Writes all rows at once if possible. Otherwise divides them in halves until the invalid rows are found, and leaves those out.
pub(super) async fn sift<'r, R, T, F>(client: &Client, rows: &'r [R], write: impl Fn(&'r [R]) -> F) -> Outcome<Sifted<'r, R, T>>
where
    F: Future<Output = Outcome<T>>,
{
    let mut sifted = Sifted { written: Vec::new(), aside: Vec::new() };
    let mut parts = vec![rows];
    while let Some(part) = parts.pop() {
        if part.is_empty() {
            continue;
        }
        match undo_if_refused(client, write(part)).await {
            Ok(written) => sifted.written.push(written),
            Err(Fault::Row(error)) => match part {
                [row] => sifted.aside.push((row, error)),
                _ => {
                    let (front, back) = part.split_at(part.len() / 2);
                    parts.extend([back, front]);
                }
            },
            Err(other) => return Err(other),
        }
    }
    Ok(sifted)
}

/// Runs a write so that the transaction can go on after `Fault::Row`.
pub(super) async fn undo_if_refused<T>(client: &Client, write: impl Future<Output = Outcome<T>>) -> Outcome<T> {
    // Sends both together. The commit releases the savepoints.
    let (saved, written) = futures::join!(client.batch_execute("SAVEPOINT part"), write);
    saved?;
    if let Err(Fault::Row(_)) = written {
        client.batch_execute("ROLLBACK TO SAVEPOINT part; RELEASE SAVEPOINT part").await?;
    }
    written
}

/// Stores a row that was set aside, and deletes the oldest ones beyond the limit.
pub(super) async fn set_aside(client: &Client, aside: &Aside) -> Outcome<()> {
    execute(client, sql!("set_aside_put"), &[&aside.what, &escape(&aside.error), &aside.content]).await?;
    execute(client, sql!("set_aside_trim"), &[&i64::from(aside::ROWS_MAX)]).await.map(drop)
}
