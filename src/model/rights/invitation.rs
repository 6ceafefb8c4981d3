//! Invitations, by which workers join a cluster without the cluster secret. Pure: the caller provides the random bytes.
//!
//! The text of an invitation is `cflow_join_`, followed by 22 characters for the secret, 43 for the key of the controllers' authority, and
//! 6 for a checksum against typing errors. The worker accepts only controllers with a certificate of this authority. The ledger has a hash
//! of the secret.
//!
//! These 82 characters are the short form, which release 2 reads. The long form goes on with `_`, the [`Directions`] in base64url, and 6
//! characters for a checksum of everything.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::jobs::folder::lies_in;
use crate::{UnixMs, WorkerId};

use super::token::{self, DIGITS, check, digits};

const PREFIX: &str = "cflow_join_";
/// The size of an invitation's secret, and of a public key (Ed25519).
pub const SECRET_BYTES: usize = 16;
pub const KEY_BYTES: usize = 32;
const SECRET_CHARS: usize = 22;
const KEY_CHARS: usize = 43;
const CHECK_CHARS: usize = 6;
const SHORT_CHARS: usize = PREFIX.len() + SECRET_CHARS + KEY_CHARS + CHECK_CHARS;
/// At the end of a name, this stands for all names that begin like that.
const ANY_END: char = '*';

/// The limits of an invited worker.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct WorkerLimits {
    /// The folders whose jobs it gets. Empty for all jobs.
    pub folders: Vec<Box<str>>,
    /// The labels that it may have.
    pub labels: BTreeMap<String, String>,
}

impl WorkerLimits {
    /// Whether the worker may run a job with this name.
    pub fn allow(&self, job: &str) -> bool {
        allow(&self.folders, job)
    }
}

/// Whether a worker that was invited for these folders may run a job with this name.
pub fn allow(folders: &[Box<str>], job: &str) -> bool {
    folders.is_empty() || folders.iter().any(|folder| lies_in(job, folder))
}

/// An invitation in the ledger.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Invitation {
    /// The name of the worker. `*` at the end stands for all names that begin like that.
    pub worker: Box<str>,
    pub limits: WorkerLimits,
    pub uses_left: u32,
    pub expires_at: UnixMs,
    /// None: it follows from the name. This field and the next ones are written from level 7 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stay: Option<Stay>,
    /// The key of the authority that its text names, in hexadecimal. It works as long as the cluster secret of that key does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authority: Option<Box<str>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_used_at: Option<UnixMs>,
}

impl Invitation {
    /// Whether it is for all names with some beginning.
    pub fn is_shared(&self) -> bool {
        self.worker.ends_with(ANY_END)
    }

    /// The stay of its workers. One that was invited by its name is permanent.
    pub fn stay(&self) -> Stay {
        self.stay.unwrap_or(if self.is_shared() { Stay::Expiring } else { Stay::Permanent })
    }

    pub fn is_open(&self, now: UnixMs) -> bool {
        self.uses_left > 0 && now < self.expires_at
    }

    pub fn is_for(&self, worker: &WorkerId) -> bool {
        match self.worker.strip_suffix(ANY_END) {
            Some(begin) => worker.0.starts_with(begin),
            None => *self.worker == *worker.0,
        }
    }
}

/// An invited worker in the ledger.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct InvitedWorker {
    /// Its public key, in hexadecimal. None if the worker was revoked.
    pub key: Option<Box<str>>,
    pub limits: WorkerLimits,
    /// The hash of its invitation.
    pub invitation: Box<str>,
    pub joined_at: UnixMs,
    /// Copied from the invitation, from level 7 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stay: Option<Stay>,
    /// Its invitation was for many names. Written from level 7 on.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub chose_name: bool,
}

/// The reason why an invitation is refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum NotInvited {
    #[error("this invitation was revoked, or belongs to another cluster")]
    Unknown,
    #[error("this invitation has expired")]
    Expired,
    #[error("this invitation is already used. Create a new one")]
    UsedUp,
    #[error("this invitation is for a worker with another name. Correct --node-id")]
    OtherName,
    /// The worker may retry later.
    #[error("another worker with this name may still be running. Stop it, or wait until its session ends")]
    NameInUse,
}

/// The parts of an invitation's text.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Parts<'a> {
    secret: &'a str,
    /// The key of the authority that signs for controllers.
    pub authority: [u8; KEY_BYTES],
}

impl Parts<'_> {
    /// The hash by which the ledger finds the invitation.
    pub fn hash(&self) -> String {
        token::hash(self.secret)
    }
}

/// The text of a new invitation, from random bytes.
pub fn write(random: [u8; SECRET_BYTES], authority: &[u8; KEY_BYTES]) -> String {
    let named = format!("{}{}", digits(&random, SECRET_CHARS), digits(authority, KEY_CHARS));
    format!("{PREFIX}{named}{}", check(&named))
}

/// None if this is not an invitation, or if it was not copied completely.
pub fn read(text: &str) -> Option<Parts<'_>> {
    if text.len() > SHORT_CHARS {
        Directions::of(text)?;
    }
    let rest = short(text).strip_prefix(PREFIX).filter(|rest| rest.bytes().all(|byte| byte.is_ascii_alphanumeric()))?;
    let (named, given) = rest.split_at_checked(SECRET_CHARS + KEY_CHARS)?;
    let (secret, authority) = named.split_at(SECRET_CHARS);
    (given == check(named)).then_some(Parts { secret, authority: number(authority)? })
}

/// The short form of an invitation.
pub fn short(text: &str) -> &str {
    text.get(..SHORT_CHARS).unwrap_or(text)
}

/// The part of an invitation that replaces the flags of a worker.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Directions {
    /// The invited name, which may end with `*`.
    pub worker: String,
    pub controllers: Vec<String>,
}

impl Directions {
    /// None for the short form, and if the text was not copied completely.
    pub fn of(text: &str) -> Option<Directions> {
        let (checked, given) = text.split_at_checked(text.len().checked_sub(CHECK_CHARS)?)?;
        let encoded = checked.get(SHORT_CHARS..)?.strip_prefix('_').filter(|_| given == check(checked))?;
        postcard::from_bytes(&URL_SAFE_NO_PAD.decode(encoded).ok()?).ok()
    }

    /// The long form of an invitation.
    pub fn added_to(&self, short: &str) -> String {
        // postcard fails only for types without a length.
        let checked = format!("{short}_{}", URL_SAFE_NO_PAD.encode(postcard::to_vec(self).unwrap_or_default()));
        format!("{checked}{}", check(&checked))
    }

    /// The name of the worker. For an invitation with `*`, it is `usual`, with the invited beginning in front if it lacks that.
    pub fn name(&self, usual: &str) -> String {
        match self.worker.strip_suffix(ANY_END) {
            Some(begin) => format!("{begin}{}", usual.strip_prefix(begin).unwrap_or(usual)),
            None => self.worker.clone(),
        }
    }
}

/// Reverses `digits`. None if the number is too large.
fn number<const N: usize>(digits: &str) -> Option<[u8; N]> {
    let mut number = [0; N];
    for digit in digits.bytes() {
        let mut carry = DIGITS.iter().position(|known| *known == digit)?;
        for byte in number.iter_mut().rev() {
            carry += usize::from(*byte) * DIGITS.len();
            *byte = (carry % 256) as u8;
            carry /= 256;
        }
        if carry > 0 {
            return None;
        }
    }
    Some(number)
}

/// What the absence of a worker means.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Stay {
    /// It is missed until somebody forgets it.
    Permanent,
    /// It leaves without an alarm.
    Temporary,
    /// It is missed for a day, and then given up.
    #[default]
    Expiring,
}

impl Stay {
    pub fn name(self) -> &'static str {
        match self {
            Stay::Permanent => "permanent",
            Stay::Temporary => "temporary",
            Stay::Expiring => "expiring",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invitation_reads_back_and_any_typo_is_refused() {
        for authority in [[0; KEY_BYTES], [255; KEY_BYTES], std::array::from_fn(|index| (index as u8).wrapping_mul(37))] {
            let text = write([7; SECRET_BYTES], &authority);
            assert_eq!(text.len(), 82);
            assert_eq!(read(&text).unwrap().authority, authority);
            for at in PREFIX.len()..text.len() {
                let mut wrong = text.clone().into_bytes();
                wrong[at] = if wrong[at] == b'x' { b'y' } else { b'x' };
                assert_eq!(read(std::str::from_utf8(&wrong).unwrap()), None, "{at}");
            }
        }
        let too_great = format!("{}{}", "0".repeat(SECRET_CHARS), "z".repeat(KEY_CHARS));
        for bad in ["", PREFIX, "cflow_", "cflow_join_é", &format!("{PREFIX}{too_great}{}", check(&too_great))] {
            assert_eq!(read(bad), None, "{bad:?}");
        }
        assert_eq!(token::read(&write([7; SECRET_BYTES], &[1; KEY_BYTES])), None);
    }

    proptest::proptest! {
        #![proptest_config(proptest::test_runner::Config {
            cases: 32, rng_seed: proptest::test_runner::RngSeed::Fixed(1), failure_persistence: None, ..Default::default()
        })]

        #[test]
        fn the_long_form_reads_back_and_any_cut_or_typo_is_refused(worker in ".{1,12}", first in ".{1,12}", second in ".{1,12}") {
            let (directions, begin) = (Directions { worker, controllers: vec![first, second] }, write([7; SECRET_BYTES], &[9; KEY_BYTES]));
            let text = directions.added_to(&begin);
            assert_eq!((Directions::of(&text), read(&text), Directions::of(&begin)), (Some(directions), read(&begin), None));
            for at in 0..text.len() {
                assert_eq!(read(&text[..at]).is_some(), at == begin.len());
                for typo in ["x", "é"].into_iter().filter(|typo| **typo != text[at..=at]) {
                    assert_eq!(read(&[&text[..at], typo, &text[at + 1..]].concat()), None);
                }
            }
        }
    }

    #[test]
    fn a_star_is_filled_with_the_name_of_the_host() {
        let name = |invited: &str, host: &str| Directions { worker: invited.into(), controllers: Vec::new() }.name(host);
        assert_eq!([name("db", "a"), name("*", "a"), name("web-*", "a"), name("web-*", "web-3")], ["db", "a", "web-a", "web-3"]);
    }

    #[test]
    fn a_star_matches_only_a_suffix_of_a_name() {
        let is_for =
            |invited: &str, name: &str| Invitation { worker: invited.into(), ..Invitation::default() }.is_for(&WorkerId(name.into()));
        assert!(is_for("worker-7", "worker-7") && is_for("worker-*", "worker-7") && is_for("*", "x"));
        assert!(!is_for("worker-7", "worker-70") && !is_for("worker-*", "worker") && !is_for("worker-70", "worker-7"));
    }

    #[test]
    fn a_worker_gets_the_jobs_of_its_folders_and_of_no_other() {
        let limits =
            |folders: &[&str]| WorkerLimits { folders: folders.iter().map(|it| (*it).into()).collect(), ..WorkerLimits::default() };
        assert!(limits(&[]).allow("x") && limits(&["a", "b/c"]).allow("b/c/d/x"));
        assert!(!limits(&["a", "b/c"]).allow("b/x") && !limits(&["a"]).allow("ab/x") && !limits(&["a"]).allow("a"));
    }
}
