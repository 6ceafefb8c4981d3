//! The theme and the time zone that a reader has chosen. Cookies keep them.

use std::sync::Arc;

use hyper::header::HeaderMap;
use warp::reply::Response;

use crate::context::Context;
use crate::message::cookies::{self, Cookie};
use crate::message::form::Form;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use chrono_flow_model::time::DAY_S;
use chrono_flow_ui::Clock;

/// With this choice, pages about one job use its zone. Other pages use the zone of the browser.
pub const ZONE_OF_JOB: &str = "job";
const ZONE_OF_BROWSER: &str = "browser";
/// `zone.js` sets it.
pub const BROWSER_ZONE_COOKIE: &str = "browser_zone";
/// Chromium reports these zones by their earlier names.
const RENAMED: [(&str, &str); 7] = [
    ("Europe/Kiev", "Europe/Kyiv"),
    ("Asia/Calcutta", "Asia/Kolkata"),
    ("Asia/Saigon", "Asia/Ho_Chi_Minh"),
    ("Asia/Katmandu", "Asia/Kathmandu"),
    ("Asia/Rangoon", "Asia/Yangon"),
    ("America/Godthab", "America/Nuuk"),
    ("Atlantic/Faeroe", "Atlantic/Faroe"),
];
const COOKIE_AGE_S: i64 = 365 * DAY_S;

/// None for the setting of the system.
pub fn theme(headers: &HeaderMap) -> Option<&'static str> {
    cookies::read(headers, &["theme"]).into_iter().find_map(known_theme)
}

/// The choice in the menu: the name of a zone, [`ZONE_OF_JOB`], `browser`, or an empty text for the zone of the server.
pub fn zone_choice(headers: &HeaderMap) -> String {
    cookies::read(headers, &["zone"]).first().map_or(ZONE_OF_BROWSER.to_owned(), |choice| known_zone(choice).unwrap_or_default())
}

/// The zone that a choice stands for. None for the zone of the server.
pub fn zone(headers: &HeaderMap, choice: &str) -> Option<String> {
    match choice {
        ZONE_OF_BROWSER | ZONE_OF_JOB => {
            let reported = *cookies::read(headers, &[BROWSER_ZONE_COOKIE]).first()?;
            Clock::known_zone(RENAMED.iter().find(|(old, _)| *old == reported).map_or(reported, |(_, new)| new))
        }
        name => Clock::known_zone(name),
    }
}

/// `POST /ui/theme`
pub async fn choose_theme(_: Arc<Context>, request: Request) -> Answer {
    let form = request.form()?;
    Ok(remember(form, "theme", form.get("theme").and_then(known_theme).unwrap_or_default()))
}

/// `POST /ui/zone`
pub async fn choose_zone(_: Arc<Context>, request: Request) -> Answer {
    let form = request.form()?;
    Ok(remember(form, "zone", &form.get("zone").and_then(known_zone).unwrap_or_default()))
}

fn known_theme(choice: &str) -> Option<&'static str> {
    ["light", "dark"].into_iter().find(|known| *known == choice)
}

fn known_zone(choice: &str) -> Option<String> {
    if [ZONE_OF_JOB, ZONE_OF_BROWSER].contains(&choice) { Some(choice.to_owned()) } else { Clock::known_zone(choice) }
}

/// Sets the cookie, and returns to the page of the form.
fn remember(form: &Form, name: &str, value: &str) -> Response {
    let mut response = reply::redirect(&form.referer);
    cookies::set(&mut response, &Cookie { name, value, path: "/ui", age_s: COOKIE_AGE_S, same_site: "Strict", is_secure: false });
    response
}
