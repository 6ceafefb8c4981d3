//! A copy of the repository as in a fresh clone, and its containers from `docker compose up`.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use crate::api::Api;
use crate::shell::{Shell, docker, try_run};
use crate::wait::eventually;
use crate::witness::Witness;
use crate::work::Site;

/// The files that a start needs.
const NEEDED: &[&str] = &["compose.yaml", "packaging", "scripts"];
pub const CONTROLLERS: [u64; 3] = [1, 2, 3];
const LEADS: &str = "This node became the LEADER";

pub struct Cluster {
    pub witness: Witness,
    pub workers: BTreeMap<String, Container>,
    pub shell: Shell,
    _place: tempfile::TempDir,
}

/// A container by name.
pub struct Container(pub String);

impl Container {
    /// The log of all its starts.
    pub fn log(&self) -> Vec<String> {
        let output = try_run("docker", &["logs", &self.0]);
        let said = [output.stdout, output.stderr].concat();
        String::from_utf8_lossy(&said).lines().map(str::to_owned).collect()
    }
}

impl Cluster {
    /// The folder is ready, but nothing is running. Fails if the names in compose.yaml are in use.
    pub fn prepare() -> Cluster {
        let found = docker(&["ps", "-a", "--format", "{{.Names}} {{.Label \"com.docker.compose.project\"}}"]);
        let others: Vec<&str> = found.lines().filter(|line| line.starts_with("chrono-") && !line.ends_with(" chrono-flow-test")).collect();
        assert!(others.is_empty(), "these containers have the names of compose.yaml; remove them first: {others:?}");
        let place = tempfile::tempdir().expect("a temporary directory");
        let root = Path::new(env!("CARGO_MANIFEST_DIR"));
        assert!(root.join("target/image").exists(), "the image is missing: run tests/compose/image");
        let status = Command::new("cp").arg("-a").args(NEEDED.iter().map(|name| root.join(name))).arg(place.path()).status();
        assert!(status.expect("cp").success());
        for name in ["override.yaml", "release-4.yaml"] {
            std::fs::copy(root.join("tests/compose").join(name), place.path().join(name)).expect(name);
        }
        let witness_dir = place.path().join("witness.d");
        std::fs::create_dir(&witness_dir).expect("a folder");
        for (path, mode) in [(place.path(), 0o755), (&witness_dir, 0o777)] {
            std::fs::set_permissions(path, std::os::unix::fs::PermissionsExt::from_mode(mode)).expect("permissions");
        }
        let env = [
            ("COMPOSE_PROJECT_NAME", "chrono-flow-test".to_owned()),
            ("COMPOSE_FILE", "compose.yaml:override.yaml".to_owned()),
            ("DOCKER_BUILDKIT", "0".to_owned()),
            ("IMAGE_FILES", root.join("target/image").to_string_lossy().into_owned()),
            ("WITNESS", witness_dir.to_string_lossy().into_owned()),
        ]
        .map(|(name, value)| (name.to_owned(), value));
        let mut shell = Shell::at(place.path(), &env);
        // Containers of an earlier run that was killed.
        let _ = shell.run("docker compose --profile more-workers down -v --remove-orphans");
        Cluster { witness: Witness::new(&witness_dir), workers: BTreeMap::new(), shell, _place: place }
    }

    /// Starts everything with `workers` workers, and waits until it is ready.
    pub fn start(workers: u32) -> Cluster {
        let mut cluster = Cluster::prepare();
        cluster.start_with(workers);
        cluster
    }

    /// Like `start`, in a folder that is prepared already.
    pub fn start_with(&mut self, workers: u32) {
        let names: Vec<String> = (1..=workers).map(|number| format!("chrono-worker-{number}")).collect();
        self.shell(&format!(
            "docker compose up --build -d chrono-controller-1 chrono-controller-2 chrono-controller-3 {}",
            names.join(" ")
        ));
        self.workers = names.into_iter().map(|name| (name.clone(), Container(name))).collect();
        self.wait_ready();
    }

    #[track_caller]
    pub fn shell(&mut self, block: &str) -> String {
        self.shell.run(block).unwrap_or_else(|failure| panic!("{block}\n{failure}"))
    }

    fn address(id: u64) -> String {
        format!("127.0.0.1:{}", 8079 + id)
    }

    /// The API of any controller that answers.
    pub fn api(&self) -> Api {
        Api::any_of(&CONTROLLERS.map(Cluster::address))
    }

    pub fn api_of(&self, id: u64) -> Api {
        Api::new(&Cluster::address(id))
    }

    /// All controllers, because everything is running when the jobs are checked.
    pub fn up(&self) -> Vec<u64> {
        CONTROLLERS.to_vec()
    }

    fn json(&self, id: u64, path: &str) -> Option<Value> {
        let answer = Api::any_of(&[Cluster::address(id)]).try_call("GET", path, &[], None).ok()?;
        (answer.status == 200).then(|| answer.json())
    }

    /// The controller that says it is the leader.
    pub fn leader(&self) -> Option<u64> {
        CONTROLLERS.into_iter().find(|id| self.json(*id, "/cluster").is_some_and(|view| view["leader"] == *id))
    }

    #[track_caller]
    pub fn wait_leader_but(&self, old: Option<u64>) -> u64 {
        eventually("somebody leads", || self.leader().filter(|id| Some(*id) != old))
    }

    /// Waits until every controller is ready and knows every worker.
    #[track_caller]
    pub fn wait_ready(&self) {
        for id in CONTROLLERS {
            eventually(&format!("controller {id} is ready"), || self.json(id, "/readyz"));
            for name in self.workers.keys() {
                let name = name.trim_start_matches("chrono-");
                eventually(&format!("controller {id} has {name}"), || {
                    let workers = self.json(id, "/workers")?;
                    workers.as_array()?.iter().find(|worker| worker["id"] == name && worker["state"] == "ready").map(|_| ())
                });
            }
        }
    }

    /// Checks in the controllers' logs that no term had two leaders.
    #[track_caller]
    pub fn check_one_leader_a_term(&self) {
        let logs = CONTROLLERS.iter().flat_map(|id| Container(format!("chrono-controller-{id}")).log());
        let mut won: Vec<String> =
            logs.filter(|line| line.contains(LEADS)).filter_map(|line| Some(line.split_once("term ")?.1.to_owned())).collect();
        let count = won.len();
        won.sort();
        won.dedup();
        assert_eq!(won.len(), count, "a term has had two leaders: {won:?}");
    }

    fn end(&mut self) -> Result<String, String> {
        self.shell.run("docker compose --profile more-workers down -v --remove-orphans -t 2")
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
            for name in [
                "chrono-controller-1",
                "chrono-controller-2",
                "chrono-controller-3",
                "chrono-worker-1",
                "chrono-worker-2",
                "chrono-postgres",
            ] {
                let log = Container(name.to_owned()).log();
                eprintln!("--- the end of the log of {name}\n{}\n---", log[log.len().saturating_sub(60)..].join("\n"));
            }
        }
        if let Err(failure) = self.end() {
            eprintln!("the containers could not be removed: {failure}");
        }
    }
}
