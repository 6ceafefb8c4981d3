//! Jobs in containers and Pods, on a real Docker Engine, Podman service and Kubernetes.
//!
//! `sandbox` starts a back end. `conformance` runs the scenarios of `suite` on each, with the `witness`.

mod conformance;
mod cronjobs;
mod helm;
mod sandbox;
mod suite;
mod witness;
