//! `hansom init`: writes the configuration file and the keys of a new cluster.

use super::token::{TokenError, new_key};
use connectors::notifications::new_vapid_keys;
use membership::Address;
use node::print;
use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

const FILE: &str = "hansom.toml";
const PUSH_KEY: &str = "web-push.key";
const KEY_SETS: [&str; 4] =
    ["token-keys.json", "seal-keys.json", "storage-keys.json", "cluster-keys.json"];

/// The first setting of a cluster without seeds.
const SINGLE: &str = r#"# A cluster of one node. A copy of this file would start a second cluster. So before you add a node,
# replace `single` with `seeds = ["HOST:7101"]`, where HOST is this machine, set `no_bootstrap`, and
# restart this node. That also opens its peer port, which is on loopback until then.
single = true"#;

/// The file, without its first setting and the keys for pushes.
const SETTINGS: &str = r#"
# Turn this on after the first start. An empty node then only ever joins this cluster.
# no_bootstrap = true

data_dir = "data"

# The address for clients. With 0.0.0.0, also set the name under which they reach this node.
http = "127.0.0.1:8001"
# http_advertised = "a.example.net:8001"
# tls_cert = "cert.pem"
# tls_key = "key.pem"

# The address of the web pages for riders, drivers and staff. Links in messages begin with it.
# public_url = "https://taxi.example.com"

# Signs the tokens of clients.
auth_keys = "token-keys.json"
# Seals the copies of rides on drivers' phones. All regions need the same file.
seal_keys = "seal-keys.json"
# Encrypts the data directory and backups. Without this file, nobody can read them.
storage_keys = "storage-keys.json"
# Lets nodes join the cluster, and encrypts what they send each other.
cluster_keys = "cluster-keys.json"

# Add further settings above this line, and further tables at the end.

# Pushes to browsers, such as an offer to a driver whose screen is locked.
[channels.web_push]
# Your address, to which the push services can report a problem.
contact = "mailto:ops@example.com"
"#;

/// The options of `hansom init`.
#[derive(Debug, Clone, clap::Args)]
#[command(after_long_help = "\
It writes hansom.toml, and four JWK sets with one random key each: for tokens, for copies of rides
on phones, for stored data, and for the nodes among themselves. It also writes a VAPID key for
pushes to browsers. Only their owner can read the files. It never replaces a file.

With --seeds, run it once, and copy the files to all machines. Without --seeds, it sets `single`,
and a copy would start a second cluster. To grow later, first replace `single` with `seeds`, set
`no_bootstrap`, and restart the node.

Examples:
  hansom init && hansom node --config hansom.toml
  hansom init /etc/hansom --seeds a:7101,b:7101,c:7101")]
pub(crate) struct InitArgs {
    /// Directory for the files. It is created if it is missing.
    #[arg(default_value = ".", value_name = "DIR")]
    directory: PathBuf,
    /// Peer addresses of the first nodes, usually three [default: a cluster of one node]
    #[arg(long, value_name = "HOST:PORT,...", value_delimiter = ',')]
    seeds: Vec<Address>,
    /// Succeed without a change if all files exist, as at the second start of a container. It is
    /// still an error if only some exist.
    #[arg(long)]
    if_missing: bool,
}

#[derive(Debug, thiserror::Error)]
enum InitError {
    #[error("{0} exists already, so nothing was written; choose another directory")]
    Exists(PathBuf),
    #[error(
        "{0} is missing, but other files exist, so nothing was written; restore it from your copy"
    )]
    Incomplete(PathBuf),
    #[error("cannot write to {0}: {1}")]
    Write(PathBuf, io::Error),
    #[error("the system gives no random numbers, so nothing was written")]
    NoRandomness,
    #[error(transparent)]
    Keys(#[from] TokenError),
}

/// `hansom init`.
pub(crate) fn run(args: &InitArgs) -> ExitCode {
    print::finish("hansom init", write(args))
}

fn write(InitArgs { directory, seeds, if_missing }: &InitArgs) -> Result<String, InitError> {
    let file = directory.join(FILE);
    let push_key = directory.join(PUSH_KEY);
    let sets = KEY_SETS.map(|name| directory.join(name));
    let paths = [&file, &push_key].into_iter().chain(&sets);
    let (present, missing): (Vec<_>, Vec<_>) = paths.cloned().partition(|path| path.exists());
    match (present.first(), missing.first()) {
        (None, _) => {}
        (Some(old), _) if !if_missing => return Err(InitError::Exists(old.clone())),
        (Some(_), Some(lost)) => return Err(InitError::Incomplete(lost.clone())),
        (Some(_), None) => return Ok(format!("kept {} and its keys", file.display())),
    }
    let [public_key, private_key] = new_vapid_keys().ok_or(InitError::NoRandomness)?;
    let failed = |error| InitError::Write(directory.clone(), error);
    std::fs::create_dir_all(directory).map_err(failed)?;
    for set in &sets {
        new_key(set, "first".to_owned())?;
    }
    let seeds: Vec<String> = seeds.iter().map(|seed| format!("\"{seed}\"")).collect();
    let first = if seeds.is_empty() {
        SINGLE.to_owned()
    } else {
        format!("seeds = [{}]", seeds.join(", "))
    };
    let text = format!(
        "# The settings of a Hansom node. Paths are relative to this file.\n\
         # `hansom node --config {FILE} --print-config` checks it, and lists all settings.\n\n\
         {first}{SETTINGS}\
         public_key = \"{public_key}\"\nprivate_key = {{ file = \"{PUSH_KEY}\" }}\n"
    );
    write_private(&push_key, &private_key).map_err(failed)?;
    write_private(&file, &text).map_err(failed)?;
    let file = file.display();
    let tokens = sets[0].display();
    let growth = if seeds.is_empty() {
        "This is a cluster of one node. Before you copy these files to a second node, replace \
         `single` with `seeds`,\nset `no_bootstrap`, and restart the first node.\n"
    } else {
        ""
    };
    Ok(format!(
        "wrote {file}, and beside it {}, {PUSH_KEY}\n\
         Keep a copy of the keys elsewhere: without the storage keys, no backup can be read.\n{growth}\n\
         Start a node:   hansom node --config {file}\n\
         Sign in:        hansom invite admin --role operator --keys {tokens}\n\
         Get a token:    export HANSOM_TOKEN=$(hansom token mint --keys {tokens} --role operator)\n\
         See the nodes:  hansom ring",
        KEY_SETS.join(", ")
    ))
}

fn write_private(path: &Path, text: &str) -> io::Result<()> {
    OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)?
        .write_all(text.as_bytes())
}
