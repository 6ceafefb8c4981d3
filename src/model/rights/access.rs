//! The rights of a caller: the permits that its grants give on each object. Pure.

use crate::jobs::folder::{is_within, lies_in};

pub use super::grant::Grant;
use super::grant::Reach;
pub use super::role::Role;
use super::role::{Permit, Permits};

/// All rights of a caller.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Rights(Vec<Grant>);

impl Rights {
    pub fn of(grants: Vec<Grant>) -> Rights {
        Rights(grants)
    }

    pub fn into_grants(self) -> Vec<Grant> {
        self.0
    }

    pub fn grants(&self) -> &[Grant] {
        &self.0
    }

    /// The rights to do everything.
    pub fn all() -> Rights {
        Rights(vec![Grant::on_folder(Role::Admin, None)])
    }

    /// Only the grants with this permit.
    pub fn with(&self, permit: Permit) -> Rights {
        Rights(self.0.iter().filter(|grant| grant.role.permits().has(permit)).cloned().collect())
    }

    /// The permits on the job with this name.
    pub fn over_job(&self, name: &str) -> Permits {
        Permits::from_iter([self.over_name(name), self.over(|reach| matches!(reach, Reach::Job(_, own) if own == name))])
    }

    /// The permits on a lock, a calendar, a secret or a new job. A grant on a job with the same name does not count.
    pub fn over_name(&self, name: &str) -> Permits {
        self.over(|reach| matches!(reach, Reach::Folder(folder) if lies_in(name, folder)))
    }

    pub fn over_folder(&self, path: &str) -> Permits {
        self.over(|reach| matches!(reach, Reach::Folder(folder) if is_within(path, folder)))
    }

    /// The permits on a folder, or on any part of it.
    pub fn over_part_of(&self, path: &str) -> Permits {
        let of_parts = self.over(|reach| matches!(reach, Reach::Folder(part) | Reach::Job(_, part) if lies_in(part, path)));
        Permits::from_iter([self.over_folder(path), of_parts])
    }

    /// The permits on everything.
    pub fn over_all(&self) -> Permits {
        self.over(|_| false)
    }

    /// The permits on anything.
    pub fn over_any(&self) -> Permits {
        self.over(|reach| reach != Reach::Nothing)
    }

    /// Whether the caller manages all that a grant covers, and has all its permits there.
    pub fn may_give(&self, grant: &Grant) -> bool {
        let own = match grant.reach() {
            Reach::Everything | Reach::Nothing => self.over_all(),
            Reach::Folder(path) => self.over_folder(path),
            Reach::Job(_, name) => self.over_name(name),
        };
        own.has(Permit::Manage) && own.include(grant.role.permits())
    }

    /// Whether the pauses of a folder are visible. Those of the folders above count too, because they stop the visible jobs.
    pub fn sees_pauses_of(&self, path: &str) -> bool {
        self.overlap(path)
    }

    /// Whether there is a role on a folder, or on a part of it.
    pub fn overlap(&self, path: &str) -> bool {
        self.over_part_of(path).has(Permit::See)
    }

    /// The folders with rights, and `job://NAME` for single jobs. None for all folders.
    pub fn folders(&self) -> Option<Vec<&str>> {
        self.0.iter().filter(|grant| grant.reach() != Reach::Nothing).map(|grant| grant.folder.as_deref()).collect()
    }

    fn over(&self, counts: impl Fn(Reach<'_>) -> bool) -> Permits {
        let grants = self.0.iter().filter(|grant| grant.reach() == Reach::Everything || counts(grant.reach()));
        grants.map(|grant| grant.role.permits()).collect()
    }
}

/// For other programs. The highest role does not show that a viewer is also a runner, so the server's checks use the permits.
impl Rights {
    /// The highest role on the folder of a job with this name.
    pub fn on_job(&self, name: &str) -> Option<Role> {
        self.over_name(name).roles().max()
    }

    /// The highest role on a folder.
    pub fn on_folder(&self, path: &str) -> Option<Role> {
        self.over_folder(path).roles().max()
    }

    /// The highest role on all folders.
    pub fn everywhere(&self) -> Option<Role> {
        self.over_all().roles().max()
    }

    /// The highest role on anything.
    pub fn somewhere(&self) -> Option<Role> {
        self.over_any().roles().max()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::JobId;

    #[test]
    fn a_grant_on_a_job_covers_nothing_else_and_nothing_at_all_without_its_field() {
        let grant = Grant::on_job(Role::Editor, JobId(7), "a/b");
        let rights = Rights::of(vec![grant.clone()]);
        let names = ["a/b", "a/b/c", "a/c", "a", "job://a/b", "job://a/b/c"];
        assert_eq!(names.map(|name| rights.over_job(name).has(Permit::See)), [true, false, false, false, false, false]);
        assert_eq!([rights.over_name("a/b"), rights.over_folder("a/b"), rights.over_all()], [Permits::default(); 3]);
        for partial in [Grant { job: None, ..grant.clone() }, Grant { folder: None, ..grant }, Grant::on_job_named(Role::Editor, "a/b")] {
            let rights = Rights::of(vec![partial]);
            assert!(names.iter().all(|name| !rights.over_job(name).has(Permit::See)) && rights.folders().is_some(), "{rights:?}");
        }
    }

    #[test]
    fn a_viewer_sees_no_pauses_of_other_folders() {
        let rights = Rights::of(vec![Grant::on_folder(Role::Viewer, Some("a/b"))]);
        assert_eq!(["a", "a/b", "a/b/c", "a/bc", "b"].map(|path| rights.sees_pauses_of(path)), [true, true, true, false, false]);
    }

    #[test]
    fn a_role_applies_only_within_its_folder() {
        let on = |role, folder: &str| Grant::on_folder(role, Some(folder));
        let rights = Rights::of(vec![on(Role::Viewer, "a"), on(Role::Editor, "a/b")]);
        let of_jobs = ["a/x", "a/b/x", "a/b", "a", "ab/x", "x"].map(|name| rights.on_job(name));
        assert_eq!(of_jobs, [Some(Role::Viewer), Some(Role::Editor), Some(Role::Viewer), None, None, None]);
        assert_eq!(["a", "a/b", "a/b/c", "b"].map(|path| rights.on_folder(path).is_some()), [true, true, true, false]);
        assert_eq!((rights.everywhere(), rights.somewhere()), (None, Some(Role::Editor)));
        assert_eq!((Rights::all().everywhere(), Rights::default().somewhere()), (Some(Role::Admin), None));
    }
}
