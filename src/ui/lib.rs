//! The pages of the web UI: data in, HTML out. Pure. `http::pages` fetches the data.
//!
//! - `pages`: the content of each page. `frame`: the document around it. `sent`: puts the user's input back after an error.
//! - `harmless`: shows the invisible characters in a page. `links`: moves its links under a path.
//! - `widgets`, `charts`, `markdown` and `time`: the pieces of pages. `output`, with `ansi`: the output of a run.
//!
//! `styles/base.css` explains the look and the marks. Pages work without scripts. `app.js` refreshes all elements with `data-live`.
//!
//! This crate is internal, and promises nothing. Other programs use `chrono_flow`.

mod ansi;
mod charts;
mod frame;
mod harmless;
mod links;
mod markdown;
pub mod output;
pub mod pages;
mod sent;
mod time;
mod widgets;

pub use charts::{Day, last_day};
pub use frame::{Frame, document, empty};
pub use links::under;
pub use output::{Goal, Place, Search, Sheet};
pub use pages::access::{AccessPage, SignIn, TokensPage, access, going_on, sign_in, tokens};
pub use pages::audit::audit;
pub use pages::cluster::cluster;
pub use pages::coming::Exception;
pub use pages::confirm::{Question, confirm, partly_done};
pub use pages::edit::{Ahead, Draft, Wrong, edit, fields_of_form, preview};
pub use pages::job::{JobPage, Tab, changes, definition, job};
pub use pages::jobs::{JobRow, JobsPage, jobs};
pub use pages::overview::{Overview, overview};
pub use pages::plan::plan;
pub use pages::run::{RunPage, run};
pub use pages::runs::{RunsPage, runs};
pub use pages::targets::{TargetsPage, targets};
pub use pages::why::{Explained, why};
pub use sent::{BACK, Sent, WRITE_ONLY, refill, refused};
pub use time::Clock;
pub use widgets::{calendar_link, is_intended, listed, lock_link};

const STYLES: &str = concat!(
    include_str!("styles/base.css"),
    include_str!("styles/charts.css"),
    include_str!("styles/jobs.css"),
    include_str!("styles/job_form.css"),
    include_str!("styles/runs.css"),
    include_str!("styles/flows.css"),
    include_str!("styles/grid.css"),
    include_str!("styles/files.css"),
    include_str!("styles/cluster.css"),
    include_str!("styles/calendars.css"),
    include_str!("styles/narrow.css"),
);

/// Styles and scripts. The pages load `app.js`, which imports the other scripts. The length is a part of a released type.
pub const ASSETS: [(&str, &str); 13] = [
    ("app.css", STYLES),
    ("app.js", include_str!("scripts/app.js")),
    ("icon.svg", include_str!("icon.svg")),
    ("calendars.js", include_str!("scripts/calendars.js")),
    ("copy.js", include_str!("scripts/copy.js")),
    ("file.js", include_str!("scripts/file.js")),
    ("form.js", include_str!("scripts/form.js")),
    ("keys.js", include_str!("scripts/keys.js")),
    ("live.js", include_str!("scripts/live.js")),
    ("output.js", include_str!("scripts/output.js")),
    ("picks.js", concat!(include_str!("scripts/picks.js"), include_str!("scripts/grid.js"))),
    ("send.js", include_str!("scripts/send.js")),
    ("zone.js", include_str!("scripts/zone.js")),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_look_and_the_scripts_stay_small() {
        let bytes = |ending: &str| ASSETS.iter().filter(|(name, _)| name.ends_with(ending)).map(|(_, text)| text.len()).sum::<usize>();
        assert!(bytes(".css") < 68_000 && bytes(".js") < 40_000, "{} {}", bytes(".css"), bytes(".js"));
    }
}
