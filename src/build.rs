//! The build script: tells the program its profile, and the commit of its sources. A wrong commit misleads, so in doubt there is none.

use std::env;
use std::io::{self, Write};
use std::path::Path;
use std::process::Command;

const VARIABLE: &str = "CHRONO_FLOW_COMMIT";
/// `git archive` puts the commit here: see .gitattributes.
const OF_ARCHIVE: &str = "$Format:%H$";
/// The program is made of these.
const SOURCES: [&str; 5] = ["Cargo.toml", "Cargo.lock", "src", "sql", "packaging/systemd"];

fn main() -> io::Result<()> {
    let mut cargo = io::stdout();
    writeln!(cargo, "cargo::rerun-if-env-changed={VARIABLE}")?;
    let profile = env::var("PROFILE").unwrap_or_default();
    writeln!(cargo, "cargo::rustc-env=BUILT_WITH_PROFILE={profile}")?;
    let commit = match env::var(VARIABLE).ok().filter(|given| !given.is_empty()) {
        Some(given) if is_hash(&given) => given,
        Some(given) => return writeln!(cargo, "cargo::error={VARIABLE} is {given:?}; allowed: 7 or more hexadecimal digits of a commit"),
        // Otherwise each commit would rebuild all tests.
        None if profile == "debug" => String::new(),
        // Without this check, git would find a repository further up.
        None if !Path::new(".git").exists() => Some(OF_ARCHIVE).filter(|text| is_hash(text)).unwrap_or_default().to_owned(),
        // Somebody has imported the archive into another repository, and may have changed it there.
        None if is_hash(OF_ARCHIVE) => String::new(),
        None => of_checkout(&mut cargo)?.unwrap_or_default(),
    };
    writeln!(cargo, "cargo::rustc-env=BUILT_FROM_COMMIT={commit}")
}

fn is_hash(text: &str) -> bool {
    text.len() >= 7 && text.bytes().all(|digit| digit.is_ascii_hexdigit())
}

/// None if the sources differ from the commit.
fn of_checkout(cargo: &mut impl Write) -> io::Result<Option<String>> {
    let of_git = ["HEAD", "refs/heads", "reftable"].map(|name| git(&["rev-parse", "--git-path", name]).unwrap_or_default());
    // Cargo takes a missing file for a changed one.
    for path in of_git.iter().map(String::as_str).chain(SOURCES).filter(|path| Path::new(path).exists()) {
        writeln!(cargo, "cargo::rerun-if-changed={path}")?;
    }
    let changes = git(&[&["--no-optional-locks", "status", "--porcelain", "--untracked-files=no", "--"][..], &SOURCES].concat());
    Ok(git(&["rev-parse", "HEAD"]).filter(|_| changes.as_deref() == Some("")))
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}
