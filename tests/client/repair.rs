//! `chrono-flow repair`, and the commands that lead to it.

use std::fs;
use std::io::Write;
use std::os::unix::process::CommandExt;

use serde_json::{Value, json};

use crate::flows::{create, has, words};
use crate::server::eventually;
use crate::shell::Shell;
use crate::simulated::serve;
use crate::teams::Teams;
use crate::terminal::Terminal;

/// `extract` → `load` → `mail`. Each prints its name and its day, and `load` fails until `mend` is called.
fn broken_flow(teams: &Teams) -> Shell {
    let shell = teams.admin().shell;
    let (broken, held) = (teams.place.path("broken"), teams.place.path("held"));
    fs::write(&broken, "").unwrap();
    let load = format!("while [ -e {} ]; do sleep 0.05; done; [ ! -e {} ] && echo load $DAY", held.display(), broken.display());
    create(&shell, "extract --parameter DAY=none", "echo extract $DAY");
    create(&shell, "load --after extract --parameter DAY=none", &load);
    create(&shell, "mail --after load --parameter DAY=none", "echo mail $DAY");
    shell
}

fn mend(teams: &Teams) {
    fs::remove_file(teams.place.path("broken")).unwrap();
}

/// Returns the command that the client advises.
fn fail_night(shell: &Shell, day: &str) -> String {
    advised(&shell.fails(1, &words(&format!("job run extract --flow --wait -p DAY={day}"))), "To repair it:")
}

#[track_caller]
fn advised(said: &str, case: &str) -> String {
    let line = said.lines().find_map(|line| line.split_once(case)).unwrap_or_else(|| panic!("no {case:?} in {said}")).1;
    line.trim().strip_prefix("chrono-flow ").unwrap().to_owned()
}

fn results(shell: &Shell, job: &str) -> Vec<Value> {
    shell.json(&["job", "history", job]).as_array().unwrap().iter().map(|it| it["result"].clone()).collect()
}

fn states(answer: &Value) -> Vec<Value> {
    answer["occurrences"].as_array().unwrap().iter().map(|it| it["state"].clone()).collect()
}

#[test]
fn the_advice_for_a_failed_flow_keeps_what_is_done_and_does_no_work_twice() {
    let teams = Teams::start();
    let shell = broken_flow(&teams);
    let advice = fail_night(&shell, "mon");
    assert_eq!(advised(&shell.run(&words("flow show mail")).err, "To repair it:"), advice);

    has(&shell.ok(&words("repair mail --dry-run")), &["extract, for ", "keep extract\n", "run load, mail\n"]);
    assert_eq!(states(&shell.json(&words("repair mail --dry-run"))), ["planned"]);
    has(&shell.fails(1, &words("repair load --wait")), &[": failed"]);

    mend(&teams);
    let out = shell.ok(&words(&format!("{advice} --wait")));
    assert!(out.ends_with("The repair has started.\nload mon\nmail mon\n"), "{out}");
    has(&shell.ok(&words(&format!("{advice} --wait"))), &["No work is left", "--again"]);
    assert_eq!(shell.json(&words("run list --job mail --state succeeded")).as_array().unwrap().len(), 1);
    assert!(!shell.run(&words("flow show mail")).err.contains("repair"));

    let out = shell.ok(&words("repair mail --again --wait"));
    assert!(out.ends_with("The repair has started.\nmail mon\n"), "{out}");
}

#[test]
fn a_second_repair_waits_for_the_open_one() {
    let teams = Teams::start();
    let shell = broken_flow(&teams);
    fail_night(&shell, "mon");
    mend(&teams);
    fs::write(teams.place.path("held"), "").unwrap();
    assert_eq!(states(&shell.json(&words("repair load"))), ["started"]);
    assert_eq!(states(&shell.json(&words("repair load"))), ["open"]);

    let mut second = Terminal::start(shell.command(&words("repair load --wait")));
    eventually("it says that the repair is open", || second.written().contains("nothing more starts").then_some(()));
    fs::remove_file(teams.place.path("held")).unwrap();
    assert_eq!(second.end(), 0, "{}", second.written());
    assert_eq!(second.written().matches("mail mon").count(), 1, "{}", second.written());
    assert_eq!(results(&shell, "extract"), ["done"]);
}

#[test]
fn at_a_terminal_it_asks_and_then_starts_only_what_it_has_shown() {
    let teams = Teams::start();
    let shell = broken_flow(&teams);
    fail_night(&shell, "mon");
    let ask = || {
        let mut command = shell.command(&words("repair extract --all --wait"));
        // SAFETY: both calls are safe between fork and exec. They make the terminal on standard input that of the process.
        unsafe {
            command.pre_exec(|| {
                libc::setsid();
                libc::ioctl(0, libc::TIOCSCTTY, 0);
                Ok(())
            });
        }
        let (terminal, keyboard) = Terminal::with_keyboard(command);
        terminal.shows("Start? [y/N]");
        (terminal, keyboard)
    };
    let (mut terminal, mut keyboard) = ask();
    keyboard.write_all(b"\n").unwrap();
    assert_eq!(terminal.end(), 0);
    has(&terminal.written(), &["nothing was started"]);

    let (mut terminal, mut keyboard) = ask();
    fail_night(&shell, "tue");
    mend(&teams);
    keyboard.write_all(b"y\n").unwrap();
    assert_eq!(terminal.end(), 0, "{}", terminal.written());
    assert_eq!(results(&shell, "extract"), ["failed", "done"]);
}

#[test]
fn a_doubt_stops_its_own_work_until_that_is_named_and_forced() {
    let teams = Teams::start();
    let shell = broken_flow(&teams);
    let [monday, _, _] = ["mon", "tue", "wed"].map(|day| fail_night(&shell, day));
    mend(&teams);
    shell.ok(&words("job run extract --flow --wait -p DAY=mon"));

    let stopped = shell.fails(1, &words(&monday));
    has(&stopped, &["error: This work may be done already"]);
    assert_eq!(states(&serde_json::from_str(&shell.run(&words(&format!("{monday} -o json"))).out).unwrap()), ["in_doubt"]);

    let all = shell.run(&words("repair extract --all --wait"));
    assert_eq!(all.code, 1, "{}", all.err);
    has(&(all.out + &all.err), &["2 repairs have started", "--force", "leaves out 1 of 3"]);
    assert_eq!(results(&shell, "extract"), ["done", "done", "done", "failed"]);

    for unnamed in ["repair extract --force", "repair extract --all --force"] {
        has(&shell.fails(2, &words(unnamed)), &["--force"]);
    }
    let forced = shell.run(&words(&format!("{} --wait", advised(&stopped, "To run it anyway:"))));
    assert!(forced.code == 0 && forced.err.contains("warning: "), "{}", forced.err);
    assert_eq!(results(&shell, "extract"), ["done"; 4]);
}

#[test]
fn a_new_run_says_that_it_leaves_the_newest_due_time_undone() {
    const NOTE: &str = "a new run will not get it done.";
    let teams = Teams::start();
    let shell = teams.admin().shell;
    let mended = teams.place.path("mended");
    create(&shell, "bill --at 8s --parameter WHO=all", &format!("[ -e {} ]", mended.display()));
    eventually("its time has failed", || (results(&shell, "bill") == ["failed"]).then_some(()));
    let failed = shell.json(&words("job history bill"))[0].clone();

    let said = shell.fails(1, &["run", "again", failed["run_id"].as_str().unwrap(), "--wait"]);
    assert!(said.contains(NOTE) && said.matches("chrono-flow repair").count() == 1, "{said}");
    fs::write(mended, "").unwrap();
    has(&shell.fails(0, &words("job run bill --wait -p WHO=ann")), &[NOTE, "chrono-flow repair bill --run "]);

    shell.ok(&["repair", "bill", failed["due_at"].as_str().unwrap(), "--wait"]);
    assert!(!shell.fails(0, &words("job run bill --wait")).contains("repair"));
    has(&shell.fails(1, &words("repair bill 2001-01-01")), &["backfill"]);
}

#[test]
fn a_repeat_on_an_older_server_loses_no_guard_in_silence() {
    let teams = Teams::start();
    let shell = broken_flow(&teams);
    fail_night(&shell, "mon");
    let run = shell.json(&words("run show load"))["id"].as_str().unwrap().to_owned();
    mend(&teams);

    // Each command first sends `guards`, which such a server refuses. So this refuses every other request for a repeat.
    let api = teams.server.api();
    let is_guarded = std::sync::atomic::AtomicBool::new(false);
    let (older, requests) = serve(move |request: &str, _| {
        let (method, path) = request.split_once(' ').unwrap();
        if path.ends_with("/repairs") {
            return (404, json!({"code": "no_such_path"}));
        }
        if method == "POST" && !is_guarded.fetch_not(std::sync::atomic::Ordering::SeqCst) {
            return (422, json!({"code": "unknown_field", "field": "guards"}));
        }
        let response = api.call(method, path, &[], None);
        let mut body = response.json();
        body.as_object_mut().and_then(|body| body.remove("doubts"));
        (response.status, body)
    });
    has(&older.fails(1, &words("repair load")), &["too old"]);
    has(&older.fails(0, &["run", "repeat", &run]), &["warning: the server could not check"]);
    eventually("the repeat is done", || (results(&shell, "extract") == ["done"]).then_some(()));
    has(&older.fails(1, &["run", "repeat", &run, "--unknown"]), &["a repair has done this work since"]);
    let is_unguarded = |request: &&String| request.contains("/repeat ") && !request.contains("guards");
    assert_eq!(requests.lock().unwrap().iter().filter(is_unguarded).count(), 1);
}

#[test]
fn only_a_repeat_that_asks_for_guards_gets_them() {
    let teams = Teams::start();
    let (shell, api) = (broken_flow(&teams), teams.server.api());
    fail_night(&shell, "mon");
    let path = format!("/runs/{}/repeat", shell.json(&words("run show load"))["id"].as_str().unwrap());
    mend(&teams);
    let repeat = |key: &str, body: Value, status| {
        let answer = api.call("POST", &path, &[("Idempotency-Key", key)], Some(&body.to_string())).expect(status);
        eventually("all is done", || (results(&shell, "extract") == ["done"]).then_some(()));
        answer
    };
    let mails = || shell.json(&words("run list --job mail --state succeeded")).as_array().unwrap().len();

    assert_eq!(repeat("first", json!({"guards": {}}), 202)["doubts"], json!([]));
    repeat("first", json!({"guards": {}}), 202);
    assert_eq!(repeat("second", json!({"guards": {"allow_repaired": true}}), 409)["code"], "done_already");
    assert_eq!(mails(), 1);
    repeat("third", json!({}), 202);
    assert_eq!(mails(), 2);
}
