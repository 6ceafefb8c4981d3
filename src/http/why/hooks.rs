//! Adds the calls to the hooks of a job. A refused or filtered call leaves no run, so nothing else in the record shows it.

use chrono_flow_api::views::runs::Explanation;
use chrono_flow_model::hooks::HookInfo;

pub fn explain_hooks(explanation: &mut Explanation, hooks: &[HookInfo]) {
    if explanation.run.is_none() && hooks.iter().flat_map(|hook| &hook.calls).any(|calls| calls.last_reason.is_some()) {
        explanation.answer += " Its hooks have refused or filtered some calls.";
    }
    for hook in hooks {
        let name = &hook.name;
        explanation.evidence.push(format!("Calls to the hook `{name}` since the server started: {}.", hook.calls_in_words()));
        for calls in &hook.calls {
            let Some(reason) = &calls.last_reason else { continue };
            explanation.evidence.push(format!("At {}, a call to `{name}` was {}: {reason}.", calls.last_at, calls.result));
        }
        explanation.advice.extend(hook.problem.iter().map(|problem| format!("The hook `{name}` refuses calls: {problem}.")));
    }
}
