//! The commands for flows, fan-outs and locks.

use serde_json::{Value, json};

use crate::server::Place;
use crate::shell::Shell;

pub fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

pub fn create(shell: &Shell, line: &str, command: &str) -> String {
    shell.ok(&[&["job", "create", "--command", command], &words(line)[..]].concat())
}

/// Ignores the width of columns.
#[track_caller]
pub fn has(text: &str, parts: &[&str]) {
    let narrow = text.split(' ').filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ");
    parts.iter().for_each(|part| assert!(narrow.contains(part), "{part}\nis missing in\n{text}"));
}

#[test]
fn flags_set_and_clear_the_ties_of_a_job() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    shell.ok(&words("lock set l"));
    create(&shell, "db:a", "true");
    create(&shell, "b --after db:a", "true");
    let line = "c --after db:a --after b:done --needs b=24h --lock l --priority -5 --shards 8 --parallel-max 2";
    has(&create(&shell, line, "true"), &["it runs after db:a, b:done"]);
    has(&shell.ok(&words("job list")), &["c after db:a, b:done"]);
    has(&shell.ok(&words("job show c")), &["needs b within 86400 s", "locks l\n", "priority -5", "shards=8, parallel_max=2\n"]);
    has(&shell.ok(&words("flow show b")), &["db:a\n↳ b\nc after db:a, b:done; shards: 8\n"]);
    has(&shell.fails(2, &words("job edit c --needs b")), &["JOB=DURATION"]);
    has(&shell.fails(1, &words("job edit c --after b:dne")), &["b:dne"]);
    has(&shell.fails(1, &words("lock delete l")), &["`c`"]);
    assert_eq!(shell.json(&words("job edit c --each-worker"))["fan_out"]["shards"], Value::Null);
    let job = shell.json(&words("job edit c --after= --needs= --lock= --unset fan_out"));
    assert_eq!(json!([job["after"], job["needs"], job["locks"], job["fan_out"]]), json!([null, null, null, null]));
    shell.ok(&words("job edit c --unset priority --unset wait_max_s --unset fan_out.shards --each-worker"));
    has(&shell.fails(1, &words("job edit c --after b:failed")), &["did you mean `b:failure`"]);
    assert_eq!(shell.ok(&words("job next b")), "it runs after db:a\n");
    has(&shell.ok(&words("job pause b")), &["does not succeed"]);
    let new = "{name: d, command: x, locks: [l], needs: [{job: b, within_s: 9}], fan_out: {each_worker: true}}";
    has(&shell.run_with_input(&words("apply --dry-run -f -"), new).out, &["fan_out: on each worker", "needs: b within 9 s", "locks: l"]);
    has(&shell.fails(1, &words("job delete db:a")), &["`b`", "--force"]);
    shell.ok(&words("job delete db:a --force"));
    has(&shell.ok(&words("flow show b --jobs")), &["its parent db:a is deleted"]);
    shell.ok(&words("lock delete l"));
}

#[test]
fn a_flow_is_awaited_shown_and_resumed() {
    let place = Place::new();
    let server = place.start();
    let (shell, mended) = (Shell::new(&server), place.path("mended"));
    create(&shell, "root", "echo root");
    create(&shell, "check --after root", "true");
    let command = format!("echo $CHRONO_FLOW_SHARD; [ $CHRONO_FLOW_SHARD != 1 ] || [ -e {} ]", mended.display());
    create(&shell, "split --after root --shards 3 --parallel-max 1", &command);
    create(&shell, "load --after check,split", "echo load");
    let alone = shell.run(&words("job run root --wait"));
    assert!(alone.out == "root\n" && alone.err.contains("--flow"), "{}", alone.err);
    let failed = shell.run(&words("job run root --flow --wait"));
    assert_eq!((failed.code, &*failed.out), (1, "root\n0\n1\n2\n"), "{}", failed.err);
    has(&failed.err, &["part 1 on standalone: failed: exit code 1", "load: skipped", "flow: failed", "chrono-flow repair root --run "]);
    let tree = shell.ok(&words("flow show load"));
    has(&tree, &["├─ check succeeded", "parts: 1 failed, 2 succeeded", "part 1 on standalone failed", "\nload skipped", "path root → "]);
    assert_eq!(shell.ok(&words("run logs split")), "0\n1\n2\n");
    has(&shell.ok(&words("run list --job split")), &["split all 3 failed", "split 1 failed"]);
    let id = shell.json(&words("run show split"))["id"].as_str().unwrap().to_owned();
    has(&shell.fails(1, &["run", "show", &id[..13]]), &["Type more characters: "]);
    shell.ok(&["flow", "show", &id[..13]]);

    assert_eq!(shell.run(&words("run resume load --from check --wait")).out, "1\n");
    std::fs::write(mended, "").unwrap();
    assert_eq!(shell.ok(&["run", "resume", &id, "--wait"]), "1\nload\n");
    has(&shell.ok(&words("run show split")), &["state succeeded", "part all 3"]);
    assert_eq!(shell.ok(&words("job run load --flow --wait")), "load\n");
    assert_eq!(shell.json(&words("job run root --flow --wait"))["state"], "succeeded");
}

#[test]
fn commands_say_which_steps_they_leave_out() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    let notes = |line: &str| shell.run(&words(line)).err;
    shell.ok(&words("lock set l --max 0"));
    create(&shell, "root", "true");
    create(&shell, "load --after root --lock l --shards 1", "echo export A=1 > $CHRONO_FLOW_VALUES");
    create(&shell, "undo --after load:failure", "true");
    shell.ok(&words("job run root --flow"));
    shell.ok(&words("run logs root -f"));
    has(&notes("run cancel root"), &["nothing was cancelled", "--flow"]);
    has(&shell.ok(&words("run show root")), &["(running, steps: 3)"]);
    shell.ok(&words("lock set l --max 1"));
    has(&notes("flow show root --wait"), &["failed after ", "NAME=value\n"]);
    has(&notes("run resume root --wait"), &["after their parents: undo\n", "--from JOB"]);
    assert!(!notes("run resume root --from load --wait").contains("--from JOB"));
    let flow = shell.json(&words("flow show root"));
    has(
        &notes(&format!("run again {}", flow["steps"][1]["parts"][0]["run_id"].as_str().unwrap())),
        &["all parts", "chrono-flow repair load --run "],
    );
    let middle = shell.run(&words("job run load --flow"));
    assert!(middle.err.contains("values are missing") && !middle.out.contains("it waits"), "{}{}", middle.out, middle.err);
}

#[test]
fn the_last_run_of_a_job_is_its_fan_out_however_many_parts_it_has() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    create(&shell, "wide --shards 2", "echo x");
    assert_eq!(shell.ok(&words("job run wide --wait")), "x\nx\n");
    shell.ok(&words("job edit wide --shards 1200 --parallel-max 1 --failures-max 7 --command false"));
    assert_eq!(shell.run(&words("job run wide --wait -o json")).code, 1);
    has(&shell.ok(&words("run show wide")), &["part all 1200"]);
    has(&shell.ok(&words("flow show wide")), &["parts: 8 failed, 1192 skipped", "… 3 more failed"]);
    assert_eq!(shell.ok(&words("run logs wide --previous -f")), "x\nx\n");
}

#[test]
fn a_lock_shows_its_queue_and_a_waiting_flow_can_be_cancelled() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    shell.ok(&words("lock set db/main --per worker"));
    has(&shell.ok(&words("lock set db/main --max 0")), &["at most 0 per worker"]);
    let lock = server.api().get("/locks/db/main").expect(200);
    assert_eq!(server.api().call("PUT", "/locks/db/main", &[], Some(&lock.to_string())).expect(200), lock);
    create(&shell, "first --lock db/main", "true");
    create(&shell, "next --after first:done", "true");
    let id = shell.ok(&words("job run first --flow -q"));
    has(&shell.ok(&words("lock list")), &["db/main 0 worker 0 1 first"]);
    has(&shell.ok(&words("lock show db/main")), &[&format!("waits first {}", id.trim())]);
    has(&shell.ok(&words("flow show next")), &["first queued", "db/main", "next pending"]);
    shell.ok(&words("run cancel next --flow"));
    has(&shell.fails(1, &words("flow show next --wait")), &["flow: cancelled"]);
}

#[test]
fn a_long_flow_fits_on_a_screen_and_shows_its_failure() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    // A chain of 20, whose end has all other steps as its children.
    let step = |n: usize| {
        let after = Vec::from_iter(n.checked_sub(1).map(|parent| format!("s{}", parent.min(20))));
        json!({"name": format!("s{n}"), "command": (n != 9).to_string(), "after": after})
    };
    let apply = |steps: usize| shell.run_with_input(&words("apply -f -"), &(0..=steps).map(step).collect::<Value>().to_string());
    assert_eq!(apply(1_000).code, 0);
    has(&apply(1_001).err, &["would have 1001 steps"]);
    shell.fails(1, &words("job run s0 --flow --wait"));
    let tree = shell.ok(&words("flow show s0"));
    has(&tree, &["s9 failed", "… 989 more skipped"]);
    assert!(tree.lines().count() < 20 && shell.ok(&words("flow show s0 -o wide")).lines().count() > 1_000, "{tree}");
}
