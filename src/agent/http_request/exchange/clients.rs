//! The things that the requests of one process share, because making them takes time.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use chrono_flow_model::HttpRequest;
use chrono_flow_model::proxy_variables::is_proxy_variable;
use chrono_flow_platform::net::{Client, Dialer, Proxies, Spelling};
use chrono_flow_platform::os::compat::{self, Old};
use chrono_flow_platform::tls::trust::TrustPaths;

use super::message::LOWER_CASE;
use crate::http_request::secrets::Variables;

const CONNECT_MAX: Duration = Duration::from_secs(30);
/// The idle connections to each server, with `http.reuse_connection`.
const IDLE_CONNECTIONS_MAX: usize = 100;
const CACHED_MAX: usize = 64;

#[derive(Default)]
pub struct Clients {
    by_route: Cache<Route, Arc<Client>>,
    spellings: Cache<Vec<String>, Spelling>,
}

/// The way of a job to servers. Jobs share connections only if all of this is equal.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Route {
    pub(super) proxies: Proxies,
    trust: TrustPaths,
    idle_max: usize,
}

impl Route {
    pub(super) fn of(job: &HttpRequest, variables: Variables) -> Route {
        let proxies = Proxies::of(variables.0.iter().filter(|(name, _)| is_proxy_variable(name)).cloned());
        Route {
            proxies: if variables.get(compat::VARIABLE).is_some_and(|text| Old::Proxy.is_in(text)) {
                proxies.for_any_scheme()
            } else {
                proxies
            },
            trust: TrustPaths::of(|name| variables.get(name).map(Into::into)),
            idle_max: if job.reuse_connection { IDLE_CONNECTIONS_MAX } else { 0 },
        }
    }
}

impl Clients {
    pub(super) fn client(&self, route: &Route) -> Arc<Client> {
        self.by_route.get(route).unwrap_or_else(|| {
            let Route { proxies, trust, idle_max } = route.clone();
            let dialer = Dialer::new(CONNECT_MAX).advising("name its file in `SSL_CERT_FILE`, in `env` of the job");
            self.by_route.put(route.clone(), Arc::new(Client::for_jobs(dialer.with_proxies(proxies).trusting(trust), idle_max)))
        })
    }

    pub(super) async fn spelling(&self, job: &HttpRequest) -> Spelling {
        let own: Vec<String> = job.headers.keys().chain(job.secret_headers()).cloned().collect();
        if let Some(spelling) = self.spellings.get(&own) {
            return spelling;
        }
        let all: Vec<String> = own.iter().cloned().chain(LOWER_CASE.map(String::from)).collect();
        // The box keeps this rare step out of the memory of each request.
        self.spellings.put(own, Box::pin(Spelling::of(&all)).await.unwrap_or_default())
    }
}

/// A map that begins anew when it is full.
struct Cache<K, V>(Mutex<HashMap<K, V>>);

impl<K, V> Default for Cache<K, V> {
    fn default() -> Self {
        Cache(Mutex::default())
    }
}

impl<K: Eq + Hash, V: Clone> Cache<K, V> {
    fn get(&self, key: &K) -> Option<V> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).get(key).cloned()
    }

    fn put(&self, key: K, value: V) -> V {
        let mut map = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if map.len() >= CACHED_MAX {
            map.clear();
        }
        map.insert(key, value.clone());
        value
    }
}
