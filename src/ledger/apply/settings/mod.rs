//! Settings are all configuration other than jobs.
//!
//! - `store` sets and deletes them, and keeps their indexes: `holders` for rights, and `counts` for the policies of folders.
//! - `grants` ends rights together with their basis. `invitations` admits workers. `audit` records who has changed what.

mod audit;
mod counts;
mod grants;
mod holders;
mod invitations;
mod store;

pub(super) use audit::{Before, before, forget_audit, record_audit};
pub(super) use counts::{count_job, count_jobs, count_jobs_of};
pub(super) use grants::{end_unsponsored, follow_grants};
pub(super) use invitations::{join, settle_stay};
pub(super) use store::{keep, lacks_room, store};
