//! Finds and reads the files of an import. It knows which of them were read, so the others are reported.

use std::collections::HashSet;
use std::io::{self, ErrorKind, IsTerminal};
use std::path::{Component, Path, PathBuf};

use crate::failure::Failure;
use chrono_flow_documents::import::{Disk, Import, Importer, Source};
use chrono_flow_model::input::encoding;
use chrono_flow_model::limits::FILES_BYTES_MAX;
use chrono_flow_platform::os::files::{self, name_of};

/// The files of a folder that an importer reads.
pub struct Wanted {
    pub is_read: fn(&str) -> bool,
    /// Why it doesn't read the others.
    pub otherwise: &'static str,
}

pub struct Input {
    bytes_left: usize,
    /// The full paths of the files and folders that were read.
    read: HashSet<PathBuf>,
    /// The entries of the given folders that the importer didn't want at first, each with the reason.
    skipped: Vec<(PathBuf, &'static str)>,
}

impl Input {
    pub fn new() -> Input {
        Input { bytes_left: FILES_BYTES_MAX, read: HashSet::new(), skipped: Vec::new() }
    }

    /// The given files, the wanted files in the given folders, or standard input. Files that are empty or unreadable are added to `import`.
    pub fn sources(&mut self, given: &[PathBuf], wanted: &Wanted, importer: Importer, import: &mut Import) -> Result<Vec<Source>, Failure> {
        if given.is_empty() && io::stdin().is_terminal() {
            return Err(Failure::Usage("there is no input. Name a file, or pipe one to standard input".to_owned()));
        }
        let (mut sources, stdin) = (Vec::new(), [PathBuf::from("-")]);
        for path in if given.is_empty() { &stdin[..] } else { given } {
            let unreadable = |path: &Path, error| Failure::Failed(format!("can't read {}: {error}", name_of(path)));
            let is_folder = path.is_dir();
            let paths = if is_folder { self.wanted_in(path, wanted).map_err(|error| unreadable(path, error))? } else { vec![path.clone()] };
            if paths.is_empty() {
                import.fail(name_of(path), "the folder has no file to import");
            }
            for path in paths {
                if self.read.contains(&full_path(&path)) {
                    import.lose(name_of(&path), "it is in the input twice, and counts once");
                    continue;
                }
                match self.source(&path) {
                    Ok(source) if source.text.trim().is_empty() => importer.note_empty(source.path, "it is empty", import),
                    Ok(source) => sources.push(source),
                    Err(error) if error.kind() != ErrorKind::FileTooLarge => {
                        import.fail(name_of(&path), format!("can't read it: {error}"));
                    }
                    Err(error) => return Err(unreadable(&path, error)),
                }
            }
        }
        Ok(sources)
    }

    fn wanted_in(&mut self, folder: &Path, wanted: &Wanted) -> io::Result<Vec<PathBuf>> {
        let mut paths = Vec::new();
        for path in entries(folder)? {
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            let reason = match path.metadata() {
                Ok(about) if about.is_dir() => "it is a folder. To import its files, name it too",
                _ if !(wanted.is_read)(&name) => wanted.otherwise,
                Ok(about) if !about.is_file() => "it is not a regular file",
                // Reading a broken link says what is wrong with it.
                _ => {
                    paths.push(path);
                    continue;
                }
            };
            // Hidden entries, such as `.git` and `.placeholder`, have no jobs.
            self.skipped.extend((!name.starts_with('.')).then_some((path, reason)));
        }
        self.read.insert(full_path(folder));
        Ok(paths)
    }

    fn source(&mut self, path: &Path) -> io::Result<Source> {
        let full_path = full_path(path);
        self.read.insert(full_path.clone());
        let bytes = files::bytes(path, self.bytes_left).map_err(|error| match error.kind() {
            ErrorKind::FileTooLarge => {
                self.bytes_left = 0;
                io::Error::new(error.kind(), format!("with it, the files of this import have more than {FILES_BYTES_MAX} bytes"))
            }
            _ => error,
        })?;
        self.bytes_left -= bytes.len();
        Ok(Source { path: name_of(path), full_path, text: encoding::document(&bytes).map_err(io::Error::other)? })
    }

    pub fn report_skipped(self, import: &mut Import) {
        for (path, reason) in self.skipped.iter().filter(|(path, _)| !self.read.contains(&full_path(path))) {
            import.lose(name_of(path), format!("skipped, because {reason}"));
        }
    }
}

impl Disk for Input {
    fn file(&mut self, path: &Path) -> Result<Option<Source>, String> {
        let found = unless_missing(path.symlink_metadata()).and_then(|found| found.map(|_| self.source(path)).transpose());
        found.map_err(|error| format!("can't read {}: {error}", name_of(path)))
    }

    fn drop_ins(&mut self, path: &Path) -> Result<Vec<PathBuf>, String> {
        let found = unless_missing(entries(path)).map_err(|error| format!("can't read {}: {error}", name_of(path)))?;
        let is_drop_in = |name: &str| name.ends_with(".conf") && !name.starts_with('.');
        let paths = found.iter().flatten().cloned();
        let (drop_ins, others): (Vec<_>, Vec<_>) =
            paths.partition(|path| is_drop_in(&path.file_name().unwrap_or_default().to_string_lossy()));
        self.skipped.extend(others.into_iter().map(|path| (path, "systemd reads only drop-ins with a name such as override.conf")));
        self.read.extend(found.map(|_| full_path(path)));
        Ok(drop_ins)
    }
}

fn unless_missing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(None),
        result => result.map(Some),
    }
}

fn entries(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = std::fs::read_dir(folder)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    paths.sort();
    Ok(paths)
}

/// Empty for standard input. Resolves links only for `..`, because the place of a link decides how cron reads it, not its target.
fn full_path(path: &Path) -> PathBuf {
    if path.as_os_str() == "-" {
        return PathBuf::new();
    }
    let full = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let resolved = || Some(full.parent()?.canonicalize().ok()?.join(full.file_name()?));
    if full.components().any(|part| part == Component::ParentDir) { resolved().unwrap_or_else(|| full.clone()) } else { full }
}
