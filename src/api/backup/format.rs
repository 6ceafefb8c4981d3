//! The contents of the frames. The first one is the head, as JSON. Each other one is a `Part`, as postcard.

use std::io::Read;

use serde::{Deserialize, Serialize};

use chrono_flow_model::tables::{BATCH_ROWS_MAX, Batch, Cell, RUNS, TABLES};
use chrono_flow_model::{Only, UnixMs};

use super::frames::{BackupError, Chain, Frames, MAGIC};

/// Raise it if an older version would misread the file. New tables and columns don't need that.
const FORMAT: u64 = 1;
/// A table without rows. Release 3 saves a file that has it, but refuses to restore it. A higher format would stop its client, too.
const LIMITS_OF_TEAMS: Part = Part::Rows { table: "limits_of_teams", columns: Vec::new(), rows: Vec::new() };

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// The version of the server.
    pub version: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub git_commit: Option<String>,
    /// The backup has everything that was recorded up to this time.
    pub created_at: UnixMs,
    pub has_output: bool,
    /// The content of a file with the cluster secret.
    pub secret: Vec<u8>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unfinished: Vec<Unfinished>,
}

/// Work that only the ledger had. A restored server does not go on with it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Unfinished {
    /// `from` is the first time that had not had its turn.
    Backfill {
        job: String,
        from: UnixMs,
        until: UnixMs,
        only: Only,
        failed: u64,
    },
    Messages {
        target: String,
        count: u32,
    },
}

#[derive(Serialize, Deserialize)]
struct Versioned<T> {
    format: u64,
    head: T,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Part<'a> {
    Rows {
        table: &'a str,
        columns: Vec<&'a str>,
        rows: Vec<Vec<Cell>>,
    },
    End,
    /// The status of the response is sent by then, so the reason travels in the file.
    Failed(&'a str),
}

/// Returns the bytes of a file, piece by piece.
pub struct Writer(Chain);

impl Writer {
    pub fn begin(head: &Head) -> (Writer, Vec<u8>) {
        let mut chain = Chain::default();
        let first = chain.frame(serde_json::json!(Versioned { format: FORMAT, head }).to_string().as_bytes());
        (Writer(chain), [MAGIC, &first].concat())
    }

    /// A file names the keys of runs only if there are any, so that release 3 can restore the other files.
    pub fn rows(&mut self, Batch { table, mut rows }: Batch) -> Vec<u8> {
        let mut columns = Vec::from_iter(table.columns());
        let key = RUNS.at("key");
        if *table == RUNS && rows.iter().all(|row| row.get(key) == Some(&Cell::Null)) {
            columns.remove(key);
            rows.iter_mut().for_each(|row| drop(row.remove(key)));
        }
        self.part(&Part::Rows { table: table.name, columns, rows })
    }

    /// Marks a file with policies, or with tokens or targets of owners. Release 3 would restore them without their limits.
    pub fn limits_of_teams(&mut self) -> Vec<u8> {
        self.part(&LIMITS_OF_TEAMS)
    }

    pub fn end(mut self, failure: Option<&str>) -> Vec<u8> {
        self.part(&failure.map_or(Part::End, Part::Failed))
    }

    pub(super) fn part(&mut self, part: &Part) -> Vec<u8> {
        self.0.frame(&postcard::to_vec(part).expect("all lengths are known"))
    }
}

pub struct Reader<R> {
    pub head: Head,
    frames: Frames<R>,
}

impl<R: Read> Reader<R> {
    pub fn open(source: R) -> Result<Reader<R>, BackupError> {
        let mut frames = Frames::open(source)?;
        let Versioned { format, head } = serde_json::from_slice(&frames.next()?).map_err(|_| frames.damaged())?;
        if format != FORMAT {
            return Err(BackupError::Newer(format!("the format {format}")));
        }
        Ok(Reader { head: serde_json::from_value(head).map_err(|_| frames.damaged())?, frames })
    }

    /// The number of bytes read.
    pub fn position(&self) -> u64 {
        self.frames.position
    }

    /// The next rows, with the columns of this version. None if the file has ended, and is whole. After `Newer`, the caller can go on.
    #[allow(clippy::should_implement_trait, reason = "it can fail")]
    pub fn next(&mut self) -> Result<Option<Batch>, BackupError> {
        let mut content = self.frames.next()?;
        if postcard::to_vec(&LIMITS_OF_TEAMS).is_ok_and(|mark| mark == content) {
            content = self.frames.next()?;
        }
        match postcard::take_from_bytes(&content) {
            Ok((Part::Rows { table, columns, rows }, [])) => self.batch(table, &columns, rows).map(Some),
            Ok((Part::End, [])) => self.frames.end().map(|()| None),
            Ok((Part::Failed(why), [])) => Err(BackupError::Unfinished(why.to_owned())),
            _ => Err(self.frames.damaged()),
        }
    }

    fn batch(&self, name: &str, columns: &[&str], mut rows: Vec<Vec<Cell>>) -> Result<Batch, BackupError> {
        let table = TABLES.iter().find(|table| table.name == name).ok_or_else(|| BackupError::Newer(format!("the table `{name}`")))?;
        if let Some(unknown) = columns.iter().find(|column| !table.columns().any(|known| known == **column)) {
            return Err(BackupError::Newer(format!("the column `{name}.{unknown}`")));
        }
        let places: Vec<Option<usize>> = table.columns().map(|known| columns.iter().position(|column| *column == known)).collect();
        let has_twins = places.iter().flatten().count() < columns.len();
        if has_twins || rows.len() > BATCH_ROWS_MAX || rows.iter().any(|row| row.len() != columns.len()) {
            return Err(self.frames.damaged());
        }
        for row in &mut rows {
            *row = places.iter().map(|place| place.map_or(Cell::Null, |at| std::mem::replace(&mut row[at], Cell::Null))).collect();
        }
        Ok(Batch { table, rows })
    }
}
