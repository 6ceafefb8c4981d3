//! Tokens. The text is `cflow_`, followed by 8 characters for the id, 43 for the secret, and 6 for a checksum against typing errors. Pure:
//! the caller provides the random bytes.
//!
//! The ledger has a hash of the secret. A fast hash is enough, because nobody can guess 256 random bits.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::jobs::folder::split;
use crate::{Grant, Reach, Sponsor, UnixMs};

pub const PREFIX: &str = "cflow_";
pub(crate) const DIGITS: &[u8; 62] = b"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
const ID_CHARS: usize = 8;
const SECRET_CHARS: usize = 43;
const CHECK_CHARS: usize = 6;

/// A token in the ledger.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Token {
    pub name: Box<str>,
    /// SHA-256 of the secret, in hexadecimal.
    pub hash: Box<str>,
    pub grants: Vec<Grant>,
    pub created_at: UnixMs,
    pub expires_at: UnixMs,
    pub made_by: Box<str>,
    /// For a browser session: the id of the token by which the user has signed in. The session has its rights, and ends with it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session_of: Option<Box<str>>,
    /// For the session of a person from the identity provider: `Identity::subject`. The session keeps the rights that the person had when
    /// it began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<Box<str>>,
    /// Everybody through whom the token was created, the first one first: the name of an identity, and the ids of tokens and sessions. The
    /// list is complete, so that revoking one of them hides none of the others. None for sessions, and for tokens from release 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub makers: Option<Vec<Box<str>>>,
    /// For a token that an owner has created, and for the session of a person who is an owner. It ends with each of these.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sponsors: Vec<Sponsor>,
}

impl Token {
    /// Whether this is a browser session.
    pub fn is_session(&self) -> bool {
        self.session_of.is_some() || self.subject.is_some()
    }

    /// Whether an owner has created it, and no admin.
    #[doc(hidden)]
    pub fn is_from_owner(&self) -> bool {
        !self.sponsors.is_empty() && !self.is_session()
    }

    /// Whether it ends with the token that has this id, or when the person with this name is signed out everywhere.
    #[doc(hidden)]
    pub fn ends_with(&self, maker: &str) -> bool {
        self.sponsors.iter().any(|sponsor| matches!(sponsor, Sponsor::Token(own) | Sponsor::Identity { name: own, .. } if **own == *maker))
    }

    /// The folder of each grant. It is empty for one outside of all folders.
    #[doc(hidden)]
    pub fn folders(&self) -> Vec<&str> {
        let folders = self.grants.iter().map(|grant| match grant.reach() {
            Reach::Folder(path) => path,
            Reach::Job(_, name) => split(name).0,
            Reach::Everything | Reach::Nothing => "",
        });
        folders.collect()
    }

    /// Whether `maker` took part in creating this token. `known` is the token with this id, if there is one.
    fn is_made_by(&self, maker: &str, known: Option<&Token>) -> bool {
        match (&self.makers, known) {
            _ if self.is_session() => false,
            (Some(makers), _) => makers.iter().any(|own| **own == *maker),
            // A token from release 2 has only the name of the maker. That of an identity has one of these characters.
            (None, Some(known)) => self.made_by == known.name && (known.created_at..=known.expires_at).contains(&self.created_at),
            (None, None) => *self.made_by == *maker && maker.contains(['@', ':']),
        }
    }

    /// Checks the secret in constant time.
    pub fn has_secret(&self, secret: &str) -> bool {
        let hash = hash(secret);
        hash.len() == self.hash.len() && hash.bytes().zip(self.hash.bytes()).fold(0, |differs, (a, b)| differs | (a ^ b)) == 0
    }
}

/// The tokens that `maker` has created, and those that they have created in turn. `maker` is the id of a token or session, which need not
/// exist any more, or the name of an identity. `tokens` has all tokens with their ids.
pub fn made_through(maker: &str, tokens: &[(String, Token)]) -> Vec<(String, Token)> {
    let (mut found, mut seen, mut makers) = (Vec::new(), BTreeSet::from([maker]), vec![maker]);
    while let Some(maker) = makers.pop() {
        let known = tokens.iter().find(|(id, _)| id == maker).map(|(_, token)| token);
        for (id, token) in tokens.iter().filter(|(id, token)| token.is_made_by(maker, known) && seen.insert(id.as_str())) {
            found.push((id.clone(), token.clone()));
            makers.push(id.as_str());
        }
    }
    found
}

/// The parts of a token's text.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Parts<'a> {
    pub id: &'a str,
    pub secret: &'a str,
}

/// The text of a new token, from random bytes.
pub fn write(random: [u8; 40]) -> String {
    let (id, secret) = random.split_at(8);
    let named = format!("{}{}", digits(id, ID_CHARS), digits(secret, SECRET_CHARS));
    format!("{PREFIX}{named}{}", check(&named))
}

/// None if this is not a token, or if it was not copied completely.
pub fn read(text: &str) -> Option<Parts<'_>> {
    let rest = text.strip_prefix(PREFIX).filter(|rest| rest.bytes().all(|byte| byte.is_ascii_alphanumeric()))?;
    let (named, given) = rest.split_at_checked(ID_CHARS + SECRET_CHARS)?;
    let (id, secret) = named.split_at(ID_CHARS);
    (given == check(named)).then_some(Parts { id, secret })
}

/// Whether this looks like a token of an identity provider: three parts in base64url (RFC 7519).
pub fn is_of_provider(text: &str) -> bool {
    let is_part = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    text.split('.').count() == 3 && text.split('.').all(is_part)
}

pub fn hash(secret: &str) -> String {
    hex::encode(Sha256::digest(secret))
}

pub fn check(named: &str) -> String {
    digits(&crc32fast::hash(named.as_bytes()).to_be_bytes(), CHECK_CHARS)
}

/// The last `count` digits of a number in base 62.
pub(crate) fn digits(number: &[u8], count: usize) -> String {
    let mut number = number.to_vec();
    let mut digits = vec![0; count];
    for digit in digits.iter_mut().rev() {
        let mut rest = 0;
        for byte in &mut number {
            let dividend = rest * 256 + u32::from(*byte);
            (*byte, rest) = ((dividend / 62) as u8, dividend % 62);
        }
        *digit = DIGITS[rest as usize];
    }
    digits.into_iter().map(char::from).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_reads_back_and_any_typo_is_refused() {
        let text = write(std::array::from_fn(|index| (index as u8).wrapping_mul(7)));
        assert_eq!(text.len(), PREFIX.len() + ID_CHARS + SECRET_CHARS + CHECK_CHARS);
        let parts = read(&text).unwrap();
        assert_eq!((parts.id.len(), parts.secret.len()), (ID_CHARS, SECRET_CHARS));
        for at in PREFIX.len()..text.len() {
            let mut wrong = text.clone().into_bytes();
            wrong[at] = if wrong[at] == b'x' { b'y' } else { b'x' };
            assert_eq!(read(std::str::from_utf8(&wrong).unwrap()), None, "{at}");
        }
        for bad in ["", PREFIX, &text[1..], &text[..text.len() - 1], &format!("{text}0"), &format!("{text} "), "cflow_é"] {
            assert_eq!(read(bad), None, "{bad:?}");
        }
    }

    #[test]
    fn all_bits_of_a_secret_are_in_its_text() {
        assert_eq!(digits(&[255; 4], 6), "4gfFC3");
        assert_eq!((digits(&[255; 32], 43).len(), digits(&[0; 32], 43)), (43, "0".repeat(43)));
        // 62^43 is greater than 2^256, so nothing is cut off. That is also why the largest number does not begin with the highest digit.
        assert!(digits(&[255; 32], 44).starts_with('0'));
    }

    #[test]
    fn a_token_is_verified_only_by_its_own_secret() {
        let token = Token {
            name: "n".into(),
            hash: hash("right").into(),
            grants: Vec::new(),
            created_at: UnixMs(0),
            expires_at: UnixMs(1),
            made_by: "n".into(),
            session_of: None,
            subject: None,
            makers: None,
            sponsors: Vec::new(),
        };
        assert!(token.has_secret("right"));
        assert!(!token.has_secret("wrong") && !token.has_secret(""));
    }
}
