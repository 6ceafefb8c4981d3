//! The codes of the troubles of the cluster. docs/monitoring.md explains each.

use strum::{EnumString, IntoStaticStr, VariantArray};

/// The names never change, because programs compare them, and the ledger stores them in its alarms.
#[derive(Clone, Copy, PartialEq, Eq, Debug, EnumString, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum TroubleCode {
    Starting,
    ReadingJobs,
    NoLeader,
    ControllerAway,
    TooFewVoters,
    FoundedAnew,
    ClockOff,
    WorkerClockOff,
    ClockWasAhead,
    TimeZonesDiffer,
    TimeZonesOutdated,
    NoWorker,
    WorkerAway,
    WorkerRefused,
    NoMatchingWorker,
    WorkerDrained,
    WorkerBlocked,
    WorkersTooOld,
    ContainerUnknown,
    ProcessUnkillable,
    DiskFilling,
    WorkerDiskFilling,
    OutputDropped,
    DatabaseAway,
    HistoryFilling,
    HistoryFull,
    ChangesFilling,
    ChangesFull,
    JobsFilling,
    OnHold,
    WorkersNotReturned,
    BackfillDropped,
    BackfillStopped,
    SettingsUnreadable,
    SecretsUnreadable,
    SettingsMissing,
    NoSecret,
    OldSecret,
    JobsUnreadable,
    RunsUnexplained,
    LedgerInconsistent,
    ParentDeleted,
    HookBroken,
    StepRefusesValues,
    LockMissing,
    CalendarMissing,
    CalendarEnds,
    CalendarEnded,
    TargetUnreached,
    TargetUntested,
    TargetFailing,
    TargetLosing,
    HeartbeatFailing,
    CertificateEnds,
    TokenEnds,
    InvitationEnds,
    SecretReadable,
    DatabaseNotEncrypted,
    ApiOpen,
}

/// The teams that see a trouble. A team is a caller with roles on only some folders. Whoever may inspect all folders sees every trouble.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Audience {
    /// Each team sees all of it, so it must name no job and no setting of a folder.
    AllTeams,
    /// No team. It names or counts the jobs or settings of any folder, or helps an attacker.
    InspectorsOfAll,
    /// The teams of the jobs that were given to `Trouble::concerns`. Each sees only the names of its own.
    TeamsOfJobs,
    /// The caller whose token is the subject.
    HolderOfToken,
    /// Those who see the calendar that is the subject.
    ViewersOfCalendar,
    /// Those who may use the target that is the subject. Those who manage it also get its last error.
    UsersOfTarget,
    /// Those who manage the target that is the subject. `with_error`: they also get its last error.
    ManagersOfTarget { with_error: bool },
}

/// Some troubles end after a time, even if their cause remains. This says whether it does remain when the trouble has ended. If so, the
/// last message of the alarm says "Given up", and not that all is well.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Ageing {
    /// The trouble ends only with its cause.
    Never,
    /// The trouble is about the past, which nobody can mend.
    Always,
    /// The cluster has stopped waiting for the worker that is the subject.
    IfWorkerIsGivenUp,
    /// The worker that is the subject has no session, so it has only stopped trying.
    IfWorkerIsNotConnected,
    /// Some settings of the old cluster were not set again.
    IfSettingsAreMissing,
    /// Today's facts show the trouble at an earlier time, as for a token that has expired and was not revoked. The driver must find it in
    /// `aging_troubles`.
    IfFoundEarlier,
}

/// A page on which people can mend a trouble.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Page {
    Calendars,
    Notifications,
}

impl TroubleCode {
    pub fn all() -> impl Iterator<Item = TroubleCode> {
        TroubleCode::VARIANTS.iter().copied()
    }

    pub fn name(self) -> &'static str {
        self.into()
    }

    /// None for a code that only another version knows.
    pub fn from_name(name: &str) -> Option<TroubleCode> {
        name.parse().ok()
    }

    pub fn audience(self) -> Audience {
        use TroubleCode::*;
        match self {
            DatabaseNotEncrypted | SettingsUnreadable | SettingsMissing | JobsUnreadable | SecretReadable | InvitationEnds => {
                Audience::InspectorsOfAll
            }
            ParentDeleted | LockMissing | CalendarMissing | BackfillStopped | HookBroken | StepRefusesValues | BackfillDropped
            | TimeZonesOutdated | RunsUnexplained | TargetUnreached | NoMatchingWorker | ContainerUnknown => Audience::TeamsOfJobs,
            TokenEnds => Audience::HolderOfToken,
            CalendarEnds | CalendarEnded => Audience::ViewersOfCalendar,
            TargetFailing => Audience::UsersOfTarget,
            TargetLosing => Audience::ManagersOfTarget { with_error: true },
            TargetUntested => Audience::ManagersOfTarget { with_error: false },
            Starting | ReadingJobs | NoLeader | ControllerAway | TooFewVoters | FoundedAnew | ClockOff | WorkerClockOff | ClockWasAhead
            | TimeZonesDiffer | NoWorker | WorkerAway | WorkerRefused | WorkerDrained | WorkerBlocked | WorkersTooOld
            | ProcessUnkillable | DiskFilling | WorkerDiskFilling | OutputDropped | DatabaseAway | HistoryFilling | HistoryFull
            | ChangesFilling | ChangesFull | JobsFilling | OnHold | WorkersNotReturned | SecretsUnreadable | NoSecret | OldSecret
            | LedgerInconsistent | HeartbeatFailing | CertificateEnds | ApiOpen => Audience::AllTeams,
        }
    }

    /// Whether it opens an alarm, which the targets in `cluster_to` get. Those that follow from a setting don't: the operator knows them.
    pub fn opens_alarm(self) -> bool {
        use TroubleCode::*;
        match self {
            ApiOpen | OldSecret | NoSecret | TargetUntested => false,
            Starting | ReadingJobs | NoLeader | ControllerAway | TooFewVoters | FoundedAnew | ClockOff | WorkerClockOff | ClockWasAhead
            | TimeZonesDiffer | TimeZonesOutdated | NoWorker | WorkerAway | WorkerRefused | NoMatchingWorker | WorkerDrained
            | WorkerBlocked | WorkersTooOld | ContainerUnknown | ProcessUnkillable | DiskFilling | WorkerDiskFilling | OutputDropped
            | DatabaseAway | HistoryFilling | HistoryFull | ChangesFilling | ChangesFull | JobsFilling | OnHold | WorkersNotReturned
            | BackfillDropped | BackfillStopped | SettingsUnreadable | SecretsUnreadable | SettingsMissing | JobsUnreadable
            | RunsUnexplained | LedgerInconsistent | ParentDeleted | HookBroken | StepRefusesValues | LockMissing | CalendarMissing
            | CalendarEnds | CalendarEnded | TargetUnreached | TargetFailing | TargetLosing | HeartbeatFailing | CertificateEnds
            | TokenEnds | InvitationEnds | SecretReadable | DatabaseNotEncrypted => true,
        }
    }

    pub fn ageing(self) -> Ageing {
        use TroubleCode::*;
        match self {
            RunsUnexplained | LedgerInconsistent | JobsUnreadable => Ageing::Always,
            WorkerAway => Ageing::IfWorkerIsGivenUp,
            WorkerRefused => Ageing::IfWorkerIsNotConnected,
            SettingsMissing => Ageing::IfSettingsAreMissing,
            TokenEnds | InvitationEnds | WorkersNotReturned | BackfillDropped => Ageing::IfFoundEarlier,
            Starting | ReadingJobs | NoLeader | ControllerAway | TooFewVoters | FoundedAnew | ClockOff | WorkerClockOff | ClockWasAhead
            | TimeZonesDiffer | TimeZonesOutdated | NoWorker | NoMatchingWorker | WorkerDrained | WorkerBlocked | WorkersTooOld
            | ContainerUnknown | ProcessUnkillable | DiskFilling | WorkerDiskFilling | OutputDropped | DatabaseAway | HistoryFilling
            | HistoryFull | ChangesFilling | ChangesFull | JobsFilling | OnHold | BackfillStopped | SettingsUnreadable
            | SecretsUnreadable | NoSecret | OldSecret | ParentDeleted | HookBroken | StepRefusesValues | LockMissing | CalendarMissing
            | CalendarEnds | CalendarEnded | TargetUnreached | TargetUntested | TargetFailing | TargetLosing | HeartbeatFailing
            | CertificateEnds | SecretReadable | DatabaseNotEncrypted | ApiOpen => Ageing::Never,
        }
    }

    /// Whether no new run can start, although the controller is ready. A trouble that `blocks` the controller stops runs in any case.
    pub fn stops_runs_while_ready(self) -> bool {
        use TroubleCode::*;
        match self {
            NoWorker | OnHold => true,
            Starting | ReadingJobs | NoLeader | ControllerAway | TooFewVoters | FoundedAnew | ClockOff | WorkerClockOff | ClockWasAhead
            | TimeZonesDiffer | TimeZonesOutdated | WorkerAway | WorkerRefused | NoMatchingWorker | WorkerDrained | WorkerBlocked
            | WorkersTooOld | ContainerUnknown | ProcessUnkillable | DiskFilling | WorkerDiskFilling | OutputDropped | DatabaseAway
            | HistoryFilling | HistoryFull | ChangesFilling | ChangesFull | JobsFilling | WorkersNotReturned | BackfillDropped
            | BackfillStopped | SettingsUnreadable | SecretsUnreadable | SettingsMissing | NoSecret | OldSecret | JobsUnreadable
            | RunsUnexplained | LedgerInconsistent | ParentDeleted | HookBroken | StepRefusesValues | LockMissing | CalendarMissing
            | CalendarEnds | CalendarEnded | TargetUnreached | TargetUntested | TargetFailing | TargetLosing | HeartbeatFailing
            | CertificateEnds | TokenEnds | InvitationEnds | SecretReadable | DatabaseNotEncrypted | ApiOpen => false,
        }
    }

    /// The page that its notice links to.
    pub fn page(self) -> Option<Page> {
        use TroubleCode::*;
        match self {
            CalendarMissing | CalendarEnds | CalendarEnded => Some(Page::Calendars),
            TargetUnreached | TargetUntested | TargetFailing | TargetLosing | HeartbeatFailing => Some(Page::Notifications),
            Starting | ReadingJobs | NoLeader | ControllerAway | TooFewVoters | FoundedAnew | ClockOff | WorkerClockOff | ClockWasAhead
            | TimeZonesDiffer | TimeZonesOutdated | NoWorker | WorkerAway | WorkerRefused | NoMatchingWorker | WorkerDrained
            | WorkerBlocked | WorkersTooOld | ContainerUnknown | ProcessUnkillable | DiskFilling | WorkerDiskFilling | OutputDropped
            | DatabaseAway | HistoryFilling | HistoryFull | ChangesFilling | ChangesFull | JobsFilling | OnHold | WorkersNotReturned
            | BackfillDropped | BackfillStopped | SettingsUnreadable | SecretsUnreadable | SettingsMissing | NoSecret | OldSecret
            | JobsUnreadable | RunsUnexplained | LedgerInconsistent | ParentDeleted | HookBroken | StepRefusesValues | LockMissing
            | CertificateEnds | TokenEnds | InvitationEnds | SecretReadable | DatabaseNotEncrypted | ApiOpen => None,
        }
    }
}
