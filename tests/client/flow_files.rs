//! `apply` and `export` with flows and locks.

use serde_json::{Value, json};

use crate::flows::has;
use crate::server::Place;
use crate::shell::{Left, Shell};

const DIAMOND: &str = "\
- {name: d, command: x, after: [{job: b, on: success}, {job: c, on: done}], locks: [l]}
- {name: b, command: x, after: a, fan_out: {shards: 2}}
- {name: c, command: x, after: [a]}
- {name: a, command: x, schedule: '@yearly'}
- lock: l
";

fn apply(shell: &Shell, text: &str, flags: &[&str]) -> Left {
    shell.run_with_input(&[&["apply", "-f", "-"], flags].concat(), text)
}

/// Checks that one `apply` reaches the state of the text.
#[track_caller]
fn reach(shell: &Shell, text: &str) -> String {
    let left = apply(shell, text, &["--prune", "/"]);
    assert_eq!(left.code, 0, "{text}\n{}{}", left.out, left.err);
    let again = apply(shell, text, &["--prune", "/"]);
    assert!(again.out.starts_with("no changes"), "{text}\n{}{}{}", left.out, again.out, again.err);
    left.out
}

#[test]
fn an_export_with_flows_and_locks_fills_an_empty_server() {
    let places = [Place::new(), Place::new()];
    let servers = [places[0].start(), places[1].start()];
    let [one, other] = servers.each_ref().map(Shell::new);
    has(&reach(&one, DIAMOND), &["next runs: after b, c:done", "\n5 created\n"]);
    one.ok(&["job", "edit", "a", "--needs", "d=2d"]);
    let export = one.ok(&["export"]);
    reach(&other, &export);
    assert_eq!(other.ok(&["export"]), export);
    has(&reach(&other, "lock: other"), &["- job a\n- lock l\n"]);
}

#[test]
fn invalid_ties_are_refused_before_anything_is_written() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    reach(&shell, DIAMOND);
    shell.ok(&["job", "create", "other", "--command", "x"]);
    let before = shell.ok(&["export"]);
    for (text, said) in [
        ("{name: a, command: x, after: [d]}", "a cycle: `a` after `d` after `b` after `a`"),
        ("{name: e, command: x, after: [d, other]}", "`e` would have two roots, `a` and `other`"),
        ("{name: b, command: x}", "`d` would have two roots"),
        ("[{name: b, command: x, after: other}, {name: c, command: x, after: other}]", "Apply a valid document of `d`"),
        ("{name: e, command: x, after: [othr]}", "did you mean `other`?"),
        ("[{name: e, command: x, needs: [{job: f, within_s: 1}]}, {name: f, command: x, locks: [m]}]", "`needs`: the job `f` can't be"),
        ("{name: e, command: x, locks: [m]}", "there is no lock `m`"),
        ("{name: e, command: x, lock: l}", "Write `locks: [NAME]`"),
        ("lock: a//b", "a name like that of a job"),
    ] {
        for flags in [&["--dry-run"][..], &[]] {
            let left = apply(&shell, text, flags);
            has(&left.err, &[said]);
            assert_eq!((left.code, left.out.lines().count()), (1, 1), "{}", left.out);
        }
    }
    let only_join = apply(&shell, DIAMOND.lines().next().unwrap(), &["--prune", "/"]);
    has(&only_join.err, &["the job `b` has no document, but the job `d` names it", "the lock `l` has no", "nothing is deleted"]);
    assert_eq!(shell.ok(&["export"]), before);
}

#[test]
fn children_are_bound_to_a_parent_that_exists_again() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    reach(&shell, DIAMOND);
    shell.ok(&["job", "delete", "a", "--force"]);
    let export = shell.run(&["export"]);
    has(&export.err, &["`b` names the deleted job `a`"]);
    has(&reach(&shell, &export.out), &["no changes"]);
    shell.ok(&["job", "pause", "c"]);
    has(&reach(&shell, DIAMOND), &["deleted_links: [\"a\"] -> []"]);
    assert_eq!(shell.ok(&["flow", "show", "a", "--jobs", "-o", "name"]), "a\nb\nc\nd\n");
}

#[test]
fn one_apply_turns_any_flows_into_any_others() {
    let place = Place::new();
    let server = place.start();
    let (shell, mut state, mut plans) = (Shell::new(&server), 1_u64, String::new());
    let mut below = |count: usize| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) as usize % count
    };
    for _ in 0..40 {
        let mut names: Vec<String> = (0..10).map(|n| format!("j{n}")).collect();
        names.sort_by_cached_key(|_| below(1_000));
        names.truncate(4 + below(7));
        let (mut root, mut jobs) = (0, Vec::new());
        for (n, name) in names.iter().enumerate() {
            root = if below(6) == 0 { n } else { root };
            let sure = root + below((n - root).max(1));
            let after: Vec<_> = (root..n).filter(|parent| *parent == sure || below(3) == 0).map(|parent| &names[parent]).collect();
            let needs = names.iter().filter(|other| *other != name && below(10) == 0).map(|job| json!({"job": job, "within_s": 1}));
            jobs.push(json!({"name": name, "command": "x", "after": after, "needs": needs.collect::<Value>()}));
        }
        jobs.reverse();
        plans += &reach(&shell, &json!(jobs).to_string());
    }
    has(&plans, &["move to another root", "jobs need each other"]);
}
