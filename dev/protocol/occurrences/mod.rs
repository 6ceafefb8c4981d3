//! Occurrences (PROTOCOL K).
//!
//! - `verdict`: the result of a fan-out under retries and repeats (K1). `health`: results that come in any order (K2).
//! - `telling`: a job whose work stays undone (K3). `repairs`: a resume beside a backfill (K4). `needs`: the wait for the right day (K5).
//! - `deadline`: leaders that judge the same morning (K6). `turns`: repairs that wait for a busy job (K8).

mod deadline;
mod health;
mod needs;
mod repairs;
mod telling;
mod turns;
mod verdict;
