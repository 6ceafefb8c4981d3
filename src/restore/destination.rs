//! The place that a restore fills.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};

use crate::node::setup::{block_on, take_data_dir};
use chrono_flow_api::backup::{SECRET_FILE, UNFINISHED_FILE};
use chrono_flow_platform::os::new_file::NewFile;
use chrono_flow_platform::os::privacy;
use chrono_flow_rpc::auth::secret::ClusterSecret;
use chrono_flow_store::postgres::PostgresConfig;
use chrono_flow_store::postgres::transfer::PostgresLoad;
use chrono_flow_store::sqlite::transfer::SqliteLoad;
use chrono_flow_store::transfer::Load;

/// A directory counts as empty if all its names begin with one of these. A new volume, our systemd unit or an interrupted restore has them.
const NOT_DATA: [&str; 5] = ["lost+found", "home", "LOCK", SECRET_FILE, UNFINISHED_FILE];

pub enum Destination {
    DataDir(PathBuf),
    Database { settings: PostgresConfig, secret_file: PathBuf },
}

impl Destination {
    /// Refuses a place that has data or another secret. Changes nothing. Returns its name for people.
    pub fn check(&self, secret: &ClusterSecret) -> Result<String> {
        let place = match self {
            Destination::DataDir(dir) => require_empty(dir).map(|()| dir.display().to_string())?,
            Destination::Database { settings, .. } => block_on(async { Ok(PostgresLoad::check(settings).await?) })?,
        };
        self.has_secret(secret).map(|_| place)
    }

    /// Takes the place, and writes the secret, whose file has this content. A data directory stays locked while the result lives.
    pub(super) async fn begin(&self, secret: &ClusterSecret, content: &[u8]) -> Result<(Box<dyn Load>, Option<File>)> {
        let taken: (Box<dyn Load>, _) = match self {
            Destination::DataDir(dir) => {
                let lock = take_data_dir(dir)?;
                require_empty(dir)?;
                // It is emptied, not removed, because it keeps a server from starting here. SQLite discards the WAL of an empty file.
                let unfinished = dir.join(UNFINISHED_FILE);
                let emptied = privacy::open_file(&unfinished).and_then(|file| file.set_len(0));
                emptied.with_context(|| format!("can't write {}", unfinished.display()))?;
                (Box::new(SqliteLoad::begin(unfinished, dir.join("chrono-flow.sqlite"))?), Some(lock))
            }
            Destination::Database { settings, .. } => (Box::new(PostgresLoad::begin(settings).await?), None),
        };
        if !self.has_secret(secret)? {
            let path = self.secret_file();
            NewFile::write(&path, content).with_context(|| format!("can't write the cluster secret to {}", path.display()))?;
        }
        Ok(taken)
    }

    fn secret_file(&self) -> PathBuf {
        match self {
            Destination::DataDir(dir) => dir.join(SECRET_FILE),
            Destination::Database { secret_file, .. } => secret_file.clone(),
        }
    }

    /// False if the file is missing.
    fn has_secret(&self, needed: &ClusterSecret) -> Result<bool> {
        let path = self.secret_file();
        if path.symlink_metadata().is_err_and(|error| error.kind() == ErrorKind::NotFound) {
            return Ok(false);
        }
        let found = ClusterSecret::read(&path)?;
        let oddity = found.oddity().map(|oddity| format!(" It {oddity}, and every byte counts.")).unwrap_or_default();
        ensure!(
            needed.old().into_iter().chain([needed.bytes()]).all(|one| found.bytes() == one || found.old() == Some(one)),
            "{} has another cluster secret than the backup, whose settings and workers need their own.{oddity} Move the file away, \
             and the restore writes the right one",
            path.display()
        );
        Ok(true)
    }
}

fn require_empty(dir: &Path) -> Result<()> {
    let names = match fs::read_dir(dir).and_then(|entries| entries.map(|entry| Ok(entry?.file_name())).collect()) {
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        names => names.with_context(|| format!("can't read the data directory {}", dir.display()))?,
    };
    match names.iter().map(|name| name.to_string_lossy()).filter(|name| !NOT_DATA.iter().any(|known| name.starts_with(known))).min() {
        Some(name) => bail!(
            "the data directory {} is not empty: it has `{name}`. A restore never overwrites data. Move it away, or use another --data-dir",
            dir.display()
        ),
        None => Ok(()),
    }
}
