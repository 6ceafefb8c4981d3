//! Enforces the limits of runs with control groups (cgroup v2). Each run with limits has its own group. This needs a server whose group was
//! delegated to it, as with `Delegate=` of systemd: the server must be alone in the group, and must be able to write there.
//!
//! The kernel allows processes only in groups without subgroups, so the server first moves to a subgroup.
//!
//! Control groups are plain files and folders, so the tests use an ordinary folder.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};

use crate::guardian::SUPERVISOR_NAME;
use crate::guardian::descendants::proc_table::{self, has_name};
use crate::guardian::messages::{Enforced, Limit};
use chrono_flow_model::JobSpec;

const MOUNT: &str = "/sys/fs/cgroup";
const SERVER: &str = "server";
/// The period for `cpu_max`, in microseconds. This is the kernel's default.
const CPU_PERIOD_US: u64 = 100_000;

/// The control groups below the server's group.
pub(crate) struct Cgroups {
    root: PathBuf,
    enforced: Enforced,
    /// Groups of ended runs that still have a process, such as a daemon.
    occupied: Vec<PathBuf>,
}

/// The control group of one run.
pub(crate) struct Group {
    dir: PathBuf,
    /// A process joins the group by writing `0` to this file.
    pub entrance: File,
}

impl Cgroups {
    /// The group of this process, if it was delegated to the server.
    pub fn of_this_process() -> Option<Cgroups> {
        let own = fs::read_to_string("/proc/self/cgroup").ok()?;
        let path = own.lines().find_map(|line| line.strip_prefix("0::/"))?;
        let (guardian, server) = (std::process::id(), rustix::process::getppid()?.as_raw_nonzero().get().unsigned_abs());
        let supervisor =
            proc_table::process(server.cast_signed()).map(|server| server.parent).filter(|pid| has_name(*pid, SUPERVISOR_NAME));
        let mut root = Path::new(MOUNT).join(path);
        if supervisor.is_some() && root.ends_with(SERVER) {
            root.pop(); // An earlier guardian has moved the supervisor.
        }
        // In a container, process 1 may be an init process that starts the server.
        Cgroups::take(root, &[guardian, server, 1, supervisor.map_or(1, i32::cast_unsigned)])
    }

    /// Uses this group if only the server is in it, and if it can limit something.
    fn take(root: PathBuf, server: &[u32]) -> Option<Cgroups> {
        let known = fs::read_to_string(root.join("cgroup.controllers")).ok()?;
        let known: Vec<&str> = known.split_whitespace().filter(|name| ["memory", "cpu", "pids"].contains(name)).collect();
        let members = fs::read_to_string(root.join("cgroup.procs")).ok()?;
        let members: Vec<u32> = members.lines().map_while(|pid| pid.parse().ok()).collect();
        if known.is_empty() || !members.iter().all(|pid| server.contains(pid)) {
            return None;
        }
        let place = root.join(SERVER);
        fs::create_dir(&place).or_else(|error| if error.kind() == io::ErrorKind::AlreadyExists { Ok(()) } else { Err(error) }).ok()?;
        members.iter().try_for_each(|pid| fs::write(place.join("cgroup.procs"), pid.to_string())).ok()?;
        let has = |name| known.contains(&name) && fs::write(root.join("cgroup.subtree_control"), format!("+{name}")).is_ok();
        let enforced = Enforced { memory: has("memory"), cpu: has("cpu"), processes: has("pids") };
        Some(Cgroups { root, enforced, occupied: Vec::new() })
    }

    pub fn enforced(&self) -> Enforced {
        self.enforced
    }

    /// Creates the group for a run. None if the job has no limit that a group can enforce.
    pub fn group(&mut self, token: u64, job: &JobSpec) -> io::Result<Option<Group>> {
        let settings = settings(job, self.enforced);
        if settings.is_empty() {
            return Ok(None);
        }
        self.occupied.retain(|dir| fs::remove_dir(dir).is_err());
        // An earlier guardian may keep a run with the same token.
        let dir = self.root.join(format!("run-{}-{token}", std::process::id()));
        let _ = fs::remove_dir(&dir); // It may remain from an earlier process.
        fs::create_dir(&dir)?;
        let make = || {
            for (file, value) in settings {
                let written = fs::write(dir.join(file), value);
                // Kernels without swap, or before 4.19, don't have this file.
                if !["memory.swap.max", "memory.oom.group"].contains(&file) {
                    written?;
                }
            }
            OpenOptions::new().write(true).create(true).truncate(false).open(dir.join("cgroup.procs"))
        };
        match make() {
            Ok(entrance) => Ok(Some(Group { dir, entrance })),
            Err(error) => {
                let _ = fs::remove_dir(&dir);
                Err(error)
            }
        }
    }

    /// Removes the group of a run that has ended.
    pub fn remove(&mut self, group: Group) {
        if fs::remove_dir(&group.dir).is_err() {
            self.occupied.push(group.dir);
        }
    }
}

impl Group {
    /// The limit that the run has reached.
    pub fn exceeded(&self) -> Option<Limit> {
        let counts = |file: &str, event: &str| {
            let events = fs::read_to_string(self.dir.join(file)).unwrap_or_default();
            let count = events.lines().find_map(|line| line.strip_prefix(event)?.trim().parse::<u64>().ok());
            count.is_some_and(|count| count > 0)
        };
        match () {
            // `oom_kill` also counts the kills for the limit of a parent or of the machine. `oom` is only about the own limit.
            () if counts("memory.events", "oom_kill ") && counts("memory.events", "oom ") => Some(Limit::Memory),
            () if counts("memory.events", "oom_kill ") => Some(Limit::WorkerMemory),
            () if counts("pids.events", "max ") => Some(Limit::Processes),
            () => None,
        }
    }
}

/// The files of the group and their contents.
fn settings(job: &JobSpec, enforced: Enforced) -> Vec<(&'static str, String)> {
    let mut settings = Vec::new();
    if let Some(bytes) = job.memory_max_bytes.filter(|_| enforced.memory) {
        // Without swap, because otherwise the run would get slow instead of failing. The kernel kills all processes of the run together, so
        // that no part of it continues.
        settings.extend([("memory.max", bytes.to_string()), ("memory.swap.max", "0".into()), ("memory.oom.group", "1".into())]);
    }
    if let Some(cores) = job.cpu_max.filter(|_| enforced.cpu) {
        let quota_us = u64::from(cores.thousandths) * CPU_PERIOD_US / 1000;
        settings.push(("cpu.max", format!("{quota_us} {CPU_PERIOD_US}")));
    }
    if let Some(processes) = job.processes_max.filter(|_| enforced.processes) {
        settings.push(("pids.max", processes.to_string()));
    }
    settings
}

#[cfg(test)]
mod tests {
    use super::*;
    use chrono_flow_model::Cores;

    fn root(controllers: &str, members: &str) -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        fs::write(root.path().join("cgroup.controllers"), controllers).unwrap();
        fs::write(root.path().join("cgroup.procs"), members).unwrap();
        root
    }

    fn limited() -> JobSpec {
        JobSpec {
            memory_max_bytes: Some(64 << 20),
            cpu_max: Some(Cores { thousandths: 500 }),
            processes_max: Some(9),
            ..JobSpec::new("a", "@daily", "true")
        }
    }

    #[test]
    fn a_run_gets_a_group_with_its_limits_and_says_which_one_it_exceeded() {
        let root = root("cpuset cpu io memory pids\n", "7\n8\n");
        let mut groups = Cgroups::take(root.path().into(), &[8, 7]).unwrap();
        let read = |file: &str| fs::read_to_string(root.path().join(file)).unwrap();
        assert_eq!((groups.enforced(), read("server/cgroup.procs").as_str()), (Enforced { memory: true, cpu: true, processes: true }, "8"));
        assert!(groups.group(1, &JobSpec::new("a", "@daily", "true")).unwrap().is_none());
        let group = groups.group(2, &limited()).unwrap().unwrap();
        let limits = ["memory.max", "memory.swap.max", "memory.oom.group", "cpu.max", "pids.max"]
            .map(|file| read(&format!("run-{}-2/{file}", std::process::id())));
        assert_eq!(limits, ["67108864", "0", "1", "50000 100000", "9"]);
        let event = |file: &str, text: &str| fs::write(root.path().join(format!("run-{}-2", std::process::id())).join(file), text).unwrap();
        assert_eq!(group.exceeded(), None);
        event("pids.events", "max 3\n");
        assert_eq!(group.exceeded(), Some(Limit::Processes));
        event("memory.events", "low 0\nhigh 0\nmax 0\noom 0\noom_kill 1\noom_group_kill 1\n");
        assert_eq!(group.exceeded(), Some(Limit::WorkerMemory));
        event("memory.events", "low 0\nhigh 0\nmax 7\noom 1\noom_kill 1\noom_group_kill 1\n");
        assert_eq!(group.exceeded(), Some(Limit::Memory));
        groups.remove(group);
        assert_eq!(groups.occupied.len(), 1, "it is not empty, and tried again later");
    }

    #[test]
    fn a_shared_cgroup_or_one_without_usable_controllers_is_not_used() {
        for (controllers, members) in [("memory", "7\n9\n"), ("hugetlb", "7\n"), ("", "7\n")] {
            let root = root(controllers, members);
            assert!(Cgroups::take(root.path().into(), &[7]).is_none(), "{controllers} {members}");
            assert!(!root.path().join(SERVER).exists());
        }
        assert!(Cgroups::take("/no/such/group".into(), &[7]).is_none());
        let only_memory = root("memory", "7\n");
        let groups = Cgroups::take(only_memory.path().into(), &[7]).unwrap();
        assert_eq!(settings(&limited(), groups.enforced()).len(), 3);
    }
}
