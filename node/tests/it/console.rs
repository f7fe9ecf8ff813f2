//! The files of the operators' console, as a browser loads them.

use crate::support::{Disks, single_node_config, solo, start};

#[tokio::test]
async fn the_page_names_files_that_browsers_may_keep_and_may_load_nothing_else() {
    let node = solo("").await;
    let config = node.get("/console/config.json").await.json;
    assert_eq!(config["tokens"], false, "{config}");
    assert_eq!(config["demo"], false, "{config}");
    let build = config["build"].as_str().unwrap();

    let page = node.get("/console").await;
    let redirected = node.request("GET /console").stream().await;
    assert_eq!((page.status, redirected.url().path()), (200, "/console/"));
    assert_eq!(page.header("content-type"), "text/html; charset=utf-8");
    assert_eq!(page.header("cache-control"), "no-cache");
    let policy = page.header("content-security-policy").to_owned();
    for rule in ["default-src 'none'", "script-src 'self'", "require-trusted-types-for 'script'"] {
        assert!(policy.contains(rule), "{policy}");
    }
    let page = page.text;
    let files: Vec<&str> = page.split('"').filter(|text| text.starts_with(build)).collect();
    assert!(files.len() > 5 && !page.contains("BUILD"), "{page}");
    for file in files {
        let kind = match file.rsplit_once('.').unwrap().1 {
            "js" => "text/javascript; charset=utf-8",
            "css" => "text/css; charset=utf-8",
            _ => "image/svg+xml",
        };
        let response = node.get(&format!("/console/{file}")).await;
        assert_eq!((response.status, response.header("content-type")), (200, kind));
        assert!(response.header("cache-control").contains("immutable"), "{file}");
        assert_eq!(response.header("content-security-policy"), policy);
    }

    // Another node may have sent the page of another build. The first script loads it again.
    let first = node.get("/console/00000000/start.js").await;
    assert_eq!((first.status, first.header("cache-control")), (200, "no-store"));
    for path in ["/console/00000000/app.js".to_owned(), format!("/console/{build}/other.js")] {
        let missing = node.get(&path).await;
        assert_eq!(missing.status, 404, "{path}");
        let problem = missing.json;
        assert_eq!(problem["code"], "NO_SUCH_PATH", "{path}");
    }
    node.stop().await;
}

#[tokio::test]
async fn each_page_has_its_files_below_its_own_path() {
    let node = solo("").await;
    for page in ["ride", "drive", "track", "pay"] {
        let config = node.get(&format!("/{page}/config.json")).await.json;
        let (build, files) = (config["build"].as_str().unwrap(), config["files"].to_string());
        assert!(files.contains("\"session.js\"") && !files.contains("dev/"), "{files}");
        let script = format!("{build}/{page}/app.js");
        assert!(node.get(&format!("/{page}")).await.text.contains(&script));
        node.get(&format!("/{page}/{script}")).await.expect(200);
    }
    let manifest = node.get("/ride/manifest.webmanifest").await;
    assert_eq!(manifest.header("content-type"), "application/manifest+json");
    assert_eq!(node.get("/ride/worker.js").await.header("cache-control"), "no-cache");
    node.stop().await;
}

#[tokio::test]
async fn a_directory_replaces_the_files_and_nothing_outside_it_is_read() {
    let home = tempfile::tempdir().unwrap();
    let (console, secret) = (home.path().join("console"), home.path().join("keys.json"));
    std::fs::create_dir(&console).unwrap();
    std::fs::write(&secret, "secret").unwrap();
    std::os::unix::fs::symlink(&secret, console.join("link.js")).unwrap();
    let config = single_node_config(&format!("--console-dir {}", console.display()));
    let node = start(config, &Disks::default(), 1).await;
    let config = node.get("/console/config.json").await.json;
    let files = format!("/console/{}", config["build"].as_str().unwrap());
    for text in ["first", "edited"] {
        std::fs::write(console.join("new.js"), text).unwrap();
        let response = node.get(&format!("{files}/new.js")).await;
        assert_eq!(response.header("cache-control"), "no-store");
        assert_eq!(response.text, text);
    }
    for name in ["link.js", "..%2Fkeys.json", secret.to_str().unwrap()] {
        node.get(&format!("{files}/{name}")).await.expect(404);
    }
    node.stop().await;
}
