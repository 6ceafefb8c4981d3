//! Edits a text in the user's editor. The file is private, and is kept if the text could not be used.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use uuid::Uuid;

use chrono_flow_model::limits::FILES_BYTES_MAX;
use chrono_flow_platform::os::files;

use super::failure::Failure;
use super::job_fields;

const EDITOR_DEFAULT: &str = "vi";

/// A text that is being edited.
pub struct Draft {
    path: PathBuf,
    is_kept: bool,
}

impl Draft {
    pub fn new(text: &str) -> Result<Draft, Failure> {
        let path = std::env::temp_dir().join(format!("chrono-flow-{}.yaml", Uuid::new_v4()));
        let draft = Draft { path, is_kept: false };
        // The environment of a job may contain secrets.
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&draft.path);
        file.and_then(|mut file| file.write_all(text.as_bytes())).map_err(|error| draft.failed(&error))?;
        Ok(draft)
    }

    /// Starts the editor. Returns the edited text, and prints its warnings.
    pub fn edit(&self) -> Result<Vec<u8>, Failure> {
        let set = |name: &str| std::env::var(name).ok().filter(|editor| !editor.trim().is_empty());
        let editor = set("VISUAL").or_else(|| set("EDITOR")).unwrap_or_else(|| EDITOR_DEFAULT.to_owned());
        // Uses a shell, because the variable may contain arguments.
        let status = Command::new("sh").arg("-c").arg(format!("{editor} \"$1\"")).arg(&editor).arg(&self.path).status();
        match status {
            Ok(status) if status.success() => {
                let bytes = files::bytes(&self.path, FILES_BYTES_MAX).map_err(|error| self.failed(&error))?;
                job_fields::warn_about(&bytes);
                Ok(bytes)
            }
            Ok(status) => Err(Failure::Failed(format!("the editor `{editor}` failed ({status}); nothing was changed"))),
            Err(error) => Err(Failure::Failed(format!("can't start the editor `{editor}`: {error}. Set $VISUAL or $EDITOR"))),
        }
    }

    /// Keeps the file, so that the user can try again.
    pub fn keep(&mut self) -> &Path {
        self.is_kept = true;
        &self.path
    }

    fn failed(&self, error: &std::io::Error) -> Failure {
        Failure::Failed(format!("{}: {error}", self.path.display()))
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        if !self.is_kept {
            let _ = fs::remove_file(&self.path);
        }
    }
}
