//! The name of an image, as the OCI Distribution Specification and Docker read it.
//!
//! Rules and back ends use only the full form. So no short name, id or search list of a machine leads to an unchecked image.

use std::fmt;

use serde::{Deserialize, Serialize};

pub const DEFAULT_REGISTRY: &str = "docker.io";
const TAG_CHARS_MAX: usize = 128;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Image {
    /// The host, perhaps with a port.
    pub registry: String,
    path: String,
    version: Version,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
enum Version {
    Tag(String),
    /// A tag beside a digest has no effect.
    Digest(String),
}

impl Image {
    /// The error says what is allowed.
    pub fn parse(text: &str) -> Result<Image, &'static str> {
        let (name, digest) = text.split_once('@').map_or((text, None), |(name, digest)| (name, Some(digest)));
        let (registry, rest) = split_registry(name);
        let (path, tag) = rest.split_once(':').unwrap_or((rest, "latest"));
        if !is_host(registry) || !path.split('/').all(is_component) {
            return Err("a name in lower case, such as `debian:13` or `registry.example/team/report:3`");
        }
        let is_tag = tag.chars().all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c)) && !tag.starts_with(['.', '-']);
        if !is_tag || !(1..=TAG_CHARS_MAX).contains(&tag.len()) {
            return Err("a tag of up to 128 letters, digits, `_`, `.` and `-`");
        }
        let is_hash = |hash: &str| hash.len() == 64 && hash.chars().all(|c| matches!(c, '0'..='9' | 'a'..='f'));
        if is_hash(path) || path == "sha256" {
            return Err("the name of an image, not its id. For a fixed version, write `NAME@sha256:…`");
        }
        let version = match digest {
            None => Version::Tag(tag.to_owned()),
            Some(digest) if digest.strip_prefix("sha256:").is_some_and(is_hash) => Version::Digest(digest.to_owned()),
            Some(_) => return Err("`sha256:` and 64 hexadecimal digits after the `@`"),
        };
        let path = if registry == DEFAULT_REGISTRY && !path.contains('/') { format!("library/{path}") } else { path.to_owned() };
        Ok(Image { registry: registry.to_owned(), path, version })
    }

    /// The full name without a version.
    pub fn repository(&self) -> String {
        format!("{}/{}", self.registry, self.path)
    }

    /// The tag or the digest.
    pub fn version(&self) -> &str {
        let (Version::Tag(text) | Version::Digest(text)) = &self.version;
        text
    }

    /// `localhost/` without a port is the usual name for images that were built on the machine.
    pub fn is_local(&self) -> bool {
        self.registry == "localhost"
    }
}

impl fmt::Display for Image {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.version {
            Version::Tag(tag) => write!(f, "{}:{tag}", self.repository()),
            Version::Digest(digest) => write!(f, "{}@{digest}", self.repository()),
        }
    }
}

fn split_registry(name: &str) -> (&str, &str) {
    match name.split_once('/') {
        Some(("index.docker.io", rest)) => (DEFAULT_REGISTRY, rest),
        Some((host, rest)) if host == "localhost" || host.contains(['.', ':']) => (host, rest),
        _ => (DEFAULT_REGISTRY, name),
    }
}

fn is_host(text: &str) -> bool {
    let (host, port) = text.split_once(':').unwrap_or((text, "443"));
    let is_label = |label: &str| !label.is_empty() && label.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
    host.split('.').all(is_label) && !port.starts_with('+') && port.parse::<u16>().is_ok()
}

fn is_component(text: &str) -> bool {
    let is_letter = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    let is_separator = |between: &str| matches!(between, "." | "_" | "__") || between.chars().all(|c| c == '-');
    text.starts_with(is_letter) && text.ends_with(is_letter) && text.split(is_letter).all(is_separator)
}

/// The images of one `--allow-image`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum ImagePattern {
    /// All repositories that begin with this text. It is empty, or ends with a slash.
    Below(String),
    /// All versions.
    Repository(String),
    Exactly(Image),
}

impl ImagePattern {
    pub fn parse(text: &str) -> Result<ImagePattern, &'static str> {
        if text == "*" {
            return Ok(ImagePattern::Below(String::new()));
        }
        if let Some(prefix) = text.strip_suffix("/*") {
            // With two parts, the example gets no `library/`.
            const EXAMPLE: &str = "any/image";
            let example = Image::parse(&format!("{prefix}/{EXAMPLE}"))?.repository();
            return Ok(ImagePattern::Below(example[..example.len() - EXAMPLE.len()].to_owned()));
        }
        if text.contains('*') {
            return Err("a `*` only as the whole last part, as in `registry.example/team/*`. A name without a tag allows all tags");
        }
        let image = Image::parse(text)?;
        Ok(if split_registry(text).1.contains(':') { ImagePattern::Exactly(image) } else { ImagePattern::Repository(image.repository()) })
    }

    pub fn matches(&self, image: &Image) -> bool {
        match self {
            ImagePattern::Below(prefix) => image.repository().starts_with(prefix),
            ImagePattern::Repository(name) => image.repository() == *name,
            ImagePattern::Exactly(only) => image == only,
        }
    }
}
