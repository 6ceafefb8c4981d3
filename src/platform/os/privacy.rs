//! Protects the files and the memory of a node from other users and from the commands of jobs: files that only this user can read,
//! directories that only this user can write, and memory that no other process can read.
//!
//! It can't protect from root, which can read everything, or from signals by processes of the same user.

use std::fs::{DirBuilder, File, OpenOptions, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;
use std::sync::OnceLock;

use anyhow::{Context, Result, bail, ensure};
use rustix::fs::Mode;
use rustix::process::{getegid, geteuid, umask};

use chrono_flow_model::text::shell::quoted;

const ROOT: u32 = 0;
const DIR_MODE: u32 = 0o700;
const FILE_MODE: u32 = 0o600;
const GROUP_WRITES: u32 = 0o020;
const OTHERS_WRITE: u32 = 0o002;
/// The permissions of group and others.
const NOT_OWNER: u32 = 0o077;

/// The original umask of this process, for its commands.
static UMASK_BEFORE: OnceLock<Mode> = OnceLock::new();

/// Must be called by servers before they read or write anything.
pub fn begin() {
    let before = umask(Mode::RWXG | Mode::RWXO);
    let _ = UMASK_BEFORE.set(before);
    hide_memory();
}

/// The umask for commands, if [`begin`] has changed that of this process.
pub fn umask_before() -> Option<Mode> {
    UMASK_BEFORE.get().copied()
}

/// From now on, only root can read the memory and environment of this process, or trace it. It writes no core dump. An exec ends that.
pub fn hide_memory() {
    // It can't fail for this value (PR_SET_DUMPABLE in prctl(2)).
    #[cfg(target_os = "linux")]
    let _ = rustix::process::set_dumpable_behavior(rustix::process::DumpableBehavior::NotDumpable);
}

/// Creates a directory for this user alone, or restricts an existing one.
///
/// Fails if the directory can't be created, belongs to another user, contains something of another user, or stays writable for others.
pub fn take_dir(path: &Path) -> Result<()> {
    let made = DirBuilder::new().recursive(true).mode(DIR_MODE).create(path);
    made.with_context(|| format!("can't create the data directory {}", path.display()))?;
    let look = || path.metadata().with_context(|| format!("can't read the data directory {}", path.display()));
    let mut is = look()?;
    let user = geteuid().as_raw();
    if is.uid() == user && is.mode() & NOT_OWNER != 0 {
        // Some file systems don't support modes. The result is checked below.
        let _ = std::fs::set_permissions(path, Permissions::from_mode(DIR_MODE));
        is = look()?;
    }
    let dir = path.display();
    // Volumes of containers belong to root. That is safe, because root has access anyway.
    ensure!(
        is.uid() == user || is.uid() == ROOT,
        "the data directory {dir} belongs to user {}, but this process runs as user {user}. Start it as the owner, change the owner \
         (chown -R {user} {}), or use another --data-dir",
        is.uid(),
        quoted(&path.to_string_lossy())
    );
    let writer = match is.mode() {
        mode if mode & OTHERS_WRITE != 0 => "every user".to_owned(),
        // In Kubernetes, the group of the volume belongs to the pod.
        mode if mode & GROUP_WRITES != 0 && is.gid() != getegid().as_raw() => format!("group {}", is.gid()),
        _ => return check_owners(path, user),
    };
    bail!(
        "{writer} may write to the data directory {dir}. Forbid that (chmod go-w {}), or use a new directory in it, which is \
         created only for this user: --data-dir {}",
        quoted(&path.to_string_lossy()),
        quoted(&path.join("chrono-flow").to_string_lossy())
    )
}

/// While a directory was open, another user may have put a link or a file there, and may still have access to it.
fn check_owners(dir: &Path, user: u32) -> Result<()> {
    for entry in dir.read_dir().with_context(|| format!("can't read the data directory {}", dir.display()))?.flatten() {
        // This does not follow links.
        let Ok(owner) = entry.metadata().map(|is| is.uid()) else { continue };
        ensure!(
            owner == user || owner == ROOT,
            "{} belongs to user {owner}, but this process runs as user {user}. If you trust that user, change the owner (chown -hR {user} \
             {}). Otherwise use another --data-dir",
            entry.path().display(),
            dir.display()
        );
    }
    Ok(())
}

/// Opens a file of this user for writing, and creates it if it is missing. Other users can't open it, so they can't lock it.
///
/// Fails if it is a link, not a regular file, or belongs to another user.
pub fn open_file(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.create(true).truncate(false).read(true).write(true).mode(FILE_MODE);
    let file = options.custom_flags(libc::O_NOFOLLOW).open(path).map_err(|error| match error.raw_os_error() {
        Some(libc::ELOOP) => io::Error::new(error.kind(), "it is a symbolic link, which is not allowed here. Remove it"),
        _ => error,
    })?;
    let is = file.metadata()?;
    if !is.is_file() || is.uid() != geteuid().as_raw() {
        return Err(io::Error::other(format!("it belongs to user {}, not to this user. Remove it, or change its owner", is.uid())));
    }
    if is.mode() & NOT_OWNER != 0 {
        let _ = file.set_permissions(Permissions::from_mode(FILE_MODE)); // Without modes, the directory protects the file.
    }
    Ok(file)
}

/// Whether every user of the machine can read this file, and enter the folders above it.
pub fn is_readable_by_all(path: &Path) -> bool {
    use std::os::unix::fs::MetadataExt as _;
    let allows = |path: &Path, bit: u32| path.metadata().is_ok_and(|it| it.mode() & bit != 0);
    path.canonicalize().is_ok_and(|path| path.is_file() && allows(&path, 0o004) && path.ancestors().skip(1).all(|dir| allows(dir, 0o001)))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    fn mode(path: &Path) -> u32 {
        path.metadata().unwrap().mode() & 0o7777
    }

    fn set_mode(path: &Path, mode: u32) {
        std::fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
    }

    #[test]
    fn a_directory_is_made_for_its_user_alone_and_an_open_one_is_closed() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a/b");
        take_dir(&path).unwrap();
        assert_eq!((mode(&path), mode(&dir.path().join("a"))), (0o700, 0o700));
        set_mode(&path, 0o777);
        take_dir(&path).unwrap();
        assert_eq!(mode(&path), 0o700);
    }

    #[test]
    #[ignore = "needs root"]
    fn a_directory_of_another_user_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        std::os::unix::fs::chown(dir.path(), Some(65_534), None).expect("only root can give a directory to another user");
        let error = take_dir(dir.path()).unwrap_err().to_string();
        assert!(error.contains("belongs to user 65534") && error.contains("chown -R 0"), "{error}");
        let file = dir.path().join("file");
        open_file(&file).unwrap();
        std::os::unix::fs::chown(&file, Some(65_534), None).unwrap();
        assert!(open_file(&file).unwrap_err().to_string().contains("to user 65534"));
    }

    #[test]
    #[ignore = "needs root"]
    fn a_link_that_another_user_has_planted_is_refused_at_every_start() {
        let dir = tempfile::tempdir().unwrap();
        set_mode(dir.path(), 0o777);
        symlink("/", dir.path().join("raft")).unwrap();
        std::os::unix::fs::lchown(dir.path().join("raft"), Some(65_534), None).expect("only root can give a link to another user");
        for _ in 0..2 {
            let error = take_dir(dir.path()).unwrap_err().to_string();
            assert!(error.contains("raft belongs to user 65534"), "{error}");
        }
    }

    #[test]
    fn a_file_is_private_and_never_behind_a_link() {
        let dir = tempfile::tempdir().unwrap();
        let (file, link) = (dir.path().join("file"), dir.path().join("link"));
        std::fs::write(&file, "kept").unwrap();
        set_mode(&file, 0o666);
        open_file(&file).unwrap();
        assert_eq!((mode(&file), std::fs::read_to_string(&file).unwrap()), (0o600, "kept".into()));
        symlink(dir.path().join("elsewhere"), &link).unwrap();
        assert!(open_file(&link).unwrap_err().to_string().contains("symbolic link"));
        assert!(!dir.path().join("elsewhere").exists());
    }
}
