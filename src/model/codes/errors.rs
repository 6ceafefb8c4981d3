//! The codes of the errors of the API. docs/api.md explains each.

use strum::{EnumString, IntoStaticStr, VariantArray};

/// The names never change, because programs compare them.
#[derive(Clone, Copy, PartialEq, Eq, Debug, EnumString, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum ErrorCode {
    Malformed,
    UnknownParameter,
    InvalidParameter,
    NeedsTls,
    TokenNeeded,
    InvalidToken,
    Unverified,
    Forbidden,
    CrossOrigin,
    NoSuchPath,
    NoSuchJob,
    NoSuchRun,
    NoSuchWorker,
    NoSuchMember,
    NoSuchFolder,
    NoSuchToken,
    NoSuchSession,
    NoSuchTarget,
    NoSuchRule,
    NoSuchSecret,
    NoSuchTimer,
    NoSuchLock,
    NoSuchCalendar,
    NoSuchSkip,
    NoSuchBackfill,
    NoSuchHook,
    NoFlow,
    NoDeadline,
    NoOccurrence,
    MethodNotAllowed,
    BodyTimeout,
    NameTaken,
    TargetNamed,
    SecretNamed,
    HasChildren,
    LockNamed,
    CalendarNamed,
    HasTimers,
    TooManyTimers,
    LimitReached,
    FolderFull,
    FlowOpen,
    FlowOverlaps,
    OccurrenceOpen,
    RepairedMeanwhile,
    MayStillRun,
    WorkerDrained,
    NotResumable,
    SeveralTimes,
    IsPart,
    DoneAlready,
    InDoubt,
    StepPaused,
    JobDeleted,
    FinalStepRan,
    ParentNotDone,
    ValuesGone,
    ValuesChanged,
    ValueRefused,
    TooLate,
    NoSchedule,
    NoSuchFire,
    HistoryUnknown,
    BackfillOverlaps,
    BackfillEnded,
    Conflict,
    HookBroken,
    IsStep,
    Stale,
    BodyTooLarge,
    UnsupportedType,
    UnknownHost,
    MissingField,
    UnknownField,
    ReadOnly,
    InvalidValue,
    InvalidSchedule,
    PriorityTooHigh,
    ValueMissing,
    NoSuchParent,
    NoSuchNeed,
    NoSuchStep,
    TooCostly,
    BackfillTooLarge,
    Cycle,
    TwoRoots,
    NotARoot,
    AfterFinalStep,
    FlowTooLarge,
    NameOfDeleted,
    InvalidPayload,
    TooManyCalls,
    Internal,
    NoLeader,
    Unavailable,
    NotReady,
    StoreUnavailable,
    StoreRefused,
    Busy,
    TooManyConnections,
    TooManyFollowers,
}

/// The part of an error that a caller gets who may not see all the jobs that it concerns.
///
/// The guard always takes the names of hidden jobs out of `FlowError::jobs`, and the rule of their parameter out of the text. So an error
/// must name other jobs only in that list.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Disclosure {
    /// All the rest.
    Rest,
    /// Not the name of the parameter either. The caller has not sent it, so it is only in the hidden job.
    NoParameterName,
    /// Not the text, if an edited job has hidden steps. It can count the timers of an earlier step, and show the rule of a later one.
    NoTimerDetails,
    /// In a repair, only `forbidden`. The text names a parameter of the hidden step.
    NothingInRepair,
}

impl ErrorCode {
    pub fn all() -> impl Iterator<Item = ErrorCode> {
        ErrorCode::VARIANTS.iter().copied()
    }

    pub fn name(self) -> &'static str {
        self.into()
    }

    /// None for a code that only another version knows.
    pub fn from_name(name: &str) -> Option<ErrorCode> {
        name.parse().ok()
    }

    /// The HTTP status, unless the code comes in a `FlowError`: see [`ErrorCode::status_in_flow_error`].
    pub fn status(self) -> u16 {
        use ErrorCode::*;
        match self {
            Malformed | UnknownParameter | InvalidParameter | NeedsTls => 400,
            TokenNeeded | InvalidToken | Unverified => 401,
            Forbidden | CrossOrigin => 403,
            NoSuchPath | NoSuchJob | NoSuchRun | NoSuchWorker | NoSuchMember | NoSuchFolder | NoSuchToken | NoSuchSession
            | NoSuchTarget | NoSuchRule | NoSuchSecret | NoSuchTimer | NoSuchLock | NoSuchCalendar | NoSuchSkip | NoSuchBackfill
            | NoSuchHook | NoFlow | NoDeadline | NoOccurrence => 404,
            MethodNotAllowed => 405,
            BodyTimeout => 408,
            NameTaken | TargetNamed | SecretNamed | HasChildren | LockNamed | CalendarNamed | HasTimers | TooManyTimers | LimitReached
            | FolderFull | FlowOpen | FlowOverlaps | OccurrenceOpen | RepairedMeanwhile | MayStillRun | WorkerDrained | NotResumable
            | SeveralTimes | IsPart | DoneAlready | InDoubt | StepPaused | JobDeleted | FinalStepRan | ParentNotDone | ValuesGone
            | ValuesChanged | ValueRefused | TooLate | NoSchedule | NoSuchFire | HistoryUnknown | BackfillOverlaps | BackfillEnded
            | Conflict | HookBroken | IsStep => 409,
            Stale => 412,
            BodyTooLarge => 413,
            UnsupportedType => 415,
            UnknownHost => 421,
            MissingField | UnknownField | ReadOnly | InvalidValue | InvalidSchedule | PriorityTooHigh | ValueMissing | NoSuchParent
            | NoSuchNeed | NoSuchStep | TooCostly | BackfillTooLarge | Cycle | TwoRoots | NotARoot | AfterFinalStep | FlowTooLarge
            | NameOfDeleted | InvalidPayload => 422,
            TooManyCalls => 429,
            Internal => 500,
            NoLeader | Unavailable | NotReady | StoreUnavailable | StoreRefused | Busy | TooManyConnections | TooManyFollowers => 503,
        }
    }

    /// The HTTP status of a `FlowError` that names no field. With a field it is 422: `no_such_calendar` is 404 for the calendar in the
    /// path of a request, and 422 for the field `calendar` of a job.
    ///
    /// The engine of another program can return any code in a `FlowError`, so these statuses must not change.
    pub fn status_in_flow_error(self) -> u16 {
        use ErrorCode::*;
        if matches!(self, NoFlow | NoSuchCalendar | NoSuchSkip | NoSuchTimer | NoSuchBackfill) { 404 } else { 409 }
    }

    pub fn disclosure(self) -> Disclosure {
        use ErrorCode::*;
        match self {
            MissingField => Disclosure::NoParameterName,
            HasTimers => Disclosure::NoTimerDetails,
            ValuesGone | ValueMissing | ValueRefused | InvalidValue => Disclosure::NothingInRepair,
            Malformed | UnknownParameter | InvalidParameter | NeedsTls | TokenNeeded | InvalidToken | Unverified | Forbidden
            | CrossOrigin | NoSuchPath | NoSuchJob | NoSuchRun | NoSuchWorker | NoSuchMember | NoSuchFolder | NoSuchToken
            | NoSuchSession | NoSuchTarget | NoSuchRule | NoSuchSecret | NoSuchTimer | NoSuchLock | NoSuchCalendar | NoSuchSkip
            | NoSuchBackfill | NoSuchHook | NoFlow | NoDeadline | NoOccurrence | MethodNotAllowed | BodyTimeout | NameTaken
            | TargetNamed | SecretNamed | HasChildren | LockNamed | CalendarNamed | TooManyTimers | LimitReached | FolderFull
            | FlowOpen | FlowOverlaps | OccurrenceOpen | RepairedMeanwhile | MayStillRun | WorkerDrained | NotResumable | SeveralTimes
            | IsPart | DoneAlready | InDoubt | StepPaused | JobDeleted | FinalStepRan | ParentNotDone | ValuesChanged | TooLate
            | NoSchedule | NoSuchFire | HistoryUnknown | BackfillOverlaps | BackfillEnded | Conflict | HookBroken | IsStep | Stale
            | BodyTooLarge | UnsupportedType | UnknownHost | UnknownField | ReadOnly | InvalidSchedule | PriorityTooHigh | NoSuchParent
            | NoSuchNeed | NoSuchStep | TooCostly | BackfillTooLarge | Cycle | TwoRoots | NotARoot | AfterFinalStep | FlowTooLarge
            | NameOfDeleted | InvalidPayload | TooManyCalls | Internal | NoLeader | Unavailable | NotReady | StoreUnavailable
            | StoreRefused | Busy | TooManyConnections | TooManyFollowers => Disclosure::Rest,
        }
    }

    /// Whether the response lists `FlowError::jobs` for programs, in `named_by`.
    pub fn lists_jobs(self) -> bool {
        use ErrorCode::*;
        match self {
            HasChildren | LockNamed | CalendarNamed => true,
            Malformed | UnknownParameter | InvalidParameter | NeedsTls | TokenNeeded | InvalidToken | Unverified | Forbidden
            | CrossOrigin | NoSuchPath | NoSuchJob | NoSuchRun | NoSuchWorker | NoSuchMember | NoSuchFolder | NoSuchToken
            | NoSuchSession | NoSuchTarget | NoSuchRule | NoSuchSecret | NoSuchTimer | NoSuchLock | NoSuchCalendar | NoSuchSkip
            | NoSuchBackfill | NoSuchHook | NoFlow | NoDeadline | NoOccurrence | MethodNotAllowed | BodyTimeout | NameTaken
            | TargetNamed | SecretNamed | HasTimers | TooManyTimers | LimitReached | FolderFull | FlowOpen | FlowOverlaps
            | OccurrenceOpen | RepairedMeanwhile | MayStillRun | WorkerDrained | NotResumable | SeveralTimes | IsPart | DoneAlready
            | InDoubt | StepPaused | JobDeleted | FinalStepRan | ParentNotDone | ValuesGone | ValuesChanged | ValueRefused | TooLate
            | NoSchedule | NoSuchFire | HistoryUnknown | BackfillOverlaps | BackfillEnded | Conflict | HookBroken | IsStep | Stale
            | BodyTooLarge | UnsupportedType | UnknownHost | MissingField | UnknownField | ReadOnly | InvalidValue | InvalidSchedule
            | PriorityTooHigh | ValueMissing | NoSuchParent | NoSuchNeed | NoSuchStep | TooCostly | BackfillTooLarge | Cycle | TwoRoots
            | NotARoot | AfterFinalStep | FlowTooLarge | NameOfDeleted | InvalidPayload | TooManyCalls | Internal | NoLeader
            | Unavailable | NotReady | StoreUnavailable | StoreRefused | Busy | TooManyConnections | TooManyFollowers => false,
        }
    }

    /// The advice that the client adds to the text of the server.
    pub fn hint_of_client(self) -> Option<&'static str> {
        use ErrorCode::*;
        match self {
            Stale => Some("somebody has changed it in the meantime. Check the new version, and try again"),
            NoSuchJob => Some("`chrono-flow job list` shows all jobs"),
            TokenNeeded => {
                Some("put a token into CHRONO_FLOW_TOKEN, or run this command on the server's machine as the user that runs the server")
            }
            InvalidToken => Some("ask an admin for a new one: `chrono-flow token create NAME --role ROLE`"),
            NoSuchLock => Some("`chrono-flow lock list` shows all locks"),
            TargetNamed | HasChildren => Some("--force deletes it anyway"),
            HasTimers => Some("`chrono-flow timer list JOB` shows them. --force goes on anyway"),
            NoSuchTimer => Some("see `chrono-flow timer list JOB -o wide` and `chrono-flow run list --job JOB --key KEY`"),
            Forbidden => Some("`chrono-flow whoami` shows your rights"),
            NoSuchPath => Some("check that --server is a Chrono-Flow server, and that it is not older than this client"),
            Malformed | UnknownParameter | InvalidParameter | NeedsTls | Unverified | CrossOrigin | NoSuchRun | NoSuchWorker
            | NoSuchMember | NoSuchFolder | NoSuchToken | NoSuchSession | NoSuchTarget | NoSuchRule | NoSuchSecret | NoSuchCalendar
            | NoSuchSkip | NoSuchBackfill | NoSuchHook | NoFlow | NoDeadline | NoOccurrence | MethodNotAllowed | BodyTimeout
            | NameTaken | SecretNamed | LockNamed | CalendarNamed | TooManyTimers | LimitReached | FolderFull | FlowOpen | FlowOverlaps
            | OccurrenceOpen | RepairedMeanwhile | MayStillRun | WorkerDrained | NotResumable | SeveralTimes | IsPart | DoneAlready
            | InDoubt | StepPaused | JobDeleted | FinalStepRan | ParentNotDone | ValuesGone | ValuesChanged | ValueRefused | TooLate
            | NoSchedule | NoSuchFire | HistoryUnknown | BackfillOverlaps | BackfillEnded | Conflict | HookBroken | IsStep
            | BodyTooLarge | UnsupportedType | UnknownHost | MissingField | UnknownField | ReadOnly | InvalidValue | InvalidSchedule
            | PriorityTooHigh | ValueMissing | NoSuchParent | NoSuchNeed | NoSuchStep | TooCostly | BackfillTooLarge | Cycle | TwoRoots
            | NotARoot | AfterFinalStep | FlowTooLarge | NameOfDeleted | InvalidPayload | TooManyCalls | Internal | NoLeader
            | Unavailable | NotReady | StoreUnavailable | StoreRefused | Busy | TooManyConnections | TooManyFollowers => None,
        }
    }
}
