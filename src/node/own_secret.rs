//! The cluster secret of a server without `--role`. The server makes it at its first start, and keeps it in its data directory.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use rustix::rand::{GetRandomFlags, getrandom};

use crate::os::privacy;

pub const FILE: &str = "cluster-secret";

/// Returns the file with the secret. Creates it if it is missing.
pub fn ensure(data_dir: &Path) -> Result<PathBuf> {
    let (path, new) = (data_dir.join(FILE), data_dir.join(FILE).with_extension("new"));
    let create = || -> io::Result<()> {
        let mut random = [0; 32];
        // Up to 256 bytes are never a partial read (getrandom(2)).
        getrandom(&mut random, GetRandomFlags::empty())?;
        let mut file = privacy::open_file(&new)?;
        file.set_len(0)?;
        writeln!(file, "{}", hex::encode(random))?;
        file.sync_all()?;
        fs::rename(&new, &path)?;
        File::open(data_dir)?.sync_all()
    };
    if !path.try_exists().with_context(|| format!("can't read {}", path.display()))? {
        create().with_context(|| format!("can't create {}", path.display()))?;
    }
    Ok(path)
}
