//! Reads the objects that a plan needs, and takes its steps. All IO is behind [`Server`]: HTTP for the client, and the guard for the pages.

use std::borrow::Cow;
use std::pin::pin;
use std::task::{Context, Poll, Waker};

use chrono_flow_model::input::tree::Document;

use super::existing::{self, There};
use super::kinds::Kind;
use super::plan::Step;
use super::turns::{self, Obstacles};

/// The objects of a cluster, as one caller may read and change them.
pub trait Server {
    /// The server's response to a step that it has taken.
    type Response;
    type Error;

    /// Whether a step that [`Server::put`] has not tried blocks later steps, as a failed one does.
    ///
    /// Say that the pause of a folder stays untried. With `true`, the user sees an error for each job that needs this pause, and nothing
    /// is pruned. With `false`, the untried step causes no further error, so `skips` or a real failure must stop the later steps.
    const UNTRIED_STEP_BLOCKS: bool;

    /// Whether to list a kind even if no document and no job names an object of it.
    fn always_lists(&self, kind: &Kind) -> bool;

    /// Adds the objects of a kind other than jobs. It may leave out the folders that are not among `names`.
    fn list(&self, kind: &Kind, names: &[Cow<str>], there: &mut There) -> impl Future<Output = Result<(), Self::Error>>;

    /// Adds the jobs of the documents, and other jobs that matter to their plan.
    fn get_jobs(&self, documents: &[Document], there: &mut There) -> impl Future<Output = Result<(), Self::Error>>;

    /// Whether to leave a whole turn untried. `has_failed` says whether a step of an earlier turn has failed.
    fn skips(&self, turn: &[Step], has_failed: bool) -> bool;

    /// Takes some steps of one turn, at least one, and returns a result for each. It must create new jobs in their order.
    fn put(&mut self, steps: &[&Step]) -> impl Future<Output = Vec<StepResult<Self::Response, Self::Error>>>;
}

pub enum StepResult<Response, Error> {
    Done(Response),
    Failed(Error),
    /// Not sent, for this reason: for example, the folder of the job could not be paused.
    Blocked(String),
    Untried,
}

impl<Response, Error> From<Result<Response, Error>> for StepResult<Response, Error> {
    fn from(result: Result<Response, Error>) -> Self {
        match result {
            Ok(response) => StepResult::Done(response),
            Err(error) => StepResult::Failed(error),
        }
    }
}

#[derive(PartialEq, Eq, Debug)]
pub enum Ending {
    /// Each step has a result.
    Complete,
    /// A step has failed, so the deletions were left out. They have no results.
    BeforeDeletions,
}

/// Reads the existing objects that the plan for these documents needs.
pub async fn look_up<S: Server>(server: &S, documents: &[Document]) -> Result<There, S::Error> {
    let mut there = There::new();
    for kind in existing::kinds() {
        if kind.is_job() {
            server.get_jobs(documents, &mut there).await?;
            continue;
        }
        let names = existing::names(documents, kind);
        if !names.is_empty() || server.always_lists(kind) || existing::is_named(kind, documents, &there) {
            server.list(kind, &names, &mut there).await?;
        }
    }
    Ok(there)
}

/// Sorts the steps, and takes them turn by turn. After each turn, `report` gets its results in the order of the steps.
///
/// `unguarded` is [`Changes::unguarded`](crate::plan::Changes::unguarded).
pub async fn take_steps<S: Server>(
    server: &mut S,
    steps: &mut [Step],
    unguarded: &[(String, &'static str)],
    mut report: impl FnMut(&Step, StepResult<S::Response, S::Error>),
) -> Ending {
    let turns: Vec<&[Step]> = turns::of(steps).collect();
    let first_deletions = turns.iter().position(|turn| turn[0].is_pruning());
    let mut obstacles = Obstacles::new(unguarded.to_vec());
    let mut has_failed = false;
    for (index, turn) in turns.into_iter().enumerate() {
        // The job that could not be created may be the replacement of a deleted one. A failed deletion does not stop the others.
        if has_failed && first_deletions == Some(index) {
            return Ending::BeforeDeletions;
        }
        if server.skips(turn, has_failed) {
            for step in turn {
                report(step, StepResult::Untried);
            }
            continue;
        }
        let results = take_turn(server, turn, &obstacles).await;
        for (step, result) in turn.iter().zip(results) {
            let is_failure = match result {
                StepResult::Done(_) => false,
                StepResult::Failed(_) | StepResult::Blocked(_) => true,
                StepResult::Untried => S::UNTRIED_STEP_BLOCKS,
            };
            if is_failure {
                has_failed = true;
                obstacles.note_failure(step);
            }
            report(step, result);
        }
    }
    Ending::Complete
}

/// Sends the steps that nothing blocks. Returns a result for each step of the turn.
async fn take_turn<S: Server>(server: &mut S, turn: &[Step], obstacles: &Obstacles) -> Vec<StepResult<S::Response, S::Error>> {
    let mut results = Vec::new();
    let mut free_steps = Vec::new();
    let mut free_indexes = Vec::new();
    for (index, step) in turn.iter().enumerate() {
        match obstacles.check(step) {
            Ok(()) => {
                results.push(StepResult::Untried);
                free_steps.push(step);
                free_indexes.push(index);
            }
            Err(why) => results.push(StepResult::Blocked(why)),
        }
    }
    if !free_steps.is_empty() {
        let taken = server.put(&free_steps).await;
        for (index, result) in free_indexes.into_iter().zip(taken) {
            results[index] = result;
        }
    }
    results
}

/// Runs [`look_up`] or [`take_steps`] without a runtime, for a server whose methods block the thread.
///
/// # Panics
///
/// If a method of the server awaits something that is not ready.
pub fn blocking<T>(work: impl Future<Output = T>) -> T {
    match pin!(work).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => result,
        Poll::Pending => panic!("a blocking server never yields"),
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use serde_json::{Value, json};

    use super::*;
    use crate::kinds::{LOCK, World};
    use crate::plan::{Action, Changes};
    use crate::ties;
    use chrono_flow_model::input::tree::Documents;

    /// A server in memory. `BLOCKS` is its [`Server::UNTRIED_STEP_BLOCKS`].
    #[derive(Default)]
    struct Memory<const BLOCKS: bool = false> {
        objects: There,
        always_listed: Option<&'static str>,
        /// The names whose steps fail, and those whose steps are not tried.
        refused: Vec<&'static str>,
        untried: Vec<&'static str>,
        stops_at_failure: bool,
        is_unreadable: bool,
        calls: RefCell<Vec<String>>,
    }

    impl<const BLOCKS: bool> Memory<BLOCKS> {
        fn read(&self, kind: &Kind, there: &mut There) -> Result<(), String> {
            self.calls.borrow_mut().push(format!("read {}", kind.noun));
            if self.is_unreadable {
                return Err("unreadable".to_owned());
            }
            there.extend(self.objects.clone().into_iter().filter(|((key, _), _)| *key == kind.key));
            Ok(())
        }

        fn take(&mut self, step: &Step) -> StepResult<(), String> {
            if self.refused.contains(&step.name.as_str()) {
                return StepResult::Failed("refused".to_owned());
            }
            if self.untried.contains(&step.name.as_str()) {
                return StepResult::Untried;
            }
            let key = (step.kind.key, step.name.clone());
            match step.action {
                Action::Delete => self.objects.remove(&key),
                Action::Create | Action::Change => self.objects.insert(key, Value::Object(step.named_fields()).into()),
            };
            StepResult::Done(())
        }

        fn add_job(&mut self, name: &str, mut fields: Value) {
            fields["name"] = json!(name);
            fields["command"] = json!("x");
            fields["time_zone"] = json!("UTC");
            existing::add(&mut self.objects, Kind::job(), fields);
        }

        /// Applies a text, and prunes everything else. Returns a line for each result.
        fn apply(&mut self, text: &str) -> (Vec<String>, Ending) {
            let documents = documents(text);
            let there = blocking(look_up(self, &documents)).unwrap();
            let world = World { now: "2026-12-18T12:00:00Z".parse().unwrap(), time_zone: "UTC".to_owned(), sees_secrets: true };
            let mut plan = Changes::new(&documents, &there, &[String::new()], &world);
            ties::arrange(&mut plan, &there, true);
            self.calls.take();
            let mut lines = Vec::new();
            let report = |step: &Step, result| {
                let words = match result {
                    StepResult::Done(()) => "done".to_owned(),
                    StepResult::Failed(why) | StepResult::Blocked(why) => why,
                    StepResult::Untried => "untried".to_owned(),
                };
                lines.push(format!("{}: {words}", step.name));
            };
            let ending = blocking(take_steps(self, &mut plan.steps, &plan.unguarded, report));
            (lines, ending)
        }
    }

    impl<const BLOCKS: bool> Server for Memory<BLOCKS> {
        type Response = ();
        type Error = String;

        const UNTRIED_STEP_BLOCKS: bool = BLOCKS;

        fn always_lists(&self, kind: &Kind) -> bool {
            self.always_listed == Some(kind.key)
        }

        async fn list(&self, kind: &Kind, _: &[Cow<'_, str>], there: &mut There) -> Result<(), String> {
            self.read(kind, there)
        }

        async fn get_jobs(&self, _: &[Document], there: &mut There) -> Result<(), String> {
            self.read(Kind::job(), there)
        }

        fn skips(&self, _: &[Step], has_failed: bool) -> bool {
            self.stops_at_failure && has_failed
        }

        async fn put(&mut self, steps: &[&Step]) -> Vec<StepResult<(), String>> {
            let names: Vec<&str> = steps.iter().map(|step| step.name.as_str()).collect();
            self.calls.borrow_mut().push(format!("put {}", names.join(" ")));
            steps.iter().map(|step| self.take(step)).collect()
        }
    }

    fn documents(text: &str) -> Vec<Document> {
        let mut documents = Documents::default();
        documents.add("f", text);
        assert_eq!(documents.broken, []);
        documents.read
    }

    fn reads(server: &Memory, text: &str) -> Vec<String> {
        blocking(look_up(server, &documents(text))).unwrap();
        server.calls.take()
    }

    const PAUSED_FOLDER: &str = "[{name: a/x, command: x}, {name: b/y, command: x}, {folder: a, pause: {reason: x}}]";
    const NOT_PAUSED: &str = "a/x: not applied, because the folder `a` could not be paused";

    #[test]
    fn a_kind_is_listed_only_if_the_plan_needs_it() {
        let mut server: Memory = Memory::default();
        assert_eq!(reads(&server, "{name: a, command: x}"), ["read job"]);
        assert_eq!(reads(&server, "[{lock: db}, {folder: a}]"), ["read folder", "read job", "read lock"]);
        assert_eq!(reads(&server, "{name: a, command: x, calendar: c}"), ["read job", "read calendar"]);
        server.always_listed = Some(LOCK);
        assert_eq!(reads(&server, "{name: a, command: x}"), ["read job", "read lock"]);
    }

    #[test]
    fn the_calendar_of_an_existing_job_is_read_although_no_document_names_it() {
        let mut server: Memory = Memory::default();
        server.add_job("a", json!({"calendar": "c"}));
        assert_eq!(reads(&server, "{name: a, command: x}"), ["read job", "read calendar"]);
    }

    #[test]
    fn an_error_ends_the_reading() {
        let server: Memory = Memory { is_unreadable: true, ..Memory::default() };
        assert_eq!(blocking(look_up(&server, &documents("{folder: a}"))), Err("unreadable".to_owned()));
        assert_eq!(server.calls.take(), ["read folder"]);
    }

    #[test]
    fn steps_are_sent_turn_by_turn_and_a_second_apply_has_none() {
        let mut server: Memory = Memory::default();
        server.add_job("old", json!({}));
        let text = "[{name: last, command: x, after: [z]}, {name: z, command: x}, {name: y, command: x}, {lock: db}]";
        let (lines, ending) = server.apply(text);
        assert_eq!(lines, ["db: done", "z: done", "y: done", "last: done", "old: done"]);
        assert_eq!(ending, Ending::Complete);
        assert_eq!(server.calls.take(), ["put db", "put z y", "put last", "put old"]);
        assert_eq!(server.apply(text), (Vec::new(), Ending::Complete));
    }

    #[test]
    fn a_folder_that_could_not_be_paused_blocks_only_its_own_jobs() {
        let mut server: Memory = Memory { refused: vec!["a"], ..Memory::default() };
        assert_eq!(server.apply(PAUSED_FOLDER).0, ["a: refused", NOT_PAUSED, "b/y: done"]);
        assert_eq!(server.calls.take(), ["put a", "put b/y"]);
    }

    #[test]
    fn a_folder_with_an_invalid_document_blocks_its_jobs_and_nothing_is_sent() {
        let mut server: Memory = Memory::default();
        assert_eq!(server.apply("[{name: a/x, command: x}, {folder: a, pause: {until: never}}]").0, [NOT_PAUSED]);
        assert!(server.calls.take().is_empty());
    }

    #[test]
    fn the_server_says_whether_an_untried_step_blocks_later_ones() {
        let mut blocks = Memory::<true> { untried: vec!["a"], ..Memory::default() };
        assert_eq!(blocks.apply(PAUSED_FOLDER).0, ["a: untried", NOT_PAUSED, "b/y: done"]);
        let mut goes_on = Memory::<false> { untried: vec!["a"], ..Memory::default() };
        assert_eq!(goes_on.apply(PAUSED_FOLDER).0, ["a: untried", "a/x: done", "b/y: done"]);
    }

    #[test]
    fn all_steps_of_a_skipped_turn_are_untried_even_blocked_ones() {
        let mut server: Memory = Memory { refused: vec!["a"], stops_at_failure: true, ..Memory::default() };
        assert_eq!(server.apply(PAUSED_FOLDER).0, ["a: refused", "a/x: untried", "b/y: untried"]);
        assert_eq!(server.calls.take(), ["put a"]);
    }

    #[test]
    fn nothing_is_deleted_after_a_failure() {
        let mut server: Memory = Memory { refused: vec!["new"], ..Memory::default() };
        server.add_job("old", json!({}));
        assert_eq!(server.apply("{name: new, command: x}"), (vec!["new: refused".to_owned()], Ending::BeforeDeletions));
        assert_eq!(server.calls.take(), ["put new"]);
    }

    #[test]
    fn a_failed_deletion_does_not_stop_later_ones() {
        let mut server: Memory = Memory { refused: vec!["old"], always_listed: Some(LOCK), ..Memory::default() };
        server.add_job("old", json!({}));
        existing::add(&mut server.objects, Kind::of_key(LOCK), json!({"name": "db"}));
        assert_eq!(server.apply("{name: new, command: x}").0, ["new: done", "old: refused", "db: done"]);
    }
}
