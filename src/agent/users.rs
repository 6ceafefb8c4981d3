//! The users that commands run as. The owner of the worker defines them by folder (`--run-as FOLDER=USER`). The longest matching folder
//! counts. A job can choose among the users of its folder.
//!
//! Users are looked up once, at the start. Later changes of their groups and homes need a restart.

use std::ffi::{CStr, CString, c_char};
use std::mem::MaybeUninit;
use std::sync::Arc;

use rustix::thread::{CapabilitySet, capabilities};

use chrono_flow_model::JobSpec;
use chrono_flow_model::jobs::folder::ruling_folder;

/// A folder and a user for its jobs. The empty folder applies to all jobs.
pub type RunAs = (String, String);

/// Maximum size of an entry of passwd(5), and maximum number of groups of a user.
const ENTRY_BYTES_MAX: usize = 64 * 1024;
const GROUPS_MAX: usize = 64 * 1024;
/// The capabilities to change user and groups, and to kill processes of other users.
const NEEDED: CapabilitySet = CapabilitySet::SETUID.union(CapabilitySet::SETGID).union(CapabilitySet::KILL);

/// Whether this process can start and stop commands as other users.
pub fn can_become_others() -> bool {
    capabilities(None).is_ok_and(|sets| sets.effective.contains(NEEDED))
}

/// The name of the user of this process. Empty if it has none.
pub fn own_name() -> String {
    User::with_id(rustix::process::geteuid().as_raw()).map_or_else(String::new, |own| own.name)
}

/// A user of this machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    pub name: String,
    pub uid: u32,
    pub gid: u32,
    /// All groups, including `gid`.
    pub groups: Vec<u32>,
    pub home: String,
    pub shell: String,
}

impl User {
    /// Looks up a user by name, in all sources in nsswitch.conf(5). May block.
    pub fn named(name: &str) -> Result<User, String> {
        let no_such = || format!("there is no user `{name}` on this machine");
        let c_name = CString::new(name).map_err(|_| no_such())?;
        // SAFETY: the name is a C string, and `look_up` passes the other pointers as getpwnam_r expects them.
        look_up(|entry, buffer, length, found| unsafe { libc::getpwnam_r(c_name.as_ptr(), entry, buffer, length, found) })
            .map_err(|error| format!("can't look up the user `{name}`: {error}"))?
            .ok_or_else(no_such)
    }

    /// The user with this number. None if it has no name.
    pub fn with_id(uid: u32) -> Option<User> {
        // SAFETY: `look_up` passes the pointers as getpwuid_r expects them.
        look_up(|entry, buffer, length, found| unsafe { libc::getpwuid_r(uid, entry, buffer, length, found) }).ok()?
    }
}

type Found = *mut *mut libc::passwd;

fn look_up(ask: impl Fn(*mut libc::passwd, *mut c_char, usize, Found) -> i32) -> std::io::Result<Option<User>> {
    let mut buffer: Vec<c_char> = vec![0; 1024];
    loop {
        let (mut entry, mut found) = (MaybeUninit::uninit(), std::ptr::null_mut());
        match ask(entry.as_mut_ptr(), buffer.as_mut_ptr(), buffer.len(), &mut found) {
            0 if found.is_null() => return Ok(None),
            // SAFETY: the entry was found, so it is initialised. Its texts are C strings in the buffer, which still exists.
            0 => return unsafe { user_of(&entry.assume_init()) }.map(Some),
            libc::ERANGE if buffer.len() < ENTRY_BYTES_MAX => buffer.resize(buffer.len() * 4, 0),
            libc::EINTR => {}
            // getpwnam_r(3) lists these as "not found".
            libc::ENOENT | libc::ESRCH | libc::EBADF | libc::EPERM => return Ok(None),
            errno => return Err(std::io::Error::from_raw_os_error(errno)),
        }
    }
}

/// # Safety
///
/// The texts of the entry must be C strings.
unsafe fn user_of(entry: &libc::passwd) -> std::io::Result<User> {
    // SAFETY: the caller guarantees it.
    let text = |text: *const c_char| unsafe { CStr::from_ptr(text) }.to_string_lossy().into_owned();
    let mut groups: Vec<libc::gid_t> = vec![0; 64];
    loop {
        let mut count = i32::try_from(groups.len()).unwrap_or(i32::MAX);
        // SAFETY: the name is a C string, and the list has space for `count` groups.
        if unsafe { libc::getgrouplist(entry.pw_name, entry.pw_gid, groups.as_mut_ptr(), &mut count) } >= 0 {
            groups.truncate(usize::try_from(count).unwrap_or(0));
            break;
        }
        if groups.len() >= GROUPS_MAX {
            return Err(std::io::Error::other("the user is in too many groups"));
        }
        groups.resize(groups.len() * 4, 0);
    }
    // Users without a login can run commands here, too, and their programs need a working shell.
    let is_shell = |shell: &String| !["", "nologin", "false"].contains(&shell.rsplit('/').next().unwrap_or_default());
    let shell = Some(text(entry.pw_shell)).filter(is_shell);
    Ok(User {
        name: text(entry.pw_name),
        uid: entry.pw_uid,
        gid: entry.pw_gid,
        groups,
        home: text(entry.pw_dir),
        shell: shell.unwrap_or_else(|| "/bin/sh".to_owned()),
    })
}

/// The users that jobs may use on this worker.
pub struct Users {
    /// The name of the user of this process.
    own: String,
    /// Whether this process can change the user. If not, all commands run as its own user.
    pub can_change: bool,
    rules: Vec<(String, Arc<User>)>,
}

impl Users {
    /// Looks up the users in the rules.
    pub fn of(rules: &[RunAs]) -> Result<Users, String> {
        let rule = |(folder, user): &RunAs| Ok((folder.clone(), Arc::new(User::named(user)?)));
        Ok(Users { own: own_name(), can_change: can_become_others(), rules: rules.iter().map(rule).collect::<Result<_, String>>()? })
    }

    pub fn all(&self) -> impl Iterator<Item = &User> {
        self.rules.iter().map(|(_, user)| &**user)
    }

    /// Whether commands can run as the user with this number.
    pub fn includes(&self, uid: u32) -> bool {
        if self.rules.is_empty() { uid == rustix::process::geteuid().as_raw() } else { self.all().any(|user| user.uid == uid) }
    }

    /// The user for a job. None for the user of this process. The error explains why the job can't run here.
    pub fn of_job(&self, job: &JobSpec) -> Result<Option<Arc<User>>, String> {
        let wanted = job.user.as_deref();
        if self.rules.is_empty() {
            return match wanted {
                Some(wanted) if wanted != self.own => Err(format!(
                    "the job needs the user `{wanted}`, but this worker runs all jobs as `{}`. To allow other users, start the worker with --run-as",
                    self.own
                )),
                _ => Ok(None),
            };
        }
        let Some(folder) = ruling_folder(&self.rules, &job.name) else {
            return Err("this worker runs no jobs of this folder. To allow them, add the folder to --run-as of the worker".to_owned());
        };
        let mut allowed = self.rules.iter().filter(|(of, _)| of == folder).map(|(_, user)| user);
        match wanted {
            None => Ok(allowed.next().cloned()),
            Some(wanted) => allowed.clone().find(|user| user.name == wanted).cloned().map(Some).ok_or_else(|| {
                let names: Vec<String> = allowed.map(|user| format!("`{}`", user.name)).collect();
                let place = if folder.is_empty() { String::new() } else { format!(" in the folder `{folder}`") };
                format!("the job needs the user `{wanted}`, but this worker allows only {}{place} (--run-as)", names.join(", "))
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn user(name: &str) -> Arc<User> {
        Arc::new(User { name: name.into(), uid: 1, gid: 1, groups: vec![1], home: "/".into(), shell: "/bin/sh".into() })
    }

    #[test]
    fn the_longest_folder_counts_and_a_job_chooses_among_its_users() {
        let rules = [("", "all"), ("billing", "deploy"), ("billing", "backup"), ("billing/eu", "eu")];
        let users = Users { own: "me".into(), can_change: true, rules: rules.map(|(folder, name)| (folder.to_owned(), user(name))).into() };
        let of = |job: &str, wanted: Option<&str>| {
            let spec = JobSpec { user: wanted.map(Into::into), ..JobSpec::new(job, "@daily", "true") };
            users.of_job(&spec).map(|user| user.unwrap().name.clone())
        };
        assert_eq!(of("billing/a", None).unwrap(), "deploy");
        assert_eq!(of("billing/a", Some("backup")).unwrap(), "backup");
        assert_eq!(of("billing/eu/x/a", None).unwrap(), "eu");
        assert_eq!((of("billing", None).unwrap(), of("billing2/a", None).unwrap()), ("all".into(), "all".into()));
        let refused = of("billing/a", Some("all")).unwrap_err();
        assert!(refused.contains("`all`") && refused.contains("only `deploy`, `backup` in the folder `billing`"), "{refused}");
        let users = Users { own: "me".into(), can_change: true, rules: vec![("billing".into(), user("deploy"))] };
        assert!(users.of_job(&JobSpec::new("other/a", "@daily", "true")).unwrap_err().contains("no jobs of this folder"));
    }

    #[test]
    fn without_rules_a_job_runs_as_this_user_or_not_at_all() {
        let users = Users::of(&[]).unwrap();
        let job = |user: &str| JobSpec { user: Some(user.into()), ..JobSpec::new("a", "@daily", "true") };
        assert_eq!(users.of_job(&job(&users.own)), Ok(None));
        assert!(users.of_job(&job("somebody")).unwrap_err().contains("with --run-as"));
    }

    #[test]
    fn users_are_those_of_the_machine() {
        let root = User::named("root").unwrap();
        assert_eq!((root.uid, root.gid, User::with_id(0).as_ref()), (0, 0, Some(&root)));
        assert!(root.groups.contains(&0));
        assert!(User::named("no such user").unwrap_err().contains("no such user"));
        assert_eq!(User::with_id(4_000_000_000), None);
    }
}
