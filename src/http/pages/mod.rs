//! The handlers of the pages at `/ui/`: they fetch the data, and act on forms. `chrono_flow_ui` creates the HTML.
//!
//! - `overview`, `jobs`, `runs`, `run`, `locks`, `calendars`, `plan`, `why`, `cluster`, `targets` and `rights`: the pages with these names.
//! - `files`: importing and exporting.
//! - `visit` is what they share. `preferences`: theme and time zone. `assets`: styles and scripts. `pairs`: reads `a=1, b=2`.

pub mod assets;
pub mod calendars;
pub mod cluster;
pub mod files;
pub mod jobs;
pub mod locks;
pub mod overview;
mod pairs;
pub mod plan;
pub mod preferences;
pub mod rights;
pub mod run;
pub mod runs;
pub mod targets;
pub mod visit;
pub mod why;
