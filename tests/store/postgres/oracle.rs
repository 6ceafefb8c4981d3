//! Compares logins with those of psql: certificates of servers and clients, each `sslmode`, and `passfile`.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use chrono_flow_store::postgres::{PostgresConfig, PostgresStore};
use chrono_flow_store::{ClusterBinding, HistoryWriter};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio_postgres::Client;
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::rustls::server::Acceptor;

use super::until;
use crate::postgres_server::{PASSWORD, Postgres, USER, binaries};

/// All certificates of servers and clients share one key. `self`, `v1` and `v1-chain` follow "Creating Certificates" in PostgreSQL's
/// manual. `cloud` has the form of Cloud SQL: no alternative name, and project and instance in the subject.
const CERTIFICATES: &str = r#"
    openssl genrsa -traditional -out key 2048
    for name in ca other middle; do openssl ecparam -genkey -name prime256v1 -out $name.key; done
    for name in ca other; do openssl req -new -x509 -key $name.key -subj /CN=$name -out $name; done
    sign() { # file, subject, issuer, extensions, key, days
        echo "$4" > extensions
        openssl req -new -key ${5:-key} -subj "$2" |
            openssl x509 -req -text -CA $3 -CAkey ${3%-*}.key -days ${6:-2} ${4:+-extfile extensions} -out $1
    }
    openssl req -new -x509 -text -key key -subj /CN=localhost -out self
    openssl req -x509 -key key -subj /CN=localhost -CA ca -CAkey ca.key -out marked
    sign named /CN=unused ca subjectAltName=DNS:localhost
    sign misnamed /CN=localhost ca subjectAltName=DNS:db.example
    sign expired /CN=localhost ca subjectAltName=DNS:localhost key -1
    sign subject /CN=localhost ca basicConstraints=CA:FALSE
    sign cloud "/CN=project:instance/O=Google, Inc/C=US" ca basicConstraints=CA:FALSE
    sign v1 /CN=localhost ca
    sign middle /CN=middle ca basicConstraints=critical,CA:TRUE middle.key
    sign middle-leaf /CN=middle ca basicConstraints=CA:FALSE middle.key
    sign middle-expired /CN=middle ca basicConstraints=critical,CA:TRUE middle.key -1
    sign below /CN=localhost middle
    cat below middle > v1-chain; cat below middle-leaf > v1-below-leaf; cat below middle-expired > v1-below-expired
    sign client /CN=certified ca
    openssl pkey -in key -aes128 -passout pass:word -out encrypted
    cat ca self > trusted
"#;

const RULES: &str = "
    hostssl all certified 127.0.0.1/32 cert
    hostssl all secure 127.0.0.1/32 trust
    hostnossl all clear 127.0.0.1/32 trust
    host all anybody 127.0.0.1/32 trust
    host all chrono 127.0.0.1/32 scram-sha-256
    local all all trust
";

struct Bench {
    server: Postgres,
    admin: Client,
    folder: TempDir,
    logins: u32,
    /// That of our last login.
    fallback: Option<String>,
}

impl Bench {
    async fn start() -> Bench {
        let folder = tempfile::tempdir().unwrap();
        let made = Command::new("sh").args(["-ec", CERTIFICATES]).current_dir(&folder).output().unwrap();
        assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
        fs::set_permissions(&folder, fs::Permissions::from_mode(0o1777)).unwrap(); // The server puts its socket there.
        let sockets = format!("unix_socket_directories={}", folder.path().display());
        let mut server = Postgres::prepare(&["ssl_key_file=key", "ssl_ca_file=ca", &sockets]);
        for name in ["key", "ca"] {
            server.put_private(name, &fs::read_to_string(folder.path().join(name)).unwrap());
        }
        server.put_private("pg_hba.conf", RULES);
        server.start_again();
        let admin = server.client(&server.url()).await;
        for user in ["certified", "secure", "clear", "anybody"] {
            admin.batch_execute(&format!("CREATE USER {user} SUPERUSER")).await.unwrap();
        }
        Bench { server, admin, folder, logins: 0, fallback: None }
    }

    /// Lets the running server use this certificate.
    async fn show(&self, name: &str) {
        self.server.put_private(name, &fs::read_to_string(self.folder.path().join(name)).unwrap());
        self.server.set("ssl_cert_file", name);
        self.server.set("ssl", "on");
        let is_loaded = "SELECT current_setting('ssl_cert_file') = $1 AND current_setting('ssl')::bool";
        until("the server reloads", || async { self.admin.query_one(is_loaded, &[&name]).await.unwrap().get(0) }).await;
    }

    /// `~` stands for the folder with the certificates.
    fn url(&mut self, parameters: &str) -> String {
        self.logins += 1;
        let parameters = parameters.replace('~', self.folder.path().to_str().unwrap());
        let host = if parameters.contains("host=") { "" } else { "host=localhost hostaddr=127.0.0.1" };
        format!("{host} port={} user=anybody dbname=postgres application_name={} {parameters}", self.server.port(), self.logins)
    }

    /// Whether the login uses TLS, or why it fails.
    async fn ours(&mut self, parameters: &str, ca_file: Option<&str>) -> Result<bool, String> {
        let ca_file = ca_file.map(|name| self.folder.path().join(name));
        let store = PostgresStore::open(&PostgresConfig { ca_file, ..PostgresConfig::new(&self.url(parameters)) });
        let store = store.map_err(|error| error.to_string())?;
        store.cluster().await.map_err(|error| error.to_string())?;
        let is_secure = "SELECT bool_or(ssl) FROM pg_stat_ssl JOIN pg_stat_activity USING (pid) WHERE application_name = $1";
        let is_secure = self.admin.query_one(is_secure, &[&self.logins.to_string()]).await.unwrap().get(0);
        self.fallback = store.fallback();
        Ok(is_secure)
    }

    fn psql(&mut self, parameters: &str) -> Result<bool, String> {
        let mut psql = Command::new(binaries().join("psql"));
        psql.env_clear().env("HOME", self.folder.path()).env("PGGSSENCMODE", "disable").arg(self.url(parameters));
        let said = psql.args(["-XwAtc", "SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()"]).output().unwrap();
        if said.status.success() { Ok(said.stdout == b"t\n") } else { Err(String::from_utf8_lossy(&said.stderr).into()) }
    }

    /// Both must end as in `expected`: `T` with TLS, `p` in plain text, or `-` with an error.
    async fn compare(&mut self, case: &str, urls: &[&str], expected: &str) {
        assert_eq!(urls.len(), expected.len());
        for (parameters, expected) in urls.iter().zip(expected.chars()) {
            let (ours, psql) = (self.ours(parameters, None).await, self.psql(parameters));
            let signs = [&ours, &psql].map(|login| login.as_ref().map_or('-', |is_secure| if *is_secure { 'T' } else { 'p' }));
            assert_eq!(signs, [expected; 2], "{case}, {parameters}:\nours: {ours:?}\npsql: {psql:?}");
        }
    }

    async fn refuses(&mut self, parameters: &str, ca_file: Option<&str>, advice: &str) {
        let login = self.ours(parameters, ca_file).await;
        assert!(login.as_ref().is_err_and(|why| why.contains(advice)), "{parameters}: {login:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL and openssl"]
async fn certificates_of_servers_count_as_in_psql() {
    let mut bench = Bench::start().await;
    let modes = ["", "sslmode=disable", "sslmode=allow", "sslmode=require sslrootcert=~/trusted", "sslmode=prefer sslrootcert=~/other"];
    bench.compare("no TLS", &modes, "ppp-p").await;
    assert_eq!(bench.fallback, None, "a server without TLS is no fallback");
    bench.show("named").await;
    bench.compare("TLS", &modes, "TppTp").await;
    assert!(bench.fallback.as_ref().is_some_and(|why| why.contains("unknown authority")), "{:?}", bench.fallback);
    let checks =
        ["", "sslmode=verify-ca sslrootcert=~/trusted", "sslmode=verify-full sslrootcert=~/trusted", "sslmode=require sslrootcert=~/other"];
    for (certificate, expected) in [
        ("named", "TTT-"),
        ("self", "TTT-"),
        ("marked", "TTT-"),
        ("subject", "TTT-"),
        ("v1", "TTT-"),
        ("v1-chain", "TTT-"),
        ("v1-below-leaf", "T---"),
        ("v1-below-expired", "T---"),
        ("expired", "T---"),
        ("misnamed", "TT--"),
        ("cloud", "TT--"),
    ] {
        bench.show(certificate).await;
        bench.compare(certificate, &checks, expected).await;
    }
    // Here psql is less strict, or has no such setting.
    bench.refuses("sslmode=require", None, "add sslrootcert=FILE to the URL, or set --database-ca-file FILE").await;
    bench.refuses("sslrootcert=system", None, "unknown authority").await;
    bench.refuses("sslmode=require", Some("ca"), "but for: project:instance").await;
    bench.refuses("sslmode=prefer", Some("ca"), "sslmode=verify-ca").await;
    assert_eq!(bench.ours("sslmode=verify-ca", Some("ca")).await, Ok(true));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL and openssl"]
async fn clients_log_in_as_psql_does() {
    let mut bench = Bench::start().await;
    bench.show("named").await;
    let rules = ["user=clear", "user=secure sslmode=allow", "user=secure sslmode=disable", "user=clear sslmode=require sslrootcert=~/ca"];
    bench.compare("rules for one kind of connection", &rules, "pT--").await;
    bench.compare("a socket", &["host=~ sslmode=require"], "p").await;

    let certified = "user=certified sslmode=verify-full sslrootcert=~/ca";
    let [whole, unsent, other_key] = ["sslkey=~/key", "", "sslkey=~/other.key"]
        .map(|key| if key.is_empty() { certified.to_owned() } else { format!("{certified} sslcert=~/client {key}") });
    bench.compare("client certificates", &[&whole, &unsent, &other_key], "T--").await;
    bench.refuses(&unsent, None, "Add sslcert=FILE").await;
    bench.refuses(&format!("{whole} sslcertmode=disable"), None, "client certificate").await;
    bench.refuses(&other_key, None, "does not belong").await;
    bench.refuses(&format!("{whole} sslkey=~/encrypted"), None, "openssl pkey").await;

    let file = bench.folder.path().join("passwords");
    let password = PASSWORD.replace(':', r"\:");
    fs::write(&file, format!("# all\nlocalhost:1:*:*:wrong\nlocalhost:*:postgres:{USER}:{password}:rest\n*:*:*:*:wrong\n")).unwrap();
    fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).unwrap();
    let more = ["channel_binding=require", "channel_binding=require sslmode=disable", "password=wrong", "dbname=template1"];
    let urls = more.map(|more| format!("user={USER} passfile=~/passwords {more}"));
    bench.compare("passfile", &urls.each_ref().map(String::as_str), "T---").await;

    // A renewed certificate counts without a restart.
    let renewed = bench.folder.path().join("renewed");
    fs::copy(bench.folder.path().join("v1"), &renewed).unwrap();
    let store = PostgresStore::open(&PostgresConfig::new(&bench.url(&format!("{whole} sslcert=~/renewed")))).unwrap();
    assert!(store.check().await.is_err());
    fs::copy(bench.folder.path().join("client"), &renewed).unwrap();
    assert_eq!(store.check().await, Ok(()));
}

/// Only PostgreSQL 17 and later accept a direct handshake, and only with this protocol. The installed server may be
/// older, so this test reads the first message itself.
#[tokio::test]
async fn a_direct_handshake_names_the_protocol() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    for (sni, name) in [(1, Some("db.example")), (0, None)] {
        let url = format!("host=db.example hostaddr=127.0.0.1 port={port} user=u sslmode=require sslnegotiation=direct sslsni={sni}");
        let store = PostgresStore::open(&PostgresConfig::new(&url)).unwrap();
        let (login, ()) = tokio::join!(store.check(), async {
            let begun = LazyConfigAcceptor::new(Acceptor::default(), listener.accept().await.unwrap().0).await.unwrap();
            assert_eq!(begun.client_hello().alpn().unwrap().collect::<Vec<_>>(), [b"postgresql"]);
            assert_eq!(begun.client_hello().server_name(), name);
        });
        assert!(login.as_ref().is_err_and(|error| error.to_string().contains("needs PostgreSQL 17")), "{login:?}");
    }
}
