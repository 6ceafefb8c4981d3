//! A backup that was read to its end, and its restore.

use std::io::Read;

use anyhow::{Context, Result, ensure};
use uuid::Uuid;

use crate::node::setup::block_on;
use chrono_flow_api::backup::{Contents, Head, Reader};
use chrono_flow_rpc::auth::secret::ClusterSecret;
use chrono_flow_store::SettingRow;
use chrono_flow_store::credentials::{self, Credentials};
use chrono_flow_store::seal::Keys;
use chrono_flow_store::transfer::{Batch, Cell, JOBS, RESTORED, RUNS, SETTINGS};

use super::destination::Destination;
use super::pauses::Pauses;

const OUTPUT_LEFT_OUT: &str = "it was restored from a backup without output";

#[derive(Clone, Copy)]
pub struct Options {
    pub has_credentials: bool,
    pub is_on_hold: bool,
}

pub struct Verified {
    pub head: Head,
    pub contents: Contents,
    pub secret: ClusterSecret,
    pub credentials: Credentials,
    /// The settings whose seal is not valid. The server leaves them out.
    pub unopened: Vec<String>,
    pub(super) pauses: Pauses,
    /// They are sealed as a set. They fit into memory, because the ledger has them too.
    settings: Vec<SettingRow>,
}

impl Verified {
    pub fn read(source: impl Read, progress: impl Fn(&Contents)) -> Result<Verified> {
        let (mut reader, mut contents, mut settings) = (Reader::open(source)?, Contents::default(), Vec::new());
        let mut pauses = Pauses::default();
        while let Some(batch) = reader.next()? {
            contents.add(&batch);
            progress(&contents);
            if *batch.table == SETTINGS {
                settings.extend(batch.rows.iter().map(|row| setting(row)));
            } else if *batch.table == JOBS {
                pauses.add_jobs(&batch.rows);
            }
        }
        let secret = ClusterSecret::from_file_bytes(&reader.head.secret, "the backup")?;
        let opened = Keys::new(secret.bytes(), secret.old()).open(&settings);
        pauses.add_settings(&opened, reader.head.created_at);
        Ok(Verified {
            head: reader.head,
            contents,
            secret,
            credentials: credentials::list(&opened),
            unopened: opened.left_out,
            pauses,
            settings,
        })
    }

    /// Reads the same backup again, and writes it into a destination that was checked.
    pub fn restore(&self, source: impl Read, destination: &Destination, options: Options, progress: impl Fn(&Contents)) -> Result<()> {
        let (mut reader, mut contents) = (Reader::open(source)?, Contents::default());
        ensure!(reader.head == self.head, "the file has changed since it was checked");
        block_on(async {
            let (mut load, _lock) = destination.begin(&self.secret, &self.head.secret).await?;
            while let Some(mut batch) = reader.next()? {
                contents.add(&batch);
                let table = batch.table;
                match *table {
                    SETTINGS => continue,
                    RUNS if !self.head.has_output => explain_missing_output(&mut batch.rows),
                    _ => {}
                }
                load.add(batch).await.with_context(|| format!("can't write the table `{}`", table.name))?;
                progress(&contents);
            }
            load.add(self.settings(options.has_credentials)).await?;
            let restored = [self.head.created_at.0, options.is_on_hold.into()].map(Cell::Integer);
            load.add(Batch { table: &RESTORED, rows: vec![restored.into()] }).await?;
            Ok(load.commit().await?)
        })
    }

    fn settings(&self, has_credentials: bool) -> Batch {
        let mut rows = self.settings.clone();
        if !has_credentials {
            rows = credentials::without(&Keys::new(self.secret.bytes(), self.secret.old()), rows, Uuid::new_v4());
        }
        let cells = |SettingRow { id, kind, name, sealed }| vec![Cell::Text(id), Cell::Text(kind), Cell::Text(name), Cell::Bytes(sealed)];
        Batch { table: &SETTINGS, rows: rows.into_iter().map(cells).collect() }
    }
}

fn setting(row: &[Cell]) -> SettingRow {
    let bytes = |column| row[SETTINGS.at(column)].bytes();
    let text = |column| String::from_utf8_lossy(bytes(column)).into_owned();
    SettingRow { id: text("id"), kind: text("kind"), name: text("name"), sealed: bytes("sealed").to_vec() }
}

/// Otherwise these runs would seem to have printed nothing.
fn explain_missing_output(runs: &mut [Vec<Cell>]) {
    let (bytes, missing) = (RUNS.at("output_bytes"), RUNS.at("output_missing"));
    for run in runs.iter_mut().filter(|run| run[bytes].integer() > Some(0) && run[missing] == Cell::Null) {
        run[missing] = Cell::Text(OUTPUT_LEFT_OUT.into());
    }
}
