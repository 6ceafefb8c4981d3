//! Changes the user of a child between clone and exec.
//!
//! The child shares the guardian's memory until its exec, but already belongs to the other user. This is safe because
//! `privacy::hide_memory` closes that memory: processes of the user can't read or trace the child. Only `fs.suid_dumpable` 1 would allow
//! it, and `privileges` refuses that setting.

use std::ffi::c_int;

use syscalls::{Errno, Sysno, syscall};

use crate::users::User;

const ROOT: u32 = 0;
/// Version 3 of capset(2). It has two words for each of the three sets.
const CAPABILITY_VERSION: u32 = 0x2008_0522;

#[repr(C)]
struct CapabilityHeader {
    version: u32,
    pid: c_int,
}

/// Changes groups, group and user, and drops all capabilities of this process.
///
/// Only for a child that shares its parent's memory. It uses raw system calls, which change only the calling process. The functions of the
/// C library would also change the parent's threads.
pub(crate) fn become_user(user: &User) -> Result<(), Errno> {
    let (uid, gid) = (user.uid, user.gid);
    // SAFETY: the length of the list of groups is correct. The other calls take numbers, and two structures with the kernel's layout.
    unsafe {
        syscall!(Sysno::setgroups, user.groups.len(), user.groups.as_ptr())?;
        syscall!(Sysno::setresgid, gid, gid, gid)?;
        syscall!(Sysno::setresuid, uid, uid, uid)?;
        // This kills the child if its keeper is killed, too. A change of the user resets it, so it comes last. A setuid program also does.
        let _ = syscall!(Sysno::prctl, libc::PR_SET_PDEATHSIG, libc::SIGKILL, 0, 0, 0);
        // If the job runs as root, it keeps its capabilities. For other users, the kernel drops them only if the guardian is root.
        let header = CapabilityHeader { version: CAPABILITY_VERSION, pid: 0 };
        if user.uid != ROOT {
            syscall!(Sysno::capset, &raw const header, &raw const NO_CAPABILITIES)?;
        }
    }
    Ok(())
}

static NO_CAPABILITIES: [u32; 6] = [0; 6];
