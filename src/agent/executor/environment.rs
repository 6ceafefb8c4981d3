//! The environment of a command: a clean base that is the same for all commands, variables that identify the run, and the variables of the
//! job, which override the others. Nothing comes from the worker's own environment.

use std::collections::BTreeMap;

use crate::http_request;
use crate::runs::Launch;
use crate::users::User;
use chrono_flow_model::flows::member::{DATE_VARIABLE, TIME_ZONE_VARIABLE};
use chrono_flow_model::schedule::LocalClock;
use chrono_flow_model::{EnvValue, JobSpec, WhenClosed, WorkerId};
use chrono_flow_platform::os::compat::{self, Old};

const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The variables that are the same for all commands of a worker.
pub struct Base {
    settings: Vec<(String, String)>,
}

impl Base {
    /// The base for commands that run as the user of this process.
    pub fn of_this_user(worker: &WorkerId) -> Base {
        let user = User::with_id(rustix::process::getuid().as_raw());
        let (name, home) = user.map_or_else(|| ("nobody".to_owned(), "/".to_owned()), |user| (user.name, user.home));
        let settings = [
            ("PATH", PATH.to_string()),
            ("HOME", home),
            ("USER", name.clone()),
            ("LOGNAME", name),
            ("SHELL", "/bin/sh".to_string()),
            ("LANG", "C.UTF-8".to_string()),
            ("CHRONO_FLOW_WORKER", worker.to_string()),
        ];
        Base { settings: settings.map(|(name, value)| (name.to_string(), value)).to_vec() }
    }

    /// The image has the path, the home and the language.
    pub fn of_containers(worker: &WorkerId) -> Base {
        Base { settings: vec![("CHRONO_FLOW_WORKER".to_owned(), worker.to_string())] }
    }

    /// The environment for a run. The executor adds the path for its values.
    pub fn of_run(&self, launch: &Launch) -> Vec<(String, EnvValue)> {
        let run = [
            ("CHRONO_FLOW_JOB_ID", launch.origin.job.to_string()),
            ("CHRONO_FLOW_JOB_NAME", launch.origin.job_name.clone()),
            ("CHRONO_FLOW_RUN_ID", launch.run.to_string()),
            ("CHRONO_FLOW_SCHEDULED_AT", launch.origin.scheduled_at.to_string()),
            ("CHRONO_FLOW_ATTEMPT", launch.origin.attempt.to_string()),
            ("CHRONO_FLOW_TRIGGER", launch.origin.trigger.name().to_owned()),
            ("TRACEPARENT", trace_parent(launch)),
        ];
        let JobSpec { env, parameters, .. } = &*launch.spec;
        // Parameters of the run override variables of the job, which override the base. Nobody who starts a run can replace a secret.
        let parameters = parameters.iter().filter(|(name, _)| !env.get(*name).is_some_and(EnvValue::is_secret));
        let parameters = parameters.filter_map(|(name, value)| Some((name, EnvValue::from(value.clone()?))));
        let own: BTreeMap<&String, EnvValue> = env.iter().map(|(name, value)| (name, value.clone())).chain(parameters).collect();
        let base = self.settings.iter().cloned().chain(run.into_iter().chain(day(launch)).map(|(name, value)| (name.to_string(), value)));
        let base = base.filter(|(name, _)| !own.contains_key(name)).map(|(name, value)| (name, value.into()));
        let mut all: Vec<(String, EnvValue)> = base.collect();
        all.extend(own.into_iter().map(|(name, value)| (name.clone(), value)));
        all.extend(http_request::variables(&launch.spec));
        if launch.spec.http.is_some() && Old::Proxy.is_on() {
            all.push((compat::VARIABLE.to_owned(), Old::Proxy.name().into()));
        }
        all
    }
}

/// The parent of the command's own spans (W3C Trace Context). The trace id is the id of the flow, or else that of the run.
fn trace_parent(launch: &Launch) -> String {
    let trace = launch.flow().and_then(|flow| flow.parse().ok()).unwrap_or(launch.run.0);
    format!("00-{}-{:016x}-01", trace.simple(), launch.run.command_span())
}

/// The day of a run by its own job. For a step or a moved run, the leader sends it as parameters, and a guess would be wrong.
fn day(launch: &Launch) -> impl Iterator<Item = (&'static str, String)> {
    let clock = (launch.spec.after.is_empty() && launch.spec.when_closed == WhenClosed::Skip).then(|| LocalClock::of(&launch.spec));
    clock.into_iter().flat_map(|clock| {
        [(DATE_VARIABLE, clock.date(launch.origin.scheduled_at).to_string()), (TIME_ZONE_VARIABLE, clock.zone_name().to_owned())]
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::origin_in_tests;
    use chrono_flow_model::RunId;

    fn launch_of(spec: JobSpec) -> Launch {
        let origin = Arc::new(origin_in_tests(&spec.name));
        Launch { run: RunId(uuid::Uuid::from_u128(1)), origin, spec: Arc::new(spec), ends_with_lease: false, secrets: Default::default() }
    }

    #[test]
    fn a_parameter_never_replaces_a_secret() {
        let mut spec = JobSpec::new("a", "@daily", "env");
        spec.env = [("PW".into(), EnvValue::Secret("db".into()))].into();
        spec.parameters = [("PW".into(), Some("chosen".into()))].into();
        let all = Base::of_this_user(&WorkerId("w".into())).of_run(&launch_of(spec));
        assert_eq!(all.iter().filter(|(name, _)| name == "PW").map(|(_, value)| value.is_secret()).collect::<Vec<_>>(), [true]);
    }

    #[test]
    fn a_command_gets_base_and_run_variables_and_the_job_settings_override_them() {
        let mut spec = JobSpec::new("Date Printer", "@daily", "env");
        spec.env = [("LANG", "de_DE.UTF-8"), ("TOKEN", "secret"), ("DAY", "today")].map(|(name, value)| (name.into(), value.into())).into();
        spec.parameters = [("DAY".into(), Some("2026-01-31".into())), ("UNSET".into(), None)].into();
        let all = Base::of_this_user(&WorkerId("w".into())).of_run(&launch_of(spec));
        let text = |value: &EnvValue| if let EnvValue::Text(text) = value { text.clone() } else { panic!("a secret") };
        let get = |name: &str| all.iter().filter(|(each, _)| each == name).map(|(_, value)| text(value)).collect::<Vec<_>>();
        assert_eq!(get("LANG"), ["de_DE.UTF-8"]);
        assert_eq!(get("TOKEN"), ["secret"]);
        assert_eq!(get("PATH"), [PATH]);
        assert_eq!(get("CHRONO_FLOW_SCHEDULED_AT"), ["2026-09-21T14:13:20.25Z"]);
        assert_eq!(get("CHRONO_FLOW_JOB_NAME"), ["Date Printer"]);
        assert_eq!((get("CHRONO_FLOW_ATTEMPT"), get("CHRONO_FLOW_JOB_ID")), (vec!["2".to_owned()], vec!["7".to_owned()]));
        assert_eq!(get("DAY"), ["2026-01-31"]);
        assert_eq!(get("TRACEPARENT"), ["00-00000000000000000000000000000001-0000000000000001-01"]);
        assert_eq!(all.len(), 7 + 9 + 2);
    }

    #[test]
    fn the_date_is_that_of_the_zone_of_the_job_unless_the_leader_sends_it() {
        let day_of = |spec: JobSpec| {
            let origin = Arc::new(origin_in_tests("a"));
            let launch = Launch {
                run: RunId(uuid::Uuid::from_u128(1)),
                origin,
                spec: Arc::new(spec),
                ends_with_lease: false,
                secrets: Default::default(),
            };
            let all = Base::of_this_user(&WorkerId("w".into())).of_run(&launch).into_iter();
            Vec::from_iter(all.filter(|(name, _)| ["CHRONO_FLOW_DATE", "CHRONO_FLOW_TIME_ZONE"].contains(&&**name)).map(|(_, value)| value))
        };
        let utc = JobSpec::new("a", "@daily", "env");
        assert_eq!(day_of(utc.clone()), ["2026-09-21".into(), "UTC".into()]);
        assert_eq!(
            day_of(JobSpec { time_zone: "Pacific/Auckland".into(), ..utc.clone() }),
            ["2026-09-22".into(), "Pacific/Auckland".into()]
        );

        let step = JobSpec { after: serde_json::from_str(r#"[{"job": "root"}]"#).unwrap(), ..utc.clone() };
        assert_eq!(day_of(step), [], "only the leader knows the zone of its root");
        let sent =
            [(DATE_VARIABLE, "2026-09-19"), (TIME_ZONE_VARIABLE, "Asia/Tokyo")].map(|(name, value)| (name.into(), Some(value.into())));
        assert_eq!(day_of(JobSpec { parameters: sent.into(), ..utc }), ["2026-09-19".into(), "Asia/Tokyo".into()]);
    }
}
