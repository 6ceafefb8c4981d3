//! A likely mistake in something that is valid, and the list of their codes. docs/warnings.md explains each.

use std::borrow::Cow;
use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use strum::{IntoStaticStr, VariantArray};

/// The names never change, because jobs store them in `ignore_warnings`. Add a new code at the end of its group: see [`Code::is_strict`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum Code {
    IgnoredShebang,
    PipeHidesFailure,
    PasswordInCommand,
    CarriageReturn,
    ParameterInPath,
    SecretAsText,
    UnknownSecret,
    ProxyUnused,
    NotExpanded,
    UnknownName,
    ParameterUnused,
    StaleImage,
    KillHidden,
    ForeignSchedule,
    BusinessDayMissed,
    NoComingRun,
    TodayChanged,
    ValueDropped,
    DefaultChanged,
    RunDropped,
    SkipLost,
    NotifyLost,
    MovedRunLost,
    MovedRunWaits,
    CatchUpDefeated,
    NeedsOldSuccess,
    NeedsItself,
    EdgesExclude,
    NotOnSameWorker,
    FilesNotShared,
    IdleHidesFailure,
    LastSuccessUnset,
    DeadlineUnused,
    DeadlineTooEarly,
    RunsNowhere,
    BackEndHides,
    PriorityCapped,
    OutsidePolicy,
    BackfillReadsClock,
    RelativeTime,
    TimePassed,
    LooksRenamed,
    JobResumed,
    ImportedBefore,
    MayRunTwice,
    StepRefusesValues,
    ParameterChoosesCode,
    UndoesUnset,
    // From here on, the codes are not about a job.
    OddYaml,
    FileNotRead,
    NotInFiles,
    PauseKept,
    PauseReplaced,
    PrunesShared,
    CalendarEntry,
    ImplausibleYear,
    IncompleteYear,
    MixedGroups,
    DoubtfulDays,
    GrantOnJob,
    HookBroken,
    TargetBroken,
    NoTopic,
    SharedCheck,
    SharedUser,
    FileWins,
    PolicyWithoutWorker,
    LabelNotGranted,
    LimitExceeded,
    ExpiryCapped,
    LabelsDiffer,
    NoWorker,
    OnHold,
    ShortSecret,
    TargetSecretOpen,
}

impl Code {
    pub fn all() -> impl Iterator<Item = Code> {
        Code::VARIANTS.iter().copied()
    }

    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Whether a job can silence it.
    pub fn is_of_job(self) -> bool {
        self < Code::OddYaml
    }

    /// Whether a plain `check --strict` fails for it. Only the codes of release 4 do, so that an upgrade breaks nobody's CI. Later ones
    /// need `--strict=all`. For the same reason, a new kind of mistake gets a new code.
    pub fn is_strict(self) -> bool {
        self <= Code::MayRunTwice || (Code::OddYaml..=Code::OnHold).contains(&self)
    }

    /// `text` and `remedy` are whole sentences.
    pub fn warn(self, text: impl Into<String>, remedy: impl Into<String>) -> Warning {
        Warning { code: self.name().into(), field: None, text: text.into(), remedy: remedy.into() }
    }
}

/// A likely mistake. The change is made all the same.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Warning {
    /// The code for programs, and for `ignore_warnings` of a job.
    pub code: Cow<'static, str>,
    /// The path of the field, if the warning is about one.
    pub field: Option<String>,
    /// The likely mistake and its effect.
    pub text: String,
    /// The steps that can help.
    pub remedy: String,
}

impl Warning {
    pub fn at(self, field: impl Into<String>) -> Warning {
        Warning { field: Some(field.into()), ..self }
    }

    pub fn is(&self, code: Code) -> bool {
        self.code == code.name()
    }

    /// Whether its code is among those of `ignore_warnings`.
    pub fn is_among(&self, codes: &[impl AsRef<str>]) -> bool {
        codes.iter().any(|code| code.as_ref() == self.code)
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} [{}]", self.text, self.remedy, self.code)
    }
}

/// The schema of `ignore_warnings`. A job stores the codes as texts, so that it stays readable with codes of a newer version.
pub(super) fn codes_of_jobs(_: &mut SchemaGenerator) -> Schema {
    let names: Vec<&str> = Code::all().filter(|code| code.is_of_job()).map(Code::name).collect();
    json_schema!({"type": "array", "maxItems": 100, "items": {"type": "string", "enum": names}})
}
