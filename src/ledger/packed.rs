//! The compact form of a job in the ledger: the fields that `apply` reads, followed by the text of the specification. The ledger has every
//! job, but reads few at a time.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use memchr::memmem::Finder;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use triomphe::ThinArc;

use crate::model::{Job, JobId, JobRecord, JobSpec, OnWorkerLost, Overlap, Revision, SpecText, UnixMs};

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

/// One revision of a job. Clones share it.
#[derive(Clone, PartialEq)]
pub struct PackedJob(ThinArc<(), u8>);

impl PackedJob {
    pub fn new(head: &Head, text: &SpecText) -> PackedJob {
        let room = Vec::with_capacity(size_of::<Head>() + head.name.len() + text.as_str().len());
        let mut bytes = postcard::to_extend(head, room).expect("a head is plain data");
        bytes.extend_from_slice(text.as_str().as_bytes());
        PackedJob(ThinArc::from_header_and_slice((), &bytes))
    }

    fn parts(&self) -> (Head<'_>, &str) {
        let (head, text) = postcard::take_from_bytes(&self.0.slice).expect("it begins with a head");
        (head, std::str::from_utf8(text).expect("a text follows"))
    }

    pub fn head(&self) -> Head<'_> {
        postcard::from_bytes(&self.0.slice).expect("it begins with a head")
    }

    /// Faster than `head`, for each run.
    pub(super) fn policies(&self) -> (Overlap, OnWorkerLost) {
        // Five numbers and a flag come first. Each ends with a byte below 128.
        let end = self.0.slice.iter().enumerate().filter(|(_, byte)| **byte < 128).nth(5).map_or(0, |(place, _)| place + 1);
        postcard::from_bytes(&self.0.slice[end..]).expect("it begins with a head")
    }

    /// The level in the mark of its text.
    pub(crate) fn level(&self) -> u32 {
        if MARK.find(&self.0.slice).is_some() { self.text().level() } else { 1 }
    }

    pub fn text(&self) -> SpecText {
        SpecText::from_text(self.parts().1)
    }

    /// Whether the specification contains this text. Much faster than parsing it.
    pub(super) fn mentions(&self, text: &str) -> bool {
        self.parts().1.contains(text)
    }

    /// False if the job surely has none of the fields in `Ties`. Much faster than parsing it.
    pub(super) fn may_have_ties(&self) -> bool {
        static FIELDS: LazyLock<[Finder; 5]> =
            LazyLock::new(|| ["\"after\":", "\"needs\":", "\"locks\":", "\"fan_out\":", "\"priority\":"].map(Finder::new));
        let has = |text: &[u8]| MARK.find(text).is_some() && FIELDS.iter().any(|field| field.find(text).is_some());
        has(&self.0.slice) && has(self.parts().1.as_bytes())
    }

    pub(super) fn may_have_parameters(&self) -> bool {
        static FIELD: LazyLock<Finder> = LazyLock::new(|| Finder::new("\"parameters\""));
        FIELD.find(&self.0.slice).is_some()
    }

    /// The declared parameters, with their defaults. Few jobs have any, so most are not parsed.
    pub(super) fn parameters(&self) -> BTreeMap<String, Option<String>> {
        if self.may_have_parameters() { self.unpack().spec.parameters } else { BTreeMap::new() }
    }

    pub fn bytes(&self) -> usize {
        self.0.slice.len()
    }

    /// Parses the job. If this version can't read the specification, the job is paused. That should not happen, because new fields need a
    /// level that all members support (`Ledger::level`).
    pub fn unpack(&self) -> Job {
        let (head, text) = self.parts();
        let unreadable = || JobSpec { name: head.name.into(), is_enabled: false, ..JobSpec::default() };
        let spec = crate::model::jobs::spec_text::read(text).unwrap_or_else(|_| unreadable());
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
        serializer.serialize_bytes(&self.0.slice)
    }
}

impl<'de> Deserialize<'de> for PackedJob {
    /// Checks the structure, because a snapshot can be damaged or hostile.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<PackedJob, D::Error> {
        let bytes: serde_bytes::ByteBuf = Deserialize::deserialize(deserializer)?;
        let (_, text) = postcard::take_from_bytes::<Head>(&bytes).map_err(serde::de::Error::custom)?;
        std::str::from_utf8(text).map_err(serde::de::Error::custom)?;
        Ok(PackedJob(ThinArc::from_header_and_slice((), &bytes)))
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
        assert_eq!(job.text().as_str(), text);
        let bytes = postcard::to_stdvec(&job).unwrap();
        assert_eq!(postcard::from_bytes::<PackedJob>(&bytes).unwrap(), job);
    }

    #[test]
    fn bytes_without_a_valid_job_are_refused() {
        let job = packed(r#"{"command":"c","name":"n","schedule":"@daily"}"#);
        for end in 0..12 {
            let bytes = postcard::to_stdvec(serde_bytes::Bytes::new(&job.0.slice[..end])).unwrap();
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
