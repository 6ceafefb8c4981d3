//! Reads secrets from files (`--secrets-dir`). Jobs name them in their environment, and targets of notifications use them, too. A secret is
//! read just before it is used, so a change counts from then on. Only the guardian and the command see the secrets of jobs.
//!
//! A job can use the secrets of its folder and of the folders above: `billing/eu/nightly` tries `billing/eu/NAME`, `billing/NAME` and
//! `NAME`. The names come from the authors of jobs, so they are checked. Links are allowed, because only the owner of the worker can create
//! them. Kubernetes uses them. The stored secrets that came with a run take part in the same search.

use std::fs::OpenOptions;
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use chrono_flow_model::EnvValue;
use chrono_flow_model::input::encoding;
use chrono_flow_model::limits::ENV_BYTES_MAX;
use chrono_flow_model::secrets::{Handed, HandedSecret, SOURCES_MAX, SecretFiles, SecretSource, SourceKind, places};
use chrono_flow_model::text::shell::operand;

use super::files;

/// The timeout for reading, because the file system may not respond.
const READ_WAIT: Duration = Duration::from_secs(5);
/// Maximum number of files and folders that a worker lists for its controllers.
const LISTED_MAX: usize = 500;

/// An environment with its secrets.
#[derive(Debug, PartialEq, Eq)]
pub struct Filled {
    pub env: Vec<(String, String)>,
    /// The texts to mask in the output.
    pub secrets: Vec<String>,
}

/// Reads the secrets that an environment names. The error names a missing secret.
pub async fn fill_in(dir: Option<PathBuf>, job_name: String, env: Vec<(String, EnvValue)>) -> Result<Filled, String> {
    fill_in_with(dir, Handed::default(), job_name, env).await.map(|(filled, _)| filled)
}

/// Like [`fill_in`], with the stored secrets of a run. Also returns where each secret was found.
pub async fn fill_in_with(
    dir: Option<PathBuf>,
    handed: Handed,
    job_name: String,
    env: Vec<(String, EnvValue)>,
) -> Result<(Filled, Vec<SecretSource>), String> {
    let reads_files = dir.is_some() && env.iter().any(|(_, value)| value.is_secret());
    let fill = move || fill_in_now(dir.as_deref(), &handed, &job_name, env);
    if reads_files { in_time(fill).await } else { fill() }
}

/// Reads the secret at exactly this path. Only admins may choose one with a folder.
pub async fn read_one(dir: Option<PathBuf>, secret: String) -> Result<String, String> {
    let dir = dir.ok_or_else(|| format!("it needs the secret `{secret}`, but this controller has no --secrets-dir"))?;
    let missing = format!("the secret `{secret}` is missing. Create a file with this name in --secrets-dir of every controller");
    read_file(Some(dir), secret).await?.ok_or(missing)
}

/// Like [`read_one`]. None if there is no such file.
pub async fn read_file(dir: Option<PathBuf>, secret: String) -> Result<Option<String>, String> {
    let Some(dir) = dir.filter(|_| is_plain(&secret)) else { return Ok(None) };
    in_time(move || {
        read(&dir.join(&secret)).map_err(|error| format!("can't read the secret `{secret}`: `{secret}` in --secrets-dir: {error}"))
    })
    .await
}

/// The files that jobs can name. None if they can't be listed, or if there are too many. Blocks.
pub fn list(dir: &Path) -> Option<SecretFiles> {
    let mut files = SecretFiles::default();
    let mut folders = vec![PathBuf::new()];
    // The limit also ends a circle of links.
    let mut room = LISTED_MAX;
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(dir.join(&folder)).ok()? {
            room = room.checked_sub(1)?;
            let path = folder.join(entry.ok()?.file_name());
            match path.to_str().filter(|path| is_plain(path)) {
                Some(_) if dir.join(&path).is_dir() => folders.push(path),
                Some(path) => files.add(path),
                None => {}
            }
        }
    }
    Some(files)
}

async fn in_time<T: Send + 'static>(read: impl FnOnce() -> Result<T, String> + Send + 'static) -> Result<T, String> {
    match tokio::time::timeout(READ_WAIT, tokio::task::spawn_blocking(read)).await {
        Ok(read) => read.map_err(|error| format!("can't read its secrets: {error}"))?,
        Err(_) => Err(format!("can't read its secrets: --secrets-dir has not responded for {} s", READ_WAIT.as_secs())),
    }
}

fn fill_in_now(
    dir: Option<&Path>,
    handed: &Handed,
    job_name: &str,
    env: Vec<(String, EnvValue)>,
) -> Result<(Filled, Vec<SecretSource>), String> {
    let mut filled = Filled { env: Vec::with_capacity(env.len()), secrets: Vec::new() };
    let mut sources = Vec::new();
    for (name, value) in env {
        let value = match value {
            EnvValue::Text(text) => text,
            EnvValue::Secret(secret) => {
                let (text, source) = find(dir, handed, job_name, &secret)?.ok_or_else(|| missing(dir, job_name, &secret))?;
                filled.secrets.push(text.clone());
                if sources.len() < SOURCES_MAX && !sources.contains(&source) {
                    sources.push(source);
                }
                text
            }
        };
        filled.env.push((name, value));
    }
    Ok((filled, sources))
}

fn missing(dir: Option<&Path>, job_name: &str, secret: &str) -> String {
    let no_file = if dir.is_some() {
        "--secrets-dir of this worker has no such file for the folder of the job"
    } else {
        "this worker has no --secrets-dir"
    };
    let path = operand(&places(job_name, secret).next().unwrap_or_default());
    format!("the secret `{secret}` is missing: no such secret is stored, and {no_file}. To store it: chrono-flow secret set {path}")
}

/// A name that begins with a dot is hidden, or leads to the parent folder.
fn is_plain(path: &str) -> bool {
    path.split('/').all(|part| !part.is_empty() && !part.starts_with('.') && !part.contains('\0'))
}

/// The nearest secret with this name. In one folder, the file comes first.
fn find(dir: Option<&Path>, handed: &Handed, job_name: &str, secret: &str) -> Result<Option<(String, SecretSource)>, String> {
    for path in places(job_name, secret) {
        if let Some(dir) = dir.filter(|_| is_plain(&path) && !secret.contains('/')) {
            let unreadable = |error| format!("can't read the secret `{secret}`: `{path}` in --secrets-dir: {error}");
            if let Some(text) = read(&dir.join(&path)).map_err(unreadable)? {
                return Ok(Some((text, SecretSource { path, source: SourceKind::File, changed_at: None })));
            }
        }
        match handed.0.get(&path).cloned() {
            Some(HandedSecret::Value { text, changed_at }) => {
                return Ok(Some((text, SecretSource { path, source: SourceKind::Stored, changed_at: Some(changed_at) })));
            }
            Some(HandedSecret::Withheld(why)) => return Err(why),
            None => {}
        }
    }
    Ok(None)
}

/// The content of a file without a BOM and its last line ends. None if there is no such file.
fn read(path: &Path) -> io::Result<Option<String>> {
    // With these flags, opening a pipe or a device neither waits nor has an effect.
    let file = match OpenOptions::new().read(true).custom_flags(libc::O_NONBLOCK | libc::O_NOCTTY).open(path) {
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => return Ok(None),
        opened => opened?,
    };
    let is = file.metadata()?;
    if is.is_dir() {
        return Ok(None); // This is a folder with the same name.
    }
    if !is.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    encoding::value(&files::bytes_from(file, ENV_BYTES_MAX)?).map(Some).map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fill(dir: &Path, job: &str, secret: &str) -> Result<Filled, String> {
        fill_in_now(
            Some(dir),
            &Handed::default(),
            job,
            vec![("A".into(), EnvValue::Text("1".into())), ("B".into(), EnvValue::Secret(secret.into()))],
        )
        .map(|(filled, _)| filled)
    }

    #[test]
    fn the_secret_of_the_nearest_folder_is_used() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(dir.path().join("billing/eu")).unwrap();
        for (path, text) in [("db", "top"), ("billing/db", "billing\n"), ("billing/eu/key", "a\nb\r\n")] {
            std::fs::write(dir.path().join(path), text).unwrap();
        }
        let of = |job: &str, secret: &str| fill(dir.path(), job, secret).map(|filled| filled.env[1].1.clone());
        assert_eq!(of("billing/eu/x", "db").unwrap(), "billing");
        assert_eq!((of("other/x", "db").unwrap(), of("x", "db").unwrap()), ("top".into(), "top".into()));
        assert_eq!(of("billing/eu/x", "key").unwrap(), "a\nb");
        assert!(of("billing/x", "key").unwrap_err().contains("the secret `key` is missing"));
        assert!(of("x", "billing").unwrap_err().contains("is missing"), "a folder is no secret");
        assert!(
            fill_in_now(None, &Handed::default(), "x", vec![("A".into(), EnvValue::Secret("db".into()))])
                .unwrap_err()
                .contains("no --secrets-dir")
        );
    }

    #[test]
    fn a_name_cannot_escape_the_directory_and_only_short_text_files_are_read() {
        let dir = tempfile::tempdir().unwrap();
        let secrets = dir.path().join("secrets");
        std::fs::create_dir_all(secrets.join("a")).unwrap();
        std::fs::write(dir.path().join("outside"), "outside").unwrap();
        std::fs::write(secrets.join(".hidden"), "hidden").unwrap();
        for (job, secret) in
            [("a/x", "../outside"), ("../x", "outside"), ("a/../../x", "outside"), ("x", ".hidden"), ("x", ""), ("x", "..")]
        {
            let refused = fill(&secrets, job, secret).unwrap_err();
            assert!(refused.contains("is missing"), "{job} {secret}: {refused}");
        }
        std::fs::write(secrets.join("long"), vec![b'x'; ENV_BYTES_MAX + 1]).unwrap();
        std::fs::write(secrets.join("binary"), b"a\0b").unwrap();
        rustix::fs::mknodat(rustix::fs::CWD, secrets.join("pipe"), rustix::fs::FileType::Fifo, 0o600.into(), 0).unwrap();
        for (secret, why) in [("long", "more than 65536 bytes"), ("binary", "not valid text"), ("pipe", "not a regular file")] {
            let refused = fill(&secrets, "x", secret).unwrap_err();
            assert!(refused.contains(why) && refused.contains(&format!("`{secret}`")), "{refused}");
        }
        std::os::unix::fs::symlink("a/real", secrets.join("link")).unwrap();
        std::fs::write(secrets.join("a/real"), "linked").unwrap();
        assert_eq!(fill(&secrets, "x", "link").unwrap().secrets, ["linked"], "as in a volume of Kubernetes");
    }
}
