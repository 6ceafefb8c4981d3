//! The targets and rules of notifications.

use async_trait::async_trait;

use chrono_flow_engine::query::occurrences::deadlines::DeadlineQuery;
use chrono_flow_model::{Announcements, Deadline, DeliveryState, JobId, Target};

use super::error::EngineError;
use super::requester::Requester;

#[async_trait]
pub trait NotificationsApi: Send + Sync + 'static {
    /// All targets and rules of notifications.
    fn notifications(&self) -> Notifications;
    async fn change_notifications(&self, change: NotificationsChange, requester: Requester) -> Result<(), EngineError>;
    /// Sends a test message to a target. The error says why the target did not accept it.
    async fn test_target(&self, name: &str, requester: Requester) -> Result<(), EngineError>;
    /// The deadlines of the jobs with `notify.finish_by`, overdue ones first. They need no database.
    async fn deadlines(&self, query: DeadlineQuery) -> Vec<Deadline>;
    fn deadline(&self, job: JobId) -> Option<Deadline>;
}

/// All settings of notifications, including their secrets.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Notifications {
    /// Targets by name, with their delivery state.
    pub targets: Vec<(String, Target, DeliveryState)>,
    pub announcements: Announcements,
}

/// A change of the notification settings.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum NotificationsChange {
    /// None deletes the target.
    Target {
        name: String,
        target: Option<Target>,
    },
    /// Deletes a target, unless a job, a folder or a rule names it.
    DeleteUnnamed {
        name: String,
    },
    Announcements(Announcements),
}
