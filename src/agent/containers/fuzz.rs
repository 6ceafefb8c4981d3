//! Entry points for the fuzz targets: readers of what a back end or a secret holds.

use futures::executor::block_on_stream;
use futures::io::Cursor;

use chrono_flow_model::containers::Image;

use super::kubernetes::log;
use super::registry::Credentials;

/// Returns the number of bytes of output before the first fault.
pub fn read_pod_log(bytes: &[u8]) -> usize {
    block_on_stream(log::entries(Cursor::new(bytes.to_vec()), true)).map_while(Result::ok).map(|entry| entry.bytes.len()).sum()
}

/// Reads the secret in `container.login`.
pub fn read_login(text: &str) {
    let _ = Image::parse("registry.example/team/a").map(|image| Credentials::parse(text, &image));
}
