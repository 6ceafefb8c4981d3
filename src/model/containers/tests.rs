//! The names of images, the texts of mounts, and the rules of a worker.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};

use super::*;
use crate::JobSpec;

fn job(name: &str, container: Value) -> JobSpec {
    serde_json::from_value(json!({"name": name, "container": container})).unwrap()
}

#[test]
fn an_image_has_one_full_name() {
    let digest = format!("sha256:{}", "a".repeat(64));
    for (text, full) in [
        ("debian", "docker.io/library/debian:latest"),
        ("index.docker.io/debian:13", "docker.io/library/debian:13"),
        ("team/a__b:V1.2", "docker.io/team/a__b:V1.2"),
        ("localhost:5000/a", "localhost:5000/a:latest"),
        (&format!("r.example/a:3@{digest}"), &format!("r.example/a@{digest}")),
    ] {
        assert_eq!(Image::parse(text).unwrap().to_string(), full);
    }
    for text in ["", "Debian", "a:", "a b", "r.example/a/../b", "https://r.example/a", "a@sha256:12", "docker-archive:/a", "a?b", &digest] {
        assert!(Image::parse(text).is_err(), "{text}");
    }
}

#[test]
fn a_pattern_matches_only_whole_parts() {
    for (pattern, inside, outside) in [
        ("r.example/*", "r.example/a/b", "r.example.org/a"),
        ("r.example/team/*", "r.example/team/a", "r.example/team-2/a"),
        ("docker.io/*", "team/a", "r.example/docker.io/a"),
        ("debian", "docker.io/library/debian:13", "debian/a"),
        ("localhost:5000/a", "localhost:5000/a:2", "localhost:5001/a"),
        ("debian:13", "debian:13", &format!("debian:13@sha256:{}", "a".repeat(64))),
    ] {
        let matches = |text| ImagePattern::parse(pattern).unwrap().matches(&Image::parse(text).unwrap());
        assert!(matches(inside) && !matches(outside), "{pattern}");
    }
}

#[test]
fn a_job_gets_only_what_the_owner_allows_for_its_folder() {
    let mounts = [("", "/srv/all"), ("billing", "/srv/out"), ("billing", "/srv/in:ro")];
    let rules = ContainerRules {
        mounts: mounts.map(|(folder, path)| (folder.into(), AllowedMount::parse(path).unwrap())).into(),
        networks: vec![("billing".into(), "db".into())],
        ..ContainerRules::new(Backend::Docker)
    };
    let allows = |name, field: &str, value: Value| {
        let job = job(name, json!({"image": "a", field: value}));
        rules.check(&job, job.container.as_ref().unwrap()).is_ok()
    };
    for mount in ["/srv/out:/out", "/srv/out/a/:/out:rw", "/srv/in:/in:ro"] {
        assert!(allows("billing/eu/a", "mounts", json!([mount])) && !allows("billing-2/a", "mounts", json!([mount])), "{mount}");
    }
    for mount in ["/srv/in:/in", "/srv/out-2:/out", "/srv/out/..:/out", "/srv:/out", "/srv/all:/all", "/srv/out:/out,source=/"] {
        assert!(!allows("billing/a", "mounts", json!([mount])), "{mount}");
    }
    assert!(allows("billing/a", "network", json!("db")) && allows("a", "network", json!("none")));
    assert!(!allows("a", "network", json!("db")) && !allows("billing/a", "network", json!("host")));
    assert!(!allows("a", "template", json!("default")));
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::with_cases(2_000) })]

    #[test]
    fn the_full_name_of_an_image_reads_back(text in "(a|b1|localhost|docker\\.io|/|/|:|\\.|_|5|@|é|\\*){0,7}") {
        let _ = ImagePattern::parse(&text);
        if let Ok(image) = Image::parse(&text) {
            prop_assert!(ImagePattern::parse(&text).unwrap().matches(&image));
            prop_assert_eq!(Image::parse(&image.to_string()), Ok(image));
        }
    }

    #[test]
    fn a_mount_never_leaves_its_path(text in "(/a|/a|/\\.\\.|/\\.|/|:|:ro|,|é){0,7}") {
        if let Ok(mount) = Mount::parse(&text) {
            let mut parts = std::path::Path::new(&mount.source).components().skip(1);
            prop_assert!(parts.all(|part| matches!(part, std::path::Component::Normal(_))));
        }
    }
}
