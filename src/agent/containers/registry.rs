//! Logins for registries, and the meaning of their errors. Pure.

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::Value;

use chrono_flow_model::containers::{DEFAULT_REGISTRY, Image};

#[derive(Clone, PartialEq)]
pub struct Credentials {
    pub user: String,
    pub password: String,
}

impl Credentials {
    /// Reads the value of a secret. The error never repeats it.
    pub fn parse(text: &str, image: &Image) -> Result<Credentials, String> {
        if !text.trim_start().starts_with('{') {
            return Credentials::of_pair(text).ok_or_else(|| "is neither USER:PASSWORD nor a config.json of Docker".into());
        }
        let config: Value = serde_json::from_str(text).map_err(|_| "is not valid JSON")?;
        let repository = format!("{}/", image.repository());
        let entries = config["auths"].as_object().into_iter().flatten().map(|(address, entry)| (scope(address), entry));
        let nearest = entries.filter(|(scope, _)| repository.starts_with(scope)).max_by_key(|(scope, _)| scope.len());
        let missing = || format!("has no user and password for `{}` under `auths`. Store USER:PASSWORD instead", image.registry);
        nearest.and_then(|(_, entry)| Credentials::of_entry(entry)).ok_or_else(missing)
    }

    fn of_pair(text: &str) -> Option<Credentials> {
        let (user, password) = text.split_once(':').filter(|(user, password)| !user.is_empty() && !password.is_empty())?;
        Some(Credentials { user: user.into(), password: password.into() })
    }

    fn of_entry(entry: &Value) -> Option<Credentials> {
        match entry["auth"].as_str().filter(|pair| !pair.is_empty()) {
            Some(pair) => Credentials::of_pair(str::from_utf8(&BASE64_STANDARD.decode(pair).ok()?).ok()?),
            None => Some(Credentials { user: entry["username"].as_str()?.into(), password: entry["password"].as_str()?.into() }),
        }
    }
}

/// The beginning of the repositories that a key of `auths` is for.
fn scope(address: &str) -> String {
    let name = address.split_once("://").map_or(address, |(_, url)| url.split('/').next().unwrap_or(url)).trim_end_matches('/');
    format!("{}/", if matches!(name, "index.docker.io" | "registry-1.docker.io") { DEFAULT_REGISTRY } else { name })
}

/// A failed pull, with a sentence for people.
#[derive(PartialEq, Debug)]
pub enum PullFailure {
    Final(String),
    Passing(String),
}

/// Back ends pass on the errors of a registry only as text.
pub fn explain(image: &str, has_login: bool, error: &str) -> PullFailure {
    // The name of the image and its URLs may contain any word.
    let words = Vec::from_iter(error.split_whitespace().filter(|word| !word.contains('/'))).join(" ").to_lowercase();
    let says = |signs: &[&str]| signs.iter().any(|sign| words.contains(sign));
    let is_denied = says(&["unauthorized", "access denied", "denied:", "is denied", "forbidden", "credentials", "authoriz", "authentica"]);
    let is_unreachable = says(&["timeout", "deadline", "connection re", "dial tcp", "eof"]);
    let is_overloaded = says(&["too many", "toomanyrequests", "unavailable", "bad gateway", "internal server error"]);
    // The garbage collection of containerd can take parts of a pull.
    let was_collected = says(&["parent snapshot ", "content digest ", " lease "]);
    let what = if is_unreachable || is_overloaded || was_collected {
        return PullFailure::Passing(format!("can't pull the image `{image}`: {error}"));
    } else if says(&["no match for platform", "no matching manifest", "no image found in"]) {
        format!("the image `{image}` is not made for the platform of this machine")
    } else if is_denied && has_login {
        format!("the registry has refused the login for the image `{image}`. Check the name, and the secret in `container.login`")
    } else if is_denied {
        format!("the image `{image}` needs a login (`container.login`), or its name is wrong")
    } else if says(&["not found", "manifest unknown", "name unknown"]) {
        format!("the image `{image}` does not exist")
    } else if says(&["x509:", "http response to https client"]) {
        format!("the machine does not trust the registry of the image `{image}`")
    } else {
        return PullFailure::Passing(format!("can't pull the image `{image}`: {error}"));
    };
    PullFailure::Final(format!("{what} ({error})"))
}

pub fn not_on_machine(image: &str) -> String {
    format!("the image `{image}` does not exist on the machine, and it is never pulled")
}

pub fn not_vouched_for(image: &Image) -> String {
    format!("the image `{image}` may be private, so `pull: never` needs an --allow-image of the worker that names it")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_is_a_pair_or_the_entry_for_the_registry_of_the_image() {
        let read = |text, image| Credentials::parse(text, &Image::parse(image).unwrap()).map(|login| login.password).ok();
        assert_eq!(read("me:a:b", "debian").as_deref(), Some("a:b"));
        assert_eq!(read("token", "debian"), None);
        let config = r#"{"auths": {"https://index.docker.io/v1/": {"auth": "bWU6aHVi"}, "r.example": {"username": "me", "password": "all"},
            "r.example/team": {"username": "me", "password": "team"}, "empty.example": {}}}"#;
        for (image, password) in [("debian", "hub"), ("r.example/team-2/a", "all"), ("r.example/team/a", "team")] {
            assert_eq!(read(config, image).as_deref(), Some(password));
        }
        assert_eq!((read(config, "r.example.org/a"), read(config, "empty.example/a")), (None, None));
    }

    #[test]
    fn a_part_that_the_machine_has_just_removed_is_no_missing_image() {
        for part in ["parent snapshot sha256:1 does not exist", "content digest sha256:1", "lease does not exist"] {
            assert!(matches!(explain("a", false, &format!("failed to pull and unpack: {part}: not found")), PullFailure::Passing(_)));
        }
        assert!(matches!(explain("a:snapshot", false, "manifest for a:snapshot not found"), PullFailure::Final(_)));
    }

    #[test]
    fn the_name_of_an_image_is_no_sign_of_the_cause() {
        let failure = explain("r.example/timeout:1", false, "manifest for r.example/timeout:1 not found: manifest unknown");
        assert!(matches!(failure, PullFailure::Final(text) if text.contains("does not exist")));
        assert!(matches!(explain("a", true, "failed to authorize: dial tcp: i/o timeout"), PullFailure::Passing(_)));
    }
}
