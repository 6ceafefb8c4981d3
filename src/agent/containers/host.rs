//! Checks paths on this machine against the users of jobs. Blocks.

use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::process::geteuid;

use crate::users::User;

const READ_OR_WRITE: u32 = 0o6;
const WRITE: u32 = 0o2;
const ENTER: u32 = 0o1;
const STICKY: u32 = 0o1000;

/// Fails if a command of this user could control the back end, by its socket or token.
pub fn check_apart(user: &User, key: &Path) -> Result<(), String> {
    let name = &user.name;
    if user.uid == 0 || user.uid == geteuid().as_raw() {
        return Err(format!("--run-as has the user `{name}`. With --containers, jobs can't run as root or as the worker's own user"));
    }
    let Ok(real) = key.canonicalize() else { return Ok(()) };
    let may = |path: &Path, rights| path.metadata().is_ok_and(|is| has_any(user, path, &is, rights));
    if may(&real, READ_OR_WRITE) && real.ancestors().skip(1).all(|dir| may(dir, ENTER)) {
        let key = key.display();
        return Err(format!(
            "--run-as has the user `{name}`, who can reach {key}. Change the mode of that file, or the groups of the user"
        ));
    }
    Ok(())
}

/// Fails if the source of a mount has a link, or can get one. The back end resolves the path later, as root.
///
/// `writers_of` returns the users as whom jobs can work in a folder.
pub fn check_mount<'a>(source: &str, writers_of: impl Fn(&Path) -> &'a [User]) -> Result<(), String> {
    let look = |path: &Path| path.symlink_metadata().map_err(|error| format!("can't mount `{source}`: {error}"));
    for path in Path::new(source).ancestors() {
        let Some(parent) = path.parent() else { break };
        let is = look(path)?;
        let above = look(parent)?;
        if let Some((link, _)) = [(path, &is), (parent, &above)].into_iter().find(|(_, is)| is.is_symlink()) {
            return Err(format!("can't mount `{source}`, because `{}` is a link", link.display()));
        }
        let is_protected_from = |user: &User| above.mode() & STICKY != 0 && user.uid != is.uid() && user.uid != above.uid();
        if let Some(user) = writers_of(parent).iter().find(|user| has_any(user, parent, &above, WRITE) && !is_protected_from(user)) {
            return Err(format!(
                "can't mount `{source}`, because jobs of the user `{}` can write to `{}`, and could put a link there. Mount that folder itself",
                user.name,
                parent.display()
            ));
        }
    }
    Ok(())
}

/// An owner can change the mode. With an access list, the bits of the group are the most that anybody in the list has.
fn has_any(user: &User, path: &Path, is: &Metadata, rights: u32) -> bool {
    let has_list = || rustix::fs::getxattr(path, "system.posix_acl_access", &mut [0_u8; 0][..]).is_ok();
    user.uid == is.uid() || is.mode() & rights != 0 || is.mode() >> 3 & rights != 0 && (user.groups.contains(&is.gid()) || has_list())
}
