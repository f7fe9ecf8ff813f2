//! The configuration of a node. Invalid values are refused with one sentence, before the node
//! touches anything.

use crate::nodes::{Cluster, SECRET, free_address, hansom};
use std::fs::Permissions;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};
use std::time::Duration;

/// Runs a command that must end by itself. Returns its exit status, output and error output.
pub(crate) async fn run(mut command: Command) -> (i32, String, String) {
    const POLL: Duration = Duration::from_millis(5);
    // Two minutes: some commands wait for a whole ride, or until replicas have moved.
    const POLLS: u32 = 24_000;
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    for _ in 0..POLLS {
        if child.try_wait().unwrap().is_some() {
            let output = child.wait_with_output().unwrap();
            let text = |bytes| String::from_utf8(bytes).unwrap();
            return (output.status.code().unwrap(), text(output.stdout), text(output.stderr));
        }
        tokio::time::sleep(POLL).await;
    }
    child.kill().unwrap();
    let output = child.wait_with_output().unwrap();
    panic!("{command:?} did not end by itself: {}", String::from_utf8_lossy(&output.stderr));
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
        ("--single --offer-ttl-ms 0", "--offer-ttl-ms"),
        ("--single --offer-ttl-ms 500", "--offer-shown-ms"),
        ("--single --search-drivers 0", "--search-drivers"),
        ("--single --attempt-cap-pct 50", "three numbers"),
        ("--single --speed-cms -1", "-1"),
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
    let mut by_environment = node("--single --offer-ttl-ms 12345 --print-config");
    by_environment.env("HANSOM_CLUSTER_KEY", SECRET).env("HANSOM_ZONE", "rack");
    let mut by_flag = node("--single --offer-ttl-ms 12345 --zone rack --print-config");
    by_flag.args(["--cluster-key", SECRET]);
    for command in [by_environment, by_flag] {
        let (status, out, stderr) = run(command).await;
        assert_eq!(status, 0, "{stderr}");
        assert!(
            out.contains("cluster-key = (hidden)") && out.contains("offer-ttl-ms = 12345"),
            "{out}"
        );
        assert!(out.contains("zone = rack"), "{out}");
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
        ("HANSOM_ADAPTIVE_CELLS", "false", "adaptive-cells = off"),
        ("HANSOM_ADAPTIVE_CELLS", "0", "adaptive-cells = off"),
        ("HANSOM_ADAPTIVE_CELLS", "True", "adaptive-cells = on"),
        ("HANSOM_LOG_FORMAT", "JSON", "log-format = json"),
    ] {
        let mut command = node("--single --print-config");
        command.env(name, value);
        let (status, out, stderr) = run(command).await;
        assert!(status == 0 && out.contains(shown), "{name}={value}: {out}{stderr}");
    }
}

#[tokio::test]
async fn secrets_are_read_from_files() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("key");
    std::fs::write(&file, format!("{SECRET}\n")).unwrap();
    let open = "--seeds 10.0.0.1:7101 --print-config";
    let with_file = |path: &std::path::Path| {
        let mut command = node(open);
        command.arg("--cluster-key-file").arg(path);
        command
    };
    let (status, out, stderr) = run(with_file(&file)).await;
    assert!(status == 0 && !out.contains(SECRET), "{out} {stderr}");
    let (status, _, stderr) = run(with_file(directory.path())).await;
    assert!(status == 2 && stderr.contains("--cluster-key-file"), "{stderr}");
}

#[tokio::test]
async fn a_node_warns_of_a_cluster_key_that_other_users_can_read() {
    // The port is taken, so the node ends by itself.
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let directory = tempfile::tempdir().unwrap();
    let key = directory.path().join("key");
    std::fs::write(&key, SECRET).unwrap();
    for (mode, warns) in [(0o644, true), (0o600, false)] {
        std::fs::set_permissions(&key, Permissions::from_mode(mode)).unwrap();
        let mut command = node("--single --peer 127.0.0.1:0 --cluster-key-file");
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
