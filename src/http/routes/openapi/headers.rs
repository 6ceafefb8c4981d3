//! The headers of responses.

use serde_json::{Map, Value, json};

use crate::routes::route::Route;
use chrono_flow_api::parameters::CURSOR;

struct Header {
    name: &'static str,
    kind: &'static str,
    about: &'static str,
    place: Responses,
}

/// The responses that can have a header.
enum Responses {
    Status(u16),
    /// The successes of these routes.
    Routes(&'static [&'static str]),
    /// The successes of routes that take a cursor.
    Pages,
    /// The successes of `GET` routes that need a role.
    Reads,
}

const RUN_LISTS: Responses = Responses::Routes(&["GET /runs", "GET /jobs/{id}/runs"]);
const VERSIONED: Responses = Responses::Routes(&[
    "POST /jobs",
    "GET /jobs/{id}",
    "PUT /jobs/{id}",
    "PATCH /jobs/{id}",
    "GET /jobs/by-name/{name}",
    "PUT /jobs/by-name/{name}",
    "GET /calendars/{name}",
    "PUT /calendars/{name}",
]);
const CREATING: Responses = Responses::Routes(&[
    "POST /jobs",
    "PUT /jobs/by-name/{name}",
    "POST /jobs/{id}/run",
    "POST /jobs/{id}/backfills",
    "POST /cluster/members",
    "POST /tokens",
]);

const HEADERS: &[Header] = &[
    text("ETag", "The current version, for `If-Match`.", VERSIONED),
    text("Location", "The path of the new object, if the request has created one.", CREATING),
    text("Idempotency-Replayed", "`true`: an earlier request with this key started the run.", Responses::Routes(&["POST /jobs/{id}/run"])),
    text("Link", "The next page, as `<PATH>; rel=\"next\"`. The last page has none.", Responses::Pages),
    number("X-Total-Count", "The number of rows on all pages.", Responses::Routes(&["GET /jobs", "GET /jobs/{id}/timers"])),
    text("X-Chrono-Flow-Source", "`ledger`: the database is down, so older records are missing.", Responses::Reads),
    text("X-Chrono-Flow-Stale", "`true`: no leader is known, so the response may be outdated.", Responses::Reads),
    text("X-Chrono-Flow-Deleted-Up-To", "No run was found, and runs up to this time were deleted as old.", RUN_LISTS),
    text("X-Chrono-Flow-Searched-To", "The page stopped early, at the runs that were due at this time.", RUN_LISTS),
    text("X-Chrono-Flow-Audit-Newest", "The newest record, as `LEDGER.NUMBER.HASH`.", Responses::Routes(&["GET /audit"])),
    text("WWW-Authenticate", "The kind of login: `Bearer`.", Responses::Status(401)),
    number("Retry-After", "The seconds to wait before a retry.", Responses::Status(429)),
    number("Retry-After", "The seconds to wait before a retry.", Responses::Status(503)),
];

const fn text(name: &'static str, about: &'static str, place: Responses) -> Header {
    Header { name, kind: "string", about, place }
}

const fn number(name: &'static str, about: &'static str, place: Responses) -> Header {
    Header { name, kind: "integer", about, place }
}

impl Responses {
    fn includes(&self, route: &Route, status: u16) -> bool {
        match self {
            Responses::Status(own) => status == *own,
            _ if status >= 300 => false,
            Responses::Routes(routes) => routes.iter().any(|own| own.split_once(' ') == Some((route.method, route.pattern))),
            Responses::Pages => route.has_parameter(CURSOR),
            Responses::Reads => route.method == "GET" && route.permit.is_some(),
        }
    }
}

pub fn of_response(route: &Route, status: u16) -> Map<String, Value> {
    let headers = HEADERS.iter().filter(|header| header.place.includes(route, status));
    headers.map(|header| (header.name.to_owned(), json!({"description": header.about, "schema": {"type": header.kind}}))).collect()
}
