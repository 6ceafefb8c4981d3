//! Parameters and `${NAME}` in a request that don't meet.

use chrono_flow_model::form::nearest;
use chrono_flow_model::jobs::request::template;
use chrono_flow_model::proxy_variables::is_proxy_variable;
use chrono_flow_model::{Code, JobSpec, Warning};

/// Like the proxy variables, these act on a request without being named in it.
const SETTINGS: [&str; 3] = ["SSL_CERT_FILE", "SSL_CERT_DIR", "TRACEPARENT"];

/// At most one, because the three mistakes cause each other.
pub fn warning(spec: &JobSpec) -> Option<Warning> {
    let request = spec.http.as_ref()?;
    let names = Vec::from_iter(template::names(request));
    if let Some((field, name)) = names.first().filter(|_| !request.expand) {
        let remedy = "Set `http.expand` to replace it with a parameter or a `CHRONO_FLOW_` variable.";
        return Some(Code::NotExpanded.warn(format!("`${{{name}}}` is sent as it is typed."), remedy).at(*field));
    }
    let declared = Vec::from_iter(spec.parameters.keys().map(String::as_str));
    if let Some((field, name)) = names.iter().find(|(_, name)| !declared.contains(name) && !name.starts_with("CHRONO_FLOW_")) {
        let text = format!("`${{{name}}}` is not a parameter of this job, so each run fails before it sends.");
        let remedy = match nearest(name, &declared) {
            Some(meant) => format!("Did you mean `${{{meant}}}`?"),
            None => "Declare it in `parameters`. Variables in `env` and secrets are not expanded.".to_owned(),
        };
        return Some(Code::UnknownName.warn(text, remedy).at(*field));
    }
    let is_used = |name: &str| names.iter().any(|(_, used)| *used == name) || is_proxy_variable(name) || SETTINGS.contains(&name);
    let name = declared.into_iter().find(|name| !is_used(name))?;
    let text = format!("The request does not use the parameter `{name}`, so the server never gets its value.");
    let remedy = format!("Write `${{{name}}}` in path, query, a header or the body, with `http.expand`.");
    Some(Code::ParameterUnused.warn(text, remedy).at(format!("parameters.{name}")))
}
