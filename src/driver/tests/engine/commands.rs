//! Single commands on a bare ledger: the audit, invitations and imports.
//!
//! They are not unit tests of the ledger, because one call of `Ledger::apply` there would compile all its rules a second time.

use uuid::Uuid;

use chrono_flow_ledger::{Audit, Command, Definition, Import, Imported, Ledger, Reply, Request};
use chrono_flow_model::settings::{INVITATION, INVITED_WORKER, TARGET};
use chrono_flow_model::{Invitation, InvitedWorker, JobId, JobSpec, UnixMs, WorkerId};

fn ledger_with_settings() -> Ledger {
    let mut ledger = Ledger::default();
    apply(&mut ledger, Command::Raise { level: 3 });
    ledger
}

fn apply(ledger: &mut Ledger, command: Command) -> Vec<Reply> {
    ledger.apply(ledger.applied() + 1, vec![command], &mut Vec::new())
}

fn new_request(ledger: &Ledger) -> Request {
    Request { id: Uuid::from_u128(ledger.applied().into()), is_named: false }
}

fn put(ledger: &mut Ledger, kind: &str, key: &str, value: Option<&str>) {
    let request = new_request(ledger);
    apply(ledger, Command::Put { request, kind: kind.into(), key: key.into(), value: value.map(Into::into) });
}

fn audit(ledger: &mut Ledger) {
    let (actor, address, action, object) = Default::default();
    let audit = Audit { request: new_request(ledger), at: UnixMs(0), actor, address, action, object };
    apply(ledger, Command::Audit(Box::new(audit)));
}

#[test]
fn records_and_targets_survive_a_snapshot_and_only_targets_change_the_settings() {
    let mut ledger = ledger_with_settings();
    // Returns the number of records, the newest one, whether there are targets, and whether the settings have stayed.
    let mut after = |change: &dyn Fn(&mut Ledger)| {
        let before = ledger.clone();
        change(&mut ledger);
        let read = Ledger::decode(&ledger.encode()).unwrap();
        assert_eq!(read, ledger);
        (read.audit().count(), read.audit_newest().0, read.has_targets(), before.all_settings() == ledger.all_settings())
    };
    assert_eq!(after(&audit), (1, 1, false, true));
    assert_eq!(after(&audit), (2, 2, false, true));
    assert_eq!(after(&|ledger| put(ledger, TARGET.name, "a", Some("{}"))), (2, 2, true, false));
    assert_eq!(after(&|ledger| put(ledger, TARGET.name, "a", Some("{ }"))), (2, 2, true, false));
    assert_eq!(after(&|ledger| drop(apply(ledger, Command::ForgetAudit { up_to: 1 }))), (1, 2, true, true));
    assert_eq!(after(&|ledger| put(ledger, TARGET.name, "a", None)), (1, 2, false, false));
    assert_eq!(after(&|ledger| put(ledger, TARGET.name, "a", None)), (1, 2, false, true));
}

#[test]
fn an_invitation_lists_the_workers_that_joined_by_it_and_were_not_revoked() {
    let mut ledger = ledger_with_settings();
    let invitation = Invitation { worker: "w-*".into(), uses_left: 3, expires_at: UnixMs(9), ..Invitation::default() };
    put(&mut ledger, INVITATION.name, "hash", Some(&serde_json::to_string(&invitation).unwrap()));
    let (one, other) = (WorkerId("w-1".into()), WorkerId("w-2".into()));
    for worker in [&one, &other] {
        let join = Command::Join { at: UnixMs(1), invitation: "hash".into(), worker: worker.clone(), key: "key".into() };
        assert_eq!(apply(&mut ledger, join), [Reply::Done]);
    }
    let revoked = InvitedWorker { key: None, ..ledger.invited_worker(&one).unwrap() };
    put(&mut ledger, INVITED_WORKER.name, &one.0, Some(&serde_json::to_string(&revoked).unwrap()));
    assert_eq!(ledger.invitations_with_workers(), [(Invitation { uses_left: 1, ..invitation }, vec![other])]);
}

#[test]
fn of_jobs_with_the_same_name_the_first_is_imported() {
    let mut ledger = Ledger::default();
    for (first, names) in [(1, ["a", "b", "b", "c", "a"]), (6, ["c", "d", "d", "e", "b"])] {
        let job = |(id, name)| {
            let (at, definition) = (UnixMs(0), Definition::of(&JobSpec::new(name, "@daily", "true"), None).unwrap());
            Imported { id: JobId(id), revision: 1, created_at: at, updated_at: at, effective_from: at, definition }
        };
        let jobs = (first..).zip(names).map(job).collect();
        apply(&mut ledger, Command::Import(Import { after: JobId(first - 1), up_to: JobId(first + 4), jobs, begin: None }));
    }
    let jobs = ledger.jobs_after(JobId(0)).map(|job| (job.head().id.0, job.head().name));
    assert_eq!(Vec::from_iter(jobs), [(1, "a"), (2, "b"), (4, "c"), (7, "d"), (9, "e")]);
}
