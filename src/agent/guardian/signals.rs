//! The guardian's signals. All are blocked, so ctrl-C in a terminal or SIGTERM from a service manager does not end it. The ends of children
//! arrive through a descriptor. Children get default handlers and an empty mask (see `spawn`).

use std::io;
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd, FromRawFd, OwnedFd};

/// Linux has the signals 1 to 64.
const SIGNAL_MAX: libc::c_int = 64;

/// Becomes readable when a child has ended or was stopped.
pub(super) struct ChildEnds {
    fd: OwnedFd,
}

impl ChildEnds {
    /// Resets all handlers, because runs would inherit signals that the agent or its parent ignored. Then blocks all signals. Must be
    /// called in a process with one thread.
    pub fn take_over_signals() -> io::Result<ChildEnds> {
        for signal in 1..=SIGNAL_MAX {
            // SAFETY: SIG_DFL installs no handler. The kernel and libc refuse SIGKILL, SIGSTOP and libc's own signals, which need no reset.
            unsafe { libc::signal(signal, libc::SIG_DFL) };
        }
        let mut all = MaybeUninit::uninit();
        let mut child = MaybeUninit::uninit();
        // SAFETY: both sets are initialised before they are read. The flags are those of signalfd(2). The descriptor is new, and nothing
        // else owns it.
        unsafe {
            libc::sigfillset(all.as_mut_ptr());
            libc::sigemptyset(child.as_mut_ptr());
            libc::sigaddset(child.as_mut_ptr(), libc::SIGCHLD);
            if libc::sigprocmask(libc::SIG_SETMASK, all.as_ptr(), std::ptr::null_mut()) != 0 {
                return Err(io::Error::last_os_error());
            }
            let fd = libc::signalfd(-1, child.as_ptr(), libc::SFD_CLOEXEC | libc::SFD_NONBLOCK);
            if fd < 0 {
                return Err(io::Error::last_os_error());
            }
            Ok(ChildEnds { fd: OwnedFd::from_raw_fd(fd) })
        }
    }

    /// Clears the pending signal, if there is one. One signal can stand for several children.
    pub fn clear(&self) {
        let mut info = [0_u8; size_of::<libc::signalfd_siginfo>()];
        // EAGAIN means that nothing is pending.
        let _ = rustix::io::read(&self.fd, &mut info);
    }
}

/// Whether this process has got SIGTERM at any time. The signal stays pending, because it is blocked.
pub(super) fn has_got_sigterm() -> bool {
    let mut pending = MaybeUninit::uninit();
    // SAFETY: the set is read only if the first call has filled it.
    unsafe { libc::sigpending(pending.as_mut_ptr()) == 0 && libc::sigismember(pending.as_ptr(), libc::SIGTERM) == 1 }
}

impl AsFd for ChildEnds {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.fd.as_fd()
    }
}
