//! Takes a run from its stage to the one request that starts its container (PROTOCOL E8).

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use crate::executor::check_parameters;
use crate::runs::{ContainerEnd, ContainerEvent, ContainerStage, Ending, KeptContainer, Launch};
use chrono_flow_model::containers::{Backend, Image};
use chrono_flow_model::flows::values::VALUES_VARIABLE;
use chrono_flow_model::secrets::SecretSource;
use chrono_flow_model::{ClusterId, EnvValue, Epoch, failpoint};
use chrono_flow_platform::os::lock::Locked;
use chrono_flow_platform::os::{clock, secrets};

use super::course::{self, Events};
use super::notes::Note;
use super::plan::{self, ContainerAddress, ContainerPlan, Variable};
use super::registry::Credentials;
use super::service::{AGAIN, Fault, Progress};
use super::shared::{Orders, Shared, Trouble};

/// The shortest time between two reports of progress. After a second without news, the leader asks for the run back.
const PROGRESS_EVERY: Duration = Duration::from_millis(500);
/// Registries limit the number of requests.
const PAUSE_MAX: Duration = Duration::from_secs(30);

pub struct Staged {
    pub cluster: ClusterId,
    pub epoch: Epoch,
    pub launch: Arc<Launch>,
    pub env: Vec<(String, EnvValue)>,
}

pub struct Start<'a> {
    shared: &'a Arc<Shared>,
    staged: &'a Staged,
    orders: watch::Receiver<Orders>,
    progress: &'a Progress,
    due_since: Option<Instant>,
    /// Set as soon as the back end may have something of the run.
    note: Option<Note>,
}

pub enum Started {
    /// With the secrets to mask.
    Perhaps(Note, Vec<String>),
    No(Option<Note>, ContainerEnd),
}

pub async fn run(shared: &Arc<Shared>, staged: &Staged, orders: &watch::Receiver<Orders>) -> Started {
    let progress = Progress::default();
    let mut start = Start { shared, staged, orders: orders.clone(), progress: &progress, due_since: None, note: None };
    let result = tokio::select! {
        result = start.run() => result,
        never = report_progress(shared, staged, orders.clone(), &progress) => match never {},
    };
    result.unwrap_or_else(|end| Started::No(start.note, *end))
}

async fn report_progress(
    shared: &Shared,
    staged: &Staged,
    mut orders: watch::Receiver<Orders>,
    progress: &Progress,
) -> std::convert::Infallible {
    let _ = orders.wait_for(|orders| orders.is_due).await;
    let mut told = String::new();
    loop {
        sleep(PROGRESS_EVERY).await;
        let why = progress.borrow().clone();
        if why != told {
            told.clone_from(&why);
            shared.tell(staged.launch.run, ContainerEvent::Waits(Some(why))).await;
        }
    }
}

fn failed(why: impl ToString) -> Box<ContainerEnd> {
    Box::new(ContainerEnd::failed(clock::wall_now(), why.to_string()))
}

impl Start<'_> {
    async fn run(&mut self) -> Result<Started, Box<ContainerEnd>> {
        let Start { shared, staged, progress, .. } = *self;
        let mut orders = self.orders.clone();
        let ahead = async {
            tokio::select! {
                biased;
                _ = orders.wait_for(|orders| orders.is_due) => None,
                permit = shared.ahead.acquire() => permit.ok(),
            }
        };
        let mut ahead = self.wait(ahead).await?;
        progress.send_replace("reading its secrets and files".into());
        let (plan, mut note, sources) = self.wait(plan(shared, staged)).await?.map_err(failed)?;
        self.note = Some(note.clone());
        let mut pause = AGAIN;
        loop {
            self.save(&mut note, ContainerStage::Preparing).await?;
            self.wait(prepare(shared, &plan, progress)).await?.map_err(failed)?;
            failpoint!("container-after-create");
            self.wait(async { _ = orders.wait_for(|orders| orders.is_due).await }).await?;
            ahead.take();
            shared.tell(staged.launch.run, ContainerEvent::FoundSecrets(sources.clone())).await;
            self.wait(clear_way(shared, staged, progress)).await?;
            match self.request(&plan, &mut note).await? {
                Ok(()) | Err(Fault::Unanswered(_) | Fault::Exists(_)) => break,
                Err(Fault::Refused(why)) => return Err(failed(why)),
                Err(Fault::Busy(why) | Fault::Missing(why)) => progress.send_replace(why),
            };
            self.save(&mut note, ContainerStage::Preparing).await?;
            self.wait(sleep(pause)).await?;
            pause = PAUSE_MAX.min(pause * 2);
        }
        failpoint!("container-after-start");
        let secrets = Vec::from_iter(plan.env.into_iter().filter(|variable| variable.is_secret).map(|variable| variable.value));
        Ok(Started::Perhaps(note, secrets))
    }

    async fn request(&self, plan: &ContainerPlan, note: &mut Note) -> Result<Result<(), Fault>, Box<ContainerEnd>> {
        let _busy = self.shared.busy.read().await;
        note.events.due_at = clock::wall_now() - self.due_since.map_or(0, |since| since.elapsed().as_millis() as i64);
        self.save(note, ContainerStage::Starting).await?;
        failpoint!("container-before-start");
        // The disk may have been slow.
        if self.shared.permit().is_none() {
            return Ok(Err(Fault::Busy(NO_PERMIT.into())));
        }
        self.progress.send_replace(format!("waiting for {} to start it", note.backend.title()));
        Ok(self.shared.service.start(plan).await)
    }

    async fn save(&self, note: &mut Note, stage: ContainerStage) -> Result<(), Box<ContainerEnd>> {
        note.kept.stage = stage;
        self.shared.notes.save(note).await.map_err(|error| failed(format!("can't write to the worker's data directory: {error}")))
    }

    /// Waits for a step that can be dropped, unless the run is stopped, taken back, or too slow.
    async fn wait<T>(&mut self, step: impl Future<Output = T>) -> Result<T, Box<ContainerEnd>> {
        let mut step = std::pin::pin!(step);
        let start_s = self.shared.config.start_s;
        loop {
            let orders = *self.orders.borrow_and_update();
            if let Some(why) = orders.stop.map(|stop| stop.why).or(orders.is_held_back.then_some(Ending::Drained)) {
                return Err(Box::new(ContainerEnd::stopped(clock::wall_now(), why)));
            }
            if orders.is_released {
                return Err(failed("it was taken back"));
            }
            self.due_since = self.due_since.or(orders.is_due.then(Instant::now));
            let left = self.due_since.map(|since| Duration::from_secs(start_s).saturating_sub(since.elapsed()));
            tokio::select! {
                biased;
                Ok(()) = self.orders.changed() => {}
                done = &mut step => return Ok(done),
                () = sleep(left.unwrap_or_default()), if left.is_some() => return Err(failed(course::too_slow(start_s, &self.progress.borrow()))),
            }
        }
    }
}

const NO_PERMIT: &str = "the worker has no contact with a leader";

async fn prepare(shared: &Shared, plan: &ContainerPlan, progress: &Progress) -> Result<(), String> {
    progress.send_replace(format!("waiting for {}", shared.config.rules.backend.title()));
    let mut pause = AGAIN;
    loop {
        match shared.service.prepare(plan, progress).await {
            Ok(()) => return Ok(()),
            Err(Fault::Busy(why) | Fault::Unanswered(why)) => progress.send_replace(why),
            Err(fault) => return Err(fault.to_string()),
        };
        sleep(pause).await;
        pause = PAUSE_MAX.min(pause * 2);
    }
}

/// Waits until no leftover of this worker can run beside the container, and for a permit.
async fn clear_way(shared: &Shared, staged: &Staged, progress: &Progress) {
    let trouble = shared.trouble.locked().clone().map(|(Trouble::Service(why) | Trouble::Exposed(why))| why);
    progress.send_replace(trouble.unwrap_or_else(|| "waiting for the removal of an earlier container".into()));
    let job = Some(staged.launch.origin.job);
    let _ = shared.has_swept.subscribe().wait_for(|has_swept| *has_swept).await;
    let _ = shared.known.subscribe().wait_for(|known| known.values().all(|given_up| *given_up != job)).await;
    progress.send_replace(NO_PERMIT.into());
    shared.wait_for_permit().await;
}

/// Checks the job against the rules of this worker, and reads its secrets.
async fn plan(shared: &Arc<Shared>, staged: &Staged) -> Result<(ContainerPlan, Note, Vec<SecretSource>), String> {
    let Staged { cluster, epoch, launch, env } = staged;
    let job = &launch.spec;
    let rules = &shared.config.rules;
    let container = job.container.as_deref().ok_or("the job has no `container`")?.clone();
    rules.check(job, &container)?;
    check_parameters(job).await?;
    let image = Image::parse(&container.image)?;

    let fill = |env| secrets::fill_in_with(shared.secrets_dir.clone(), launch.secrets.clone(), job.name.to_string(), env);
    let (filled, mut sources) = fill(env.clone()).await?;
    let variable = |((name, value), (_, given)): (_, &(_, EnvValue))| Variable { name, value, is_secret: given.is_secret() };
    let mut env = Vec::from_iter(filled.env.into_iter().zip(env).map(variable));
    // The error of the runtime would quote the value.
    if let Some(variable) = env.iter().find(|variable| variable.value.contains('\0')) {
        return Err(format!("the variable `{}` contains a zero byte", variable.name));
    }
    if env.iter().all(|variable| variable.name != VALUES_VARIABLE) {
        env.push(Variable { name: VALUES_VARIABLE.into(), value: plan::values_path(), is_secret: false });
    }

    let (login, login_sources) =
        fill(Vec::from_iter(container.login.clone().map(|it| (String::new(), EnvValue::Secret(it.secret))))).await?;
    let login = login.secrets.first().map(|text| Credentials::parse(text, &image)).transpose();
    let login = login.map_err(|why| format!("the secret in `container.login` {why}"))?;
    // The key has the place of the login, not its value. A template can bring a login too, and each folder may have another one.
    let folder = (rules.backend == Backend::Kubernetes).then(|| chrono_flow_model::jobs::folder::split(&job.name).0);
    // A start without the registry proves nothing for other jobs.
    let is_vouched_for = rules.vouch_for(&job.name, &image, container.pull);
    let pull = serde_json::json!([image.to_string(), login_sources, folder, container.template, is_vouched_for]);
    let pull_key = Uuid::new_v5(&cluster.0, pull.to_string().as_bytes());
    sources.retain(|source| !login_sources.contains(source));
    sources.extend(login_sources);

    let mut plan = ContainerPlan {
        place: ContainerAddress { namespace: String::new(), name: plan::name_of(*cluster, launch, *epoch) },
        owner: shared.owner(*cluster),
        launch: launch.clone(),
        may_use_cache: is_vouched_for || shared.notes.has_pull(pull_key),
        container,
        image,
        login,
        env,
        user: None,
        pod: serde_json::Value::Null,
    };
    let for_thread = shared.clone();
    let complete = move || for_thread.service.complete(&mut plan).map(|()| plan);
    let plan = tokio::task::spawn_blocking(complete).await.map_err(|error| error.to_string())??;
    let note = Note {
        backend: rules.backend,
        place: plan.place.clone(),
        kept: KeptContainer::of(launch, *epoch),
        timeout_s: job.timeout_s,
        secret_names: plan.env.iter().filter(|variable| variable.is_secret).map(|variable| variable.name.clone()).collect(),
        has_first_line: rules.backend == Backend::Kubernetes && plan.runs_in_sh(),
        pull_key,
        events: Events::due_at(clock::wall_now()),
    };
    Ok((plan, note, sources))
}
