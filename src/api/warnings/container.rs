//! The likely mistakes in `container`.

use chrono_flow_model::containers::Image;
use chrono_flow_model::{Code, Container, JobSpec, Pull, Warning};

pub fn warnings(spec: &JobSpec) -> impl Iterator<Item = Warning> {
    spec.container.iter().flat_map(|container| [stale_image(container), not_expanded(spec, container)]).flatten()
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
