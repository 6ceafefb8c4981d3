//! A real identity provider in a separate process: `provider.py`, in the Python environment of the tests.

use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};

const PYTHON: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../target/python/bin/python");
const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/provider.py");

pub struct Provider {
    process: Child,
    agent: ureq::Agent,
    pub issuer: String,
    /// The secret of this server. The provider accepts any.
    pub secret_file: PathBuf,
    _place: tempfile::TempDir,
}

impl Provider {
    pub fn start() -> Provider {
        let mut command = Command::new(PYTHON);
        command.args(["-W", "ignore", SCRIPT]).env("AUTHLIB_INSECURE_TRANSPORT", "1");
        let process = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn();
        let mut process = process.expect("the Python tools are missing: run scripts/install-test-tools");
        let mut port = String::new();
        BufReader::new(process.stdout.take().expect("it is piped")).read_line(&mut port).expect("a line");
        assert!(!port.is_empty(), "the provider did not start. To see why, run: {PYTHON} {SCRIPT}");
        let agent = ureq::Agent::config_builder().max_redirects(0).max_redirects_will_error(false).proxy(None).build().into();
        let place = tempfile::tempdir().expect("a temporary directory");
        let secret_file = place.path().join("secret");
        std::fs::write(&secret_file, "a secret: with + and %\n").expect("a secret");
        Provider { process, agent, issuer: format!("http://localhost:{}", port.trim()), secret_file, _place: place }
    }

    /// Sets the claims of a user.
    pub fn user(&self, name: &str, claims: &Value) {
        let request = self.agent.put(format!("{}/users/{name}", self.issuer)).header("content-type", "application/json");
        assert_eq!(request.send(claims.to_string()).expect("the provider answers").status(), 204);
    }

    /// Signs in a user at this address. Returns the address to which the browser is redirected.
    pub fn let_in(&self, address: &str, name: &str) -> String {
        assert!(address.starts_with(&self.issuer), "{address}");
        let answer = self.agent.post(address).send_form([("sub", name)]).expect("the provider answers");
        answer.headers()["location"].to_str().unwrap().to_owned()
    }

    fn ask(&self, what: &str, body: &Value) -> String {
        let request = self.agent.post(format!("{}/test/{what}", self.issuer)).header("content-type", "application/json");
        request.send(body.to_string()).expect("the provider answers").body_mut().read_to_string().unwrap()
    }

    /// Returns a signed ID token. It is valid now, unless `claims` change that.
    pub fn sign(&self, by: &str, claims: Value) -> String {
        let now = jiff::Timestamp::now().as_second();
        let mut all = json!({"iss": self.issuer, "sub": "repo:kranich/billing", "aud": "chrono-flow", "iat": now, "exp": now + 300});
        all.as_object_mut().unwrap().extend(claims.as_object().unwrap().clone());
        self.ask("sign", &json!({"by": by, "claims": all}))
    }

    /// Creates a new key. The old one is no longer published.
    pub fn rotate(&self) {
        self.ask("rotate", &json!({}));
    }

    /// How often the keys were requested.
    pub fn looks(&self) -> u64 {
        let mut answer = self.agent.get(format!("{}/test/looks", self.issuer)).call().expect("the provider answers");
        answer.body_mut().read_to_string().unwrap().trim().parse().unwrap()
    }

    pub fn stop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl Drop for Provider {
    fn drop(&mut self) {
        self.stop();
    }
}
