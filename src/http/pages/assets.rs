//! The styles and scripts of the pages.

use std::sync::{Arc, LazyLock};

use hyper::StatusCode;
use hyper::header::CACHE_CONTROL;
use sha2::{Digest, Sha256};

use crate::context::Context;
use crate::message::problem::Problem;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use chrono_flow_ui as ui;

/// Changes with the content of any asset.
pub static VERSION: LazyLock<String> = LazyLock::new(|| hash(&ui::ASSETS.map(|(_, text)| text).concat()));

pub fn hash(text: &str) -> String {
    hex::encode(&Sha256::digest(text)[..8])
}

/// `GET /ui/assets/{version}/{file}`: styles and scripts. Browsers cache them, because the address contains their version. During an
/// upgrade, browsers may request another version.
pub async fn read(_: Arc<Context>, request: Request) -> Answer {
    let nothing = || Problem::no_such_path(&request.name);
    let [version, file] = &request.path_values[..] else { return Err(nothing()) };
    let (name, text) = ui::ASSETS.iter().find(|(name, _)| name == file).ok_or_else(nothing)?;
    let content_type = match name.rsplit_once('.') {
        Some((_, "css")) => "text/css; charset=utf-8",
        Some((_, "svg")) => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    };
    let mut response = reply::bytes(StatusCode::OK, content_type, *text);
    reply::set(&mut response, CACHE_CONTROL, if *version == *VERSION { "public, max-age=31536000, immutable" } else { "no-cache" });
    Ok(response)
}
