//! A browser: Chromium without a window, which its driver controls over the WebDriver protocol.

use crate::nodes::{eventually, free_address};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use reqwest::{Client, Method};
use serde_json::{Value, json};
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// How an element is called in responses of the driver.
const ELEMENT: &str = "element-6066-11e4-a52e-4f735466cecf";
/// Timeout for the end of the browser.
const END_WITHIN: Duration = Duration::from_secs(10);
/// Timeout for a script, in milliseconds. It is far longer than needed.
const SCRIPT_MS: u32 = 300_000;
/// The sizes of screenshots: a desk and a phone.
const SIZES: [(u32, u32); 2] = [(1_400, 900), (360, 740)];

/// Ends when the page has drawn itself in its new size.
const DRAWN: &str = "const done = arguments[0]; \
    requestAnimationFrame(() => requestAnimationFrame(() => requestAnimationFrame(done)));";

/// Returns by how many pixels the page is wider and higher than the window. Only its parts scroll.
const BEYOND: &str = "const { scrollWidth, clientWidth, scrollHeight, clientHeight } = \
    document.documentElement; return [scrollWidth - clientWidth, scrollHeight - clientHeight];";

/// Returns the folder of the pictures.
pub(crate) fn screenshots() -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("screenshots");
    std::fs::create_dir_all(&folder).unwrap();
    folder
}

/// A browser with one tab.
pub(crate) struct Browser {
    driver: Child,
    at: SocketAddr,
    client: Client,
    /// The path of the session at the driver.
    session: String,
}

impl Browser {
    /// Starts a browser. Returns `None` and says so if there is none on this machine.
    pub(crate) async fn open() -> Option<Self> {
        let at = free_address();
        let driver = Command::new("chromedriver")
            .arg(format!("--port={}", at.port()))
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn();
        let Ok(driver) = driver else {
            crate::skip::skip(crate::skip::CHROMIUM);
            return None;
        };
        let client = Client::builder().no_proxy().build().unwrap();
        let mut browser = Self { driver, at, client, session: String::new() };
        eventually("the driver of the browser responds", async || {
            browser.client.get(format!("http://{at}/status")).send().await.ok()
        })
        .await;
        // Root may not use the sandbox.
        let size = format!("--window-size={},{}", SIZES[0].0, SIZES[0].1);
        let options = json!({ "args": ["--headless=new", "--no-sandbox", "--disable-gpu", size] });
        let wanted = json!({
            "goog:chromeOptions": options,
            "goog:loggingPrefs": { "browser": "ALL" },
            "timeouts": { "script": SCRIPT_MS },
        });
        let wanted = json!({ "capabilities": { "alwaysMatch": wanted } });
        let session = browser.request(Method::POST, "/session", &wanted).await.unwrap();
        browser.session = format!("/session/{}", session["sessionId"].as_str().unwrap());
        Some(browser)
    }

    /// Sends a command. The error is the driver's message.
    async fn request(&self, method: Method, path: &str, body: &Value) -> Result<Value, Value> {
        let url = format!("http://{}{}{path}", self.at, self.session);
        let request = self.client.request(method.clone(), url);
        let request = if method == Method::POST { request.json(body) } else { request };
        let response = request.send().await.unwrap();
        let failed = !response.status().is_success();
        let mut response: Value = response.json().await.unwrap();
        let value = response["value"].take();
        if failed { Err(value["message"].clone()) } else { Ok(value) }
    }

    async fn post(&self, path: &str, body: Value) -> Value {
        let response = self.request(Method::POST, path, &body).await;
        response.unwrap_or_else(|error| panic!("{path} {body}: {error}"))
    }

    /// Sends a command of the DevTools protocol.
    pub(crate) async fn tools(&self, command: &str, parameters: Value) {
        self.post("/goog/cdp/execute", json!({ "cmd": command, "params": parameters })).await;
    }

    /// Opens an address.
    pub(crate) async fn go(&self, url: &str) {
        self.post("/url", json!({ "url": url })).await;
    }

    /// Waits for an element, which an XPath expression describes. Returns its path at the driver.
    async fn find(&self, xpath: &str) -> String {
        let wanted = json!({ "using": "xpath", "value": xpath });
        eventually(&format!("the page has {xpath}"), async || {
            let found = self.request(Method::POST, "/element", &wanted).await.ok()?;
            Some(format!("/element/{}", found[ELEMENT].as_str()?))
        })
        .await
    }

    /// Returns true if the page has an element now.
    pub(crate) async fn has(&self, xpath: &str) -> bool {
        let wanted = json!({ "using": "xpath", "value": xpath });
        self.request(Method::POST, "/element", &wanted).await.is_ok()
    }

    /// Waits until the page contains a text.
    pub(crate) async fn shows(&self, text: &str) {
        self.find(&format!("//body//*[contains(normalize-space(.), \"{text}\")]")).await;
    }

    /// Clicks on an element as soon as it can be clicked.
    pub(crate) async fn click(&self, xpath: &str) {
        eventually(&format!("{xpath} can be clicked"), async || {
            let element = self.find(xpath).await;
            self.request(Method::POST, &format!("{element}/click"), &json!({})).await.ok()
        })
        .await;
    }

    /// Writes into a field. `\u{e007}` is the Enter key.
    pub(crate) async fn write(&self, xpath: &str, text: &str) {
        let element = self.find(xpath).await;
        self.post(&format!("{element}/clear"), json!({})).await;
        self.post(&format!("{element}/value"), json!({ "text": text })).await;
    }

    /// Runs a script in the page. After `args` it gets a function. Waits until the script calls
    /// this function, and returns the value that it passes.
    pub(crate) async fn run(&self, script: &str, args: Value) -> Value {
        self.post("/execute/async", json!({ "script": script, "args": args })).await
    }

    /// Writes pictures of the page to `target/screenshots`: light and dark, wide and narrow.
    pub(crate) async fn pictures(&self, name: &str) {
        let folder = screenshots();
        for (width, height) in SIZES {
            let size = json!({
                "width": width, "height": height, "deviceScaleFactor": 1, "mobile": false,
            });
            self.tools("Emulation.setDeviceMetricsOverride", size).await;
            for theme in ["light", "dark"] {
                let media = json!([
                    { "name": "prefers-color-scheme", "value": theme },
                    { "name": "prefers-reduced-motion", "value": "reduce" },
                ]);
                self.tools("Emulation.setEmulatedMedia", json!({ "features": media })).await;
                self.run(DRAWN, json!([])).await;
                let beyond = json!({ "script": BEYOND, "args": [] });
                let beyond = self.post("/execute/sync", beyond).await;
                assert_eq!(beyond, json!([0, 0]), "{name} is larger than the window of {width} px");
                let picture = self.request(Method::GET, "/screenshot", &Value::Null).await.unwrap();
                let picture = BASE64_STANDARD.decode(picture.as_str().unwrap()).unwrap();
                std::fs::write(folder.join(format!("{name}-{width}-{theme}.png")), picture)
                    .unwrap();
            }
        }
        self.tools("Emulation.clearDeviceMetricsOverride", json!({})).await;
    }

    /// Returns the errors on the browser's console. Requests that failed are not among them,
    /// because tests kill nodes.
    pub(crate) async fn errors(&self) -> Vec<Value> {
        let log = self.post("/se/log", json!({ "type": "browser" })).await;
        let mut log: Vec<Value> = log.as_array().cloned().unwrap_or_default();
        log.retain(|entry| entry["level"] == "SEVERE" && entry["source"] != "network");
        log
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // The driver then ends the browser. Killing the driver would leave it behind.
        let end = || -> std::io::Result<()> {
            let mut driver = TcpStream::connect_timeout(&self.at, END_WITHIN)?;
            driver.set_read_timeout(Some(END_WITHIN))?;
            write!(
                driver,
                "GET /shutdown HTTP/1.1\r\nHost: {}\r\nConnection: close\r\n\r\n",
                self.at
            )?;
            driver.read_to_end(&mut Vec::new())?;
            Ok(())
        };
        let _ended_already = end();
        let _ended_already = self.driver.kill();
        let _reaped = self.driver.wait();
    }
}
