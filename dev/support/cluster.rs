//! The processes of a cluster: controllers, workers and the database, on a separate loopback address.

use std::collections::BTreeMap;
use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};

use serde_json::Value;

use crate::api::Api;
use crate::node::Node;
use crate::postgres::Postgres;
use crate::wait::eventually;
use crate::witness::Witness;
use crate::work::Site;

/// Short, so that the tests are fast, but long enough to avoid elections on a busy machine.
const ELECTION_TIMEOUT_MS: u32 = 300;
/// The lease in tests that wait for its end. It is longer than the start permit, so a busy machine ends no session by accident.
pub const SHORT_LEASE_MS: i64 = 8_000;
const LEADS: &str = "This node became the LEADER";

/// The address of a node, and its network namespace if it has one.
#[derive(Clone)]
pub struct Place {
    pub host: String,
    pub netns: Option<Arc<OwnedFd>>,
}

/// The place of each node, by its name: `controller-1`, `worker-1`, `database`.
pub type Places = Box<dyn Fn(&str) -> Place>;

pub struct Options {
    pub controllers: u64,
    pub workers: u32,
    pub has_secret: bool,
    /// Additional flags of every controller and every worker.
    pub controller_flags: &'static [&'static str],
    pub worker_flags: &'static [&'static str],
    /// None if all share a loopback address.
    pub places: Option<Places>,
    pub has_short_lease: bool,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            controllers: 3,
            workers: 2,
            has_secret: true,
            controller_flags: &[],
            worker_flags: &[],
            places: None,
            has_short_lease: false,
        }
    }
}

impl Options {
    pub fn short_lease() -> Options {
        Options { has_short_lease: true, ..Options::default() }
    }
}

pub struct Cluster {
    pub controllers: BTreeMap<u64, Node>,
    pub workers: BTreeMap<String, Node>,
    pub postgres: Postgres,
    pub witness: Witness,
    options: Options,
    host: String,
    port: u16,
    place: tempfile::TempDir,
}

impl Cluster {
    /// Three controllers and two workers, ready for use.
    pub fn start() -> Cluster {
        Cluster::start_with(Options::default())
    }

    pub fn start_with(options: Options) -> Cluster {
        let mut cluster = Cluster::prepare(options);
        cluster.start_all();
        cluster.wait_ready();
        // The controllers know a session before its worker does. Stopped in between, it has neither stored its cluster nor said goodbye.
        for (name, node) in &cluster.workers {
            eventually(&format!("{name} knows its session"), || node.log().iter().any(|line| line.contains(" has session ")).then_some(()));
        }
        cluster
    }

    /// Prepares everything, but starts only the database.
    pub fn prepare(options: Options) -> Cluster {
        let place = tempfile::tempdir().expect("a temporary directory");
        std::fs::write(place.path().join("secret"), "what only this cluster knows\n").expect("a secret");
        std::fs::set_permissions(place.path().join("secret"), PermissionsExt::from_mode(0o600)).expect("a secret");
        let (host, port) = unshared_address();
        let witness = Witness::new(place.path());
        let (controllers, workers) = (options.controllers, options.workers);
        let mut postgres = match options.places.as_ref().map(|places| places("database")) {
            Some(place) => Postgres::prepare_at(&place.host, place.netns, &[]),
            None => Postgres::prepare(&[]),
        };
        postgres.start_again();
        let mut cluster = Cluster { controllers: BTreeMap::new(), workers: BTreeMap::new(), postgres, witness, options, host, port, place };
        for id in 1..=controllers {
            cluster.prepare_controller(id, controllers);
        }
        for number in 1..=workers {
            cluster.prepare_worker(number);
        }
        cluster
    }

    pub fn start_all(&mut self) {
        for node in self.controllers.values_mut().chain(self.workers.values_mut()) {
            node.start();
        }
    }

    /// A controller with the members 1 to `members`.
    pub fn prepare_controller(&mut self, id: u64, members: u64) -> &mut Node {
        let list: Vec<String> = (1..=members).map(|id| format!("{id}={}", self.rpc_address(id))).collect();
        let mut flags = self.common_flags();
        flags.extend(["--role", "controller", "--node-id"].map(str::to_owned));
        flags.push(id.to_string());
        let timeout = ELECTION_TIMEOUT_MS.to_string();
        let (rpc, http, list) = (self.rpc_address(id), self.http_address(id), list.join(","));
        let pairs = [
            ("--cluster", &*list),
            ("--rpc-listen", &*rpc),
            ("--http-listen", &*http),
            ("--database-url", &*self.postgres.flag_url()),
            ("--database-password-file", &*self.postgres.password_file()),
            ("--election-timeout-ms", &*timeout),
        ];
        flags.extend(pairs.iter().flat_map(|(flag, value)| [flag.to_string(), value.to_string()]));
        flags.extend(self.options.controller_flags.iter().map(|flag| flag.to_string()));
        let name = format!("controller-{id}");
        if self.place_of(&name).netns.is_some() {
            // For the controller, the test is on another machine.
            flags.push("--http-open".into());
        }
        let mut node = Node::new(&name, &self.place.path().join(&name), flags);
        node.netns = self.place_of(&name).netns;
        if self.options.has_short_lease {
            node.env.push(("CHRONO_FLOW_SESSION_LEASE_MS", SHORT_LEASE_MS.to_string().into()));
        }
        self.controllers.entry(id).insert_entry(node).into_mut()
    }

    pub fn prepare_worker(&mut self, number: u32) -> &mut Node {
        let name = format!("worker-{number}");
        let address = format!("{}:{}", self.place_of(&name).host, self.port + 50 + number as u16);
        let list: Vec<String> = self.controllers.keys().map(|id| self.rpc_address(*id)).collect();
        let mut flags = self.common_flags();
        let list = list.join(",");
        let pairs = [
            ("--role", "worker"),
            ("--node-id", &*name),
            ("--controllers", &*list),
            ("--rpc-listen", &*address),
            ("--rpc-advertise", &*address),
        ];
        flags.extend(pairs.iter().flat_map(|(flag, value)| [flag.to_string(), value.to_string()]));
        flags.extend(self.options.worker_flags.iter().map(|flag| flag.to_string()));
        let mut node = Node::new(&name, &self.place.path().join(&name), flags);
        node.netns = self.place_of(&name).netns;
        self.workers.entry(name).insert_entry(node).into_mut()
    }

    fn common_flags(&self) -> Vec<String> {
        if !self.options.has_secret {
            return Vec::new();
        }
        vec!["--cluster-secret-file".to_owned(), self.path("secret").to_string_lossy().into_owned()]
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.place.path().join(name)
    }

    fn place_of(&self, name: &str) -> Place {
        match &self.options.places {
            Some(places) => places(name),
            None => Place { host: self.host.clone(), netns: None },
        }
    }

    pub fn rpc_address(&self, id: u64) -> String {
        format!("{}:{}", self.place_of(&format!("controller-{id}")).host, u64::from(self.port) + id)
    }

    pub fn http_address(&self, id: u64) -> String {
        format!("{}:{}", self.place_of(&format!("controller-{id}")).host, u64::from(self.port) + 20 + id)
    }

    pub fn controller(&mut self, id: u64) -> &mut Node {
        self.controllers.get_mut(&id).expect("a controller")
    }

    pub fn worker(&mut self, name: &str) -> &mut Node {
        self.workers.get_mut(name).expect("a worker")
    }

    /// The controllers that are running and not paused.
    pub fn up(&self) -> Vec<u64> {
        self.controllers.iter().filter(|(_, node)| node.is_up()).map(|(id, _)| *id).collect()
    }

    /// The API of any controller that answers.
    pub fn api(&self) -> Api {
        Api::any_of(&self.up().into_iter().map(|id| self.http_address(id)).collect::<Vec<_>>())
    }

    /// The API of one controller.
    pub fn api_of(&self, id: u64) -> Api {
        Api::new(&self.http_address(id))
    }

    /// The cluster, as this controller sees it. None if it does not answer.
    pub fn view(&self, id: u64) -> Option<Value> {
        let answer = Api::any_of(&[self.http_address(id)]).try_call("GET", "/cluster", &[], None).ok()?;
        (answer.status == 200).then(|| answer.json())
    }

    /// The controller that says it is the leader.
    pub fn leader(&self) -> Option<u64> {
        self.up().into_iter().find(|id| self.view(*id).is_some_and(|view| view["leader"] == *id))
    }

    /// Waits until there is a leader other than `old`.
    #[track_caller]
    pub fn wait_leader_but(&self, old: Option<u64>) -> u64 {
        eventually("somebody leads", || {
            let others = self.up().into_iter().filter(|id| Some(*id) != old);
            others.into_iter().find(|id| self.view(*id).is_some_and(|view| view["leader"] == *id))
        })
    }

    #[track_caller]
    pub fn wait_leader(&self) -> u64 {
        self.wait_leader_but(None)
    }

    /// Waits until all running controllers are ready, agree on the leader, and know all running workers.
    #[track_caller]
    pub fn wait_ready(&self) {
        let up = self.up();
        for id in &up {
            eventually(&format!("controller {id} is ready"), || self.is_ready(*id).then_some(()));
        }
        let names: Vec<&String> = self.workers.iter().filter(|(_, node)| node.is_up()).map(|(name, _)| name).collect();
        eventually("every controller has the same leader and all workers", || {
            let leaders: Vec<Value> = up.iter().filter_map(|id| Some(self.view(*id)?["leader"].clone())).collect();
            let is_agreed = leaders.len() == up.len() && leaders.iter().all(|leader| leader.is_u64() && *leader == leaders[0]);
            (is_agreed && up.iter().all(|id| names.iter().all(|name| self.worker_state(*id, name).as_deref() == Some("ready"))))
                .then_some(())
        });
    }

    /// Waits until the cluster has at least this level.
    #[track_caller]
    pub fn wait_level(&self, level: u64) {
        let has_it = |id: &u64| self.view(*id).is_some_and(|view| view["level"].as_u64() >= Some(level));
        eventually("every controller is at the level", || self.up().iter().all(has_it).then_some(()));
    }

    /// Waits until no running controller lists this one as a voter. Until then, it does not start with an empty directory.
    #[track_caller]
    pub fn wait_no_vote(&self, id: u64) {
        for other in self.up() {
            eventually(&format!("controller {other} knows that controller {id} has no vote"), || {
                let view = self.view(other)?;
                let has_vote = view["members"].as_array()?.iter().any(|member| member["id"] == id && member["role"] != "learner");
                (!has_vote).then_some(())
            });
        }
    }

    fn is_ready(&self, id: u64) -> bool {
        let answer = Api::any_of(&[self.http_address(id)]).try_call("GET", "/readyz", &[], None);
        answer.is_ok_and(|answer| answer.status == 200)
    }

    /// The state of a worker as a controller shows it.
    pub fn worker_state(&self, id: u64, name: &str) -> Option<String> {
        self.worker_view(id, name)?["state"].as_str().map(str::to_owned)
    }

    fn worker_view(&self, id: u64, name: &str) -> Option<Value> {
        let answer = Api::any_of(&[self.http_address(id)]).try_call("GET", "/workers", &[], None).ok()?;
        let workers = if answer.status == 200 { answer.json() } else { return None };
        workers.as_array()?.iter().find(|worker| worker["id"] == name).cloned()
    }

    /// A worker is ready as soon as it has a session. The leader learns its version and level from the first heartbeat after that.
    #[track_caller]
    pub fn wait_worker_version(&self, name: &str) {
        let leader = self.wait_leader();
        eventually(&format!("the version of {name} is known"), || self.worker_view(leader, name).filter(|it| it["version"].is_string()));
    }

    #[track_caller]
    pub fn wait_worker_state(&self, name: &str, state: &str) {
        let id = self.wait_leader();
        eventually(&format!("{name} is {state}"), || (self.worker_state(id, name).as_deref() == Some(state)).then_some(()));
    }

    /// The terms in which each controller became the leader, according to its logs.
    pub fn elections(&self) -> BTreeMap<u64, Vec<u64>> {
        let term =
            |line: String| line.split_once(LEADS)?.1.split_once("term ")?.1.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok();
        let won = |node: &Node| node.log().into_iter().filter_map(term).collect::<Vec<u64>>();
        self.controllers.iter().map(|(id, node)| (*id, won(node))).collect()
    }

    /// Checks that no term had two leaders.
    #[track_caller]
    pub fn check_one_leader_a_term(&self) {
        let elections = self.elections();
        let mut terms: Vec<u64> = elections.values().flatten().copied().collect();
        terms.sort_unstable();
        assert!(terms.windows(2).all(|pair| pair[0] != pair[1]), "two leaders of one term: {elections:?}");
    }
}

impl Site for Cluster {
    fn witness(&self) -> &Witness {
        &self.witness
    }
    fn api(&self) -> Api {
        Cluster::api(self)
    }
    fn apis(&self) -> Vec<Api> {
        self.up().into_iter().map(|id| self.api_of(id)).collect()
    }
    fn worker_logs(&self) -> Vec<String> {
        self.workers.values().flat_map(|worker| worker.log()).collect()
    }
    fn check_one_leader_a_term(&self) {
        Cluster::check_one_leader_a_term(self);
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for node in self.controllers.values().chain(self.workers.values()) {
                eprintln!("--- the end of the log of {}\n{}\n---", node.name, node.tail());
            }
            if std::env::var_os("CHRONO_FLOW_KEEP").is_some() {
                self.place.disable_cleanup(true);
                eprintln!("logs, data and witness are kept in {}", self.place.path().display());
            }
        }
        // All at the same time, so that none has to work without the others.
        for node in self.controllers.values_mut().chain(self.workers.values_mut()) {
            node.kill();
        }
    }
}

/// A loopback address that no other process uses, and ports below those that the system assigns. So a port stays free while its owner is
/// down.
pub fn unshared_address() -> (String, u16) {
    static CLUSTERS: AtomicU16 = AtomicU16::new(0);
    let pid = std::process::id();
    let host = format!("127.{}.{}.{}", 1 + (pid >> 16 & 0x7F), pid >> 8 & 0xFF, pid & 0xFF);
    (host, 12_000 + 100 * CLUSTERS.fetch_add(1, Ordering::Relaxed))
}
