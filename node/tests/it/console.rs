//! The files of the operators' console, as a browser loads them.

use crate::support::{request, solo};
use reqwest::Response;
use serde_json::Value;

fn header<'a>(response: &'a Response, name: &str) -> &'a str {
    response.headers().get(name).map_or("", |value| value.to_str().unwrap())
}

#[tokio::test]
async fn the_page_names_files_that_browsers_may_keep_and_may_load_nothing_else() {
    let node = solo().await;
    let at = node.http();
    let get = async |path: &str| request(at, "GET", path, &[], "").await;
    let config: Value = get("/console/config.json").await.json().await.unwrap();
    assert_eq!(config["tokens"], false, "{config}");
    assert_eq!(config["demo"], false, "{config}");
    let build = config["build"].as_str().unwrap();

    let page = get("/console").await;
    assert_eq!((page.status().as_u16(), page.url().path()), (200, "/console/"));
    assert_eq!(header(&page, "content-type"), "text/html; charset=utf-8");
    assert_eq!(header(&page, "cache-control"), "no-cache");
    let policy = header(&page, "content-security-policy").to_owned();
    for rule in ["default-src 'none'", "script-src 'self'", "require-trusted-types-for 'script'"] {
        assert!(policy.contains(rule), "{policy}");
    }
    let page = page.text().await.unwrap();
    let files: Vec<&str> = page.split('"').filter(|text| text.starts_with(build)).collect();
    assert!(files.len() > 5 && !page.contains("BUILD"), "{page}");
    for file in files {
        let kind = match file.rsplit_once('.').unwrap().1 {
            "js" => "text/javascript; charset=utf-8",
            "css" => "text/css; charset=utf-8",
            _ => "image/svg+xml",
        };
        let response = get(&format!("/console/{file}")).await;
        assert_eq!((response.status().as_u16(), header(&response, "content-type")), (200, kind));
        assert!(header(&response, "cache-control").contains("immutable"), "{file}");
        assert_eq!(header(&response, "content-security-policy"), policy);
    }

    // Another node may have sent the page of another build. The first script loads it again.
    let start = get("/console/00000000/start.js").await;
    assert_eq!((start.status().as_u16(), header(&start, "cache-control")), (200, "no-store"));
    for path in ["/console/00000000/app.js".to_owned(), format!("/console/{build}/other.js")] {
        let missing = get(&path).await;
        assert_eq!(missing.status(), 404, "{path}");
        let problem: Value = missing.json().await.unwrap();
        assert_eq!(problem["code"], "NO_SUCH_PATH", "{path}");
    }
    node.stop().await;
}
