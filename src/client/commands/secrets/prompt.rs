//! Reads a value from the terminal without showing it.
//!
//! The terminal's own line editing would cut a line at 4,095 bytes, and leave the other lines of a pasted key to the shell. So this reads
//! keys, and Enter ends the value only if nothing follows it at once.

use std::io::{self, Write};

use rustix::event::{PollFd, PollFlags, Timespec, poll};

use chrono_flow_model::limits::ENV_BYTES_MAX;

/// The parts of a pasted text arrive within this time.
const PASTE_GAP: Timespec = Timespec { tv_sec: 0, tv_nsec: 250_000_000 };
const CTRL_C: u8 = 0x03;
const CTRL_D: u8 = 0x04;
const BACKSPACE: u8 = 0x08;
const CTRL_U: u8 = 0x15;
const DELETE: u8 = 0x7f;

/// Restores the settings of the terminal when it is dropped.
struct NoEcho(libc::termios);

impl NoEcho {
    fn begin() -> io::Result<NoEcho> {
        // SAFETY: `termios` has only numbers, and `tcgetattr` writes only to it.
        let (before, result) = unsafe {
            let mut before: libc::termios = std::mem::zeroed();
            let result = libc::tcgetattr(libc::STDIN_FILENO, &mut before);
            (before, result)
        };
        let mut hidden = before;
        // Without ISIG, ctrl-C is a key. A signal would end the process, and leave the echo off.
        hidden.c_lflag &= !(libc::ECHO | libc::ICANON | libc::ISIG);
        hidden.c_cc[libc::VMIN] = 1;
        if result == 0 && set(&hidden) { Ok(NoEcho(before)) } else { Err(io::Error::last_os_error()) }
    }
}

impl Drop for NoEcho {
    fn drop(&mut self) {
        set(&self.0);
        let _ = writeln!(io::stderr());
    }
}

/// Also discards unread input.
fn set(settings: &libc::termios) -> bool {
    // SAFETY: the call only reads `settings`.
    unsafe { libc::tcsetattr(libc::STDIN_FILENO, libc::TCSAFLUSH, settings) == 0 }
}

pub fn hidden() -> io::Result<Vec<u8>> {
    let _terminal = NoEcho::begin()?;
    write!(io::stderr(), "Value (hidden): ")?;
    let stdin = io::stdin();
    let mut value = Vec::new();
    loop {
        let mut key = [0];
        let is_closed = rustix::io::read(&stdin, &mut key)? == 0;
        match key[0] {
            key if key == CTRL_C || is_closed => return Err(io::Error::other("cancelled")),
            CTRL_D => break,
            b'\n' if poll(&mut [PollFd::new(&stdin, PollFlags::IN)], Some(&PASTE_GAP))? == 0 => break,
            CTRL_U => value.clear(),
            // Removes a whole character of UTF-8.
            BACKSPACE | DELETE => while value.pop().is_some_and(|byte| byte & 0xc0 == 0x80) {},
            // The server refuses one byte more than the limit.
            key => value.extend((value.len() <= ENV_BYTES_MAX).then_some(key)),
        }
    }
    if value.iter().any(|byte| byte.is_ascii_control() && !byte.is_ascii_whitespace()) {
        return Err(io::Error::other("it has a control character, perhaps from an arrow key. Type it again, or use --file"));
    }
    Ok(value)
}
