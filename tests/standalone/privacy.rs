//! Tests that jobs and other users can't read the server's data.

use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use crate::api::{Api, Row};
use crate::server::Place;

fn output_of(api: &Api, command: &str) -> String {
    let job = api.create_manual("spy", command);
    let run = Row::read(&api.run_now(&job, None)).id;
    api.wait_ended(&run);
    api.delete(&job);
    api.output(&run)
}

#[test]
fn a_job_reads_neither_environment_nor_memory_of_the_server() {
    let place = Place::of_ordinary_user();
    let server = place.start_with(&[], &[("PASSWORD", "geheim")]);
    let api = server.api();
    let pid = server.pid().as_raw_nonzero();
    let spied = output_of(&api, &format!("cat /proc/{pid}/environ /proc/$PPID/environ; head -c 1 /proc/{pid}/mem; ls /proc/{pid}/fd"));
    // The result is not printed, because it may contain the environment of this test.
    assert!(!spied.contains("geheim"), "a job has read the server's environment");
    assert_eq!(spied.matches("Permission denied").count(), 4, "a job has read something of the server or its guardian");
    let status = output_of(&api, "exec cat /proc/self/status");
    let field = |name: &str| status.lines().find_map(|line| line.strip_prefix(name)).map(|value| value.trim().to_owned());
    let own = std::fs::read_to_string("/proc/self/status").unwrap();
    let mask = own.lines().find_map(|line| line.strip_prefix("Umask:")).unwrap().trim();
    assert_eq!(field("Umask:").as_deref(), Some(mask), "commands make files as if there was no server in between");
}

fn look_at(path: &Path, seen: &mut u32) {
    let is = path.symlink_metadata().unwrap();
    assert_eq!(is.mode() & 0o077, 0, "{} is open to others: {:o}", path.display(), is.mode());
    *seen += 1;
    if is.is_dir() {
        path.read_dir().unwrap().for_each(|entry| look_at(&entry.unwrap().path(), seen));
    }
}

#[test]
fn nobody_else_can_read_what_the_server_writes() {
    let place = Place::of_ordinary_user();
    let mut server = place.start();
    output_of(&server.api(), "head -c 100000 /dev/zero");
    server.stop();
    let mut seen = 0;
    look_at(&place.path("data"), &mut seen);
    assert!(seen > 8, "{seen} files");

    // The permissions that an older version has set.
    std::fs::set_permissions(place.path("data"), std::fs::Permissions::from_mode(0o755)).unwrap();
    place.start().stop();
    look_at(&place.path("data"), &mut seen);
}

#[test]
#[ignore = "needs root"]
fn a_data_directory_of_another_user_is_refused() {
    let place = Place::of_ordinary_user();
    place.start().stop();
    std::os::unix::fs::chown(place.path("data"), Some(12_345), None).expect("only root can give a directory to another user");
    let mut refused = place.launch(&[], &[]);
    assert_eq!(refused.wait_exit().code(), Some(1));
    refused.wait_log("belongs to user 12345");
}
