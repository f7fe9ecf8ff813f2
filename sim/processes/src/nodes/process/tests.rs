//! Starts, kills and replaces scripts that stand in for nodes.

use super::*;
use std::path::Path;

fn plan(program: &Path, directory: &Path) -> ClusterSpec {
    ClusterSpec {
        program: program.into(),
        nodes: 2,
        directory: directory.into(),
        flags: vec!["--zone".into(), "rack".into()],
        key: "secret".into(),
        edge: false,
    }
}

/// The path of a script that stands in for a node. It is a committed file, because the kernel
/// refuses to run a file that is open for writing. Another test could fork while this one writes
/// the script, and its child would keep the file open.
fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures").join(name)
}

fn read_until(path: &Path, times: usize) -> String {
    for _ in 0..500 {
        let text = std::fs::read_to_string(path).unwrap_or_default();
        if text.lines().count() >= times {
            return text;
        }
        std::thread::sleep(std::time::Duration::from_millis(10));
    }
    panic!("{} has fewer than {times} lines", path.display());
}

#[test]
fn all_nodes_get_one_seed_list_and_come_back_with_the_same_flags() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start(plan(&fixture("parrot.sh"), dir.path())).unwrap();
    let log = dir.path().join("n2.log");
    let first = read_until(&log, 1);
    let seeds = format!("node --seeds {} ", seed_list(&cluster.nodes));
    assert!(first.starts_with(&seeds), "{first}");
    assert!(first.contains("--zone rack"), "{first}");
    assert!(!first.contains("secret"), "{first}");
    cluster.kill(1);
    assert!(cluster.check_running().is_ok(), "a killed node did not end by itself");
    cluster.spawn(1).unwrap();
    let both = read_until(&log, 2);
    let lines: Vec<&str> = both.lines().collect();
    assert_eq!(lines[0], lines[1]);
    assert!(read_until(&dir.path().join("n1.log"), 1).starts_with(&seeds));
}

#[test]
fn a_replacement_node_has_a_new_identity() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start(plan(&fixture("parrot.sh"), dir.path())).unwrap();
    let addresses = cluster.addresses().clone();
    let before = [addresses.at(0), addresses.at(1)];
    std::fs::write(dir.path().join("n2/precious"), "entries").unwrap();
    cluster.replace(1).unwrap();
    let first = read_until(&dir.path().join("n3.log"), 1);
    let initial_node = cluster.nodes[0].place.peer;
    assert!(first.starts_with(&format!("node --seeds {initial_node},")), "{first}");
    assert!(!dir.path().join("n2").exists() && dir.path().join("n3").is_dir());
    assert_eq!(cluster.live_nodes(), ["n1", "n3"]);
    assert!(addresses.at(0) == before[0] && addresses.at(1) != before[1], "{addresses:?}");
    // After a restart it has the same flags.
    cluster.kill(1);
    assert_eq!(cluster.live_nodes(), ["n1"]);
    cluster.spawn(1).unwrap();
    let both = read_until(&dir.path().join("n3.log"), 2);
    assert_eq!(both.lines().next(), both.lines().nth(1));
}

#[test]
fn nothing_is_left_behind() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::start(plan(&fixture("parrot.sh"), dir.path())).unwrap();
    let processes: Vec<u32> =
        cluster.nodes.iter().map(|node| node.child.as_ref().unwrap().id()).collect();
    drop(cluster);
    for process in processes {
        let pid = rustix::process::Pid::from_raw(process.cast_signed()).unwrap();
        assert!(rustix::process::test_kill_process(pid).is_err(), "process {process} still runs");
    }
}

#[test]
fn a_node_that_ends_by_itself_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start(plan(&fixture("second-ends.sh"), dir.path())).unwrap();
    for _ in 0..500 {
        if let Err(error) = cluster.check_running() {
            assert!(error.to_string().starts_with("node n2 exited unexpectedly"), "{error}");
            return;
        }
        std::thread::sleep(std::time::Duration::from_millis(10));
    }
    panic!("the end of the node was not reported");
}
