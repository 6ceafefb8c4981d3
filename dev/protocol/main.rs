//! The launch protocol (docs/protocol.md) as small models. Each is short enough to read, and small enough to check every state.
//!
//! | model | rules |
//! |---|---|
//! | `requests` | A1 to A3, B12: clients write at the same time, and their requests are repeated |
//! | `lists` | A2, A4, F6, F7: a list after a write |
//! | `founding`, `joining` | A5, C2, C7, E4, F1: a new ledger with the database of a lost one, and the workers of the lost one |
//! | `deciding` | B1 to B5, B10, H2 to H4: a job is changed while leaders decide ahead |
//! | `taking_back` | B5, B6: a run that has not started when its job is changed |
//! | `overlap` | B7, B8: fires during an open run |
//! | `launch` | B2, B11, C1 to C5, D, E, F3: leaders, a worker, and everything that can happen between them |
//! | `start_time` | C6: a worker's clock is set |
//! | `dialing` | C8: orders over the connections of a worker |
//! | `keeping` | D3, E6: runs that outlive their worker |
//! | `containers` | E8, E9: a container that outlives its worker, behind a back end that loses answers |
//! | `sealing`, `restoring` | A6, F8: settings in the database, and a ledger that begins from a backup |
//! | `recording` | F1, F2, F4: from the ledger into the database |
//! | `members` | G1, H1: controllers with a wiped disk or a bad clock |
//! | `flows` | I: steps, edits of their edges, fan-outs, locks and `needs` |
//! | `calendars` | J: a moved fire under edits and skips, a backfill, and the last success |
//! | `occurrences` | K: the result of one due time, health, messages, repairs and `needs` |
//! | `sharing` | L1 to L3: a policy that is set during a plan, and turns at a full worker |
//! | `secrets` | L4: a stored secret, while its job moves and the cluster secret is replaced |
//! | `timers` | M: a timer that is changed while it starts, and a queue whose job is paused, edited and deleted |
//!
//! Each check visits every state that can be reached within its limits. With all rules, every promise holds. Then each rule is removed
//! separately (`without_*`), and a promise breaks. `cargo nextest run --test protocol --no-capture` prints the shortest way to the failure,
//! step by step.
//!
//! No model has B9 and F5, because these rules affect only one controller. `src/driver/tests` and `tests/store` check them.

#[macro_use]
mod check;

mod calendars;
mod containers;
mod deciding;
mod dialing;
mod flows;
mod founding;
mod joining;
mod keeping;
mod launch;
mod lists;
mod members;
mod occurrences;
mod overlap;
mod recording;
mod requests;
mod restoring;
mod sealing;
mod secrets;
mod sharing;
mod start_time;
mod taking_back;
mod timers;
