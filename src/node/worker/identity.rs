//! The membership of an invited worker: its key, its certificate, and the authorities that it trusts. They are in its data directory. The
//! worker gets the certificate with its invitation, and renews it regularly.
//!
//! Invariants:
//! - The key is on disk before it is sent. If the worker dies before it gets the answer, it can retry with the same key.
//! - The data from an earlier invitation stays until a new invitation is accepted.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use rustls_pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::config::{INVITATION_VARIABLE, SecretConfig, WorkerConfig};
use crate::node::setup::host_name;
use chrono_flow_model::input::encoding;
use chrono_flow_model::rights::invitation::{self, Directions};
use chrono_flow_model::{ClusterId, WorkerId};
use chrono_flow_platform::net::Proxies;
use chrono_flow_platform::os::clock::wall_now;
use chrono_flow_platform::os::files;
use chrono_flow_platform::os::privacy;
use chrono_flow_platform::tls::authority::{Certified, NodeKey, new_node_key};
use chrono_flow_rpc::auth::credentials::Credentials;
use chrono_flow_rpc::auth::handshake::{HandshakeError, Service};
use chrono_flow_rpc::codec::transport_of;
use chrono_flow_rpc::services::admission::{ADMISSION_BYTES_MAX, AdmissionClient, Admitted, Certify};
use chrono_flow_rpc::services::wire::Refusal;
use chrono_flow_rpc::tcp::dial::TcpDial;

use super::learnt::Learnt;

const FILE: &str = "membership";
/// A request without an answer so far.
const NEW_FILE: &str = "membership.new";
const MAGIC: &[u8] = b"chrono-flow membership 1\n";
/// How much of an invitation's file is read.
const INVITATION_BYTES_MAX: usize = 8 * 1024;
/// How often the certificate is renewed. Often, so that the worker soon learns of a new cluster secret.
const RENEW_EVERY: Duration = Duration::from_secs(3_600);
/// The timeout for one controller.
const ASK_TIMEOUT: Duration = Duration::from_secs(12);
/// The longest pause between attempts to join, and between attempts to renew.
const JOIN_PAUSE: Duration = Duration::from_millis(500);
const RENEW_PAUSE: Duration = Duration::from_secs(10);
/// The same problem is logged again after this time.
const SAID_EVERY: Duration = Duration::from_secs(30);
const OTHER_CLUSTER: &str = "its data directory belongs to another cluster. Start it with this invitation and an empty --data-dir";

#[derive(Clone, Serialize, Deserialize)]
struct Kept {
    worker: WorkerId,
    /// The hash of the invitation.
    invitation: String,
    key: NodeKey,
    /// PKCS #8.
    private_key: ByteBuf,
    /// The certificate with its chain. Empty if the worker has none yet.
    chain: Vec<ByteBuf>,
    /// The keys by which it recognizes controllers.
    authorities: Vec<NodeKey>,
}

pub struct Membership {
    dir: PathBuf,
    /// The controllers to ask. They change with the cluster.
    pub(super) controllers: watch::Sender<Vec<String>>,
    /// For a worker with the flags of release 2, an invitation only allows labels. All other workers also get them.
    wants_labels: bool,
    /// The cluster of the data directory. An invitation to another one would be used up in vain.
    cluster: Option<ClusterId>,
    kept: Kept,
    /// The text of an invitation that is not accepted yet.
    invitation: Option<String>,
    /// The text of an accepted one. The worker shows it again if its certificate no longer lets it in.
    accepted: Option<String>,
    credentials: Arc<Credentials>,
    proxy: Option<Proxies>,
}

enum Missed {
    /// The cluster has refused this worker.
    Refused(String),
    /// The worker can retry.
    Later(String),
}

impl Membership {
    /// None if this worker was not invited. Then it uses the cluster secret, certificates of a company, or plain text on loopback.
    pub fn open(config: &WorkerConfig) -> Result<Option<Membership>> {
        if config.cluster_secret != SecretConfig::None || config.rpc.files.is_some() {
            return Ok(None);
        }
        let (dir, text) = (&config.data_dir, invitation_text(&config.invitation));
        let kept = read(&dir.join(FILE))?;
        let directions = text.iter().flatten().find_map(|text| Directions::of(text));
        let worker = name(config, kept.as_ref(), directions.as_ref())?;
        let accepted = text.as_ref().ok().cloned().flatten();
        let (kept, invitation) = match (text, kept) {
            (Ok(Some(text)), kept) => {
                let parts = invitation::read(&text).context("this is not a valid invitation. Check that you have copied all of it")?;
                let is_its = |kept: &Kept| kept.invitation == parts.hash() && kept.worker == worker;
                match kept.filter(is_its) {
                    Some(kept) => (kept, None),
                    None => match read(&dir.join(NEW_FILE))?.filter(is_its) {
                        Some(asked) => (asked, Some(text)),
                        None => (Kept::new(worker, &parts)?, Some(text)),
                    },
                }
            }
            // The file of a used invitation may be deleted.
            (_, Some(kept)) if kept.worker == worker => (kept, None),
            (Ok(None), Some(kept)) => bail!(
                "the data directory {} belongs to worker {}, not to {worker}. Correct --node-id, or use another --data-dir",
                dir.display(),
                kept.worker
            ),
            (Err(error), _) => return Err(error),
            (Ok(None), None) => {
                if let SecretConfig::File(path) = &config.invitation {
                    log::warn!("the invitation {} is empty. Put one from `chrono-flow worker invite` into it", path.display());
                }
                return Ok(None);
            }
        };
        let credentials = kept.credentials()?;
        let Learnt { cluster, controllers: learnt, .. } = Learnt::read(dir)?;
        let invited = directions.map(|directions| directions.controllers).unwrap_or_default();
        // A new invitation may lead to another place than the last one.
        let known = if invitation.is_some() { [invited, learnt] } else { [learnt, invited] };
        let controllers = [config.controllers.clone()].into_iter().chain(known).find(|list| !list.is_empty());
        let controllers = watch::Sender::new(controllers.context(
            "--controllers is missing, and the invitation of this worker does not name them. List all controllers: HOST:PORT,HOST:PORT",
        )?);
        let wants_labels = config.name.is_empty() || config.controllers.is_empty();
        Ok(Some(Membership {
            dir: dir.clone(),
            controllers,
            wants_labels,
            cluster,
            kept,
            invitation,
            accepted,
            credentials,
            proxy: proxy(config)?,
        }))
    }

    pub(super) fn name(&self) -> WorkerId {
        self.kept.worker.clone()
    }

    pub fn credentials(&self) -> Arc<Credentials> {
        self.credentials.clone()
    }

    /// Shows the invitation until a controller accepts it. Does nothing if the worker has joined already.
    ///
    /// # Errors
    ///
    /// The invitation is not valid, or the data directory can't be written.
    pub async fn join(&mut self) -> Result<()> {
        let Some(invitation) = self.invitation.take() else { return Ok(()) };
        self.kept.write(&self.dir.join(NEW_FILE)).context("can't write to the data directory")?;
        let mut said: Option<(String, Instant)> = None;
        loop {
            match self.ask(self.credentials.clone(), Some(invitation::short(&invitation))).await {
                Ok(admitted) => {
                    let learnt =
                        Learnt { cluster: self.cluster, controllers: self.controllers.borrow().clone(), labels: admitted.labels.clone() };
                    learnt.write(&self.dir).context("can't write to the data directory")?;
                    self.take(admitted)?;
                    log::info!("worker {} has joined the cluster. It needs the invitation only to join again", self.kept.worker);
                    return Ok(());
                }
                Err(Missed::Refused(why)) => bail!("worker {} can't join: {why}", self.kept.worker),
                Err(Missed::Later(why)) => {
                    if said.as_ref().is_none_or(|(text, at)| *text != why || at.elapsed() >= SAID_EVERY) {
                        log::warn!("waiting to join: {why}. If the controllers have other addresses from here, set --controllers");
                        said = Some((why, Instant::now()));
                    }
                    sleep(JOIN_PAUSE).await;
                }
            }
        }
    }

    /// Renews the certificate, forever.
    pub async fn keep_current(mut self, is_connected: watch::Receiver<bool>) {
        let mut life = RENEW_EVERY * 3;
        let mut said = String::new();
        loop {
            let renewed = match self.renew().await {
                Ok(admitted) => {
                    life = Duration::from_millis(admitted.life_ms);
                    self.take(admitted).map_err(|error| format!("{error:#}"))
                }
                Err(Missed::Refused(why) | Missed::Later(why)) => Err(why),
            };
            match renewed {
                Ok(()) => {
                    said.clear();
                    // A worker without a session may have been forgotten.
                    let loses_session = async {
                        sleep(RENEW_PAUSE).await;
                        if is_connected.clone().wait_for(|is_connected| !is_connected).await.is_err() {
                            std::future::pending::<()>().await;
                        }
                    };
                    let _ = timeout((life / 3).min(RENEW_EVERY), loses_session).await;
                }
                Err(why) => {
                    if why != said {
                        log::warn!("can't renew the certificate of this worker: {why}");
                        said = why;
                    }
                    sleep((life / 30).min(RENEW_PAUSE)).await;
                }
            }
        }
    }

    /// The certificate may have expired while the worker was off, or the cluster may have forgotten the worker. Then it joins again.
    async fn renew(&self) -> Result<Admitted, Missed> {
        let missed = match self.ask(self.credentials.clone(), None).await {
            Ok(admitted) => return Ok(admitted),
            Err(missed) => missed,
        };
        let guest = Kept { chain: Vec::new(), ..self.kept.clone() }.credentials();
        let (Some(invitation), Ok(guest)) = (&self.accepted, guest) else {
            let (Missed::Refused(why) | Missed::Later(why)) = missed;
            let has_expired = self.credentials.end_at().filter(|at| *at <= wall_now());
            let advice = |at| format!("it has expired at {at}. Start this worker with a new invitation");
            return Err(Missed::Later(has_expired.map_or(why, advice)));
        };
        match self.ask(guest, Some(invitation::short(invitation))).await {
            Ok(admitted) => {
                log::info!("worker {} has joined again by its invitation", self.kept.worker);
                Ok(admitted)
            }
            Err(Missed::Refused(why)) if self.credentials.end_at().is_some_and(|at| at <= wall_now()) => Err(Missed::Refused(why)),
            Err(_) => Err(missed),
        }
    }

    /// Asks one controller after the other.
    async fn ask(&self, credentials: Arc<Credentials>, invitation: Option<&str>) -> Result<Admitted, Missed> {
        let cluster = watch::Sender::new(invitation.and(self.cluster));
        let dial = TcpDial::new(credentials, cluster.subscribe()).through(self.proxy.clone());
        let (mut answered, mut later) = (None, String::new());
        let controllers = self.controllers.borrow().clone();
        for address in &controllers {
            let request = Certify { key: self.kept.key, invitation: invitation.map(str::to_owned), wants_labels: self.wants_labels };
            let asking = async {
                let stream = match dial.connect(address, Service::Join).await.map_err(io::Error::downcast) {
                    Ok(stream) => stream,
                    Err(Ok(HandshakeError::OtherCluster { .. })) => return Ok(Err(Refusal::Conflict(OTHER_CLUSTER.into()))),
                    Err(error) => return Err(error.map_or_else(|error| error.to_string(), |error| error.to_string())),
                };
                let client = AdmissionClient::new(tarpc::client::Config::default(), transport_of(stream, ADMISSION_BYTES_MAX)).spawn();
                client.certify(tarpc::context::current(), request).await.map_err(|error| error.to_string())
            };
            match timeout(ASK_TIMEOUT, asking).await {
                Ok(Ok(Ok(admitted))) => return Ok(admitted),
                Ok(Ok(Err(Refusal::Conflict(why)))) => return Err(Missed::Refused(why)),
                Ok(Ok(Err(refusal))) => answered = Some(format!("{address}: {refusal}")),
                Ok(Err(why)) => later = format!("{address}: {why}"),
                Err(_) => later = format!("{address} does not respond"),
            }
        }
        // A controller that is down must not hide the reason that another one has given.
        Err(Missed::Later(answered.unwrap_or(later)))
    }

    fn take(&mut self, admitted: Admitted) -> Result<()> {
        let kept = Kept { chain: admitted.chain, authorities: admitted.authorities, ..self.kept.clone() };
        let credentials = kept.credentials().context("the controller has sent an invalid certificate")?;
        let new = self.dir.join(NEW_FILE);
        let replace = || -> io::Result<()> {
            kept.write(&new)?;
            fs::rename(&new, self.dir.join(FILE))?;
            File::open(&self.dir)?.sync_all()
        };
        replace().context("can't write to the data directory")?;
        self.kept = kept;
        self.credentials.renew(&credentials);
        Ok(())
    }
}

impl Kept {
    fn new(worker: WorkerId, invitation: &invitation::Parts<'_>) -> Result<Kept> {
        let (private_key, key) = new_node_key()?;
        let (invitation, authorities) = (invitation.hash(), vec![invitation.authority]);
        Ok(Kept { worker, invitation, key, private_key: private_key.into(), chain: Vec::new(), authorities })
    }

    fn credentials(&self) -> Result<Arc<Credentials>> {
        let chain: Vec<_> = self.chain.iter().map(|certificate| CertificateDer::from(certificate.to_vec())).collect();
        let key = PrivatePkcs8KeyDer::from(self.private_key.to_vec()).into();
        let certified = (!chain.is_empty()).then_some(Certified { chain, key });
        Credentials::invited(self.worker.clone(), self.authorities.clone(), certified)
    }

    fn write(&self, path: &Path) -> io::Result<()> {
        let mut bytes = MAGIC.to_vec();
        postcard::to_extend(self, &mut bytes).map_err(io::Error::other)?;
        let mut file = privacy::open_file(path)?;
        file.set_len(0)?;
        file.write_all(&bytes)?;
        file.sync_all()
    }
}

pub(super) fn proxy(config: &WorkerConfig) -> Result<Option<Proxies>> {
    config.rpc_proxy.as_deref().map(|url| Proxies::by_flag("--rpc-proxy", url).map_err(|failure| anyhow::anyhow!("{failure}"))).transpose()
}

/// `--node-id`, else the invited name, else that of the host. A worker keeps the name under which it has joined, because the name of a
/// container's host changes.
fn name(config: &WorkerConfig, kept: Option<&Kept>, directions: Option<&Directions>) -> Result<WorkerId> {
    if !config.name.is_empty() {
        return Ok(WorkerId(config.name.clone()));
    }
    let usual = kept.map_or_else(host_name, |kept| kept.worker.0.clone());
    let name = directions.map_or_else(|| usual.clone(), |directions| directions.name(&usual));
    ensure!(
        kept.is_none() || name == usual,
        "the data directory {} belongs to worker {usual}, but the invitation is for another name. Use another --data-dir",
        config.data_dir.display()
    );
    ensure!(WorkerId::is_name(&name), "`{name}` is not a valid name for a worker. Set --node-id");
    Ok(WorkerId(name))
}

/// None if the file does not exist or is incomplete.
fn read(path: &Path) -> Result<Option<Kept>> {
    let bytes = match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        read => read.with_context(|| format!("can't read {}", path.display()))?,
    };
    let kept = bytes.strip_prefix(MAGIC).and_then(|bytes| postcard::from_bytes(bytes).ok());
    ensure!(
        kept.is_some() || path.ends_with(NEW_FILE),
        "can't read {}. Remove this file, and give this worker a new invitation",
        path.display()
    );
    Ok(kept)
}

/// An empty file means that there is no invitation, because some systems require that the file exists.
fn invitation_text(config: &SecretConfig) -> Result<Option<String>> {
    let (text, place) = match config {
        SecretConfig::None => return Ok(None),
        SecretConfig::Text(text) => (text.clone(), INVITATION_VARIABLE.to_owned()),
        SecretConfig::File(path) => {
            let text = files::word(path).with_context(|| format!("can't read the invitation {}", path.display()))?;
            (text, path.display().to_string())
        }
    };
    ensure!(text.len() <= INVITATION_BYTES_MAX, "{place} is too long for an invitation");
    Ok(Some(encoding::unwrapped(&text)).filter(|text| !text.is_empty()))
}
