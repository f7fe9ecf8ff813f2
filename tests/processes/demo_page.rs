//! The page of `hansom demo` in a browser, while nodes are killed: cars move, riders wait, and the
//! cells and partitions of a killed node are marked until others have them.
//!
//! `target/screenshots` gets pictures of each moment, and how long the marks took. No time is
//! checked, because the machine does other work. This measures the marks of 20 kills:
//! `HANSOM_KILLS=20 cargo test --release --test processes -- --nocapture killed_nodes_are_marked`

use crate::chromium::{Browser, screenshots};
use crate::nodes::{deaf, eventually, free_address};
use crate::test_lock::Turn;
use serde_json::{Value, json};
use std::fs::File;
use std::path::Path;
use std::process::{Child, Command};
use tempfile::TempDir;

/// Timeout in seconds, far longer than the test takes. `timeout` then ends the demo, which ends its
/// nodes.
const WITHIN_S: &str = "1800";
/// A town with fewer cars than riders, in which a node is killed again and again. It is down for at
/// most ten seconds.
const TOWN: &str = "--riders 44 --fleet-size 40 --operations 60 --speed 20 --roads";
/// Kills for the pictures, and further ones for each that is measured. A node that has no cells on
/// the map when it is killed cannot be measured.
const KILLS: u32 = 50;
const KILLS_FOR_EACH: u32 = 8;
const LOG: &str = "log";

/// Pauses the page.
const PAUSE: &str = include_str!("demo_page.js");

/// Waits until the town is open.
const BEGUN: &str = "const done = arguments[0]; const look = () => \
    document.body.textContent.includes('on a trip now') ? done() : setTimeout(look, 100); look();";

/// XPath: a car is on the way, and a rider waits.
const RUNS: &str = "//button[contains(., 'To the pickup')]/b[. != '0'] \
    and //button[contains(., 'Waiting riders')]/b[. != '0']";
/// XPath: a node has cells on the map.
const CELLS: &str = "//p[@class = 'owners']/span[. = 'NODE']";
/// XPath: cells are hatched, and the legend says why.
const HATCHED: &str = "//p[@class = 'owners']/span[. = 'no response']";
/// XPath: a node leads partitions.
const PARTITIONS: &str = "//tr[th = 'NODE']/td[@class = 'leader']";
/// XPath: a partition has no leader.
const LEADERLESS: &str = "//td[@class = 'lost']";

/// A run of `hansom demo`. Dropping it ends the run and its nodes.
struct Demo {
    process: Child,
    console: String,
    directory: TempDir,
    _turn: Turn,
}

impl Demo {
    /// Starts the demo, and waits until a node serves its page.
    async fn start(kills: u32) -> Self {
        let turn = Turn::alone();
        let page = free_address().to_string();
        let directory = tempfile::tempdir().unwrap();
        let log = File::create(directory.path().join(LOG)).unwrap();
        let process = deaf(Path::new("timeout"))
            .args(["--foreground", "-k", "60", WITHIN_S, env!("CARGO_BIN_EXE_hansom"), "demo"])
            .args(TOWN.split(' '))
            .args(["--page", &page, "--kills", &kills.to_string()])
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn()
            .unwrap();
        let console = format!("http://{page}/console/");
        let demo = Self { process, console, directory, _turn: turn };
        let client = reqwest::Client::builder().no_proxy().build().unwrap();
        eventually("the demo serves its page", async || {
            let response = client.get(&demo.console).send().await.ok()?;
            response.status().is_success().then_some(())
        })
        .await;
        demo
    }
}

impl Drop for Demo {
    #[expect(clippy::print_stderr, reason = "the log of a failed test")]
    fn drop(&mut self) {
        // `timeout` passes the signal on to the demo alone.
        let process = self.process.id().to_string();
        let _has_ended = Command::new("kill").args(["-TERM", &process]).status();
        let _reaped = self.process.wait();
        if std::thread::panicking() {
            let log = std::fs::read_to_string(self.directory.path().join(LOG));
            eprintln!("--- log of the demo\n{}", log.unwrap_or_default());
        }
    }
}

/// Takes pictures of the first moment at which an XPath expression is true. If `lost` is given, a
/// node that has this is killed before. Returns the data of that kill.
async fn capture(browser: &Browser, name: &str, wanted: &str, lost: Option<&str>) -> Value {
    let kill = browser.run("test.pauseAt(...arguments);", json!([wanted, lost])).await;
    browser.pictures(name).await;
    browser.run("test.resume(); arguments[0]();", json!([])).await;
    kill
}

#[tokio::test]
async fn the_city_goes_on_while_the_cells_and_partitions_of_killed_nodes_are_marked() {
    let Some(browser) = Browser::open().await else { return };
    let kills: u32 = std::env::var("HANSOM_KILLS").map_or(0, |kills| kills.parse().unwrap());
    let demo = Demo::start(KILLS + KILLS_FOR_EACH * kills).await;
    browser.go(&format!("{}#/demo", demo.console)).await;
    browser.run(BEGUN, json!([])).await;
    browser.run(&format!("{PAUSE} arguments[0]();"), json!([])).await;

    // The map first shows the part of the world that has cars now.
    browser.click("//nav//a[@href = '#/']").await;
    capture(&browser, "demo-1-city", RUNS, None).await;
    let on_map = capture(&browser, "demo-2-killed", HATCHED, Some(CELLS)).await;
    browser.click("//nav//a[@href = '#/cluster']").await;
    let in_table = capture(&browser, "demo-3-killed", LEADERLESS, Some(PARTITIONS)).await;

    let owner = on_map["node"].as_str().unwrap();
    let leader = in_table["node"].as_str().unwrap();
    let has_replicas = format!(
        "//tr[th = '{leader}']/td[@class = 'leader' or @class = 'replica'] \
         and //main[contains(., '3 of 3 nodes live')] and not({LEADERLESS})"
    );
    capture(&browser, "demo-4-back", &has_replicas, None).await;
    browser.click("//nav//a[@href = '#/']").await;
    let has_cells = CELLS.replace("NODE", owner);
    let goes_on = format!("{has_cells} and not({HATCHED}) and {RUNS}");
    capture(&browser, "demo-5-back", &goes_on, None).await;

    let before = browser.run("test.cars(...arguments);", json!([])).await;
    eventually("a car moves", async || {
        let now = browser.run("test.cars(...arguments);", json!([])).await;
        let moved = |(car, place): (&String, &Value)| now.get(car).is_some_and(|it| it != place);
        before.as_object()?.iter().any(moved).then_some(())
    })
    .await;

    // If the killed node served the page's stream, its cells may have new owners before the next
    // stream opens. They are then never hatched, and that kill must count too.
    let shows_the_kill = format!("{HATCHED} or not({CELLS})");
    let mut took_ms = Vec::new();
    for _ in 0..kills {
        let is_whole = format!("not({HATCHED})");
        browser.run("test.pauseAt(...arguments);", json!([is_whole, null])).await;
        browser.run("test.resume(); arguments[0]();", json!([])).await;
        let kill = browser.run("test.pauseAt(...arguments);", json!([shows_the_kill, CELLS])).await;
        browser.run("test.resume(); arguments[0]();", json!([])).await;
        println!("{} of {kills}: {kill}", took_ms.len() + 1);
        took_ms.push(kill["after_ms"].as_u64().unwrap());
    }
    took_ms.sort_unstable();
    assert_eq!(browser.errors().await, Vec::<Value>::new());

    let times = format!(
        "The map hatched the cells of {owner} {} ms after its kill.\n\
         The cluster page marked the partitions of {leader} {} ms after its kill.\n\
         The map showed further kills after these times, in ms: {took_ms:?}\n",
        on_map["after_ms"], in_table["after_ms"]
    );
    print!("{times}");
    std::fs::write(screenshots().join("demo-times.txt"), times).unwrap();
}
