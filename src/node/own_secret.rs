//! The cluster secret of a server without `--role`. The server makes it at its first start, unless a restore has brought one.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use rustix::rand::{GetRandomFlags, getrandom};

use chrono_flow_api::backup::{SECRET_FILE, UNFINISHED_FILE};
use chrono_flow_platform::os::new_file::NewFile;

/// Returns the file with the secret. Creates it if it is missing.
pub fn ensure(data_dir: &Path) -> Result<PathBuf> {
    ensure!(
        !data_dir.join(UNFINISHED_FILE).exists(),
        "a restore into {} was interrupted. Run `chrono-flow restore` again, or empty the directory",
        data_dir.display()
    );
    let path = data_dir.join(SECRET_FILE);
    if !path.try_exists().with_context(|| format!("can't read {}", path.display()))? {
        create(&path)?;
    }
    Ok(path)
}

/// Writes a random secret into a file, and returns it.
pub fn create(path: &Path) -> Result<String> {
    let mut random = [0; 32];
    // Up to 256 bytes are never a partial read (getrandom(2)).
    getrandom(&mut random, GetRandomFlags::empty()).context("can't get random bytes")?;
    let secret = hex::encode(random);
    NewFile::write(path, format!("{secret}\n").as_bytes()).with_context(|| format!("can't create {}", path.display()))?;
    Ok(secret)
}
