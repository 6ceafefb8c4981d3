//! The chart in packaging/helm, in both modes, in namespaces that enforce the Pod Security level `restricted`.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::sync::{Arc, Mutex};
use std::thread;

use chrono_flow_test_support::api::{Api, Row, parse_ms};
use chrono_flow_test_support::postgres::Postgres;
use chrono_flow_test_support::wait::now_ms;
use serde_json::{Value, json};

use crate::sandbox::{BUSYBOX, Backend, NODE, Sandbox, inside, until};

#[test]
#[ignore = "needs root, Kubernetes and PostgreSQL"]
fn one_command_installs_each_mode_and_an_upgrade_misses_no_fire() {
    inside(Backend::Kubernetes, |sandbox| {
        make_image(sandbox);
        // Both mostly wait for Kubernetes.
        thread::scope(|scope| {
            scope.spawn(|| one_server(sandbox));
            three_controllers(sandbox);
        });
    });
}

fn one_server(sandbox: &Sandbox) {
    let mut release = Release::new(sandbox, "single");
    release.install("--set workers.commands.replicas=1");
    assert_eq!(release.listed("/workers", "id"), ["cron-worker-commands-0", "cron-worker-pods-0"], "the server runs no commands");

    release.client("worker revoke 'cron-worker-commands-*'");
    release.upgrade_under_load("--set workers.commands.replicas=1");
    assert_eq!(release.listed("/invitations", "worker"), ["cron-worker-pods-*"], "a revoked invitation stays revoked");

    release.helm("upgrade", "--set workers.commands.invitationVersion=2 --set workers.pods=null");
    release.wait_for_pods();
    assert_eq!(release.listed("/invitations", "worker"), ["cron-worker-commands-*"], "a removed pool loses its invitation");

    // The worker that has just joined loses its data.
    let volume = release.kubectl("get pvc data-cron-worker-commands-1 -o jsonpath={.spec.volumeName}");
    release.kubectl("scale statefulset cron-worker-commands --replicas 1");
    release.wait_for_pods();
    sandbox.sh(&format!("rm -r /var/lib/{volume}/data"));
    release.kubectl("scale statefulset cron-worker-commands --replicas 2");
    release.client("job create again --command true --worker-selector worker=cron-worker-commands-1");
    release.client("job run again --wait");
}

fn three_controllers(sandbox: &Sandbox) {
    let mut postgres = Postgres::prepare_at(NODE, Some(Arc::new(File::open("/proc/self/ns/net").unwrap().into())), &[]);
    postgres.start_again();
    let mut release = Release::new(sandbox, "cluster");
    release.kubectl(&format!("create secret generic database --from-file password={}", postgres.password_file()));
    release.values["database"] = json!({"url": postgres.flag_url(), "existingSecret": "database"});
    release.install("");
    let read_secret = || release.kubectl("get secret cron-cluster-secret -o json");
    let secret = read_secret();

    // A new label also needs a new invitation.
    release.upgrade_under_load("--set workers.commands.labels.zone=eu");
    release.client("job edit plain --worker-selector zone=eu");
    release.client("job run plain --wait");

    sandbox.sh("helm uninstall cron -n cluster");
    assert_eq!(read_secret(), secret);
    release.kubectl("delete pods --all --now");
    release.kubectl("delete secret cron-cluster-secret");
    sandbox.sh_with("kubectl apply -f -", &release.helm("template", "--set workerDefaults.replicas=0 --set workers.pods=null"));
    until("controller 1 refuses to draw a second secret", || {
        let log = sandbox.try_sh("kubectl logs -n cluster cron-controller-1 -c cluster-secret", "").ok()?;
        log.contains("Restore the Secret").then_some(())
    });
    sandbox.sh_with("kubectl create -f -", &secret);
    release.wait_for_pods();
    assert!(release.client("job list").contains("plain"));
}

/// Like the Dockerfile, but on busybox, because nothing can be pulled. The second tag is for upgrades.
fn make_image(sandbox: &Sandbox) {
    let program = env!("CARGO_BIN_EXE_chrono-flow");
    sandbox.sh(&format!(
        r#"root=$SANDBOX/lib/chrono-flow-image
        cp -aT "$SANDBOX/lib/busybox" "$root"
        cp --parents /usr/bin/{{curl,tini}} $(ldd {program:?} /usr/bin/curl | grep -oP '\s\K/\S+' | sort -u) "$root"
        strip -o "$root/usr/bin/chrono-flow" {program:?}
        make-image localhost/chrono-flow:1 "$root" /usr/bin/tini -- chrono-flow
        ctr -n k8s.io images tag --force localhost/chrono-flow:{{1,2}}"#
    ));
}

/// The release `cron`, in a namespace with the name of its mode.
struct Release<'a> {
    sandbox: &'a Sandbox,
    namespace: &'static str,
    values: Value,
    token: String,
}

impl<'a> Release<'a> {
    fn new(sandbox: &'a Sandbox, mode: &'static str) -> Release<'a> {
        let metadata = json!({"name": mode, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}});
        sandbox.sh_with("kubectl create -f -", &json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}).to_string());
        let values = json!({
            "mode": mode,
            "image": {"repository": "localhost/chrono-flow", "tag": "1"},
            "server": {"readyDelaySeconds": 2},
            "workers": {"pods": {"replicas": 1}},
        });
        Release { sandbox, namespace: mode, values, token: String::new() }
    }

    fn install(&mut self, flags: &str) {
        let notes = self.helm("install", &format!("--wait --timeout 3m {flags}"));
        let first_token = notes.lines().find(|line| line.contains("token create")).unwrap();
        self.token = self.sandbox.sh(&format!("USER=admin; {first_token}"));
        assert!(self.list("/jobs").is_empty());

        let command = "test ! -e /run/cluster-secret && test ! -e /var/run/secrets && id -u";
        self.create(json!({"name": "plain", "command": command}));
        self.create(json!({"name": "pod", "command": command, "container": {"image": BUSYBOX}}));
        assert_eq!(self.client("job run plain --wait").lines().last(), Some("10001"));
        assert_eq!(self.client("job run pod --wait").lines().last(), Some("65532"));

        let rights = self.kubectl(&format!("auth can-i --list --as system:serviceaccount:{}:cron-worker-pods", self.namespace));
        assert!(!rights.contains("secrets") && !rights.contains("pods"), "{rights}");
    }

    /// Replaces all Pods. Each fire must reach the witness once, and succeed.
    fn upgrade_under_load(&self, flags: &str) {
        let loads = [Load::start(self, "commands", 1, Value::Null), Load::start(self, "pods", 10, json!({"image": BUSYBOX}))];
        let from = until("the load has begun", || loads[0].heard.lock().unwrap().iter().copied().min());
        self.helm("upgrade", &format!("--set-string image.tag=2 {flags}"));
        self.wait_for_pods();
        let to = now_ms();
        for load in loads {
            load.check(self, from, to);
        }
    }

    fn wait_for_pods(&self) {
        let is_done = |set: &Value| {
            let status = &set["status"];
            let is_full = |count: &str| set["spec"]["replicas"] == status[count].as_u64().unwrap_or(0);
            status["observedGeneration"] == set["metadata"]["generation"]
                && ["replicas", "updatedReplicas", "availableReplicas"].into_iter().all(is_full)
        };
        until("all Pods are current and ready", || {
            let sets = self.sandbox.get(&format!("/apis/apps/v1/namespaces/{}/statefulsets", self.namespace));
            sets["items"].as_array()?.iter().all(is_done).then_some(())
        });
    }

    #[track_caller]
    fn helm(&self, verb: &str, flags: &str) -> String {
        self.sandbox.sh_with(&format!("helm {verb} cron packaging/helm -n {} -f - {flags}", self.namespace), &self.values.to_string())
    }

    #[track_caller]
    fn kubectl(&self, line: &str) -> String {
        self.sandbox.sh(&format!("kubectl -n {} {line}", self.namespace))
    }

    fn address(&self) -> String {
        format!("cron.{}.svc.cluster.local:8080", self.namespace)
    }

    #[track_caller]
    fn client(&self, line: &str) -> String {
        self.sandbox.sh(&format!("timeout 180 kubectl -n {} exec service/cron -- chrono-flow {line}", self.namespace))
    }

    fn create(&self, job: Value) -> Value {
        let headers = [("Authorization", &*format!("Bearer {}", self.token))];
        Api::new(&self.address()).call("POST", "/jobs", &headers, Some(&job.to_string())).expect(201)
    }

    /// Retries, because a Service follows its Pods with a delay.
    fn list(&self, path: &str) -> Vec<Value> {
        let headers = [("Authorization", &*format!("Bearer {}", self.token))];
        until(path, || Api::new(&self.address()).try_call("GET", path, &headers, None).ok()?.json().as_array().cloned())
    }

    fn listed(&self, path: &str, field: &str) -> Vec<Value> {
        self.list(path).iter().map(|item| item[field].clone()).collect()
    }
}

impl Drop for Release<'_> {
    fn drop(&mut self) {
        if thread::panicking() {
            let logs = "logs -l app.kubernetes.io/name=chrono-flow --all-containers --prefix --ignore-errors --tail 30";
            let line = format!("kubectl -n {0} get pods,events; kubectl -n {0} {logs}", self.namespace);
            eprintln!("--- {}\n{}", self.namespace, self.sandbox.try_sh(&line, "").unwrap_or_else(|error| error));
        }
    }
}

/// A job whose commands send their due time to the test.
struct Load {
    job: Value,
    every_ms: i64,
    heard: Arc<Mutex<Vec<i64>>>,
}

impl Load {
    fn start(release: &Release, name: &str, every_s: i64, container: Value) -> Load {
        let listener = TcpListener::bind((NODE, 0)).unwrap();
        let port = listener.local_addr().unwrap().port();
        let heard = Arc::new(Mutex::new(Vec::new()));
        let witness = heard.clone();
        thread::spawn(move || {
            for stream in listener.incoming() {
                let line = BufReader::new(stream.unwrap()).lines().next().unwrap().unwrap();
                witness.lock().unwrap().push(parse_ms(&line));
            }
        });
        let job = release.create(json!({
            "name": name,
            "schedule": format!("*/{every_s} * * * * *"),
            "command": format!("echo $CHRONO_FLOW_SCHEDULED_AT | nc {NODE} {port}; sleep 2"),
            "container": container,
            "catch_up": "none",
            // A busy test machine can take longer than the default to replace the only server or worker.
            "start_deadline_s": 90,
        }));
        Load { job, every_ms: every_s * 1000, heard }
    }

    fn check(self, release: &Release, from: i64, to: i64) {
        let span = from.max(parse_ms(self.job["effective_from"].as_str().unwrap()) + 1)..to;
        let due = Vec::from_iter(span.clone().filter(|ms| ms % self.every_ms == 0));
        let runs = until("all fires have a run that has ended", || {
            let runs = release.list(&format!("/jobs/{}/runs?limit=1000", self.job["id"]));
            let ended = Vec::from_iter(runs.iter().map(Row::read).filter(|run| span.contains(&run.at_ms) && run.is_final()));
            ended.iter().for_each(|run| assert_eq!(run.state, "succeeded", "{run:?}"));
            (ended.len() >= due.len()).then_some(ended)
        });
        release.client(&format!("job pause {}", self.job["name"]));
        let mut heard = Vec::from_iter(self.heard.lock().unwrap().iter().copied().filter(|ms| span.contains(ms)));
        heard.sort_unstable();
        assert_eq!(heard, due);
        let late_ms = runs.iter().filter_map(|run| Some(run.started_ms? - run.at_ms)).max().unwrap_or(0);
        println!("{}, {}: {} fires, up to {late_ms} ms late", release.namespace, self.job["name"], due.len());
    }
}
