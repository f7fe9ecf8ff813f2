//! Tests of the configuration: the errors for invalid flags, and the printed values of valid ones.

use crate::support::{args, config};

#[test]
fn every_mistake_has_a_sentence_that_says_what_to_do() {
    // Flags, and a part of the expected error.
    let bugs = [
        ("", "use --single to start a cluster of one node"),
        ("--single --partitions 0", "--partitions"),
        ("--single --replicas 2", "--replicas"),
        ("--seeds nowhere", "--seeds: `nowhere`"),
        ("--seeds 1=127.0.0.1:7101", "<host>:<port>"),
        ("--seeds localhost:1,LOCALHOST:1", "localhost:1 is listed twice"),
        ("--seeds localhost:0", "no node can connect to localhost:0"),
        ("--seeds ,", "--seeds must name"),
        ("--single --peer 0.0.0.0:7101", "--peer-advertised"),
        ("--single --http 0.0.0.0:8001", "--http-advertised"),
        ("--single --edge 0.0.0.0:7201", "--auth-keys"),
        ("--single --sos 0.0.0.0:9001", "--auth-keys"),
        ("--single --peer 192.0.2.7:7101", "openssl rand -hex 32"),
        ("--seeds 192.0.2.7:7101", "HANSOM_CLUSTER_KEY"),
        ("--seeds localhost:7101,b:7101", "b:7101 is neither localhost"),
        ("--single --cluster-key short", "at least 16 bytes"),
        ("--single --split-cells 882a100d63fffff", "resolution 6"),
        ("--single --split-cells x", "--split-cells: `x`"),
        ("--single --split-cells 872a10728ffffff", "the r6 cell it is in is not"),
        ("--single --split-above 0", "--split-above"),
        ("--single --split-every-ms 5", "--split-every-ms"),
        ("--single --offer-shown-ms 20000", "--offer-shown-ms"),
        ("--single --attempt-cap-pct 1,2", "three numbers"),
        ("--single --search-drivers 129", "--search-drivers"),
        ("--single --claim-window-ms 900", "--claim-window-ms"),
        ("--single --http-body-max-bytes 5000000", "--http-body-max-bytes"),
        ("--single --in-flight-max 0", "--in-flight-max"),
        ("--single --connections-max 0", "--connections-max"),
        ("--single --log not==a==filter", "--log"),
        ("--single --otlp 127.0.0.1:4318", "--otlp: `127.0.0.1:4318` is no URL"),
        ("--single --otlp http://127.0.0.1:4318 --otlp-ratio 5", "0 to 1"),
    ];
    for (flags, part) in bugs {
        match config(flags) {
            Ok(config) => panic!("`{flags}` was accepted as\n{config}"),
            Err(error) => assert!(error.to_string().contains(part), "`{flags}`: {error}"),
        }
    }
}

#[test]
fn the_peer_address_has_a_default_that_fits_the_seeds_and_names_the_directory() {
    for (flags, bound, advertised) in [
        ("--seeds localhost:7102", "127.0.0.1:7101", None),
        ("--seeds localhost:7101 --peer localhost:7102", "127.0.0.1:7102", None),
        ("--seeds a:7200,b:7200", "0.0.0.0:7200", None),
        ("--seeds [fd00::1]:7101", "[::]:7101", None),
        ("--seeds a:7101 --peer d:7104", "0.0.0.0:7104", Some("d:7104")),
        ("--seeds a:7101 --peer 192.0.2.7:1 --peer-advertised d:2", "192.0.2.7:1", Some("d:2")),
    ] {
        let config = config(&format!("{flags} --cluster-key 0123456789abcdef")).unwrap();
        assert_eq!(config.peer.to_string(), bound, "{flags}");
        assert_eq!(config.peer_advertised.map(|at| at.to_string()).as_deref(), advertised);
        let directory = format!("hansom-data/{}", config.peer.port());
        assert_eq!(config.data_dir.to_str(), Some(&*directory));
    }
}

#[test]
fn a_secret_is_never_shown() {
    let secret = "a-very-secret-cluster-key";
    let flags = format!("--single --peer 192.0.2.7:7101 --cluster-key {secret}");
    let args = args(&flags);
    let config = config(&flags).unwrap();
    for shown in [format!("{args:?}"), format!("{config:?}"), config.to_string()] {
        assert!(!shown.contains(secret), "{shown}");
        assert!(shown.to_lowercase().contains("hidden"), "{shown}");
    }
}

#[test]
fn what_is_printed_says_what_is_used() {
    let shown = config("--single --offer-ttl-ms 1234 --offer-shown-ms 5").unwrap().to_string();
    for line in ["single = true", "offer-ttl-ms = 1234", "attempt-cap-pct = 100,100,100"] {
        assert!(shown.lines().any(|l| l == line), "no `{line}` in\n{shown}");
    }
    let shown = config("--single").unwrap().to_string();
    for line in ["web-origins = (none)", "metrics = (at http)"] {
        assert!(shown.lines().any(|l| l == line), "no `{line}` in\n{shown}");
    }
    let shown = config("--single --metrics 127.0.0.1:9100").unwrap().to_string();
    assert!(shown.lines().any(|l| l == "metrics = 127.0.0.1:9100"), "{shown}");
    for (flags, sos) in [
        ("--single", "127.0.0.1:9001"),
        ("--single --http 127.0.0.1:0", "127.0.0.1:0"),
        ("--single --http 127.0.0.1:64536", "127.0.0.1:0"),
        ("--single --sos 127.0.0.1:7", "127.0.0.1:7"),
    ] {
        assert_eq!(config(flags).unwrap().sos.to_string(), sos, "{flags}");
    }
    let shown = config("--single --web-origins HTTPS://A.b:443/,http://localhost:5173").unwrap();
    let line = "web-origins = https://a.b,http://localhost:5173";
    assert!(shown.to_string().lines().any(|l| l == line), "{shown}");
    let shown = config("--single --otlp http://127.0.0.1:4318").unwrap().to_string();
    for line in ["otlp = http://127.0.0.1:4318/v1/traces", "otlp-ratio = 0.01"] {
        assert!(shown.lines().any(|l| l == line), "no `{line}` in\n{shown}");
    }
    let flags = "--single --auth-keys /k.json,https://a.b/c --auth-role-claim realm_access.roles";
    assert!(config(flags).unwrap_err().to_string().contains("--auth-issuer"));
    let flags = &format!("{flags} --auth-issuer https://a.b");
    let shown = config(flags).unwrap().to_string();
    for line in [
        "auth-keys = /k.json,https://a.b/c",
        "auth-audience = hansom",
        "auth-issuer = https://a.b",
        "auth-roles = rider,driver",
        "auth-role-claim = realm_access.roles",
        "auth-role-default = (none: refused)",
        "auth-subject-claim = sub",
    ] {
        assert!(shown.lines().any(|l| l == line), "no `{line}` in\n{shown}");
    }
}
