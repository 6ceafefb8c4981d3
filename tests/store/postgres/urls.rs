//! Tests of URLs that need no server: their forms, refusals and warnings. Nothing here connects.

use chrono_flow_store::postgres::{PostgresConfig, PostgresStore};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use crate::random::{OnPanic, Random, seeds};

fn place(url: &str) -> Result<String, String> {
    PostgresStore::open(&PostgresConfig::new(url)).map(|store| store.place().to_owned()).map_err(|error| error.to_string())
}

/// Without the warning about the environment of the test.
fn warnings(url: &str) -> String {
    PostgresConfig::new(url).warnings().into_iter().filter(|warning| !warning.contains("variables of libpq")).collect()
}

#[test]
fn both_forms_name_hosts_ports_and_database() {
    for (url, expected) in [
        ("postgresql://u@a:1,[::1],b:3/d", "a:1,[::1]:5432,b:3/d"),
        ("postgres://u@a,b/d?port=7", "a:7,b:7/d"),
        ("postgres://u@a:1/d?port=7&dbname=e", "a:7/e"),
        ("postgres://u@:7/d?host=/run/pg", "/run/pg:7/d"),
        ("postgres://%2Frun%2Fpg/d", "/run/pg:5432/d"),
        ("postgres:///d?host=a,b&port=1,2", "a:1,b:2/d"),
        ("postgres://u@a/d?application_name=https://cron.example", "a:5432/d"),
        ("postgres://a?user=me@server", "a:5432/me@server"),
        ("postgres://u:12/pa?ss%zz@a/d", "a:5432/d"),
        ("postgres://u@/d?host=a&host=b&port=1&port=2", "a:1,b:2/d"),
        (r" host = a,b port=,2 dbname='it\'s a' user=u", "a:5432,b:2/it's a"),
        ("hostaddr=192.0.2.1 user=u dbname=", "192.0.2.1:5432/u"),
    ] {
        assert_eq!(place(url).as_deref(), Ok(expected), "{url}");
    }
}

/// The names are those that `PQconninfoParse` of libpq 18 returns.
#[test]
fn every_parameter_of_libpq_is_accepted_or_refused_by_its_name() {
    let accepted = "user=u password=p passfile=f channel_binding=require connect_timeout=0 dbname=d hostaddr=::1 port=1 \
        client_encoding=utf8 options=-cx=y application_name=a fallback_application_name=a keepalives=0 keepalives_idle=1 \
        keepalives_interval=1 keepalives_count=1 tcp_user_timeout=5000 sslmode=allow sslnegotiation=postgres sslcompression=0 \
        sslcertmode=disable sslsni=0 min_protocol_version=3.0 max_protocol_version=latest ssl_min_protocol_version=TLSv1.2 \
        ssl_max_protocol_version=TLSv1.3 gssencmode=disable krbsrvname=k gsslib=gssapi gssdelegation=0 replication=false \
        target_session_attrs=primary load_balance_hosts=random";
    assert_eq!(place(&format!("host=h {accepted}")).as_deref(), Ok("h:1/d"));
    let refused = "service=s sslpassword=p sslcrl=f sslcrldir=f requirepeer=u require_auth=md5 scram_client_key=k scram_server_key=k \
        oauth_issuer=i oauth_client_id=i oauth_client_secret=s oauth_scope=s sslkeylogfile=f gssencmode=require client_encoding=LATIN1 \
        replication=database sslcertmode=require min_protocol_version=3.2 ssl_min_protocol_version=TLSv1.3 \
        ssl_max_protocol_version=TLSv1.2 sslmode= sslmode=on port=0 port=1,2 connect_timeout=soon hostaddr=name host=@abstract \
        sslkey=alone sslcert=/missing passfile=no-user pgbouncer=true dbname=%00";
    for pair in refused.split(' ') {
        let why = place(&format!("postgres://h?{pair}")).unwrap_err();
        assert!(why.contains(&format!("`{}`", pair.split_once('=').unwrap().0)), "{pair}: {why}");
    }
}

#[test]
fn a_refusal_says_what_to_do() {
    for (url, advice) in [
        ("postgres://u@h/d?ssl_mode=require", "Did you mean `sslmode`?"),
        ("postgres://u@h/d?sslmode=verify-ca", "Add sslrootcert=FILE"),
        ("postgres://u@h/d?sslmode=require&sslrootcert=system", "needs sslmode=verify-full"),
        ("postgres://u@h/d?sslmode=require&sslrootcert=/missing", "Check `sslrootcert`"),
        ("postgres://u@h/d?sslmode", "without `=`"),
        ("postgres://u@[::1/d", "[ADDRESS]:PORT"),
        ("postgres:///d", "no host"),
        ("host=a,b hostaddr=::1", "one address for each host"),
        ("host=a dbname='open", "no closing quote"),
        ("host=a dbname=two words user=u", "single quotes"),
        ("jdbc:postgresql://h/d?user=u", "allowed: postgres://"),
    ] {
        assert!(place(url).is_err_and(|why| why.contains(advice)), "{url}: {:?}", place(url));
    }
}

#[test]
fn a_url_that_is_not_safe_or_differs_from_libpq_gives_a_warning() {
    for (url, warning) in [
        ("postgres://u@db/d", "may be unencrypted"),
        ("postgres://u@localhost,10.0.0.7/d?sslmode=allow", "may be unencrypted"),
        ("host=localhost hostaddr=10.0.0.7 sslmode=prefer", "may be unencrypted"),
        ("postgres://u@localhost/d?host=/run", "more than once"),
        ("postgres://u@localhost,/d", "host 2 in the database URL is empty"),
        ("host=/run tcp_user_timeout=10", "Write tcp_user_timeout=10000"),
        ("host=/run sslnegotiation=direct", "has no effect"),
        ("host=db sslmode=disable sslcert=file", "has no effect"),
        ("host=/run target_session_attrs=standby", "can't store runs"),
    ] {
        assert!(place(url).is_ok() && warnings(url).contains(warning), "{url}: {}", warnings(url));
    }
    for url in ["postgres://localhost", "postgres://127.9.9.9,[::1]", "host=/run", "host=db sslmode=disable", "postgres://db?ssl=true"] {
        assert_eq!(warnings(url), "", "{url}");
    }
}

fn text(random: &mut Random, pieces: &[&str]) -> String {
    (0..=random.below(4)).map(|_| random.pick(pieces)).collect()
}

/// tokio-postgres read the URLs of earlier releases.
#[test]
fn random_urls_mean_the_same_in_both_forms_and_to_tokio_postgres() {
    for seed in seeds(300) {
        let (mut random, _seed) = (Random(seed), OnPanic(seed));
        let [user, password, database] =
            [(); 3].map(|()| text(&mut random, &["a", "é", " ", "'", "\\", "@", ":", "?", "&", "=", "%", ","]));
        let hosts: Vec<(&str, u64)> =
            (0..=random.below(3)).map(|_| (random.pick(&["a", "b.c", "::1"]), 1 + random.below(65_535))).collect();
        let list = |item: &dyn Fn(&str, u64) -> String| hosts.iter().map(|(host, port)| item(host, *port)).collect::<Vec<_>>().join(",");
        let places = list(&|host, port| if host == "::1" { format!("[{host}]:{port}") } else { format!("{host}:{port}") });
        let (names, ports) = (list(&|host, _| host.into()), list(&|_, port| port.to_string()));
        let encoded = |text: &str| utf8_percent_encode(text, NON_ALPHANUMERIC).to_string();
        let quoted = |text: &str| format!("'{}'", text.replace('\\', r"\\").replace('\'', r"\'"));
        let uri = format!("postgres://{}:{}@{places}/{}", encoded(&user), encoded(&password), encoded(&database));
        let pairs =
            format!("user={} password = {}\thost={names} port={ports} dbname={}", quoted(&user), quoted(&password), quoted(&database));
        for url in [uri, pairs] {
            assert_eq!(place(&url), Ok(format!("{places}/{database}")), "{url}");
            let earlier: tokio_postgres::Config = url.parse().unwrap();
            assert_eq!((earlier.get_dbname(), earlier.get_ports().len()), (Some(&*database), hosts.len()), "{url}");
        }
    }
}

#[test]
fn a_password_with_unprotected_characters_is_never_shown() {
    for seed in seeds(1_000) {
        let (mut random, _seed) = (Random(seed), OnPanic(seed));
        let mut part = || text(&mut random, &["zq", "zq", "@", ":", "/", "?", "&", "=", "#", "%", " ", "'", "\\", ",", "[", "]", "é"]);
        let password = format!("{}zq{}", part(), part());
        let forms =
            ["postgres://u:{}@h/d", "postgres://u:{}@h", "postgres://h:1/d?password={}", "host=h password={}", "mysql://u:{}@h/d?a=b"];
        for form in forms {
            let url = form.replace("{}", &password);
            let shown = format!("{:?} {} {:?}", place(&url), warnings(&url), PostgresConfig::new(&url));
            assert!(!shown.contains("zq"), "{url}: {shown}");
        }
    }
    for url in ["host= password=zq", "postgres://h/d&password=zq", "postgres://u:zq/d", "host=h dbname=postgres://u:zq@h"] {
        assert!(place(url).is_err_and(|why| !why.contains("zq")), "{url}");
    }
}
