//! Gives targets their stored secrets. That of an owner gets only those of its folder, and never a file of the controller.
//! That of an admin names a whole path, so it can use a secret that no job gets.

use crate::notify::{Delivered, Letter, Progress, Setback};
use crate::state::shared::EngineState;
use chrono_flow_model::{EnvValue, Target};
use chrono_flow_platform::os::secrets::read_file;

impl EngineState {
    pub(crate) async fn attempt_delivery(&self, target: &Target, letter: &Letter, progress: &mut Progress) -> Result<Delivered, Setback> {
        let mut opened = target.clone();
        for value in opened.url.iter_mut().chain(&mut opened.key) {
            *value = self.open_for(target, value).await.map_err(Setback::away)?;
        }
        self.mailer.attempt(&opened, letter, progress, self.clock.wall()).await
    }

    /// Replaces the name of a stored secret by its value. For an admin's target, a file with that name wins.
    pub(crate) async fn open_for(&self, target: &Target, value: &EnvValue) -> Result<EnvValue, String> {
        let EnvValue::Secret(name) = value else { return Ok(value.clone()) };
        match (target.secret_paths(name).iter().find_map(|path| self.open_secret(path)), &target.owner) {
            (Some(stored), Some(_)) => stored.map(EnvValue::Text),
            (Some(stored), None) => {
                read_file(self.mailer.settings.secrets_dir.clone(), name.clone()).await?.map_or(stored, Ok).map(EnvValue::Text)
            }
            (None, Some(owner)) => Err(format!("there is no stored secret `{owner}/{name}`. Store it with `chrono-flow secret set`")),
            (None, None) => Ok(value.clone()),
        }
    }
}
