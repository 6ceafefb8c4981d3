//! Adds the calls to the hooks of a job. A refused or filtered call leaves no run, so nothing else in the record shows it.

use chrono_flow_api::views::runs::Explanation;
use chrono_flow_model::hooks::HookInfo;

pub fn explain_hooks(explanation: &mut Explanation, hooks: &[HookInfo]) {
    for hook in hooks {
        let name = &hook.name;
        let calls = format!("Calls to the hook `{name}` since the server started: {}.", hook.calls_in_words());
        match explanation.run {
            None if hooks.len() == 1 => explanation.answer += &format!(" {calls}"),
            _ => explanation.evidence.push(calls),
        }
        for calls in &hook.calls {
            let Some(reason) = &calls.last_reason else { continue };
            explanation.evidence.push(format!("At {}, a call to `{name}` was {}: {reason}.", calls.last_at, calls.result));
        }
        explanation.advice.extend(hook.problem.iter().map(|problem| format!("The hook `{name}` can start nothing now: {problem}.")));
    }
}
