//! Runs a command on a pseudo-terminal, and shows what a user would see.

use std::fs::File;
use std::io::Read;
use std::os::fd::{FromRawFd, OwnedFd};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;

use crate::server::eventually;

/// The command is killed when this is dropped.
pub struct Terminal {
    child: Child,
    written: Arc<Mutex<Vec<u8>>>,
    reader: Option<JoinHandle<()>>,
}

impl Terminal {
    pub fn start(command: Command) -> Terminal {
        Terminal::start_with(command, None)
    }

    /// Standard output goes to `stdout`, if that is given.
    pub fn start_with(command: Command, stdout: Option<Stdio>) -> Terminal {
        Terminal::start_on(open(), command, stdout)
    }

    /// The command also reads from the terminal. Returns its keyboard.
    pub fn with_keyboard(mut command: Command) -> (Terminal, File) {
        let (screen, terminal) = open();
        command.stdin(terminal.try_clone().unwrap());
        (Terminal::start_on((screen.try_clone().unwrap(), terminal), command, None), screen)
    }

    fn start_on((mut screen, terminal): (File, OwnedFd), mut command: Command, stdout: Option<Stdio>) -> Terminal {
        let stdout = stdout.unwrap_or_else(|| terminal.try_clone().unwrap().into());
        let child = command.env("TERM", "xterm").env("NO_COLOR", "1").stdout(stdout).stderr(terminal).spawn().unwrap();
        let written = Arc::new(Mutex::new(Vec::new()));
        let grows = written.clone();
        let reader = std::thread::spawn(move || {
            let mut chunk = [0; 4096];
            while let Ok(count @ 1..) = screen.read(&mut chunk) {
                grows.lock().unwrap().extend_from_slice(&chunk[..count]);
            }
        });
        Terminal { child, written, reader: Some(reader) }
    }

    /// Everything so far, with its control sequences.
    pub fn written(&self) -> String {
        String::from_utf8_lossy(&self.written.lock().unwrap()).into_owned()
    }

    /// The lines on the screen.
    pub fn lines(&self) -> Vec<String> {
        let (mut lines, mut row, mut column) = (vec![Vec::new()], 0_usize, 0);
        let written = self.written();
        let mut chars = written.chars();
        while let Some(c) = chars.next() {
            match c {
                '\r' => column = 0,
                '\n' => row += 1,
                // The progress moves only one line at a time in these tests.
                '\x1b' => match chars.find(char::is_ascii_alphabetic) {
                    Some('K') => lines[row].clear(),
                    Some('A') => row -= 1,
                    Some('B') => row += 1,
                    _ => {}
                },
                c => {
                    let length = lines[row].len().max(column + 1);
                    lines[row].resize(length, ' ');
                    lines[row][column] = c;
                    column += 1;
                }
            }
            lines.resize(lines.len().max(row + 1), Vec::new());
        }
        let text: Vec<String> = lines.iter().map(|line| String::from_iter(line).trim_end().to_owned()).collect();
        text.join("\n").trim_end().lines().map(str::to_owned).collect()
    }

    /// Waits until the last line contains this text.
    #[track_caller]
    pub fn shows(&self, text: &str) {
        eventually(&format!("the terminal shows `{text}`"), || self.lines().last()?.contains(text).then_some(()));
    }

    /// Waits for the end of the command. Returns its exit code.
    pub fn end(&mut self) -> i32 {
        let status = eventually("the command ends", || self.child.try_wait().unwrap());
        self.reader.take().unwrap().join().unwrap();
        status.code().unwrap()
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Both ends of a new pseudo-terminal. The commands of other tests don't inherit them.
fn open() -> (File, OwnedFd) {
    let flags = libc::O_RDWR | libc::O_NOCTTY | libc::O_CLOEXEC;
    let size = libc::winsize { ws_row: 50, ws_col: 200, ws_xpixel: 0, ws_ypixel: 0 };
    // SAFETY: both descriptors are new and checked, and the size lives during its call.
    unsafe {
        let screen = libc::posix_openpt(flags);
        assert!(screen >= 0 && libc::unlockpt(screen) == 0 && libc::ioctl(screen, libc::TIOCSWINSZ, &raw const size) == 0);
        let terminal = libc::ioctl(screen, libc::TIOCGPTPEER, flags);
        assert!(terminal >= 0);
        (File::from_raw_fd(screen), OwnedFd::from_raw_fd(terminal))
    }
}
