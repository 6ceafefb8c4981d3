//! A real nginx, Caddy or Traefik with a configuration from docs/reverse-proxy.md. It speaks TLS on a free port of loopback.

use std::fs;
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use tokio::net::TcpSocket;
use ureq::tls::{Certificate, RootCerts, TlsConfig};

use crate::examples::blocks;
use crate::port::reserve_port;
use crate::wait::{PATIENCE, eventually};

#[derive(Clone, Copy, Debug)]
pub enum Program {
    Nginx,
    Caddy,
    Traefik,
}

impl Program {
    /// The examples of the document: for the root, and for the path `/cron`.
    pub fn examples(self) -> [String; 2] {
        let language = match self {
            Program::Nginx => "nginx",
            Program::Caddy => "caddyfile",
            Program::Traefik => "yaml",
        };
        blocks("docs/reverse-proxy.md", language).try_into().expect("two examples")
    }
}

pub struct ReverseProxy {
    /// As a browser sends it.
    pub origin: String,
    /// Trusts the proxy, and follows no redirects.
    pub agent: ureq::Agent,
    port: TcpSocket,
    dir: tempfile::TempDir,
    process: Option<Child>,
}

impl ReverseProxy {
    /// Chooses the address, which the server must know before the proxy can start.
    pub fn prepare() -> ReverseProxy {
        let (port, dir) = (reserve_port("127.0.0.1"), tempfile::tempdir().unwrap());
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let authority = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
        let key = KeyPair::generate().unwrap();
        let certificate = CertificateParams::new(["localhost".to_owned()]).unwrap().signed_by(&key, &authority).unwrap();
        for (name, text) in [("ca.pem", authority.pem()), ("cert.pem", certificate.pem()), ("key.pem", key.serialize_pem())] {
            fs::write(dir.path().join(name), text).unwrap();
        }
        let tls = TlsConfig::builder().root_certs(RootCerts::new_with_certs(&[Certificate::from_der(authority.der()).to_owned()]));
        let tls = tls.unversioned_rustls_crypto_provider(chrono_flow_platform::tls::provider());
        let config = ureq::Agent::config_builder().tls_config(tls.build()).proxy(None).timeout_global(Some(PATIENCE));
        let agent = config.http_status_as_error(false).max_redirects(0).max_redirects_will_error(false).build().into();
        ReverseProxy { origin: format!("https://localhost:{}", port.local_addr().unwrap().port()), agent, port, dir, process: None }
    }

    pub fn ca_file(&self) -> PathBuf {
        self.dir.path().join("ca.pem")
    }

    /// Replaces the addresses and files of the example, and adds what belongs in the main configuration. Waits until `prefix` is served.
    pub fn start(&mut self, program: Program, example: &str, server: &str, prefix: &str) {
        let (listen, dir) = (self.port.local_addr().unwrap(), self.dir.path().display());
        let example =
            example.replace("127.0.0.1:8080", server).replace("cron.example.com", "localhost").replace("example.com", "localhost");
        let (name, arguments, configuration) = match program {
            Program::Nginx => {
                let example = example.replace("listen 443", &format!("listen {listen}")).replace("/etc/nginx", &dir.to_string());
                let paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|kind| format!("{kind}_temp_path tmp;")).concat();
                let main = "daemon off; master_process off; pid nginx.pid; events {}";
                // Debian's configuration compresses pages.
                (
                    "nginx",
                    format!("-p {dir} -e stderr -c proxy.yaml"),
                    format!("{main} http {{ access_log off; gzip on; {paths} {example} }}"),
                )
            }
            Program::Caddy => {
                let site = format!("{} {{\nbind 127.0.0.1\ntls cert.pem key.pem", self.origin);
                let main = "{\nadmin off\nauto_https off\nservers {\nprotocols h1 h2\n}\n}";
                (
                    "caddy",
                    "run --adapter caddyfile --config proxy.yaml".into(),
                    format!("{main}\n{}", example.replace("localhost {", &site)),
                )
            }
            Program::Traefik => {
                let quiet = "--global.checkNewVersion=false --global.sendAnonymousUsage=false";
                let arguments = format!("{quiet} --entryPoints.websecure.address={listen} --providers.file.filename=proxy.yaml");
                ("traefik", arguments, format!("{example}tls:\n  certificates:\n    - {{certFile: cert.pem, keyFile: key.pem}}\n"))
            }
        };
        // Only Traefik cares about the name of the file.
        fs::write(self.dir.path().join("proxy.yaml"), configuration).unwrap();
        let log = fs::File::create(self.dir.path().join("log")).unwrap();
        let path = format!("{}:/usr/sbin:{}/../../target/tools/bin", std::env::var("PATH").unwrap(), env!("CARGO_MANIFEST_DIR"));
        let mut command = Command::new(name);
        command.args(arguments.split(' ')).current_dir(&self.dir).env_clear().env("PATH", path).env("HOME", self.dir.path());
        let process = command.stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log).spawn();
        let process = self.process.insert(process.unwrap_or_else(|error| panic!("{name}: {error}. Run scripts/install-test-tools")));
        eventually("the proxy listens", || {
            assert_eq!(process.try_wait().unwrap(), None, "{name} has ended");
            TcpStream::connect(listen).ok()
        });
        let health = format!("{}{prefix}/healthz", self.origin);
        eventually("the proxy reaches the server", || self.agent.get(&health).call().ok().filter(|answer| answer.status() == 200));
    }
}

impl Drop for ReverseProxy {
    fn drop(&mut self) {
        if let Some(process) = &mut self.process {
            let _ = process.kill();
            let _ = process.wait();
        }
        if std::thread::panicking() {
            let read = |name: &str| fs::read_to_string(self.dir.path().join(name)).unwrap_or_default();
            eprintln!("--- the proxy\n{}\n{}\n---", read("proxy.yaml"), read("log"));
        }
    }
}
