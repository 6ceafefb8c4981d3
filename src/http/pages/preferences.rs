//! The time zone that a reader has chosen for the pages. A cookie keeps it.

use std::sync::Arc;

use hyper::header::{HeaderMap, SET_COOKIE};

use crate::http::auth::caller;
use crate::http::message::reply;
use crate::http::message::request::Request;
use crate::http::router::dispatch::Answer;
use crate::http::{Context, pages};
use crate::ui::Clock;

/// With this choice, pages about one job use its zone. Other pages use the zone of the server.
pub const OF_JOB: &str = "job";

/// The name of a zone, or [`OF_JOB`]. None for the zone of the server.
pub fn chosen(headers: &HeaderMap) -> Option<String> {
    caller::cookies(headers, &["zone"]).into_iter().find_map(checked)
}

fn checked(choice: &str) -> Option<String> {
    if choice == OF_JOB { Some(OF_JOB.to_owned()) } else { Clock::known_zone(choice) }
}

/// `POST /ui/zone`
pub async fn choose(_: Arc<Context>, mut request: Request) -> Answer {
    let pairs = pages::form(&mut request).await?;
    let zone = pairs.iter().find(|(name, _)| name == "zone").and_then(|(_, zone)| checked(zone)).unwrap_or_default();
    let mut response = pages::redirect(&pages::back(&request));
    reply::set(&mut response, SET_COOKIE, &format!("zone={zone}; Path=/ui; Max-Age=31536000; SameSite=Strict; HttpOnly"));
    Ok(response)
}
