//! Tests of the pages in a real browser with the real program: typical tasks, every form, and accessibility.
//!
//! `browser` controls Chromium. Every test checks the console at its end, and fails if there are errors, for example about the content
//! security policy.

mod calendars;
mod everybody;
mod flows;
mod forms;
mod journeys;
mod kept;
mod lists;
mod occurrences;
mod output;
mod proxied;
mod repairs;
mod restored;
mod runner;
mod runs;
mod sign_in;
mod user;

use chrono_flow_test_support::{api, browser, cluster, examples, inbox, provider, reverse_proxy, server, wait};
