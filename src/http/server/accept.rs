//! Accepts connections up to a limit, serves them with hyper, and closes them in limited time.

use std::convert::Infallible;
use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::OptionFuture;
use hyper::Request;
use hyper::body::Incoming;
use hyper::header::{CONNECTION, EXPECT, HeaderValue};
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use hyper_util::service::TowerToHyperService;
use log::{debug, warn};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use warp::reply::Response;

use crate::api::cluster::health;
use crate::auth::guard::EngineGuard;
use crate::auth::peer::Peer;
use crate::context::Context;
use crate::limits::activity::Activity;
use crate::limits::connections::{ConnectionSlot, Places, SpareConnection};
use crate::message::problem::Problem;
use crate::message::reply;
use crate::router::{self, prefix};
use crate::settings::Settings;
use crate::site::{HookSite, Site};
use chrono_flow_interface::EngineSlot;
use chrono_flow_platform::tls::certificate::ShownCertificate;
use chrono_flow_store::HistoryReader;

use super::bodies::{self, RequestBody};
use super::tls;

/// Maximum number of headers in one request.
const HEADERS_MAX: usize = 100;
/// Maximum size of a request's head.
const HEAD_BYTES_MAX: usize = 64 * 1024;
/// Maximum number of concurrent requests on one HTTP/2 connection.
const HTTP2_STREAMS_MAX: u32 = 64;
/// How much an HTTP/2 connection and each of its requests may send before the server reads it. Also how much of a response may wait to be
/// sent.
const HTTP2_WINDOW_BYTES: u32 = 65_535;
/// How often an HTTP/2 connection is checked.
const HTTP2_PING_MS: u64 = 20_000;
/// How long an idle connection may take to close, and how long a client may take to read the response after its body was too late.
const LINGER_MS: u64 = 1_000;
/// The pause if the process has no free file descriptors.
const ACCEPT_PAUSE_MS: u64 = 100;
/// How many connections above the limit are accepted briefly. Health checks get their answers, and so do the
/// other teams if one has most connections. Other clients are told to retry.
const PROBES_MAX: usize = 64;
/// How often the log says that there are too many connections.
const CROWDED_SAID_EVERY: Duration = Duration::from_secs(60);

/// The router's filter, as hyper calls it.
trait Api: Service<Request<RequestBody<Incoming>>, Response = Response, Error = Infallible, Future: Send + 'static> + 'static {}
impl<S> Api for S where S: Service<Request<RequestBody<Incoming>>, Response = Response, Error = Infallible, Future: Send + 'static> + 'static
{}

/// A server that listens but does not serve yet.
pub struct Server {
    listener: TcpListener,
    local_addr: SocketAddr,
    for_hooks: Option<(TcpListener, SocketAddr)>,
    settings: Settings,
    site: Site,
    certificate: Option<ShownCertificate>,
}

impl Server {
    /// Listens on `listen` (`host:port`). Port 0 chooses a free port. The error names the address.
    pub async fn bind(listen: &str, mut settings: Settings) -> io::Result<Server> {
        let site = prefix::site(settings.public_url.as_deref()).map_err(|why| io::Error::new(io::ErrorKind::InvalidInput, why))?;
        prefix::warn_of_rival(&site);
        let (listener, local_addr) = bind(listen, "HTTP").await?;
        let for_hooks = if let Some(listen) = &settings.hooks_listen { Some(bind(listen, "hooks").await?) } else { None };
        settings.allowed_hosts.extend(listen.rsplit_once(':').map(|(host, _)| host.to_owned()));
        Ok(Server { listener, local_addr, for_hooks, settings, site, certificate: None })
    }

    /// Uses TLS if there is a certificate.
    pub fn with_certificate(self, certificate: Option<ShownCertificate>) -> Server {
        Server { certificate, ..self }
    }

    /// The address that the server listens on.
    pub fn local_addr(&self) -> SocketAddr {
        self.local_addr
    }

    /// The address as a URL for clients.
    pub fn url(&self) -> String {
        format!("{}://{}", if self.certificate.is_some() { "https" } else { "http" }, self.local_addr)
    }

    /// Serves until `shutdown` is ready. Then waits for responses in progress, up to a limit.
    #[doc(hidden)]
    pub async fn serve(self, engine: Arc<EngineSlot>, store: Arc<dyn HistoryReader>, shutdown: impl Future<Output = ()>) {
        let stopping = CancellationToken::new();
        let guard = EngineGuard::new(engine, store);
        let tls = self.certificate.as_ref().map(ShownCertificate::api_acceptor);
        let hooks = HookSite {
            url: if self.for_hooks.is_some() { self.settings.hooks_url.clone() } else { self.settings.public_url.clone() },
            scheme: if tls.is_some() { "https" } else { "http" },
            listener: self.for_hooks.as_ref().map(|(_, address)| *address),
            is_alone: false,
        };
        // It has limits of its own, so that strangers take no connections and no memory from the API.
        let for_hooks = self.for_hooks.map(|(listener, address)| {
            log::info!("  hooks {}://{address}/hooks/", hooks.scheme);
            let hooks = HookSite { is_alone: true, ..hooks.clone() };
            listen(
                listener,
                tls.clone(),
                Context::new(guard.clone(), self.settings.clone(), Site::default(), hooks, false, stopping.clone()),
            )
        });
        let context = Context::new(guard, self.settings, self.site, hooks, self.local_addr.ip().is_loopback(), stopping.clone());
        let renewal = async { if let Some(certificate) = self.certificate { certificate.keep_current().await } else { pending().await } };
        let stop = async {
            tokio::select! {
                () = renewal => {}
                () = shutdown => {}
                () = stopping.cancelled() => {}
            }
            stopping.cancel();
        };
        tokio::join!(listen(self.listener, tls, context), OptionFuture::from(for_hooks), stop);
    }
}

async fn bind(listen: &str, purpose: &str) -> io::Result<(TcpListener, SocketAddr)> {
    let named = |error: io::Error| {
        let cause = match error.kind() {
            io::ErrorKind::AddrInUse => "another process uses this address. Stop it, or choose another address".to_owned(),
            _ => error.to_string(),
        };
        io::Error::new(error.kind(), format!("can't listen for {purpose} on {listen}: {cause}"))
    };
    let listener = TcpListener::bind(listen).await.map_err(named)?;
    let local_addr = listener.local_addr().map_err(named)?;
    Ok((listener, local_addr))
}

/// Serves one address until the server stops.
async fn listen(listener: TcpListener, tls: Option<TlsAcceptor>, context: Context) {
    let context = Arc::new(context);
    let mut connections = JoinSet::new();
    // A listener stays with the runtime that has bound it, which may be another one.
    match listener.into_std().and_then(TcpListener::from_std) {
        Ok(listener) => _ = context.stopping.run_until_cancelled(accept_loop(listener, tls, &context, &mut connections)).await,
        Err(error) => log::error!("can't serve HTTP: {error}"),
    }
    context.stopping.cancel();
    let drained = timeout(Duration::from_millis(context.settings.drain_ms), async { while connections.join_next().await.is_some() {} });
    if drained.await.is_err() {
        warn!("closing {} HTTP connections that did not end within {} ms", connections.len(), context.settings.drain_ms);
        connections.shutdown().await;
    }
}

async fn accept_loop(listener: TcpListener, tls: Option<TlsAcceptor>, context: &Arc<Context>, connections: &mut JoinSet<()>) {
    let probes = Places::new(PROBES_MAX);
    let api = router::filter(context.clone());
    let mut said_at: Option<Instant> = None;
    loop {
        let (stream, from) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                rest_after(error).await;
                continue;
            }
        };
        while connections.try_join_next().is_some() {}
        // Immediately, while the client is certainly still connected.
        let peer = Peer::of(&stream, context.is_loopback_only).ok();
        let place = context.places.enter(from.ip());
        let is_probe = place.is_none();
        if is_probe && said_at.is_none_or(|at| at.elapsed() >= CROWDED_SAID_EVERY) {
            warn!("refusing HTTP requests, because {} connections are open", context.settings.connections_max);
            said_at = Some(Instant::now());
        }
        let Some(place) = place.or_else(|| probes.enter(from.ip())) else { continue };
        let service = TowerToHyperService::new(warp::service(api.clone()));
        connections.spawn(serve((stream, peer), tls.clone(), service, context.clone(), place, is_probe));
    }
}

/// If a connection was closed before it was accepted, continues immediately. Other errors may last, such as a lack of file descriptors.
async fn rest_after(error: io::Error) {
    use io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset};
    if !matches!(error.kind(), ConnectionAborted | ConnectionRefused | ConnectionReset) {
        warn!("can't accept HTTP connections: {error}");
        sleep(Duration::from_millis(ACCEPT_PAUSE_MS)).await;
    }
}

/// Serves a connection until it closes or must make room for another one. With `is_probe`, it is above the limit.
async fn serve<S: Api>(
    (stream, peer): (TcpStream, Option<Peer>),
    tls: Option<TlsAcceptor>,
    api: S,
    context: Arc<Context>,
    place: ConnectionSlot,
    is_probe: bool,
) {
    if let Err(error) = stream.set_nodelay(true) {
        debug!("can't set TCP_NODELAY: {error}");
    }
    let (settings, activity) = (&context.settings, &place.activity);
    let answers = service_fn(|mut request: Request<Incoming>| {
        peer.map(|peer| request.extensions_mut().insert(peer));
        let (activity, busy) = (activity.clone(), activity.begin());
        let until = Instant::now() + Duration::from_millis(settings.body_ms + LINGER_MS);
        let answer = ask(&api, &context, request, &activity, until, is_probe);
        async move { answer.await.map(|response| bodies::until_sent(response, activity, busy)) }
    });
    let idle_ms = if is_probe { LINGER_MS.min(settings.idle_ms) } else { settings.idle_ms };
    // The time for the TLS handshake is limited in the same way as for other clients that keep the server waiting.
    let stream = tokio::select! {
        stream = tls::accept(stream, tls) => stream,
        () = place.has_to_go() => return debug!("closed an HTTP connection to make room"),
        () = activity.waited_for(Duration::from_millis(idle_ms)) => return,
        () = context.stopping.cancelled() => return,
    };
    let stream = match stream {
        Ok(stream) => stream,
        Err(error) => return debug!("an HTTP connection broke in the TLS handshake: {error}"),
    };
    let builder = builder(settings);
    let mut connection = pin!(builder.serve_connection_with_upgrades(TokioIo::new(stream), answers));
    let outcome = tokio::select! {
        outcome = connection.as_mut() => outcome,
        () = place.has_to_go() => return debug!("closed an HTTP connection to make room"),
        () = activity.waited_for(Duration::from_millis(idle_ms)) => {
            connection.as_mut().graceful_shutdown();
            timeout(Duration::from_millis(LINGER_MS), connection.as_mut()).await.unwrap_or(Ok(()))
        }
        () = context.stopping.cancelled() => {
            connection.as_mut().graceful_shutdown();
            connection.as_mut().await
        }
    };
    if let Err(error) = outcome {
        debug!("an HTTP connection broke: {error}");
    }
}

/// Passes a request to the API if there is room. Reads and discards an unread body until this time.
fn ask<S: Api>(
    api: &S,
    context: &Context,
    mut request: Request<Incoming>,
    activity: &Arc<Activity>,
    until: Instant,
    is_probe: bool,
) -> impl Future<Output = Result<Response, Infallible>> + Send + use<S> {
    let mut is_welcome = !is_probe || health::is_probe(prefix::inner(&context.site, request.uri().path()));
    if !is_welcome && let Some(crowding_team) = context.teams.crowding(context.settings.connections_max) {
        request.extensions_mut().insert(SpareConnection { crowding_team });
        is_welcome = true;
    }
    let is_held_back = request.headers().contains_key(EXPECT);
    let request = request.map(|body| RequestBody::new(body, is_held_back, until, activity));
    let answer = is_welcome.then(|| api.call(request));
    async move {
        let mut response = match answer {
            Some(answer) => answer.await?,
            None => reply::problem(Problem::too_many_connections()),
        };
        if is_probe {
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        Ok(response)
    }
}

fn builder(settings: &Settings) -> auto::Builder<TokioExecutor> {
    let mut builder = auto::Builder::new(TokioExecutor::new());
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(Duration::from_millis(settings.idle_ms))
        .max_headers(HEADERS_MAX)
        .max_buf_size(HEAD_BYTES_MAX);
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(HTTP2_STREAMS_MAX)
        .initial_stream_window_size(HTTP2_WINDOW_BYTES)
        .initial_connection_window_size(HTTP2_WINDOW_BYTES)
        .max_send_buf_size(HTTP2_WINDOW_BYTES as usize)
        .max_header_list_size(HEAD_BYTES_MAX as u32)
        .keep_alive_interval(Duration::from_millis(HTTP2_PING_MS))
        .keep_alive_timeout(Duration::from_millis(HTTP2_PING_MS));
    builder
}
