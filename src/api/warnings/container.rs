//! The likely mistakes in `container`.

use chrono_flow_model::containers::Image;
use chrono_flow_model::{Code, Container, JobSpec, Pull, Warning};

use super::action::{HELPERS, SHELLS};
use super::script::{self, base_name, program};

/// The exit code of a container that SIGKILL has ended.
const KILLED: u8 = 137;
/// Like the `HELPERS`, these need no memory to speak of.
const SMALL_PROGRAMS: &str = "cd export set umask mkdir rm sleep . source";

pub fn warnings(spec: &JobSpec) -> impl Iterator<Item = Warning> {
    spec.container.iter().flat_map(|it| [stale_image(it), not_expanded(spec, it), kill_accepted(spec), kill_ignored(spec, it)]).flatten()
}

/// With a memory limit, this exit code always fails.
fn kill_accepted(spec: &JobSpec) -> Option<Warning> {
    let lists = [("success_exit_codes", &spec.success_exit_codes), ("idle_exit_codes", &spec.idle_exit_codes)];
    let (field, _) = lists.into_iter().find(|(_, codes)| spec.memory_max_bytes.is_none() && codes.contains(&KILLED))?;
    let text = format!("A container that is killed exits with {KILLED}, so its run can succeed without its work.");
    Some(Code::KillHidden.warn(text, format!("Remove {KILLED} from `{field}`.")).at(field))
}

/// A script in a shell of the job's choice, which goes on after a failure. Only a plain `command` checks its control group.
fn kill_ignored(spec: &JobSpec, container: &Container) -> Option<Warning> {
    spec.memory_max_bytes?;
    let (field, words) = match &spec.command {
        Some(command) => ("shell", Vec::from_iter(spec.shell.as_ref()?.split_whitespace().chain([&**command]))),
        None => ("memory_max_bytes", spec.exec.iter().flatten().chain(&container.args).map(|word| &**word).collect()),
    };
    let [shell, options @ .., text] = &words[..] else { return None };
    let stops = |option: &str| option == "errexit" || option.starts_with('-') && !option.starts_with("--") && option.contains('e');
    let checks_itself = ["&&", "||", "$?", "if "].iter().any(|sign| text.contains(sign));
    if !SHELLS.contains(&base_name(shell)) || options.iter().any(|option| stops(option)) || checks_itself {
        return None;
    }
    let script = script::pipelines(text);
    let earlier = script.split_last()?.1.iter().flatten().filter_map(|command| program(command));
    let mut unchecked = earlier.take_while(|(name, options)| *name != "set" || !options.iter().any(|option| stops(option)));
    unchecked.find(|(name, _)| !HELPERS.split(' ').chain(SMALL_PROGRAMS.split(' ')).any(|small| small == *name))?;
    let text = "The script goes on after a command that is killed for its memory. If the back end misses that, the run succeeds.";
    Some(Code::KillHidden.warn(text, "Begin the script with `set -e`.").at(field))
}

fn stale_image(container: &Container) -> Option<Warning> {
    let image = Image::parse(&container.image).ok()?;
    let is_stale = container.pull == Pull::Missing && image.version() == "latest" && !image.is_local();
    let text = "Each machine pulls the tag `latest` only once, so runs don't get a newer image.";
    is_stale.then(|| Code::StaleImage.warn(text, "Name a version, or set `container.pull` to `always`.").at("container.image"))
}

/// Kubernetes replaces `$(NAME)` in arguments, and Compose replaces `$NAME`. So their users expect it here.
fn not_expanded(spec: &JobSpec, container: &Container) -> Option<Warning> {
    let of_exec = spec.exec.iter().flatten().map(|word| ("exec", word));
    let mut may_be_script = false;
    for (field, word) in of_exec.chain(container.args.iter().map(|word| ("container.args", word))) {
        let found = word.split('$').skip(1).find_map(|rest| {
            let name = rest.trim_start_matches(['(', '{']).split(|c: char| !c.is_ascii_alphanumeric() && c != '_').next()?;
            let is_set = name.starts_with("CHRONO_FLOW_") || spec.env.contains_key(name) || spec.parameters.contains_key(name);
            // A shell replaces the other forms, but takes this one for a command.
            (is_set && (!may_be_script || rest.starts_with(&format!("({name})")))).then_some(name)
        });
        if let Some(name) = found {
            let text = format!("`{field}` names the variable `{name}`, but the program gets its arguments as they are typed.");
            return Some(Code::NotExpanded.warn(text, format!("Write the whole call in `command`, with `\"${name}\"`.")).at(field));
        }
        may_be_script |= word.starts_with('-') && !word.starts_with("--") && word.contains('c');
    }
    None
}
