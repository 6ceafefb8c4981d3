//! Tests of the real program with its processes, its HTTP and its files. A witness shows what really ran.
//!
//! - `server` starts, kills and restarts the program, and reads its log. `api` is a simple HTTP client.
//! - `witness` is a file to which jobs write when they run. `audit` compares it with the schedule, which the tests calculate themselves,
//!   and with the history. No test relies on the program's own judgement.

mod caller;

mod absent;
mod backup;
mod balance;
mod calendars;
mod container_jobs;
mod costly;
mod crash;
mod damage;
mod delivered;
mod described;
mod downtime;
mod editors;
mod explained;
mod exporter;
mod far_side;
mod first_steps;
mod fleet;
mod flow_api;
mod flow_told;
mod isolation;
mod judge;
mod kept;
mod like_curl;
mod logs;
mod mailed;
mod notified;
mod occurrences;
mod output;
mod patches;
mod planned;
mod policies;
mod privacy;
mod processes;
mod providers;
mod python;
mod request_fields;
mod requests;
mod restart;
mod sealed;
mod second;
mod services;
mod shared_requests;
mod sign_in;
mod size;
mod stop;
mod store_away;
mod timer_api;
mod tls;
mod traces;
mod turns;
mod values;
mod version;
mod volumes;
mod workload;
mod zone_data;

use chrono_flow_test_support::{api, audit, backups, clock, examples, inbox, node, port, random, server, wait, witness};
