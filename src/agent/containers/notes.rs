//! The files by which the next process of a worker takes over its containers. They are formats.
//!
//! - `NAME.json`: the note of a container. Unlike the journal, it is synced, because a Pod outlives the machine of its worker.
//! - `NAME.read`: how much of its log is stored.
//! - `pulled/KEY`: a registry has let a login have an image.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::runs::KeptContainer;
use chrono_flow_model::containers::Backend;

use super::course::Events;
use super::plan::ContainerAddress;

#[derive(Clone, Serialize, Deserialize)]
pub struct Note {
    pub backend: Backend,
    pub place: ContainerAddress,
    pub kept: KeptContainer,
    pub timeout_s: Option<u32>,
    /// The variables whose values are masked.
    pub secret_names: Vec<String>,
    /// Then its log has a last line too.
    pub has_first_line: bool,
    /// Stands for the image and the login.
    pub pull_key: Uuid,
    pub events: Events,
}

#[derive(Clone)]
pub struct Notes {
    dir: PathBuf,
}

impl Notes {
    pub fn of(data_dir: &Path) -> Notes {
        Notes { dir: data_dir.join("containers") }
    }

    pub fn create(&self) -> Result<()> {
        fs::create_dir_all(self.dir.join("pulled")).with_context(|| format!("can't create {}", self.dir.display()))
    }

    /// Fails if a container of another back end may be running, because nobody would watch it.
    pub fn read(&self, backend: Option<Backend>) -> Result<Vec<Note>> {
        let entries = match fs::read_dir(&self.dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            other => other.with_context(|| format!("can't read {}", self.dir.display()))?,
        };
        let mut notes = Vec::new();
        for entry in entries {
            let path = entry?.path();
            if path.extension().is_none_or(|extension| extension != "json") {
                continue;
            }
            let advice = || format!("remove the container with the name of {}, and then that file", path.display());
            let note: Note = read_json(&path).with_context(|| format!("can't read the note of a container. To go on, {}", advice()))?;
            anyhow::ensure!(
                Some(note.backend) == backend,
                "this worker still has a container on {}. Start it with the same --containers as before, or {}",
                note.backend.title(),
                advice()
            );
            notes.push(note);
        }
        Ok(notes)
    }

    pub async fn save(&self, note: &Note) -> io::Result<()> {
        let path = self.path(&note.place, "json");
        let dir = self.dir.clone();
        let bytes = serde_json::to_vec(note)?;
        let write = move || {
            let aside = path.with_extension("new");
            let mut file = File::create(&aside)?;
            file.write_all(&bytes)?;
            file.sync_data()?;
            fs::rename(aside, path)?;
            File::open(dir)?.sync_all()
        };
        tokio::task::spawn_blocking(write).await?
    }

    pub fn remove(&self, place: &ContainerAddress) {
        for extension in ["read", "new", "json"] {
            let _ = fs::remove_file(self.path(place, extension));
        }
    }

    /// Without it, the next process reads the log from its beginning.
    pub fn save_position(&self, place: &ContainerAddress, position: &impl Serialize) {
        let _ = fs::write(self.path(place, "read"), serde_json::to_vec(position).unwrap_or_default());
    }

    pub fn position<T: DeserializeOwned>(&self, place: &ContainerAddress) -> Option<T> {
        read_json(&self.path(place, "read")).ok()
    }

    /// Without it, the next run asks the registry again.
    pub fn save_pull(&self, key: Uuid) {
        let _ = File::create_new(self.dir.join(format!("pulled/{key}")));
    }

    pub fn has_pull(&self, key: Uuid) -> bool {
        self.dir.join(format!("pulled/{key}")).exists()
    }

    fn path(&self, place: &ContainerAddress, extension: &str) -> PathBuf {
        self.dir.join(format!("{}.{extension}", place.name))
    }
}

fn read_json<T: DeserializeOwned>(path: &Path) -> Result<T> {
    Ok(serde_json::from_slice(&fs::read(path)?)?)
}
