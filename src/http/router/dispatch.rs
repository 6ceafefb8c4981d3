//! The steps of a request: finds its route, identifies and admits its caller, and calls its handler.

use std::panic::AssertUnwindSafe;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use futures::FutureExt;
use futures::future::BoxFuture;
use hyper::header::{ALLOW, HOST, HeaderMap, ORIGIN};
use hyper::{Method, StatusCode};
use log::{debug, warn};
use warp::host::Authority;
use warp::reply::Response;

use crate::auth::origin::{self, Way};
use crate::auth::peer::Peer;
use crate::context::Context;
use crate::identify;
use crate::limits::connections::SpareConnection;
use crate::limits::teams::TeamName;
use crate::message::problem::Problem;
use crate::message::query::Query;
use crate::message::reply::{self, Answer};
use crate::message::request::{self, BodyStream, Request};
use crate::pages::visit::Visit;
use crate::routes::find::{Found, find};
use crate::routes::route::Route;
use chrono_flow_model::ErrorCode;
use chrono_flow_platform::telemetry::metrics;

use super::admit::admit;
use super::{forms, memory, prefix, work};

/// How much of a path the log shows.
const PATH_TOLD_MAX: usize = 200;

/// The parts of a request from warp.
pub struct Incoming {
    pub method: Method,
    pub path: String,
    pub query: String,
    pub authority: Option<Authority>,
    pub headers: HeaderMap,
    pub peer: Option<Peer>,
    pub spare: Option<SpareConnection>,
    pub body: BodyStream,
}

/// Answers a request, also if its handler panics. Logs and counts the response.
pub async fn answer(context: Arc<Context>, mut incoming: Incoming) -> Response {
    let started = Instant::now();
    let (method, path) = (incoming.method.clone(), incoming.path.clone());
    incoming.path = prefix::requested(&context.site, &method, &path, &incoming.headers).to_owned();
    prefix::take_cookies(&context.site, &mut incoming.headers);
    let (shared, peer) = (context.clone(), incoming.peer);
    let found = OnceLock::new();
    // A panic can't leave handlers with inconsistent state, because their state is in the database and in the engine.
    let outcome = match AssertUnwindSafe(dispatch(context, incoming, &found)).catch_unwind().await {
        Ok(outcome) => outcome,
        Err(_) => Err(Problem::internal(format_args!("{method} {path} panicked"))),
    };
    let is_probe = matches!(&outcome, Err(problem) if problem.is(ErrorCode::NotReady));
    let response = prefix::add(&shared.site, outcome.unwrap_or_else(reply::problem)).await;
    let status = response.status();
    if matches!(status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) {
        let from = peer.map_or("nowhere".to_owned(), |peer| peer.address.to_string());
        let path: String = path.chars().take(PATH_TOLD_MAX).collect();
        shared.refusals.tell(format_args!("{method} {path} from {from}: {}", status.as_u16()));
    }
    let (known, route) = found.get().map_or(("", ""), |route: &&Route| (route.method, route.pattern));
    metrics::request_answered(known, route, status.as_u16(), started.elapsed());
    let ms = started.elapsed().as_millis();
    if status.is_server_error() && !is_probe {
        warn!("{method} {path} {} {ms} ms", status.as_u16());
    } else {
        debug!("{method} {path} {} {ms} ms", status.as_u16());
    }
    response
}

/// Calls the handler. Stores the route in `found`.
async fn dispatch(context: Arc<Context>, incoming: Incoming, found: &OnceLock<&'static Route>) -> Answer {
    if context.hooks.is_alone {
        return only_hooks(context, incoming, found).await;
    }
    if !incoming.path.starts_with("/ui/") {
        return call(context, incoming, found).await;
    }
    let headers = incoming.headers.clone();
    match call(context.clone(), incoming, found).await {
        Err(problem) => Visit::of(&context, &headers).refuse(&problem),
        answer => answer,
    }
}

/// The listener for hooks. No browser and no local user has rights there, so any `Host` and `Origin` will do.
async fn only_hooks(context: Arc<Context>, incoming: Incoming, found: &OnceLock<&'static Route>) -> Answer {
    match find(incoming.method.as_str(), &incoming.path) {
        Ok(Found::Handler(route, path_values)) if route.is_call_of_hook() || route.pattern == "/healthz" => {
            let _ = found.set(route);
            call_as_nobody(context, route, path_values, incoming).await
        }
        _ if incoming.path.starts_with("/hooks/") && incoming.method != Method::POST => {
            Err(Problem::method_not_allowed(incoming.method.as_str(), "POST"))
        }
        _ => Err(Problem::new(ErrorCode::NoSuchPath, "this address serves only `POST /hooks/NAME`")),
    }
}

async fn call_as_nobody(context: Arc<Context>, route: &'static Route, path_values: Vec<String>, incoming: Incoming) -> Answer {
    let query = route.read_query(&incoming.query)?;
    let team = match path_values.first() {
        Some(hook) => TeamName::of_hook(hook),
        None => TeamName::Anyone,
    };
    let admitted = Admitted { context, route, team, query, path_values };
    serve(admitted, incoming, route.handler).await
}

async fn call(context: Arc<Context>, mut incoming: Incoming, found: &OnceLock<&'static Route>) -> Answer {
    let by_host = origin::check_host(&incoming.headers, incoming.authority.as_ref(), &context.settings.allowed_hosts, &context.site)?;
    let (route, mut path_values) = match find(incoming.method.as_str(), &incoming.path)? {
        Found::Handler(route, path_values) => (route, path_values),
        Found::Options(allowed) => {
            let mut response = reply::empty(StatusCode::NO_CONTENT);
            reply::set(&mut response, ALLOW, &allowed);
            return Ok(response);
        }
    };
    let _ = found.set(route);
    let by_origin = origin::check_origin(incoming.method.as_str(), &incoming.headers, incoming.authority.as_ref(), &context.site)?;
    if route.is_call_of_hook() {
        return call_as_nobody(context, route, path_values, incoming).await;
    }
    // HTTP/2 has the host only in the address.
    if !incoming.headers.contains_key(HOST) {
        incoming.headers.extend(incoming.authority.iter().filter_map(|authority| Some((HOST, authority.as_str().parse().ok()?))));
    }
    // A proxy may run as the user of the server, but its callers don't have that user's rights.
    let is_proxy = by_host == Way::Proxy || by_origin == Way::Proxy;
    let peer = incoming.peer.map(|peer| Peer { is_own_user: peer.is_own_user && !is_proxy, ..peer });
    // `Request::form` refuses forms without `Origin`.
    let is_form = incoming.method == Method::POST && route.pattern.starts_with("/ui/") && incoming.headers.contains_key(ORIGIN);
    let caller = identify::caller(&context, incoming.method.as_str(), &incoming.headers, peer).await;
    let admitted = match caller {
        Ok(caller) => admit(&context, caller, route, &mut path_values, &incoming.query).await,
        Err(problem) => Err(problem),
    };
    let (context, query, refusal) = match admitted {
        Ok((context, query)) => (context, query, None),
        Err(problem) if is_form => (context, Query::default(), Some(problem)),
        Err(problem) => return Err(problem),
    };
    let team = match route.permit {
        Some(_) if refusal.is_none() => TeamName::of_caller(&context.caller.name, &context.caller.rights),
        _ => TeamName::Anyone,
    };
    let admitted = Admitted { context, route, team, query, path_values };
    if !is_form {
        return serve(admitted, incoming, route.handler).await;
    }
    let action = if incoming.query.is_empty() { incoming.path.clone() } else { format!("{}?{}", incoming.path, incoming.query) };
    let handler = |context, request| match refusal {
        Some(problem) => forms::turn_away(context, request, action, problem).boxed(),
        None => forms::receive(context, route, request, action).boxed(),
    };
    serve(admitted, incoming, handler).await
}

/// What is known about a request when it may reach its handler.
struct Admitted {
    context: Arc<Context>,
    route: &'static Route,
    team: TeamName,
    query: Query,
    path_values: Vec<String>,
}

/// Reads the body and calls the handler, with the memory and the threads of the team.
async fn serve(
    admitted: Admitted,
    incoming: Incoming,
    handler: impl FnOnce(Arc<Context>, Request) -> BoxFuture<'static, Answer>,
) -> Answer {
    let Admitted { context, route, team, query, path_values } = admitted;
    if incoming.spare.is_some_and(|spare| spare.crowding_team == team) {
        return Err(Problem::too_many_connections());
    }
    let team = context.teams.enter(team);

    let mut body_share = team.bodies.share();
    let body = match route.method {
        "GET" => Ok(Vec::new()),
        _ => request::receive(&incoming.headers, incoming.body, context.settings.body_ms, &mut body_share).await,
    };
    let bytes = memory::bytes_held(route, &query);
    let name = format!("{} {}", incoming.method, incoming.path);
    let request = Request { name, headers: incoming.headers, query, path_values, body, form: None };

    let working = work::on_threads(team.threads.clone(), route, handler(context.clone(), request));
    let mut response = memory::answer(context, &team, bytes, working).await?;
    response.extensions_mut().insert(team);
    Ok(response)
}
