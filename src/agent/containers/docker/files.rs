//! The files of a run, as the archives that the API copies. A mount would not work for a worker that is in a container itself.

use std::io::{self, Read};

use tar::{Archive, Builder, EntryType, Header};

use crate::containers::plan::{ContainerPlan, values_path};
use chrono_flow_model::containers::OWN_DIR;
use chrono_flow_model::limits::VALUES_BYTES_MAX;

/// Enough for the headers, and to see that a file has too many values.
pub const VALUES_ARCHIVE_BYTES_MAX: usize = 8 * VALUES_BYTES_MAX;

/// They are open to all users, because only the daemon knows the user of the image.
pub fn of(plan: &ContainerPlan) -> io::Result<Vec<u8>> {
    let mut archive = Builder::new(Vec::new());
    let mut add = |kind, mode, path: &str, text: &str| {
        let mut header = Header::new_ustar();
        header.set_entry_type(kind);
        header.set_mode(mode);
        header.set_size(text.len() as u64);
        archive.append_data(&mut header, path.trim_start_matches('/'), text.as_bytes())
    };
    add(EntryType::Directory, 0o777, OWN_DIR, "")?;
    add(EntryType::Regular, 0o666, &values_path(), "")?;
    if let Some((path, text)) = plan.script() {
        add(EntryType::Regular, 0o555, &path, text)?;
    }
    archive.into_inner()
}

/// The file in the beginning of an archive. Of one that is too large, it returns one byte too many.
pub fn values(archive: &[u8]) -> io::Result<Vec<u8>> {
    let mut archive = Archive::new(archive);
    let incomplete = || io::Error::other("the daemon has sent no complete copy of it");
    let file = archive.entries()?.next().ok_or_else(incomplete)??;
    if !file.header().entry_type().is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    let size = file.size().min(VALUES_BYTES_MAX as u64 + 1);
    let mut bytes = Vec::new();
    file.take(size).read_to_end(&mut bytes)?;
    if bytes.len() as u64 == size { Ok(bytes) } else { Err(incomplete()) }
}
