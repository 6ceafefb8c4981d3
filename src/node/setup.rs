//! Functions that all roles share: the lock on the data directory, signals, TLS of the API, and timeouts for starting and stopping.

use std::fs::File;
use std::net::ToSocketAddrs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use futures::FutureExt;
use futures::future::{BoxFuture, pending};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::task::spawn_blocking;

use crate::config::{CLUSTER_SECRET_VARIABLE, HttpConfig, RpcConfig, SecretConfig};
use chrono_flow_agent::Agent;
use chrono_flow_platform::os::clock::Clock;
pub use chrono_flow_platform::os::memory::give_back_memory;
use chrono_flow_platform::os::privacy;
use chrono_flow_platform::tls::authority::Authority;
use chrono_flow_platform::tls::certificate::{ShownCertificate, Source};
use chrono_flow_rpc::auth::credentials::Credentials;
use chrono_flow_rpc::auth::handshake::Name;
use chrono_flow_rpc::auth::secret::ClusterSecret;

/// How long the parts of a process may take to stop.
pub const STOP_WAIT: Duration = Duration::from_secs(10);
/// How often to check the file with the cluster secret.
const SECRET_LOOK_EVERY: Duration = Duration::from_secs(1);
/// The length of a safe secret: 128 random bits in hexadecimal.
const SECRET_BYTES_GOOD: usize = 32;

/// Runs a role until it ends.
pub fn block_on<T>(role: impl Future<Output = Result<T>>) -> Result<T> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().context("can't start the runtime")?;
    let result = runtime.block_on(role);
    runtime.shutdown_timeout(STOP_WAIT);
    result
}

/// Creates the directory if it is missing, and locks it. It must belong to the user of this process.
pub fn take_data_dir(data_dir: &Path) -> Result<File> {
    privacy::take_dir(data_dir)?;
    let path = data_dir.join("LOCK");
    let file = privacy::open_file(&path).with_context(|| format!("can't open {} for writing", path.display()))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(std::fs::TryLockError::WouldBlock) => {
            bail!(
                "another chrono-flow process uses the data directory {}. Stop it, or give this one another --data-dir",
                data_dir.display()
            )
        }
        Err(std::fs::TryLockError::Error(error)) => Err(error).with_context(|| format!("can't lock {}", path.display())),
    }
}

/// The cluster secret, if there is one.
pub fn cluster_secret(config: &SecretConfig) -> Result<Option<Arc<ClusterSecret>>> {
    let secret = match config {
        SecretConfig::None => return Ok(None),
        SecretConfig::File(path) => ClusterSecret::read(path)?,
        SecretConfig::Text(text) => ClusterSecret::from_text(text, CLUSTER_SECRET_VARIABLE)?,
    };
    let bytes = secret.bytes().len();
    if bytes < SECRET_BYTES_GOOD {
        log::warn!("the cluster secret has only {bytes} bytes, so that an attacker could guess it. Use 32 random bytes");
    }
    oddity(&secret).inspect(|warning| log::warn!("{warning}"));
    Ok(Some(Arc::new(secret)))
}

fn oddity(secret: &ClusterSecret) -> Option<String> {
    secret.oddity().map(|what| format!("the cluster secret {what}. This is part of the secret, so all nodes need exactly the same bytes"))
}

/// The credentials of this node for others. The returned future keeps them up to date, and must run as long as the node.
pub fn credentials(
    config: &RpcConfig,
    place: &SecretConfig,
    secret: Option<Arc<ClusterSecret>>,
    name: Name,
) -> Result<(Arc<Credentials>, BoxFuture<'static, ()>)> {
    Ok(match (&config.files, place, secret) {
        (Some(files), ..) => {
            let (credentials, certificate) = Credentials::from_files(files, name)?;
            (credentials, certificate.keep_current().boxed())
        }
        (None, SecretConfig::File(path), Some(secret)) => {
            let credentials = Credentials::new(Some(secret.clone()), name)?;
            (credentials.clone(), follow_secret(path.clone(), secret, credentials).boxed())
        }
        (None, _, secret) => (Credentials::new(secret, name)?, pending().boxed()),
    })
}

/// Reads the cluster secret again when its file changes. The new content counts only if it is the same at the next check, because the file
/// may be incomplete.
async fn follow_secret(path: PathBuf, mut known: Arc<ClusterSecret>, credentials: Arc<Credentials>) {
    let (mut seen, mut is_refused) = (known.clone(), false);
    loop {
        Clock::default().rest(SECRET_LOOK_EVERY).await;
        let reading = path.clone();
        let Ok(Ok(read)) = spawn_blocking(move || ClusterSecret::read(&reading)).await else { continue };
        let is_steady = *seen == read;
        seen = Arc::new(read);
        if !is_steady || seen == known {
            continue;
        }
        let place = path.display();
        if !seen.follows(&known) {
            if !std::mem::replace(&mut is_refused, true) {
                log::warn!("{place} contains a new cluster secret, but not the old one. This node uses it after a restart");
            }
            continue;
        }
        match Credentials::new(Some(seen.clone()), credentials.name.clone()) {
            Ok(new) => {
                credentials.renew(&new);
                log::info!("this node has reloaded the cluster secret from {place}");
                known = seen.clone();
            }
            Err(error) => log::warn!("this node can't use the cluster secret in {place}: {error:#}"),
        }
    }
}

/// The source of the API's certificate.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ApiTls {
    /// The API uses plain text: on loopback, or behind a proxy with TLS.
    Plain,
    Files,
    /// The cluster's own authority signs a certificate.
    Authority,
}

/// Decides how the API is protected. Fails if it may not listen on this address with these settings, and says what is missing.
pub fn api_tls(config: &HttpConfig, has_secret: bool) -> Result<ApiTls> {
    const NEEDS_TLS: &str =
        "which needs TLS, because it is not loopback. Set --http-cert-file and --http-key-file, or --http-insecure if a proxy does TLS";
    let is_loopback =
        |listen: &str| listen.to_socket_addrs().is_ok_and(|mut addresses| addresses.all(|address| address.ip().is_loopback()));
    if config.tls.cert_file.is_some() {
        Ok(ApiTls::Files)
    } else if config.tls.is_insecure {
        Ok(ApiTls::Plain)
    } else if is_loopback(&config.listen) {
        if let Some(listen) = config.settings.hooks_listen.as_ref().filter(|listen| !is_loopback(listen)) {
            bail!("--hooks-listen is {listen}, {NEEDS_TLS}");
        }
        Ok(ApiTls::Plain)
    } else if has_secret {
        Ok(ApiTls::Authority)
    } else {
        bail!("--http-listen is {}, {NEEDS_TLS}", config.listen)
    }
}

/// The certificate of the API. None for plain text. `host` is the name of this machine for others.
pub fn api_certificate(config: &HttpConfig, secret: Option<&ClusterSecret>, host: &str) -> Result<Option<ShownCertificate>> {
    let source = match (api_tls(config, secret.is_some())?, &config.tls.cert_file, &config.tls.key_file, secret) {
        (ApiTls::Files, Some(certificate), Some(key), _) => Source::Files { certificate: certificate.clone(), key: key.clone() },
        (ApiTls::Authority, _, _, Some(secret)) => Source::Authority {
            authority: Box::new(Authority::of_api(secret.old().unwrap_or(secret.bytes()))),
            names: api_names(config, host),
        },
        _ => return Ok(None),
    };
    Ok(Some(ShownCertificate::new("the API", source).context("the API has no certificate")?))
}

/// `chrono-flow ca`.
pub fn print_authority(file: Option<PathBuf>, text: Option<String>) -> Result<String> {
    let config = file.map(SecretConfig::File).or_else(|| text.map(SecretConfig::Text)).unwrap_or(SecretConfig::None);
    let Some(secret) = cluster_secret(&config)? else {
        bail!(
            "the cluster secret is missing, and the CA certificate is made from it. Set --cluster-secret-file or {CLUSTER_SECRET_VARIABLE}"
        )
    };
    oddity(&secret).inspect(|warning| eprintln!("warning: {warning}"));
    // While the secret is being replaced, clients need both authorities, because the API still uses the old one.
    let both = [secret.bytes()].into_iter().chain(secret.old());
    Ok(both.map(|secret| Authority::of_api(secret).pem().trim_end().to_owned()).collect::<Vec<_>>().join("\n"))
}

pub fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

/// All known names and addresses of the API, for its certificate.
fn api_names(config: &HttpConfig, host: &str) -> Vec<String> {
    let machine = host_name();
    let listen = config.listen.rsplit_once(':').map_or("", |(host, _)| host).trim_matches(['[', ']']);
    let addresses = (machine.as_str(), 0).to_socket_addrs().map(|found| found.map(|address| address.ip().to_string()).collect::<Vec<_>>());
    let mut names: Vec<String> = ["localhost", "127.0.0.1", "::1", listen, host, &machine].map(str::to_owned).to_vec();
    names.extend(config.settings.allowed_hosts.iter().cloned().chain(addresses.unwrap_or_default()));
    names.retain(|name| !["", "0.0.0.0", "::"].contains(&name.as_str()));
    names.sort();
    names.dedup();
    names
}

/// Receives SIGTERM and SIGINT (ctrl-C).
pub struct Signals {
    terminate: Signal,
    interrupt: Signal,
    was_interrupted: bool,
}

impl Signals {
    pub fn listen() -> Result<Signals> {
        let listen = |kind| signal(kind).context("can't listen for signals");
        // A signal is lost if it comes just after its handler is installed. The supervisor sends SIGINT as soon as it sees both handlers,
        // so that one comes first.
        let interrupt = listen(SignalKind::interrupt())?;
        let terminate = listen(SignalKind::terminate())?;
        Ok(Signals { terminate, interrupt, was_interrupted: false })
    }

    pub async fn next(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => self.was_interrupted = true,
        }
    }

    /// Leaves running commands to the next process, if `--keep-runs-s` asks for that and nobody has pressed ctrl-C. Returns whether it did.
    pub(super) async fn hand_over(&self, agent: &Agent, keep_runs_s: u64) -> bool {
        let hands_over = keep_runs_s > 0 && !self.was_interrupted;
        if hands_over {
            log::info!("stopping: running commands go on, and wait up to {keep_runs_s} s for the next start (--keep-runs-s)");
            agent.hand_over().await;
        }
        hands_over
    }
}
