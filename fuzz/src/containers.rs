//! The names of images, mounts, logins for registries, and the logs of Pods.

use std::path::{Component, Path};

use chrono_flow_agent::fuzz::{read_login, read_pod_log};
use chrono_flow_model::containers::{Image, ImagePattern, Mount};

pub fn run(bytes: &[u8]) {
    assert!(read_pod_log(bytes) <= bytes.len());
    let text = String::from_utf8_lossy(bytes);
    read_login(&text);
    let pattern = ImagePattern::parse(&text);
    if let Ok(image) = Image::parse(&text) {
        assert_eq!(Image::parse(&image.to_string()).as_ref(), Ok(&image), "the back end gets the image that was checked");
        assert!(pattern.is_ok_and(|pattern| pattern.matches(&image)));
    }
    if let Ok(mount) = Mount::parse(&text) {
        for path in [&mount.source, &mount.target].map(Path::new) {
            assert!(path.is_absolute() && path.components().all(|part| part != Component::ParentDir));
        }
    }
}
