//! The texts of mounts. Only the worker can check them for links.

use std::path::Path;

use serde::{Deserialize, Serialize};

/// The folder in a container with the files of its run.
pub const OWN_DIR: &str = "/.chrono-flow";

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Mount {
    pub source: String,
    pub target: String,
    pub is_read_only: bool,
}

impl Mount {
    /// The error says what is allowed.
    pub fn parse(text: &str) -> Result<Mount, &'static str> {
        let (paths, is_read_only) = split_mode(text);
        let (source, target) = paths.split_once(':').ok_or("`/ON/WORKER:/IN/CONTAINER`, perhaps with `:ro`")?;
        let mount = Mount { source: plain_path(source)?, target: plain_path(target)?, is_read_only };
        if ["/proc", "/sys", "/dev", OWN_DIR].iter().any(|dir| Path::new(&mount.target).starts_with(dir)) {
            return Err("a place in the container outside of `/proc`, `/sys`, `/dev` and `/.chrono-flow`");
        }
        Ok(mount)
    }
}

/// The path of one `--allow-mount`. It includes all paths below it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AllowedMount {
    pub path: String,
    pub is_read_only: bool,
}

impl AllowedMount {
    pub fn parse(text: &str) -> Result<AllowedMount, &'static str> {
        let (path, is_read_only) = split_mode(text);
        Ok(AllowedMount { path: plain_path(path)?, is_read_only })
    }
}

fn split_mode(text: &str) -> (&str, bool) {
    text.strip_suffix(":ro").map_or((text.strip_suffix(":rw").unwrap_or(text), false), |rest| (rest, true))
}

fn plain_path(text: &str) -> Result<String, &'static str> {
    // Podman joins the parts of a mount with commas, and reads them again as CSV.
    if text.contains([':', ',', '"', '=']) || text.contains(char::is_control) {
        return Err("paths without `:`, `,`, `=` and `\"`, and no option but `ro` or `rw`");
    }
    let path = text.strip_suffix('/').unwrap_or(text);
    let is_plain = path.strip_prefix('/').is_some_and(|rest| rest.split('/').all(|part| !matches!(part, "" | "." | "..")));
    if is_plain { Ok(path.to_owned()) } else { Err("absolute paths below `/`, without `.` and `..`") }
}
