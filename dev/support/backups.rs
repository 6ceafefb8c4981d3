//! Runs `backup`, `restore` and other commands in a folder, and opens the database of a server.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::wait::PATIENCE;

/// Never replace this file. It stands for the backups that users have.
pub const FORMAT_1: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/format-1.backup");

pub struct Admin {
    dir: PathBuf,
    server: String,
}

impl Admin {
    pub fn new(dir: impl AsRef<Path>, server: &str) -> Admin {
        Admin { dir: dir.as_ref().to_owned(), server: server.to_owned() }
    }

    /// The program with the arguments in `line`, after the shell has run `before`.
    pub fn command(&self, before: &str, line: &str) -> Command {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", &format!("{before}\nexec \"$0\" {line}")]).arg(crate::program()).current_dir(&self.dir);
        command.env_clear().env("CHRONO_FLOW_SERVER", &self.server).stdin(Stdio::null()).stdout(Stdio::piped());
        command
    }

    #[track_caller]
    pub fn ok(&self, line: &str) -> String {
        let output = self.command("", line).output().unwrap();
        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    #[track_caller]
    pub fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.ok(&format!("{line} -o json"))).unwrap()
    }

    #[track_caller]
    pub fn fails(&self, line: &str, cause: &str) {
        let output = self.command("", line).output().unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(matches!(output.status.code(), Some(1 | 2)) && said.contains(cause), "{line}: {}: {said}", output.status);
    }
}

pub fn database(data_dir: &Path) -> rusqlite::Connection {
    let connection = rusqlite::Connection::open(data_dir.join("chrono-flow.sqlite")).unwrap();
    connection.busy_timeout(PATIENCE).unwrap();
    connection
}

pub fn count(data_dir: &Path, rows: &str) -> i64 {
    database(data_dir).query_row(&format!("SELECT count(*) FROM {rows}"), [], |row| row.get(0)).unwrap()
}

/// The names of the files below a directory that contain this text, one on each line.
pub fn files_with(dir: &Path, text: &str) -> String {
    String::from_utf8(Command::new("grep").args(["-rlF", text]).arg(dir).output().unwrap().stdout).unwrap()
}
