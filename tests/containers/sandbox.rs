//! Runs a test beside a real back end, in the namespaces of `kube-up` or `engine-up`. No process outlives them.

use std::fs;
use std::io::{Seek, Write};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::Value;

pub use chrono_flow_model::containers::Backend;

/// The address at which containers reach the test.
pub const NODE: &str = "10.244.0.1";
/// The back end has this image.
pub const BUSYBOX: &str = "localhost/busybox:1";
/// Many containers start at once, on a machine that runs other tests too.
const PATIENCE: Duration = Duration::from_secs(180);

pub struct Sandbox {
    pub backend: Backend,
    pub dir: PathBuf,
}

/// Starts a back end, and runs the calling test again beside it. A test that is started by `DIR/enter` uses that sandbox.
pub fn inside(backend: Backend, test: impl FnOnce(&Sandbox)) {
    let thread = std::thread::current();
    let arguments = ["--exact", thread.name().expect("the name of the test"), "--include-ignored", "--nocapture"];
    inside_with(backend, &arguments, test);
}

/// Like `inside`, with the arguments that bring this program to the same call.
pub fn inside_with(backend: Backend, arguments: &[&str], test: impl FnOnce(&Sandbox)) {
    let name = backend.title().to_lowercase();
    if let Some(dir) = std::env::var_os("SANDBOX") {
        assert_eq!(std::env::var("SANDBOX_BACKEND").unwrap(), name, "this sandbox has another back end");
        let sandbox = Sandbox { backend, dir: dir.into() };
        test(&sandbox);
        return fs::write(sandbox.dir.join("passed"), "").unwrap();
    }
    let mut place = tempfile::tempdir().unwrap();
    place.disable_cleanup(std::env::var_os("CHRONO_FLOW_KEEP").is_some());
    let dir = place.path().join("sandbox");
    let is_kubernetes = backend == Backend::Kubernetes;
    let scripts = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/containers");
    let mut command = Command::new(scripts.join(if is_kubernetes { "kube-up" } else { "engine-up" }));
    command.args((!is_kubernetes).then_some(&name)).arg(&dir).arg("env");
    let variables = std::env::vars().filter(|(name, _)| name.starts_with("CHRONO_FLOW_") || name == "UPDATE_GOLDENFILES");
    command.args(variables.map(|(name, value)| format!("{name}={value}")));
    let status = command.arg(std::env::current_exe().unwrap()).args(arguments).status().unwrap();
    // A filter that matches no test succeeds too.
    assert!(status.success() && dir.join("passed").exists(), "failed on {name}: see above. CHRONO_FLOW_KEEP=1 keeps its logs");
}

impl Sandbox {
    /// The value of `--containers`. For Docker and Podman, also their command.
    pub fn name(&self) -> String {
        self.backend.title().to_lowercase()
    }

    pub fn socket(&self) -> Option<&'static str> {
        match self.backend {
            Backend::Docker => Some("/run/docker.sock"),
            Backend::Podman => Some("/run/podman/podman.sock"),
            Backend::Kubernetes => None,
        }
    }

    /// Runs a line of bash, which must succeed. Returns its output.
    #[track_caller]
    pub fn sh(&self, line: &str) -> String {
        self.sh_with(line, "")
    }

    #[track_caller]
    pub fn sh_with(&self, line: &str, input: &str) -> String {
        match self.try_sh(line, input) {
            Ok(output) => output,
            Err(error) => panic!("{line}: {error}"),
        }
    }

    pub fn try_sh(&self, line: &str, input: &str) -> Result<String, String> {
        let mut stdin = tempfile::tempfile().unwrap();
        stdin.write_all(input.as_bytes()).unwrap();
        stdin.rewind().unwrap();
        let output = Command::new("bash").args(["-euo", "pipefail", "-c", line]).stdin(stdin).output().unwrap();
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim_end().to_owned();
        if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&[output.stdout, output.stderr].concat())) }
    }

    /// Reads from the API of the back end, as its admin.
    #[track_caller]
    pub fn get(&self, path: &str) -> Value {
        let server = match self.socket() {
            Some(socket) => format!("--unix-socket {socket} http://localhost"),
            None => format!("--cacert $SANDBOX/ca.crt --cert $SANDBOX/tls.crt --key $SANDBOX/tls.key https://{NODE}:6443"),
        };
        // Podman's list fails if a container is removed meanwhile.
        serde_json::from_str(&self.sh(&format!("curl -gfsS --retry 5 {server}'{path}'"))).unwrap()
    }

    /// The variables that let a worker use this back end. On Kubernetes, it gets a namespace, and only the rights that docs/pods.md names.
    pub fn worker_env(&self, namespace: &str) -> Vec<(&'static str, String)> {
        let mut env = vec![("CHRONO_FLOW_CONTAINERS", self.name())];
        if self.backend == Backend::Kubernetes {
            let dir = self.dir.join(format!("account-{namespace}"));
            self.sh_with(&format!("kubectl apply -n {namespace} -f -"), &include_str!("worker.yaml").replace("NAMESPACE", namespace));
            self.sh(&format!(
                "umask 077; mkdir -p {dir:?}; cd {dir:?}; cp ../ca.crt .; printf {namespace} >namespace
                kubectl create token -n {namespace} worker --duration 24h >token"
            ));
            env.push(("CHRONO_FLOW_SERVICE_ACCOUNT_DIR", dir.display().to_string()));
            env.push(("KUBERNETES_SERVICE_HOST", NODE.into()));
            env.push(("KUBERNETES_SERVICE_PORT", "6443".into()));
        }
        env
    }
}

/// Like `eventually`, with more patience and fewer looks.
#[track_caller]
pub fn until<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let began = Instant::now();
    loop {
        if let Some(seen) = look() {
            return seen;
        }
        assert!(began.elapsed() < PATIENCE, "this did not happen in {PATIENCE:?}: {what}");
        std::thread::sleep((began.elapsed() / 4).clamp(Duration::from_millis(100), Duration::from_secs(1)));
    }
}
