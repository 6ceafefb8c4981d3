//! Reads processes from /proc (proc_pid_stat(5), proc_tid_children(5)), and finds the descendants of a process.

use std::collections::{HashMap, HashSet};
use std::fmt;

use rustix::fs::{Mode, OFlags, open};
use rustix::process::Pid;
use serde::{Deserialize, Serialize};

use chrono_flow_model::text::lists::first_of_total;

/// Linux keeps this much of the name of a process.
const NAME_BYTES_MAX: usize = 15;
/// How many processes a message names.
const NAMED_MAX: usize = 5;
/// How often a walk begins again at its root, to find processes whose parents have ended in the meantime.
const PASSES_MAX: usize = 4;

/// A process, as the kernel describes it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Process {
    pub pid: i32,
    name: [u8; NAME_BYTES_MAX],
    pub is_dead: bool,
    pub parent: i32,
    pub group: i32,
    pub session: i32,
    threads: u32,
    /// The start of the process in clock ticks since boot. With the pid, it identifies a process uniquely.
    pub start_time_ticks: u64,
}

/// A process in a message. It has no arguments, because they can contain secrets.
#[derive(Serialize, Deserialize, Clone, Copy, PartialEq, Eq, Debug)]
pub struct Named {
    pub pid: i32,
    name: [u8; NAME_BYTES_MAX],
}

impl Process {
    pub fn named(&self) -> Named {
        Named { pid: self.pid, name: self.name }
    }
}

impl fmt::Display for Named {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = String::from_utf8_lossy(&self.name);
        write!(f, "`{}` (process {})", name.trim_end_matches('\0').replace(char::is_control, "?"), self.pid)
    }
}

/// Names the first processes, and counts the others.
pub(crate) fn names(processes: &[Process]) -> String {
    first_of_total(processes.iter().map(Process::named), NAMED_MAX, processes.len())
}

/// The process with this id, even if it is a zombie. None if it does not exist or can't be read.
pub fn process(pid: i32) -> Option<Process> {
    parse(&read(&format!("/proc/{pid}/stat"))?)
}

/// All visible processes. This is not a snapshot: processes start and end during the read.
pub(crate) fn processes() -> impl Iterator<Item = Process> {
    numbers_in("/proc").filter_map(process)
}

/// The result of [`walk`].
pub(crate) struct Descendants {
    pub living: Vec<Process>,
    /// No child of the root came or went during the walk. Otherwise a process may be missing.
    pub is_whole: bool,
}

/// Finds the descendants of `root`, a subreaper with one thread that forks. Leaves out its children for which `is_apart` is true, with
/// their descendants. Calls `visit` as soon as it finds a living process, because a process that keeps forking has its id only briefly.
pub(crate) fn walk(root: Pid, is_apart: impl Fn(i32) -> bool, mut visit: impl FnMut(&Process)) -> Descendants {
    let root = root.as_raw_nonzero().get();
    let mut found = Descendants { living: Vec::new(), is_whole: true };
    let mut seen = HashSet::new();
    for pass in 0..PASSES_MAX {
        let (lists, mut next) = ChildLists::of(root);
        next.retain(|pid| !is_apart(*pid) && !seen.contains(pid));
        if next.is_empty() {
            break;
        }
        found.is_whole &= pass == 0;
        let tops: HashSet<i32> = next.iter().copied().collect();
        while let Some(pid) = next.pop() {
            // If the parent is not in the tree, another process has got this id.
            let process = process(pid).filter(|process| process.parent == root || seen.contains(&process.parent));
            match process.filter(|process| !process.is_dead) {
                Some(process) if seen.insert(pid) => {
                    visit(&process);
                    found.living.push(process);
                    next.extend(lists.children(&process));
                }
                Some(_) => {}
                None => found.is_whole &= !tops.contains(&pid),
            }
        }
    }
    found
}

/// The source for the children of a process.
enum ChildLists {
    Kernel,
    /// For kernels without CONFIG_PROC_CHILDREN, and for a /proc that hides the root. This is slower.
    Scanned(HashMap<i32, Vec<i32>>),
}

impl ChildLists {
    /// Also returns the children of the root.
    fn of(root: i32) -> (ChildLists, Vec<i32>) {
        if let Some(children) = children_of_thread(root, root) {
            return (ChildLists::Kernel, children);
        }
        let mut lists: HashMap<i32, Vec<i32>> = HashMap::new();
        for process in processes() {
            lists.entry(process.parent).or_default().push(process.pid);
        }
        let children = lists.remove(&root).unwrap_or_default();
        (ChildLists::Scanned(lists), children)
    }

    fn children(&self, process: &Process) -> Vec<i32> {
        let pid = process.pid;
        match self {
            ChildLists::Scanned(lists) => lists.get(&pid).cloned().unwrap_or_default(),
            ChildLists::Kernel if process.threads == 1 => children_of_thread(pid, pid).unwrap_or_default(),
            ChildLists::Kernel => {
                numbers_in(&format!("/proc/{pid}/task")).filter_map(|thread| children_of_thread(pid, thread)).flatten().collect()
            }
        }
    }
}

fn children_of_thread(pid: i32, thread: i32) -> Option<Vec<i32>> {
    let list = read(&format!("/proc/{pid}/task/{thread}/children"))?;
    Some(std::str::from_utf8(&list).ok()?.split_ascii_whitespace().filter_map(|pid| pid.parse().ok()).collect())
}

fn numbers_in(dir: &str) -> impl Iterator<Item = i32> + use<> {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

/// Reads a file without the C library, because starting children share its errno (see `spawn`).
fn read(path: &str) -> Option<Vec<u8>> {
    let file = open(path, OFlags::RDONLY | OFlags::CLOEXEC, Mode::empty()).ok()?;
    let (mut bytes, mut chunk) = (Vec::new(), [0; 4096]);
    loop {
        match rustix::io::read(&file, &mut chunk).ok()? {
            0 => return Some(bytes),
            count => bytes.extend_from_slice(&chunk[..count]),
        }
    }
}

/// The second field is the name of the command in parentheses. It can contain any character, also blanks and parentheses, so the last `)`
/// ends it.
fn parse(stat: &[u8]) -> Option<Process> {
    let pid_end = stat.iter().position(|&byte| byte == b' ')?;
    let name_end = stat.iter().rposition(|&byte| byte == b')')?;
    let pid = std::str::from_utf8(stat.get(..pid_end)?).ok()?.parse().ok()?;
    let mut name = [0; NAME_BYTES_MAX];
    name.iter_mut().zip(stat.get(pid_end + 2..name_end)?).for_each(|(to, from)| *to = *from);
    let rest = std::str::from_utf8(stat.get(name_end + 1..)?).ok()?;
    let mut fields = rest.split_ascii_whitespace();
    let state = fields.next()?;
    let parent = fields.next()?.parse().ok()?;
    let group = fields.next()?.parse().ok()?;
    let session = fields.next()?.parse().ok()?;
    let threads = fields.nth(13)?.parse().ok()?;
    let start_time_ticks = fields.nth(1)?.parse().ok()?;
    // A process whose first thread has ended looks like a zombie, while its other threads work.
    let is_dead = matches!(state, "Z" | "X" | "x") && threads <= 1;
    Some(Process { pid, name, is_dead, parent, group, session, threads, start_time_ticks })
}

/// Whether there is a process with this id and this name in `ps`.
pub fn has_name(pid: i32, name: &std::ffi::CStr) -> bool {
    let is_named = std::fs::read(format!("/proc/{pid}/comm")).is_ok_and(|found| found.trim_ascii_end() == name.to_bytes());
    is_named && process(pid).is_some_and(|process| !process.is_dead)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn zombie(threads: u32) -> Process {
        parse(format!("77 (a) b\n(c) Z 5 6 7 0 -1 4194560 85 0 0 0 0 0 0 0 20 0 {threads} 0 123456 2625536 231\n").as_bytes()).unwrap()
    }

    #[test]
    fn a_name_with_blanks_and_parentheses_does_not_shift_the_fields() {
        let Process { pid, is_dead, parent, group, session, start_time_ticks, .. } = zombie(1);
        assert_eq!((pid, is_dead, parent, group, session, start_time_ticks), (77, true, 5, 6, 7, 123_456));
        assert_eq!(parse(b""), None);
        assert_eq!(parse(b"1 (x) R 1"), None);
    }

    #[test]
    fn a_process_lives_as_long_as_one_of_its_threads() {
        assert!(!zombie(2).is_dead);
    }

    #[test]
    fn a_message_names_some_processes_and_counts_the_others() {
        assert_eq!(names(&[zombie(1)]), "`a) b?(c` (process 77)");
        assert!(names(&[zombie(1); NAMED_MAX + 2]).ends_with("(process 77) and 2 more"));
    }

    #[test]
    fn this_process_finds_itself() {
        let me = process(std::process::id() as i32).unwrap();
        assert!(!me.is_dead && me.start_time_ticks > 0);
        assert!(processes().any(|process| process.pid == me.pid));
        assert_eq!(process(i32::MAX), None);
    }
}
