//! A file system that does not respond, like a network mount whose server is gone. It uses FUSE, and a thread of the test controls it.

use std::ffi::CString;
use std::fs::File;
use std::io::{Read, Write};
use std::os::fd::AsRawFd;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

/// Requests are not read. Waiting processes can be killed.
const IS_DEAF: u8 = 0;
/// Requests are read but not answered. The kernel keeps the waiting processes, even after SIGKILL.
const IS_MUTE: u8 = 1;
/// All requests are answered. The root is an empty directory.
const ANSWERS: u8 = 2;
const HAS_GONE: u8 = 3;

const POLL: Duration = Duration::from_millis(5);
/// The kernel needs a buffer of at least this size (FUSE_MIN_READ_BUFFER, and its largest request).
const REQUEST_BYTES_MAX: usize = 256 * 1024;

/// Opcodes of <linux/fuse.h>.
const GETATTR: u32 = 3;
const INIT: u32 = 26;

pub struct DeadDisk {
    dir: tempfile::TempDir,
    state: Arc<AtomicU8>,
    has_request: Arc<AtomicBool>,
    serves: Option<JoinHandle<()>>,
}

impl DeadDisk {
    /// Waiting processes can be killed.
    pub fn mount() -> DeadDisk {
        let dir = tempfile::tempdir().unwrap();
        let device = File::options().read(true).write(true).open("/dev/fuse").expect("a file system that hangs needs /dev/fuse");
        let options = CString::new(format!("fd={},rootmode=40000,user_id=0,group_id=0,allow_other", device.as_raw_fd())).unwrap();
        let target = CString::new(dir.path().to_str().unwrap()).unwrap();
        // SAFETY: all pointers are C strings that exist until the call returns.
        let is_mounted = unsafe { libc::mount(c"dead".as_ptr(), target.as_ptr(), c"fuse".as_ptr(), 0, options.as_ptr().cast()) == 0 };
        assert!(is_mounted, "only root can mount a file system: {}", std::io::Error::last_os_error());
        let state = Arc::new(AtomicU8::new(IS_DEAF));
        let has_request = Arc::new(AtomicBool::new(false));
        let serves = std::thread::spawn({
            let (state, has_request) = (state.clone(), has_request.clone());
            move || serve(device, &state, &has_request)
        });
        DeadDisk { dir, state, has_request, serves: Some(serves) }
    }

    pub fn path(&self) -> &Path {
        self.dir.path()
    }

    /// From now on, waiting processes can't be killed.
    pub fn hold(&self) {
        self.state.store(IS_MUTE, Ordering::Release);
    }

    /// Whether a request was read, so that its process can't be killed.
    #[allow(dead_code)] // Not every target uses it.
    pub fn has_request(&self) -> bool {
        self.has_request.load(Ordering::Acquire)
    }

    /// The file system responds again.
    pub fn revive(&self) {
        self.state.store(ANSWERS, Ordering::Release);
    }
}

impl Drop for DeadDisk {
    fn drop(&mut self) {
        self.state.store(HAS_GONE, Ordering::Release);
        let _ = self.serves.take().map(JoinHandle::join);
        let _ = std::process::Command::new("umount").arg("-l").arg(self.path()).status();
    }
}

/// When this ends, the device is closed, and waiting processes get an error.
fn serve(mut device: File, state: &AtomicU8, has_request: &AtomicBool) {
    let mut buffer = vec![0; REQUEST_BYTES_MAX];
    let mut unanswered = Vec::new();
    loop {
        let now = state.load(Ordering::Acquire);
        if now == HAS_GONE {
            return;
        }
        if now == ANSWERS {
            unanswered.drain(..).for_each(|(opcode, unique)| answer(&mut device, opcode, unique));
        }
        let mut fds = [rustix::event::PollFd::new(&device, rustix::event::PollFlags::IN)];
        let is_readable = rustix::event::poll(&mut fds, Some(&rustix::event::Timespec::default())).is_ok_and(|ready| ready > 0);
        if now == IS_DEAF || !is_readable {
            std::thread::sleep(POLL);
            continue;
        }
        let Ok(_) = device.read(&mut buffer) else { continue };
        let opcode = u32::from_ne_bytes(buffer[4..8].try_into().unwrap());
        let unique = u64::from_ne_bytes(buffer[8..16].try_into().unwrap());
        match opcode {
            INIT => answer(&mut device, opcode, unique),
            _ => unanswered.push((opcode, unique)),
        }
        has_request.store(!unanswered.is_empty(), Ordering::Release);
    }
}

fn answer(device: &mut File, opcode: u32, unique: u64) {
    let numbers = |numbers: &[u32]| numbers.iter().flat_map(|number| number.to_ne_bytes()).collect::<Vec<u8>>();
    let (error, body) = match opcode {
        // Version 7.31, then limits. The rest is zero.
        INIT => (0, numbers(&[7, 31, 65_536, 0, 0, 65_536, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0])),
        // Not cached. Inode 1 is a directory for everybody.
        GETATTR => {
            let mut attributes = [0; 26];
            (attributes[4], attributes[19], attributes[20]) = (1, 0o040_777, 2);
            (0, numbers(&attributes))
        }
        _ => (-libc::ENOSYS, Vec::new()),
    };
    let mut reply = numbers(&[16 + body.len() as u32, error as u32]);
    reply.extend(unique.to_ne_bytes());
    reply.extend(body);
    let _ = device.write_all(&reply); // The caller may have given up.
}
