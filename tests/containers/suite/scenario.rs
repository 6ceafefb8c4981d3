//! The surroundings of one scenario: its own folder of jobs, worker and witness, on a shared server and back end.

use std::fs;
use std::path::{Path, PathBuf};

use chrono_flow_test_support::api::{Api, Row};
use chrono_flow_test_support::node::Node;
use serde_json::{Value, json};

use crate::sandbox::{BUSYBOX, Backend, Sandbox, until};
use crate::witness::Witness;

/// The login of the registry at port 5000.
pub const LOGIN: &str = "reader:open-sesame";

pub struct Shared<'a> {
    pub sandbox: &'a Sandbox,
    pub address: &'a str,
    pub dir: &'a Path,
    /// Also a part of other names, so that one sandbox can serve the suite many times.
    pub namespace: &'a str,
    pub worker_env: Vec<(&'static str, String)>,
}

pub struct Scenario<'a> {
    pub sandbox: &'a Sandbox,
    pub namespace: &'a str,
    /// The name of the worker too.
    pub folder: String,
    pub address: &'a str,
    pub api: Api,
    pub worker: Node,
    pub witness: Witness,
}

impl<'a> Scenario<'a> {
    pub fn new(shared: &Shared<'a>, folder: String) -> Scenario<'a> {
        let api = Api::new(shared.address);
        let mut worker = Node::new(&folder, &shared.dir.join(&folder), vec!["--role".into(), "worker".into()]);
        worker.env.extend(shared.worker_env.iter().map(|(name, value)| (*name, value.into())));
        worker.env.push(("CHRONO_FLOW_FAILPOINT", worker.dir().join("failpoint")));
        let Shared { sandbox, namespace, address, .. } = *shared;
        let mut scenario = Scenario { sandbox, namespace, folder, address, api, worker, witness: Witness::start() };
        if scenario.is_kubernetes() {
            let templates = scenario.path("templates");
            fs::create_dir(&templates).unwrap();
            scenario.worker.env.push(("CHRONO_FLOW_POD_TEMPLATES", templates));
        }
        scenario.invite();
        scenario
    }

    pub fn invite(&mut self) {
        let invited = self.api.call("POST", &format!("/workers/{}/invitation", self.folder), &[], None).expect(201);
        self.worker.env.push(("CHRONO_FLOW_INVITATION", invited["invitation"].as_str().unwrap().into()));
    }

    /// Gives the worker a copy of the folder with its token, which the scenario may change.
    pub fn own_account(&mut self) -> PathBuf {
        let copy = self.path("account");
        let (_, dir) = self.worker.env.iter_mut().find(|(name, _)| *name == "CHRONO_FLOW_SERVICE_ACCOUNT_DIR").unwrap();
        self.sandbox.sh(&format!("cp -a {dir:?} {copy:?}"));
        dir.clone_from(&copy);
        copy
    }

    pub fn is_kubernetes(&self) -> bool {
        self.sandbox.backend == Backend::Kubernetes
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.worker.dir().join(name)
    }

    /// Starts the worker with further flags.
    #[track_caller]
    pub fn start(&mut self, flags: &[(&str, &str)]) {
        for (flag, value) in flags {
            self.worker.add_flag(flag, value);
        }
        self.worker.start();
        until("the worker is ready", || {
            assert!(!self.worker.has_exited(), "the worker has ended");
            let workers = self.api.get("/workers").expect(200);
            workers.as_array()?.iter().any(|worker| worker["id"] == *self.folder && worker["state"] == "ready").then_some(())
        });
    }

    pub fn set_secret(&self, name: &str, value: &str) {
        self.api.call("PUT", &format!("/secrets/{}/{name}", self.folder), &[], Some(&json!({"value": value}).to_string())).expect(201);
    }

    /// Writes a Pod template for a folder.
    pub fn set_template(&self, folder: &str, name: &str, spec: Value) {
        let dir = self.path("templates").join(folder);
        fs::create_dir_all(&dir).unwrap();
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"namespace": self.namespace}, "spec": spec});
        fs::write(dir.join(format!("{name}.yaml")), pod.to_string()).unwrap();
    }

    /// Puts an image that the back end has never seen into the registry, or replaces it. Returns its name without the registry.
    pub fn push(&self, prefix: &str, root: &str, entry_point: &str) -> String {
        let name = format!("{prefix}/{}/{}:1", self.namespace, self.folder);
        self.sandbox.sh(&format!("make-image 127.0.0.1:5000/{name} {root} {entry_point}"));
        name
    }

    /// Completes a job, so that it runs on this worker, and by default in busybox.
    pub fn complete(&self, name: &str, fields: Value) -> Value {
        let mut job = json!({
            "name": format!("{}/{name}", self.folder), "worker_selector": {"worker": self.folder}, "container": {},
            "kill_grace_s": 1, "start_deadline_s": 600,
        });
        job.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        if let Some(container) = job["container"].as_object_mut() {
            container.entry("image").or_insert(BUSYBOX.into());
        }
        job
    }

    #[track_caller]
    pub fn job(&self, name: &str, fields: Value) -> Value {
        self.api.create(self.complete(name, fields))
    }

    /// Asks for a run, and returns its id.
    pub fn run(&self, job: &Value) -> String {
        self.api.run_now(job, None)["id"].as_str().unwrap().to_owned()
    }

    #[track_caller]
    pub fn run_new(&self, name: &str, fields: Value) -> String {
        self.run(&self.job(name, fields))
    }

    pub fn cancel(&self, run: &str) {
        self.api.call("POST", &format!("/runs/{run}/cancel"), &[], None).expect(202);
    }

    pub fn show(&self, run: &str) -> Value {
        self.api.get(&format!("/runs/{run}")).expect(200)
    }

    /// Waits for a condition, before which the run must not end.
    #[track_caller]
    pub fn wait(&self, run: &str, what: &str, holds: impl Fn(&Value) -> bool) -> Value {
        let (shown, does_hold) = until(what, || {
            let shown = self.show(run);
            let does_hold = holds(&shown);
            (does_hold || Row::read(&shown).is_final()).then_some((shown, does_hold))
        });
        assert!(does_hold, "expected: {what}. But the run is {}: {}", shown["state"], shown["error"]);
        shown
    }

    #[track_caller]
    pub fn wait_running(&self, run: &str) {
        self.wait(run, "the command runs", |shown| shown["state"] == "running" && self.witness.has_seen(run));
    }

    #[track_caller]
    pub fn wait_error(&self, run: &str, part: &str) -> Value {
        self.wait(run, part, |shown| shown["error"].as_str().is_some_and(|error| error.contains(part)))
    }

    /// Waits for the end of a run. By then, its command must have ended.
    #[track_caller]
    pub fn ends(&self, run: &str, state: &str) -> Value {
        let shown = self.wait(run, state, |shown| shown["state"] == state);
        assert!(!self.witness.is_alive(run), "the run is {state}, but its command is alive");
        shown
    }

    #[track_caller]
    pub fn fails(&self, run: &str, part: &str) -> Value {
        self.ends(run, "failed");
        self.wait_error(run, part)
    }

    /// The output of a run that succeeds.
    #[track_caller]
    pub fn prints(&self, run: &str) -> String {
        self.ends(run, "succeeded");
        self.output(run)
    }

    #[track_caller]
    pub fn output(&self, run: &str) -> String {
        let ask = || self.api.get(&format!("/runs/{run}/output"));
        until("the output is available", || Some(ask()).filter(|response| response.status == 200)).text
    }

    /// The containers of a run, or its Pods and Secrets.
    pub fn objects(&self, run: &str) -> Vec<Value> {
        let mut objects = self.all_objects();
        objects.retain(|object| name_of(object).contains(run));
        objects
    }

    pub fn all_objects(&self) -> Vec<Value> {
        let of_kind = |kind| self.sandbox.get(&format!("/api/v1/namespaces/{}/{kind}", self.namespace))["items"].take();
        let lists =
            if self.is_kubernetes() { vec![of_kind("pods"), of_kind("secrets")] } else { vec![self.sandbox.get("/containers/json?all=1")] };
        lists.iter().flat_map(|list| list.as_array().unwrap().clone()).collect()
    }

    /// Runs `docker`, `podman` or `kubectl`.
    #[track_caller]
    pub fn admin(&self, arguments: &str) -> String {
        let program = if self.is_kubernetes() { format!("kubectl -n {}", self.namespace) } else { self.sandbox.name() };
        self.sandbox.sh(&format!("{program} {arguments}"))
    }

    fn runs(&self) -> Vec<Value> {
        self.api.get(&format!("/runs?folder={}&limit=100", self.folder)).expect(200).as_array().unwrap().clone()
    }

    /// The checks after every scenario.
    pub fn check(&self) {
        let runs: Vec<Row> = self.runs().iter().map(Row::read).collect();
        assert!(!runs.is_empty());
        let is_own = |object: &Value| runs.iter().any(|run| name_of(object).contains(&run.id));
        until("no container, Pod or Secret is left", || (!self.all_objects().iter().any(is_own)).then_some(()));
        self.witness.check();
        assert!(!self.worker.log().iter().any(|line| line.contains("panicked") || line.contains("open-sesame")));
    }

    /// The runs and the log, for a failed scenario.
    pub fn evidence(&self) -> String {
        let line = |run: &Value| ["job_name", "id", "state", "reason", "exit_code", "error"].map(|field| run[field].to_string()).join(" ");
        format!("{}\n{}", self.runs().iter().map(line).collect::<Vec<_>>().join("\n"), self.worker.tail())
    }
}

pub fn name_of(object: &Value) -> &str {
    object["metadata"]["name"].as_str().or(object["Names"][0].as_str()).unwrap_or_default().trim_start_matches('/')
}
