//! The configuration of a node. Invalid values are refused with one sentence, before the node
//! touches anything.

use crate::support::commands::run;
use crate::support::load::{CLIENTS, Load};
use crate::support::nodes::{Cluster, SECRET, hansom};
use crate::support::tokens::{Issuer, authorization};
use serde_json::json;
use std::fs::Permissions;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};
use testkit::{SQUARE, eventually, free_address};

/// Returns a JWK set. The secret of each key is its name, repeated.
fn key_set(names: &[&str]) -> String {
    let key = |name: &&str| json!({ "kty": "oct", "kid": name, "k": name.repeat(43) });
    json!({ "keys": names.iter().map(key).collect::<Vec<_>>() }).to_string()
}

fn node(arguments: &str) -> Command {
    let mut command = hansom();
    command.arg("node").args(arguments.split_whitespace());
    command
}

#[tokio::test]
async fn nonsense_is_refused_with_status_2_and_a_sentence_before_a_port_is_bound() {
    // The port is taken. A node that tried to bind it would fail with another status.
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let http = taken.local_addr().unwrap();
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("data");
    // arguments -> a word of the error
    let table = [
        ("", "--seeds"),
        ("--single --seeds 127.0.0.1:1", "--seeds"),
        ("--seeds nowhere", "nowhere"),
        ("--seeds ,", "--seeds"),
        ("--seeds 127.0.0.1:0", "127.0.0.1:0"),
        ("--seeds localhost:1,localhost:1", "twice"),
        ("--seeds 10.0.0.1:7101", "HANSOM_CLUSTER_KEY"),
        ("--single --peer 7101", "--peer"),
        ("--single --cluster-key short", "--cluster-key"),
        ("--single --peer 0.0.0.0:7101 --cluster-key 0123456789abcdef", "--peer-advertised"),
        ("--single --partitions 0", "--partitions"),
        ("--single --partitions 70000", "70000"),
        ("--single --split-cells 8928308280fffff", "--split-cells"),
        ("--single --set policy.offer_ttl_ms=0", "offer_ttl_ms"),
        ("--single --set policy.offer_ttl_ms=500", "offer_shown_ms"),
        ("--single --set policy.search_drivers=0", "search_drivers"),
        ("--single --set policy.app_versions_min=[50]", "expected a string"),
        ("--single --set policy.speed_cms=-1", "policy.speed_cms"),
        ("--single --set sinks=[{name=\"bus\"}]", "sinks[0]: missing field `kind`"),
        ("--single --set archive.address=db.example.com", "archive: address must begin"),
        ("--config /nowhere.toml", "cannot read /nowhere.toml"),
        ("--config /nowhere.toml", "hansom init"),
        ("--single --in-flight-max 0", "--in-flight-max"),
        ("--single --log =,=", "--log"),
        ("--single --web-origins *", "--web-origins"),
        ("--single --web-origins https://a.b,https://*.b", "https://*.b"),
        ("--single --no-such-flag", "--no-such-flag"),
    ];
    for (arguments, word) in table {
        let mut command = node(arguments);
        command.args(["--http", &http.to_string()]).arg("--data-dir").arg(&data);
        let (status, out, stderr) = run(command).await;
        assert_eq!(status, 2, "`{arguments}` printed: {stderr}");
        assert!(stderr.contains(word), "`{arguments}` does not name {word}: {stderr}");
        assert!(out.is_empty() && !stderr.contains("panicked"), "`{arguments}`: {out} {stderr}");
        assert!(!data.exists(), "`{arguments}` has made its data directory");
    }
}

#[tokio::test]
async fn the_printed_configuration_hides_the_cluster_key() {
    let mut by_environment = node("--single --set policy.offer_ttl_ms=12345 --print-config");
    by_environment.env("HANSOM_CLUSTER_KEY", SECRET).env("HANSOM_ZONE", "rack");
    let mut by_flag = node("--single --set policy.offer_ttl_ms=12345 --zone rack --print-config");
    by_flag.args(["--cluster-key", SECRET]);
    for command in [by_environment, by_flag] {
        let (status, out, stderr) = run(command).await;
        assert_eq!(status, 0, "{stderr}");
        assert!(
            out.contains("# cluster_key = (hidden)") && out.contains("offer_ttl_ms = 12345"),
            "{out}"
        );
        assert!(out.contains(r#"zone = "rack""#), "{out}");
        assert!(!out.contains(SECRET) && !stderr.contains(SECRET), "{out} {stderr}");
    }
    let mut help = node("--help");
    help.env("HANSOM_CLUSTER_KEY", SECRET);
    let (status, out, _) = run(help).await;
    assert!(status == 0 && !out.contains(SECRET), "{out}");
}

#[tokio::test]
async fn variables_take_what_operators_write() {
    let single = "--print-config";
    let listed = "--seeds 127.0.0.1:7101 --print-config";
    for (value, arguments, status) in [
        ("1", single, 0),
        ("yes", single, 0),
        ("On", single, 0),
        ("maybe", single, 2),
        // Off conflicts with nothing, but is not enough to start.
        ("0", listed, 0),
        ("false", listed, 0),
        ("", listed, 0),
        ("no", single, 2),
    ] {
        let mut command = node(arguments);
        // An empty variable counts as not set.
        command.env("HANSOM_SINGLE", value).env("HANSOM_PEER", "").env("HANSOM_PARTITIONS", "");
        let (ended, _, stderr) = run(command).await;
        assert_eq!(ended, status, "HANSOM_SINGLE={value:?} {arguments}: {stderr}");
    }
    for (name, value, shown) in [
        ("HANSOM_ADAPTIVE_CELLS", "false", "\nadaptive_cells = \"false\""),
        ("HANSOM_ADAPTIVE_CELLS", "0", "\nadaptive_cells = 0"),
        ("HANSOM_ADAPTIVE_CELLS", "True", "\nadaptive_cells = \"True\""),
        ("HANSOM_LOG_FORMAT", "JSON", "\nlog_format = \"JSON\""),
    ] {
        let mut command = node("--single --print-config");
        command.env(name, value);
        let (status, out, stderr) = run(command).await;
        assert!(status == 0 && out.contains(shown), "{name}={value}: {out}{stderr}");
    }
}

#[tokio::test]
async fn the_check_of_a_configuration_reads_the_road_file() {
    let (status, _, stderr) = run(node("--single --roads /nowhere.roads --print-config")).await;
    assert!(status != 0 && stderr.contains("/nowhere.roads"), "{stderr}");
}

#[tokio::test]
async fn secrets_are_read_from_files() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("key");
    std::fs::write(&file, key_set(&[SECRET])).unwrap();
    let open = "--seeds 10.0.0.1:7101 --print-config";
    let with_file = |path: &std::path::Path| {
        let mut command = node(open);
        command.arg("--cluster-keys").arg(path);
        command
    };
    let (status, out, stderr) = run(with_file(&file)).await;
    assert!(status == 0 && !out.contains(SECRET), "{out} {stderr}");
    let (status, _, stderr) = run(with_file(directory.path())).await;
    assert!(status == 2 && stderr.contains("--cluster-keys"), "{stderr}");
}

#[tokio::test]
async fn a_node_warns_of_a_cluster_key_that_other_users_can_read() {
    // The port is taken, so the node ends by itself.
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let directory = tempfile::tempdir().unwrap();
    let key = directory.path().join("key");
    std::fs::write(&key, key_set(&[SECRET])).unwrap();
    for (mode, warns) in [(0o644, true), (0o600, false)] {
        std::fs::set_permissions(&key, Permissions::from_mode(mode)).unwrap();
        let mut command = node("--single --peer 127.0.0.1:0 --cluster-keys");
        command.arg(&key).args(["--http", &taken.local_addr().unwrap().to_string()]);
        command.arg("--data-dir").arg(directory.path().join("data"));
        let (_, _, stderr) = run(command).await;
        assert_eq!(stderr.contains(&format!("chmod go-rwx {}", key.display())), warns, "{stderr}");
    }
}

#[tokio::test]
async fn a_data_directory_that_does_not_fit_the_flags_is_refused_with_status_2() {
    let mut cluster = Cluster::start(1, &[]).await;
    let data = cluster.data(1);
    let start = |arguments: &str| {
        let mut command = node(arguments);
        command.env("HANSOM_CLUSTER_KEY", SECRET).arg("--data-dir").arg(&data);
        command.args(["--http", &free_address().to_string()]);
        command
    };
    let peer = free_address();
    let same = format!("--single --peer {peer}");
    let (status, _, stderr) = run(start(&same)).await;
    assert_eq!(status, 1, "two processes on one directory: {stderr}");
    assert!(stderr.contains("data directory"), "{stderr}");

    cluster.kill(1);
    for (flags, words) in
        [("--cluster elsewhere", "\"hansom\""), ("--partitions 128", "--partitions 8")]
    {
        let (status, _, stderr) = run(start(&format!("{same} {flags} --log-format json"))).await;
        assert_eq!(status, 2, "{flags}: {stderr}");
        let lines = stderr.lines().map(|line| serde_json::from_str(line).expect(&stderr));
        let lines: Vec<serde_json::Value> = lines.collect();
        let last = lines.last().unwrap()["fields"]["message"].as_str().unwrap();
        assert!(last.contains(words), "{flags}: {stderr}");
    }
    // The directory still works for its own node.
    cluster.restart(1).await;
}

#[tokio::test]
async fn a_port_that_is_taken_is_refused_with_status_1() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap();
    let directory = tempfile::tempdir().unwrap();
    let free = free_address();
    for (http, peer) in [(address, free), (free, address)] {
        let mut command = node("--single");
        command.args(["--http", &http.to_string(), "--peer", &peer.to_string()]);
        command.arg("--data-dir").arg(directory.path().join("data"));
        let (status, _, stderr) = run(command).await;
        assert_eq!(status, 1, "{stderr}");
        assert!(stderr.contains(&format!("cannot listen on {address}")), "{stderr}");
    }
}

#[tokio::test]
async fn the_help_fits_on_two_screens() {
    let mut help = node("--help");
    help.env("COLUMNS", "100");
    let (_, out, _) = run(help).await;
    assert!(out.lines().count() <= 80 && out.contains("--config"), "{out}");
}

#[tokio::test]
async fn a_flag_wins_over_a_variable_and_that_over_the_file() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let text = "single = true\nzone = 'file'\ncluster = 'file'\nregion = 3\nhuge_pages = true";
    std::fs::write(&file, text).unwrap();
    let mut command = node("--print-config --zone flag");
    command.env("HANSOM_CONFIG", file.path()).env("HANSOM_HUGE_PAGES", "off");
    command.env("HANSOM_ZONE", "variable").env("HANSOM_CLUSTER", "variable");
    let (status, out, stderr) = run(command).await;
    assert_eq!(status, 0, "{stderr}");
    for line in [r#"zone = "flag""#, r#"cluster = "variable""#, "region = 3", "huge_pages = false"]
    {
        assert!(out.lines().any(|it| it == line), "no `{line}` in\n{out}");
    }
}

#[tokio::test]
async fn an_unknown_key_is_refused_with_its_line_and_the_nearest_name() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let data = tempfile::tempdir().unwrap();
    for (text, says) in [
        (
            "data-dir = 'x'",
            "line 3: data-dir: there is no such setting; the nearest name is `data_dir`",
        ),
        (
            "[channels.sms]\nauth_tokn = 's3cret'",
            "line 4: channels.sms.auth_tokn: there is no such setting; the nearest name is `auth_token`",
        ),
        (
            "[[payments]]\nname = 'a'\nclosed = 's3cret'",
            "line 5: payments[0].closed: expected a boolean",
        ),
        (
            "[[payments]]\napi_key = { file = '/nowhere' }",
            "line 4: payments[0].api_key: /nowhere: cannot read",
        ),
    ] {
        std::fs::write(&file, format!("single = true\nlog_format = 'json'\n{text}")).unwrap();
        let mut command = node("--config");
        command.arg(file.path()).arg("--data-dir").arg(data.path().join("new"));
        let (status, _, stderr) = run(command).await;
        assert!(status == 2 && stderr.contains(says) && !stderr.contains("s3cret"), "{stderr}");
        let is_json = |line| serde_json::from_str::<serde_json::Value>(line).is_ok();
        assert!(stderr.lines().all(is_json), "{stderr}");
        assert!(!data.path().join("new").exists());
    }
}

#[tokio::test]
async fn init_if_missing_keeps_all_keys_and_refuses_to_replace_a_lost_one() {
    let home = tempfile::tempdir().unwrap();
    let init = async || {
        let mut command = hansom();
        command.args(["init", "--if-missing"]).arg(home.path());
        run(command).await
    };
    let keys = home.path().join("storage-keys.json");
    assert_eq!(init().await.0, 0);
    let first = std::fs::read(&keys).unwrap();
    assert_eq!(init().await.0, 0);
    assert_eq!(std::fs::read(&keys).unwrap(), first);
    std::fs::remove_file(&keys).unwrap();
    let (status, _, stderr) = init().await;
    assert!(status == 1 && stderr.contains("storage-keys.json is missing"), "{stderr}");
    assert!(!keys.exists());
}

#[tokio::test]
async fn a_node_starts_with_the_files_of_init_and_nothing_replaces_them() {
    let directory = tempfile::tempdir().unwrap();
    let home = directory.path().join("etc");
    let init = async || {
        let mut command = hansom();
        command.arg("init").arg(&home);
        run(command).await
    };
    assert_eq!(init().await.0, 0);
    let files = || {
        let paths = std::fs::read_dir(&home).unwrap().map(|entry| entry.unwrap().path());
        let read = |path| {
            assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
            std::fs::read(path).unwrap()
        };
        paths.map(read).collect::<std::collections::BTreeSet<_>>()
    };
    let first = files();
    assert_eq!(first.len(), 6, "the file, four different sets of keys, and the key for pushes");
    let (status, _, stderr) = init().await;
    assert!(status == 1 && stderr.contains("exists already") && files() == first, "{stderr}");

    let http = free_address();
    let mut command = node(&format!("--http {http} --peer {} --config", free_address()));
    command.arg(home.join("hansom.toml")).stderr(Stdio::null());
    // The files turn on Web Push, but a machine without certificate authorities must serve too.
    let empty = tempfile::tempdir().unwrap();
    command.env("SSL_CERT_FILE", "/dev/null").env("SSL_CERT_DIR", empty.path());
    let _node = sim_processes::nodes::process::KillOnDrop(command.spawn().unwrap());
    let mut mint = hansom();
    mint.args(["token", "mint", "--role", "operator", "--keys"]).arg(home.join("token-keys.json"));
    let (_, token, _) = run(mint).await;
    let ring = async |token: &str| {
        let mut command = hansom();
        command.args(["ring", "--node", &http.to_string(), "--token", token]);
        run(command).await.1.contains("(ready)").then_some(())
    };
    eventually("the node is ready", async || ring(token.trim()).await).await;
    assert!(ring("").await.is_none() && home.join("data/log").exists());
}

#[tokio::test]
async fn a_reload_takes_all_changes_or_none() {
    let issuer = Issuer::new();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "").unwrap();
    let config = format!("--config={}", file.path().display());
    let keys = format!("--auth-keys={}", issuer.keys().display());
    let operator = authorization(&issuer.token("operator", None));
    let mut cluster = Cluster::start_for(1, &[&config, &keys], operator).await;
    issuer.new_key("second");
    let bearer = format!("Bearer {}", issuer.token("operator", None));
    let reload = async |sink: &str, failed: u64| {
        let sink = format!("[[sinks]]\nname = 'bus'\nkind = 'nats'\n{sink} = 'nats://127.0.0.1:1'");
        let text = format!("zone = 'new'\n[emergencies]\ndial.caller = '911'\n{sink}");
        std::fs::write(&file, text).unwrap();
        cluster.send_sighup(1);
        let has_ended =
            async || (cluster.metric(1, "hansom_reload_failed").await == failed).then_some(());
        eventually("the reload has ended", has_ended).await;
        let settings = cluster.request_sos(1, "GET /v1/sos/settings").send().await;
        let with_new_key = cluster.request(1, "GET /v1/cluster").header("authorization", &bearer);
        (settings.text("dial"), with_new_key.status().await)
    };
    assert_eq!(reload("adress", 1).await, ("112".to_owned(), 401));
    assert_eq!(reload("address", 0).await, ("911".to_owned(), 200));
    eventually("the sink that the start did not have is behind", async || {
        cluster.get(1, "/metrics").await.text.contains(r#"sink="bus""#).then_some(())
    })
    .await;
    // The log has an error on purpose.
    cluster.signal(1, rustix::process::Signal::TERM);
    let (_, log) = cluster.wait_for_exit(1).await;
    assert!(log.contains("line 7: sinks[0].adress") && log.contains("`address`"), "{log}");
    assert!(log.contains("only after a restart") && log.contains("zone"), "{log}");
}

#[tokio::test]
async fn the_cluster_key_rotates_under_load_and_the_old_one_is_refused_afterwards() {
    let directory = tempfile::tempdir().unwrap();
    let file = |node: u64| directory.path().join(format!("{node}.json"));
    let mut cluster = Cluster::unstarted(3, &[]).without_cluster_key();
    let seeds: Vec<String> = (1..=3).map(|node| cluster.peer(node).to_string()).collect();
    let seeds = format!("--seeds={}", seeds.join(","));
    let start = |cluster: &mut Cluster, node: u64| {
        std::fs::write(file(node), key_set(&["old"])).unwrap();
        cluster.set_own_flags(node, &[&seeds, &format!("--cluster-keys={}", file(node).display())]);
        cluster.spawn(node);
    };
    (1..=3).for_each(|node| start(&mut cluster, node));
    cluster.wait_until_converged().await;
    let ride = cluster.assigned_ride(2).await;
    cluster.step(&ride.driver, &ride.trip, &["arrive", "start"]).await;

    let load = Load::during(&mut cluster, async |cluster, load| {
        let steps: [&[&str]; 3] = [&["old", "new"], &["new", "old"], &["new"]];
        for (reloads, keys) in (1..).zip(steps) {
            for node in 1..=3 {
                load.wait_for_progress(CLIENTS).await;
                std::fs::write(file(node), key_set(keys)).unwrap();
                cluster.send_sighup(node);
                eventually("the node has reloaded", async || {
                    (cluster.read_log(node).matches("reloaded the").count() == reloads)
                        .then_some(())
                })
                .await;
            }
        }
        load.wait_for_progress(4 * CLIENTS).await;
    })
    .await;
    load.is_kept(&cluster).await;
    cluster.step(&ride.driver, &ride.trip, &["end"]).await;
    cluster.free_driver_at(3, "eve", SQUARE).await;
    for node in 1..=3 {
        let log = cluster.read_log(node);
        assert!(
            !log.contains("different cluster keys") && !log.contains("key was removed"),
            "{log}"
        );
    }

    let late = cluster.add(&[]);
    start(&mut cluster, late);
    eventually("the old key is refused", async || {
        let waits = cluster.request(late, "GET /readyz").try_send().await?;
        waits.text.contains("another cluster key").then_some(())
    })
    .await;
}
