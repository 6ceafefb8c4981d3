//! The compact form of a job in the ledger: the fields that `apply` reads, followed by the text of the specification. The ledger has every
//! job, but reads few at a time.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use memchr::memmem::Finder;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use triomphe::ThinArc;

use chrono_flow_model::{Job, JobId, JobRecord, JobSpec, OnWorkerLost, Overlap, Revision, SpecText, UnixMs};

static MARK: LazyLock<Finder> = LazyLock::new(|| Finder::new("\"level "));

/// The definition of a job. The fields that `apply` reads are stored beside the text, so that neighbouring versions read the same values.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Definition {
    pub name: Box<str>,
    pub is_enabled: bool,
    pub overlap: Overlap,
    pub on_worker_lost: OnWorkerLost,
    pub text: SpecText,
}

impl Definition {
    /// Creates a definition. Keeps the unknown fields of `replaced`, the previous text. Fails if the result could not be read again.
    pub fn of(spec: &JobSpec, replaced: Option<&SpecText>) -> Result<Definition, serde_json::Error> {
        let text = match replaced {
            Some(replaced) => replaced.replacing(spec)?,
            None => SpecText::of(spec)?,
        };
        Ok(Definition::with_text(spec, text))
    }

    /// Reads the definition from a text.
    pub fn read(text: SpecText) -> Result<Definition, serde_json::Error> {
        Ok(Definition::with_text(&text.read()?, text))
    }

    fn with_text(spec: &JobSpec, text: SpecText) -> Definition {
        Definition {
            name: spec.name.clone(),
            is_enabled: spec.is_enabled,
            overlap: spec.overlap,
            on_worker_lost: spec.on_worker_lost,
            text,
        }
    }
}

/// The fields of a job that can be read without its specification.
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
pub struct Head<'a> {
    pub id: JobId,
    pub revision: Revision,
    pub created_at: UnixMs,
    pub updated_at: UnixMs,
    pub effective_from: UnixMs,
    pub is_enabled: bool,
    pub overlap: Overlap,
    pub on_worker_lost: OnWorkerLost,
    pub name: &'a str,
}

/// The first byte of a packed job has the answers that each run needs. It is not stored.
const IS_STRICT: u8 = 1;
const DIES_WITH_LEASE: u8 = 2;
const IS_MARKED: u8 = 4;
const MAY_HAVE_TIES: u8 = 8;
const MAY_HAVE_PARAMETERS: u8 = 16;
const MAY_HAVE_SECRETS: u8 = 128;

/// One revision of a job. Clones share it.
#[derive(Clone, PartialEq)]
pub struct PackedJob(ThinArc<(), u8>);

impl PackedJob {
    pub fn new(head: &Head, text: &SpecText) -> PackedJob {
        PackedJob::of(head, text.as_str())
    }

    fn of(head: &Head, text: &str) -> PackedJob {
        static TIES: LazyLock<[Finder; 6]> = LazyLock::new(|| {
            ["\"after\":", "\"same_worker\":", "\"needs\":", "\"locks\":", "\"fan_out\":", "\"priority\":"].map(Finder::new)
        });
        static SECRET: LazyLock<Finder> = LazyLock::new(|| Finder::new("\"secret\""));
        static PARAMETERS: LazyLock<Finder> = LazyLock::new(|| Finder::new("\"parameters\""));
        let mut bytes = Vec::with_capacity(size_of::<Head>() + head.name.len() + text.len());
        bytes.push(0);
        postcard::to_extend(head, &mut bytes).expect("a head is plain data");
        bytes.extend_from_slice(text.as_bytes());
        let has = |words: &Finder| words.find(text.as_bytes()).is_some();
        let is_marked = has(&MARK);
        let flags = [
            (IS_STRICT, head.overlap != Overlap::Allow),
            (DIES_WITH_LEASE, head.on_worker_lost == OnWorkerLost::Retry),
            (IS_MARKED, is_marked),
            (MAY_HAVE_SECRETS, is_marked && has(&SECRET)),
            (MAY_HAVE_TIES, is_marked && TIES.iter().any(has)),
            (MAY_HAVE_PARAMETERS, has(&PARAMETERS)),
        ];
        bytes[0] = flags.into_iter().filter_map(|(flag, is_set)| is_set.then_some(flag)).sum();
        PackedJob(ThinArc::from_header_and_slice((), &bytes))
    }

    fn has(&self, flag: u8) -> bool {
        self.0.slice[0] & flag != 0
    }

    fn stored(&self) -> &[u8] {
        &self.0.slice[1..]
    }

    fn parts(&self) -> (Head<'_>, &str) {
        let (head, text) = postcard::take_from_bytes(self.stored()).expect("it begins with a head");
        (head, std::str::from_utf8(text).expect("a text follows"))
    }

    pub fn head(&self) -> Head<'_> {
        postcard::from_bytes(self.stored()).expect("it begins with a head")
    }

    /// Faster than `head`, for the row of each run.
    pub(super) fn name_and_revision(&self) -> (&str, Revision) {
        // Each number ends with a byte below 128. Three times and three single bytes come between the revision and the name.
        let after =
            |bytes: &[u8], numbers: usize| bytes.iter().enumerate().filter(|(_, byte)| **byte < 128).nth(numbers - 1).map(|it| it.0 + 1);
        let read = || {
            let (revision, rest) = postcard::take_from_bytes(&self.stored()[after(self.stored(), 1)?..]).ok()?;
            Some((postcard::from_bytes(&rest[after(rest, 6)?..]).ok()?, revision))
        };
        read().expect("it begins with a head")
    }

    /// Whether `overlap` is not `allow`.
    pub(super) fn is_strict(&self) -> bool {
        self.has(IS_STRICT)
    }

    /// Whether `on_worker_lost` is `retry`.
    pub(super) fn dies_with_lease(&self) -> bool {
        self.has(DIES_WITH_LEASE)
    }

    /// The level in the mark of its text.
    #[doc(hidden)]
    pub fn level(&self) -> u32 {
        if self.has(IS_MARKED) { self.text().level() } else { 1 }
    }

    pub fn text(&self) -> SpecText {
        SpecText::from_text(self.spec_text())
    }

    /// Like `text`, without a copy.
    #[doc(hidden)]
    pub fn spec_text(&self) -> &str {
        self.parts().1
    }

    /// Whether the specification contains this text. Much faster than parsing it.
    #[doc(hidden)]
    pub fn mentions(&self, text: &str) -> bool {
        self.parts().1.contains(text)
    }

    /// False if the job surely has none of the fields in `Ties`. Much faster than parsing it.
    pub(super) fn may_have_ties(&self) -> bool {
        self.has(MAY_HAVE_TIES)
    }

    #[doc(hidden)]
    pub fn may_have_parameters(&self) -> bool {
        self.has(MAY_HAVE_PARAMETERS)
    }

    /// The declared parameters, with their defaults. Few jobs have any, so most are not parsed.
    pub(super) fn parameters(&self) -> BTreeMap<String, Option<String>> {
        if self.may_have_parameters() { self.unpack().spec.parameters } else { BTreeMap::new() }
    }

    #[doc(hidden)]
    pub fn may_have_secrets(&self) -> bool {
        self.has(MAY_HAVE_SECRETS)
    }

    pub fn bytes(&self) -> usize {
        self.stored().len()
    }

    /// Parses the job. If this version can't read the specification, the job is paused. That should not happen, because new fields need a
    /// level that all members support (`Ledger::level`).
    pub fn unpack(&self) -> Job {
        let (head, text) = self.parts();
        let unreadable = || JobSpec { name: head.name.into(), is_enabled: false, ..JobSpec::default() };
        let spec = chrono_flow_model::jobs::spec_text::read(text).unwrap_or_else(|_| unreadable());
        let Head { id, revision, created_at, updated_at, effective_from, .. } = head;
        Job { id, revision, created_at, updated_at, effective_from, spec }
    }

    /// The record for the database.
    pub fn record(&self, author: &str) -> JobRecord {
        let (head, text) = self.parts();
        JobRecord {
            id: head.id,
            revision: head.revision,
            created_at: head.created_at,
            updated_at: head.updated_at,
            effective_from: head.effective_from,
            author: author.into(),
            spec: Some(SpecText::from_text(text)),
        }
    }
}

impl std::fmt::Debug for PackedJob {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.head().fmt(f)
    }
}

impl Serialize for PackedJob {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.stored())
    }
}

impl<'de> Deserialize<'de> for PackedJob {
    /// Checks the structure, because a snapshot can be damaged or hostile.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<PackedJob, D::Error> {
        let bytes: serde_bytes::ByteBuf = Deserialize::deserialize(deserializer)?;
        let (head, text) = postcard::take_from_bytes::<Head>(&bytes).map_err(serde::de::Error::custom)?;
        Ok(PackedJob::of(&head, std::str::from_utf8(text).map_err(serde::de::Error::custom)?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn packed(text: &str) -> PackedJob {
        let definition = Definition::read(SpecText::from_text(text)).unwrap();
        let now = UnixMs(1_790_000_000_000);
        let head = Head {
            id: JobId(300),
            revision: 77,
            created_at: now,
            updated_at: now,
            effective_from: now + 1,
            is_enabled: definition.is_enabled,
            overlap: definition.overlap,
            on_worker_lost: definition.on_worker_lost,
            name: &definition.name,
        };
        PackedJob::new(&head, &definition.text)
    }

    #[test]
    fn a_packed_job_keeps_unknown_fields() {
        let text = r#"{"colour":"red","command":"c","name":"Tidy","overlap":"skip","schedule":"@every 1h"}"#;
        let job = packed(text);
        assert_eq!((job.head().id, job.head().name, job.head().overlap), (JobId(300), "Tidy", Overlap::Skip));
        assert_eq!((job.unpack().revision, job.unpack().spec.schedule.as_deref()), (77, Some("@every 1h")));
        assert_eq!((job.text().as_str(), job.name_and_revision()), (text, ("Tidy", 77)));
        let bytes = postcard::to_vec(&job).unwrap();
        assert_eq!(postcard::from_bytes::<PackedJob>(&bytes).unwrap(), job);
    }

    #[test]
    fn the_flags_of_a_job_follow_its_fields_and_are_not_stored() {
        let flags = |fields: &str| {
            let job = packed(&format!(r#"{{"command":"c","name":"n"{fields}}}"#));
            let stored = postcard::to_vec(&job).unwrap();
            assert!(stored[1..].starts_with(&postcard::to_vec(&job.head()).unwrap()) && stored.len() == 1 + job.bytes());
            assert_eq!(postcard::from_bytes::<PackedJob>(&stored).unwrap(), job);
            [job.is_strict(), job.dies_with_lease(), job.level() > 1, job.may_have_ties(), job.may_have_parameters()].map(u8::from)
        };
        assert_eq!(flags(""), [0, 0, 0, 0, 0]);
        assert_eq!(flags(r#","overlap":"replace""#), [1, 0, 0, 0, 0]);
        assert_eq!(flags(r#","on_worker_lost":"retry""#), [0, 1, 0, 0, 0]);
        assert_eq!(flags(r#","kind":"level 5","locks":["a"]"#), [0, 0, 1, 1, 0]);
        assert_eq!(flags(r#","kind":"level 3","parameters":{"A":null}"#), [0, 0, 1, 0, 1]);
    }

    #[test]
    fn bytes_without_a_valid_job_are_refused() {
        let job = packed(r#"{"command":"c","name":"n","schedule":"@daily"}"#);
        for end in 0..12 {
            let bytes = postcard::to_vec(serde_bytes::Bytes::new(&job.stored()[..end])).unwrap();
            assert!(postcard::from_bytes::<PackedJob>(&bytes).is_err(), "cut at {end}");
        }
    }

    #[test]
    fn a_specification_of_a_later_version_never_fires() {
        let head = Head { is_enabled: true, ..packed(r#"{"name":"n"}"#).head() }.to_owned_name();
        let job = PackedJob::new(&head, &SpecText::from_text(r#"{"name":"n","overlap":"sometimes"}"#));
        assert!(!job.unpack().spec.is_enabled);
        assert_eq!(&*job.unpack().spec.name, "n");
    }

    impl Head<'_> {
        fn to_owned_name(self) -> Head<'static> {
            let Head { id, revision, created_at, updated_at, effective_from, is_enabled, overlap, on_worker_lost, .. } = self;
            Head { id, revision, created_at, updated_at, effective_from, is_enabled, overlap, on_worker_lost, name: "n" }
        }
    }
}
