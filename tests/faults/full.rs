//! The machine of a server without `--role` fills up, and its jobs go on.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::api::{Api, Row};
use crate::backups::Admin;
use crate::disk::SmallDisk;
use crate::node::Node;
use crate::port::reserve_port;
use crate::wait::eventually;

fn start(server: &mut Node, api: &Api) {
    server.start();
    eventually("the server is ready", || {
        assert!(!server.has_exited(), "{}", server.tail());
        api.try_call("GET", "/readyz", &[], None).ok().filter(|answer| answer.status == 200)
    });
}

fn run(api: &Api, job: &Value) -> Value {
    let id = api.wait_ended(api.run_now(job, None)["id"].as_str().unwrap()).id;
    eventually("the database has it", || (api.get("/cluster").expect(200)["database"]["unrecorded_runs"] == 0).then_some(()));
    api.get(&format!("/runs/{id}")).expect(200)
}

#[test]
#[ignore = "needs root"]
fn near_a_full_disk_output_is_dropped_and_jobs_go_on_and_the_space_comes_back() {
    let (dir, port) = (tempfile::tempdir().unwrap(), reserve_port("127.0.0.1"));
    let address = port.local_addr().unwrap().to_string();
    let (mut server, api) =
        (Node::new("server", &dir.path().join("server"), vec!["--http-listen".into(), address.clone()]), Api::new(&address));
    let disk = SmallDisk::mount(&server.data_dir(), "64m");
    start(&mut server, &api);
    let has_trouble = || api.get("/cluster").text.contains("output_dropped");
    let noisy = api.create_manual("noisy", "head -c 750000 /dev/urandom | base64");
    let first = run(&api, &noisy);
    let dropped = (0..200).map(|_| run(&api, &noisy)).find(|run| !run["output_missing"].is_null()).expect("the disk is endless");
    assert_eq!((&dropped["state"], &dropped["output_missing"]), (&json!("succeeded"), &json!("the disk of the database was nearly full")));
    eventually("the trouble is shown", || (!run(&api, &noisy)["output_missing"].is_null() && has_trouble()).then_some(()));
    for _ in 0..20 {
        assert_eq!(run(&api, &noisy)["state"], "succeeded");
        assert!(has_trouble(), "the trouble comes and goes");
    }

    server.kill();
    disk.fill();
    server.add_flag("--history-bytes", "4MiB");
    start(&mut server, &api);
    let file_bytes = || fs::metadata(server.data_dir().join("chrono-flow.sqlite")).unwrap().len();
    eventually("the space comes back", || (file_bytes() < 8 << 20 && disk.free_bytes() > 8 << 20 && !has_trouble()).then_some(()));
    let first = api.get(&format!("/runs/{}", first["id"].as_str().unwrap())).expect(200);
    assert!(first["output_missing"].as_str().is_some_and(|why| why.contains("--history-bytes")), "{first}");
    let logs = Admin::new(dir.path(), &address).command("", &format!("run logs {} 2>&1", first["id"])).output().unwrap();
    assert!(String::from_utf8_lossy(&logs.stdout).contains("missing: it was deleted"), "{logs:?}");
    assert_eq!(run(&api, &noisy)["output_missing"], Value::Null);
    server.stop();
}

/// A control group with a limit on memory. Its processes must have ended before it is dropped.
struct SmallMemory(PathBuf);

impl SmallMemory {
    fn new(bytes: u64) -> SmallMemory {
        let own = fs::read_to_string("/proc/self/cgroup").unwrap();
        let (parent, limit, swap) = match own.lines().find_map(|line| Some(line.split_once(":memory:")?.1)) {
            Some(path) => (format!("/sys/fs/cgroup/memory{path}"), "memory.limit_in_bytes", "memory.swappiness"),
            None => ("/sys/fs/cgroup".to_owned(), "memory.max", "memory.swap.max"),
        };
        let group = SmallMemory(Path::new(&parent).join(format!("chrono-flow-test-{}", std::process::id())));
        fs::create_dir(&group.0).expect("only root can create a control group");
        fs::write(group.0.join(limit), bytes.to_string()).expect("the group has a limit");
        // Only a kernel with swap has this file.
        let _ = fs::write(group.0.join(swap), "0");
        group
    }
}

impl Drop for SmallMemory {
    fn drop(&mut self) {
        eventually("the group is empty", || fs::remove_dir(&self.0).ok());
    }
}

#[test]
#[ignore = "needs root"]
fn when_memory_runs_out_many_small_commands_die_before_the_server_and_say_why() {
    // A command counts as larger by half of the memory. That must exceed the server, whose unoptimised code alone takes 100 MiB.
    let memory = SmallMemory::new(400 << 20);
    let (dir, port) = (tempfile::tempdir().unwrap(), reserve_port("127.0.0.1"));
    let address = port.local_addr().unwrap().to_string();
    let (mut server, api) =
        (Node::new("server", &dir.path().join("server"), vec!["--http-listen".into(), address.clone()]), Api::new(&address));
    start(&mut server, &api);
    for pid in [server.pid(), server.guardian().expect("a guardian")] {
        fs::write(memory.0.join("cgroup.procs"), pid.as_raw_nonzero().to_string()).unwrap();
    }
    // Each of them is smaller than the server. It waits for a reader that never reads.
    let small = api.put(json!({"name": "small", "overlap": "allow", "command": "sleep 0.2; exec dd if=/dev/zero bs=20M count=1 of=$PIPE",
        "env": {"PIPE": dir.path().join("pipe")}}));
    assert!(std::process::Command::new("mkfifo").arg(dir.path().join("pipe")).status().unwrap().success());
    let _reader = fs::File::options().read(true).write(true).open(dir.path().join("pipe")).unwrap();
    for _ in 0..30 {
        api.run_now(&small, None);
    }
    let killed = eventually("a command is killed", || api.runs_of(&small).into_iter().find(Row::is_final));
    let killed = api.get(&format!("/runs/{}", killed.id)).expect(200);
    assert!(killed["error"].as_str().is_some_and(|why| why.contains("ran out of memory")), "{killed}");
    assert!(!server.has_exited());
    server.kill();
}
