//! The stored data of the releases: unpacks it, starts nodes with it, and compares their answers with the last ones of the release.

use std::fs::{self, File};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;
use sha2::{Digest, Sha256};

use crate::api::{Api, instant_ms};
use crate::clock::Clock;
use crate::cluster::{Cluster, Options, unshared_address};
use crate::node::Node;
use crate::postgres::binaries;
use crate::wait::{eventually, now_ms};

/// The tests must not delete stored history, however old it is.
const KEEP_HISTORY: [&str; 2] = ["--history-days", "36500"];
/// The addresses of the controllers in every stored cluster.
const STORED_ADDRESSES: [&str; 3] = ["127.0.0.1:12001", "127.0.0.1:12002", "127.0.0.1:12003"];
/// The lists that a release may have besides jobs and runs. Each has the fields that name an item, and those that change by themselves.
pub const LISTS: [(&str, &[&str], &[&str]); 9] = [
    ("folders", &["path"], &[]),
    ("targets", &["name"], &["waiting"]),
    ("tokens", &["id"], &[]),
    ("locks", &["name"], &[]),
    ("calendars", &["name"], &[]),
    ("policies", &["folder"], &["runs", "timers", "workers"]),
    ("secrets", &["path"], &[]),
    ("hooks", &["name"], &["url", "calls"]),
    ("occurrences", &["job_id", "due_at", "key"], &["may_be_repaired"]),
];
pub const BACKUP: &str = "standalone.backup";
/// Fields that depend on the time, or are texts for people.
const CHANGING: [&str; 4] = ["next_fire_at", "last_run", "in_words", "text"];

pub fn data(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/releases/data").join(name)
}

/// The names of all releases, such as `2-b19ac89`, oldest first.
pub fn releases() -> Vec<String> {
    let files = fs::read_dir(data("")).unwrap().map(|file| file.unwrap().file_name().into_string().unwrap());
    let mut names: Vec<String> = files.filter_map(|file| Some(file.strip_suffix(".txt")?.to_owned())).collect();
    names.sort_by_key(|name| name.split('-').next().unwrap().parse::<u32>().unwrap());
    assert!(names.len() >= 2, "{names:?}");
    names
}

/// The names of the release with this number, and of all later ones.
pub fn releases_from(number: usize) -> Vec<String> {
    let names = releases().split_off(number - 1);
    assert!(!names.is_empty(), "release {number} is missing");
    names
}

/// The program of a release, which the scripts provide.
pub fn old_program() -> PathBuf {
    std::env::var_os("CHRONO_FLOW_OLD_PROGRAM").expect("CHRONO_FLOW_OLD_PROGRAM names the program of a release").into()
}

/// Runs a program, which must succeed. Returns its output.
#[track_caller]
pub fn run(command: &mut Command) -> String {
    let output = command.output().expect("the program starts");
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

pub fn psql(url: &str) -> Command {
    let mut psql = Command::new(binaries().join("psql"));
    psql.args(["--no-psqlrc", "--quiet", "--tuples-only", "--no-align", "--set", "ON_ERROR_STOP=1", url]);
    psql
}

pub fn sha256(text: &str) -> String {
    Sha256::digest(text).iter().map(|byte| format!("{byte:02x}")).collect()
}

/// An archive of stored data, unpacked.
pub struct Stored(tempfile::TempDir);

impl Stored {
    pub fn of(name: impl AsRef<str>) -> Stored {
        let (archive, folder) = (data(&format!("{}.tar.gz", name.as_ref())), tempfile::tempdir().unwrap());
        run(Command::new("tar").args(["--no-same-owner", "-xzf"]).arg(archive).arg("-C").arg(folder.path()));
        Stored(folder)
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.0.path().join(file)).unwrap()
    }

    fn copy(&self, name: &str, to: &Path) {
        run(Command::new("cp").arg("-a").arg(self.0.path().join(name)).arg(to));
    }

    /// The last answers of the release's API: of `standalone`, or of `cluster`.
    pub fn said(&self, by: &str) -> Value {
        serde_json::from_str(&self.read(&format!("{by}.json"))).unwrap()
    }

    /// Replaces the data directory of the node.
    pub fn give(&self, node: &Node) {
        let _ = fs::remove_dir_all(node.data_dir());
        self.copy(&node.name, &node.data_dir());
    }

    /// Writes the backup of the one machine into the folder. Releases 1 and 2 have none.
    pub fn backup(&self, folder: &Path) -> PathBuf {
        self.copy(BACKUP, folder);
        folder.join(BACKUP)
    }

    /// Replaces the content of a database.
    pub fn load(&self, url: &str) {
        // Only some versions of psql know `\restrict`.
        let dump = self.read("database.sql");
        let lines: Vec<&str> = dump.lines().filter(|line| !line.starts_with("\\restrict") && !line.starts_with("\\unrestrict")).collect();
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, format!("DROP SCHEMA public CASCADE; CREATE SCHEMA public;\n{}\n", lines.join("\n"))).unwrap();
        run(psql(url).arg("--single-transaction").arg("--file").arg(file.path()));
    }

    /// Replaces the data of all nodes and of the database.
    pub fn give_all(&self, cluster: &Cluster) {
        cluster.controllers.values().chain(cluster.workers.values()).for_each(|node| self.give(node));
        self.load(&cluster.postgres.url());
    }
}

/// Chrono-Flow on one machine.
pub struct Standalone {
    pub node: Node,
    pub address: String,
    place: tempfile::TempDir,
}

impl Standalone {
    /// It is empty, and not started yet.
    pub fn new() -> Standalone {
        let (place, (host, port)) = (tempfile::tempdir().unwrap(), unshared_address());
        let address = format!("{host}:{port}");
        let flags = [KEEP_HISTORY, ["--http-listen", &address]].concat().into_iter().map(str::to_owned).collect();
        Standalone { node: Node::new("standalone", &place.path().join("node"), flags), address, place }
    }

    pub fn with(stored: &Stored) -> Standalone {
        let standalone = Standalone::new();
        stored.give(&standalone.node);
        standalone
    }

    /// Lets the server take workers, and returns one that is not started yet.
    pub fn prepare_worker(&mut self) -> Node {
        let (host, port) = unshared_address();
        let address = format!("{host}:{port}");
        self.node.add_flag("--rpc-listen", &address);
        let (host, port) = unshared_address();
        let flags = ["--role", "worker", "--node-id", "invited", "--controllers", &address, "--rpc-listen", &format!("{host}:{port}")];
        Node::new("invited", &self.place.path().join("invited"), flags.map(str::to_owned).into())
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.node.data_dir().join(name)
    }

    /// Starts it, and waits until it is ready.
    #[track_caller]
    pub fn start(&mut self) -> Api {
        self.node.start();
        let api = Api::new(&self.address);
        eventually("the server is ready", || {
            assert!(!self.node.has_exited(), "it has ended");
            api.try_call("GET", "/readyz", &[], None).ok().filter(|answer| answer.status == 200)
        });
        api
    }

    /// Starts it with a clock that shows this time.
    #[track_caller]
    pub fn start_at(&mut self, ms: i64) -> Api {
        Clock::give(&mut self.node).set((ms - now_ms()) / 1_000);
        self.start()
    }

    /// Starts it. It must fail without a panic. Returns its log.
    #[track_caller]
    pub fn refusal(&mut self) -> String {
        self.node.start();
        let (status, log) = (self.node.wait_exit(), self.node.log_of_life().join("\n"));
        assert!(status.code() == Some(1) && !log.contains("panicked"), "{status}");
        log
    }
}

impl Drop for Standalone {
    fn drop(&mut self) {
        self.node.kill();
        if std::thread::panicking() {
            eprintln!("--- the end of the log\n{}\n---", self.node.tail());
        }
    }
}

/// A cluster of the same shape as the stored ones. Only its database is started.
pub fn cluster() -> Cluster {
    Cluster::prepare(Options { workers: 1, has_secret: false, controller_flags: &KEEP_HISTORY, ..Options::default() })
}

/// Gives the controllers the addresses that are in the stored logs. Until the returned lock is dropped, other tests wait for them.
pub fn use_stored_addresses(cluster: &mut Cluster) -> File {
    let path = std::env::temp_dir().join("chrono-flow-stored-addresses");
    let lock = File::open(&path).or_else(|_| File::create(&path)).unwrap();
    lock.lock().unwrap();
    let members: Vec<String> = (1..).zip(STORED_ADDRESSES).map(|(id, address)| format!("{id}={address}")).collect();
    for (node, address) in cluster.controllers.values_mut().zip(STORED_ADDRESSES) {
        TcpListener::bind(address).unwrap_or_else(|error| panic!("the stored cluster needs the address {address}: {error}"));
        node.set_flag("--rpc-listen", address);
        node.set_flag("--cluster", &members.join(","));
    }
    cluster.worker("worker-1").set_flag("--controllers", &STORED_ADDRESSES.join(","));
    lock
}

/// Checks that every field of `old` has the same value in `new`.
#[track_caller]
pub fn check_same(old: &Value, new: &Value, path: &str) {
    match old.as_object() {
        Some(fields) if !fields.is_empty() => {
            for (name, value) in fields.iter().filter(|(name, _)| !CHANGING.contains(&name.as_str())) {
                check_same(
                    value,
                    new.get(name).unwrap_or_else(|| panic!("{path}: `{name}` is missing in {new}")),
                    &format!("{path}.{name}"),
                );
            }
        }
        None if !items(old).is_empty() && items(old).len() == items(new).len() => {
            items(old).iter().zip(items(new)).for_each(|(old, new)| check_same(old, new, path));
        }
        _ => assert_eq!(old, new, "{path}"),
    }
}

pub fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// Checks that a list of the API has these items. `keys` are the fields that name an item. Returns the length of the list.
#[track_caller]
fn check_list(api: &Api, path: &str, keys: &[&str], old_items: &[Value]) -> usize {
    let list = api.get(path).expect(200);
    for old in old_items {
        let name = format!("{path}[{}]", old[keys[0]]);
        let is_same = |new: &&Value| keys.iter().all(|key| new[key] == old[key]);
        let new = items(&list).iter().find(is_same).unwrap_or_else(|| panic!("{name} is missing in {list:#}"));
        check_same(old, new, &name);
    }
    items(&list).len()
}

/// Whether the instant in this field has passed, or will during the test.
fn is_past(item: &Value, field: &str) -> bool {
    item[field].is_string() && instant_ms(&item[field]) < now_ms() + 60_000
}

/// The path at which the API returns all of a list.
pub fn path_of(list: &str) -> String {
    if list == "occurrences" { "/occurrences?limit=1000".to_owned() } else { format!("/{list}") }
}

/// Checks that the API has the jobs, runs, output, settings, results and timers that the release has shown.
#[track_caller]
pub fn check_whole(api: &Api, said: &Value) {
    assert!(!items(&said["jobs"]).is_empty() && !items(&said["runs"]).is_empty());
    let jobs = check_list(api, "/jobs", &["id"], items(&said["jobs"]));
    assert_eq!(jobs, items(&said["jobs"]).len(), "a deleted job stays deleted");
    check_list(api, "/runs?limit=10000", &["id"], items(&said["runs"]));
    for (list, keys, changing) in LISTS {
        let mut old_items = items(&said[list]).to_vec();
        old_items.retain(|item| !is_past(item, "expires_at") && item["result"] != "open");
        for item in &mut old_items {
            item.as_object_mut().unwrap().retain(|field, _| !changing.contains(&field.as_str()));
        }
        check_list(api, &path_of(list), keys, &old_items);
    }
    for timer in items(&said["timers"]).iter().filter(|timer| !is_past(timer, "at")) {
        check_list(api, &format!("/jobs/{}/timers", timer["job_id"]), &["key"], std::slice::from_ref(timer));
    }
    for run in items(&said["runs"]) {
        let id = run["id"].as_str().unwrap();
        assert_eq!(sha256(&api.output(id)), said["output_sha256"][id], "the output of {run}");
    }
}

/// Checks that the node has not logged an error.
#[track_caller]
pub fn check_no_error(node: &Node) {
    let errors: Vec<String> = node.log().into_iter().filter(|line| line.contains("ERROR") || line.contains("panicked")).collect();
    assert!(errors.is_empty(), "{}: {errors:#?}", node.name);
}
