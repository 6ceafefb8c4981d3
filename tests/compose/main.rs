//! Tests of the containers as users start them: the real Dockerfile and compose.yaml on a real Docker Engine, with a witness that shows
//! what ran.
//!
//! - `walk` runs the commands of docs/compose.md.
//! - `one_container` runs the examples that need Docker or root.
//! - `secrets` starts the stack with and without `.env`, and upgrades one that began with `release-4.yaml`, the file of that release.
//! - `faults` stops, kills, disconnects and recreates containers under load.
//! - `cluster` is a fresh copy of the repository with its containers. `override.yaml` adds the folder of the witness.
//! - `image` builds the image. By default, it has the program of the other tests, and does not compile it again.
//!
//! If no registry of images can be reached, `base-images` creates replacements for the three base images. These tests need the names and
//! ports of compose.yaml, so only one can run at a time.

mod cluster;
mod faults;
mod one_container;
mod secrets;
mod shell;
mod walk;

use chrono_flow_test_support::{api, examples, wait, witness, work};
