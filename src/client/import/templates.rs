//! Writes the files of `import kubernetes --pod-templates`.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::Path;

use chrono_flow_model::limits::FILES_BYTES_MAX;
use chrono_flow_platform::os::files::{self, name_of};

/// Never changes a file that exists, because a worker may use it, and its owner may have edited it.
pub fn save(path: &Path, text: &str) -> Result<(), String> {
    let name = name_of(path);
    match files::document(path, FILES_BYTES_MAX) {
        Ok(existing) if *existing == *text => Ok(()),
        Ok(_) => Err(format!("the template {name} exists with other content. Delete it, or import into another directory and compare")),
        Err(error) if error.kind() == ErrorKind::NotFound => create(path, text).map_err(|error| format!("can't write {name}: {error}")),
        Err(error) => Err(format!("can't read {name}: {error}")),
    }
}

fn create(path: &Path, text: &str) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    // The beginning of a template can be valid YAML.
    File::create_new(path)?.write_all(text.as_bytes()).inspect_err(|_| drop(fs::remove_file(path)))
}
