//! Finds and reads the files of `apply`. What looks like a file with documents, but is not read, is a gap: `--prune` would
//! delete its jobs.

use std::collections::HashSet;
use std::fs;
use std::path::{Path, PathBuf};

use crate::failure::Failure;
use crate::job_fields::text_of;
use chrono_flow_model::input::tree::{Document, Documents, FilePosition};
use chrono_flow_model::limits::{FILES_BYTES_MAX, SMALL_FILE_BYTES_MAX};
use chrono_flow_platform::os::files::{self, name_of};

/// The extensions of the files that are read in a folder.
const ENDINGS: &[&str] = &["yaml", "yml", "json"];
/// Editors and tools add these to the name of a file for a copy or a template of it.
const COPY_ENDINGS: &[&str] =
    &["~", ".bak", ".orig", ".rej", ".old", ".save", ".j2", ".tmpl", ".tpl", ".in", ".example", ".sample", ".dist"];
/// Manuals show jobs as examples.
const MANUAL_ENDINGS: &[&str] = &["md", "markdown", "rst", "adoc", "html"];
/// Maximum depth of nested folders.
const DEPTH_MAX: u32 = 32;

/// Reads files, all YAML and JSON files in folders, and standard input for `-`. Gaps are errors if jobs
/// are pruned, or if there is no document at all.
pub fn read(paths: &[PathBuf], is_pruning: bool) -> Result<Documents, Failure> {
    let mut found = Found::default();
    for path in paths {
        if !path.is_dir() {
            found.files.push(path.clone());
            continue;
        }
        let before = (found.files.len(), found.skipped.len());
        found.visited.clear();
        found.collect(path, 0)?;
        if (found.files.len(), found.skipped.len()) == before {
            return Err(Failure::Failed(format!("the folder {} has no files that end with .yaml, .yml or .json", path.display())));
        }
    }
    let (mut documents, mut room) = (Documents::default(), FILES_BYTES_MAX);
    for path in found.files {
        let text = text_of(&path, room)?;
        room = room.saturating_sub(text.len());
        documents.add_or_note_gap(&name_of(&path), &text);
    }
    for (path, why) in found.skipped {
        let list = if has_ending(&path, ENDINGS) || path.is_dir() { &mut documents.broken } else { &mut documents.gaps };
        list.push((FilePosition::of_file(&name_of(&path)), why));
    }
    if is_pruning || documents.read.is_empty() {
        documents.broken.append(&mut documents.gaps);
    }
    Ok(documents)
}

#[derive(Default)]
struct Found {
    files: Vec<PathBuf>,
    /// With the reason.
    skipped: Vec<(PathBuf, String)>,
    /// Links can lead to a folder a second time.
    visited: HashSet<PathBuf>,
}

impl Found {
    /// Collects files by name. Hidden files and folders belong to other programs.
    fn collect(&mut self, folder: &Path, depth: u32) -> Result<(), Failure> {
        let unreadable = |error: std::io::Error| Failure::Failed(format!("can't read {}: {error}", folder.display()));
        if !self.visited.insert(folder.canonicalize().map_err(unreadable)?) {
            return Ok(());
        }
        let entries = fs::read_dir(folder).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
        let mut entries: Vec<PathBuf> = entries.map_err(unreadable)?;
        entries.retain(|path| !name(path).starts_with('.'));
        entries.sort();
        for path in entries {
            match fs::metadata(&path) {
                Err(error) => self.skipped.push((path, format!("can't read it, or what it links to: {error}"))),
                Ok(entry) if entry.is_dir() && depth < DEPTH_MAX => self.collect(&path, depth + 1)?,
                Ok(entry) if entry.is_dir() => {
                    self.skipped
                        .push((path, format!("it is not read, because it is more than {DEPTH_MAX} folders deep, which is the limit")));
                }
                Ok(_) if has_ending(&path, ENDINGS) => self.files.push(path),
                Ok(entry) if entry.is_file() && looks_like_documents(&path) => {
                    let why = "it looks like a file with jobs, but is not read, because its name does not end with .yaml, .yml or .json. \
                               Rename it, move it away, or begin its name with a dot";
                    self.skipped.push((path, why.to_owned()));
                }
                Ok(_) => {}
            }
        }
        Ok(())
    }
}

fn name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

fn has_ending(path: &Path, endings: &[&str]) -> bool {
    path.extension().is_some_and(|ending| endings.iter().any(|known| ending.eq_ignore_ascii_case(known)))
}

/// Whether the name of a file says so, as `jobs.yaml.txt` does, or whether it has a job.
fn looks_like_documents(path: &Path) -> bool {
    let name = name(path);
    let mut originals = COPY_ENDINGS.iter().filter_map(|ending| name.strip_suffix(ending)).map(|name| path.with_file_name(name));
    if has_ending(path, MANUAL_ENDINGS) || originals.any(|original| has_ending(&original, ENDINGS) && original.is_file()) {
        return false;
    }
    if name.to_lowercase().split('.').skip(1).any(|part| ENDINGS.iter().any(|ending| part.contains(ending))) {
        return true;
    }
    let mut documents = Documents::default();
    documents.add(&name, &files::document(path, SMALL_FILE_BYTES_MAX).unwrap_or_default());
    let has = |document: &Document, keys: &[&str]| keys.iter().any(|key| document.fields.contains_key(*key));
    documents.read.iter().any(|document| has(document, &["name"]) && has(document, &["command", "exec", "http", "container"]))
}
