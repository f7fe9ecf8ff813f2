//! `hansom token`: creates keys and tokens, for development and for clusters without their own
//! issuer.

use super::NodeOption;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use connectors::secret::Secret;
use domain::policy::tenants::PLATFORM;
use forwarding::clock::SystemClock;
use forwarding::random::SeededRandom;
use http_server::auth::{self, Claims, KeySetError, KeySources, Role};
use jsonwebtoken::jwk::{
    AlgorithmParameters, CommonParameters, Jwk, KeyAlgorithm, OctetKeyParameters, OctetKeyType,
};
use jsonwebtoken::{Algorithm, EncodingKey, Header};
use node::print;
use proto::units::Clock as _;
use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, fchown};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// The size of a new secret, in bytes.
const SECRET_BYTES: usize = 32;

/// The subcommands of `hansom token`.
#[derive(Debug, Clone, clap::Subcommand)]
#[command(after_long_help = "\
Examples:
  Create a key for all nodes, and start a node that requires tokens
    hansom token new-key --keys keys.json --kid 2026-11
    hansom node --single --auth-keys keys.json

  Create a rider's token that is valid for an hour
    hansom token mint --keys keys.json --role rider --subject rdr_6J7A4CEAJS01F

  Open the operators' console in a browser
    hansom token mint --keys keys.json --role operator --link https://hansom.example.com

  Rotate: add a key to the file on every node, send SIGHUP to each, create tokens with the new key,
  and remove the old key when its tokens have expired.

  Accept the tokens of Auth0, Firebase, Keycloak or Cognito as well
    hansom node --single --auth-keys keys.json,https://example.eu.auth0.com/.well-known/jwks.json \\
      --auth-role-claim https://example.com/role

Issuers sign with EdDSA (Ed25519), RS256 or ES256. A node accepts tokens that are valid for 24 hours
at most (--token-hours-max), and gateways' for 720.")]
pub(crate) enum TokenCommand {
    /// Add a random key to a JWK set, or create the set.
    NewKey {
        /// File of the JWK set. A new one is readable by its owner only.
        #[arg(long, env = "HANSOM_AUTH_KEYS", value_name = "FILE", value_parser = key_file)]
        keys: PathBuf,
        /// Name of the key, unique in the set.
        #[arg(long, value_name = "NAME")]
        kid: String,
    },
    /// Print a token, signed with the last shared secret of a set.
    Mint {
        /// File of the JWK set.
        #[arg(long, env = "HANSOM_AUTH_KEYS", value_name = "FILE", value_parser = key_file)]
        keys: PathBuf,
        /// Role of the token's holder.
        #[arg(long, value_name = "ROLE")]
        role: Role,
        /// Further roles of a gateway: dispatcher, support or accountant. A back end can then set
        /// prices, refund or sponsor rides without a signing key.
        #[arg(long, value_name = "ROLE,...", value_delimiter = ',', hide_possible_values = true)]
        also: Vec<Role>,
        /// Id of the rider or driver (rdr_..., drv_...), or their external_id. For staff, the
        /// name that logs and histories show.
        #[arg(long, value_name = "ID", required_if_eq_any([("role", "rider"), ("role", "driver")]))]
        subject: Option<String>,
        /// Name of the holder's tenant, or * for the staff of the platform. Only for a cluster with
        /// --tenants.
        #[arg(long, value_name = "NAME")]
        tenant: Option<String>,
        /// Name of the cluster.
        #[arg(long, env = "HANSOM_CLUSTER", default_value = "hansom", value_name = "NAME")]
        cluster: String,
        /// Lifetime of the token, in hours. Nodes refuse more than their --token-hours-max, which
        /// is 24 by default, or than 720 for gateways and services.
        #[arg(long, default_value_t = 1, value_name = "HOURS")]
        hours: u32,
        /// Expiry time instead of --hours, in seconds since 1970.
        #[arg(long, value_name = "SECONDS", conflicts_with = "hours")]
        expires_at: Option<u64>,
        /// Print a link that opens the operators' console with the token. URL is the address of a
        /// node or of the load balancer.
        #[arg(long, value_name = "URL", value_parser = parse_site)]
        link: Option<String>,
    },
}

/// The options with which a command signs its own token.
#[derive(Debug, clap::Args)]
pub(crate) struct SigningKeys {
    /// File with the keys of tokens. With it, the command needs no token.
    #[arg(long, value_name = "FILE", value_parser = key_file)]
    keys: Option<PathBuf>,
    /// Name of the cluster, for --keys.
    #[arg(long, env = "HANSOM_CLUSTER", default_value = "hansom", value_name = "NAME")]
    cluster: String,
}

impl SigningKeys {
    /// Returns `target` with a new token for `command`, or unchanged without `--keys`.
    pub(super) fn authorize(
        self,
        mut target: NodeOption,
        role: Role,
        command: &str,
        lifetime_s: u64,
    ) -> Result<NodeOption, TokenError> {
        if let Some(keys) = self.keys {
            let until_s = SystemClock::new().wall().0 / 1_000 + lifetime_s;
            let subject = Some(command.into());
            let tenant = Some(PLATFORM.into());
            target.bearer.token =
                Some(Secret(sign(&keys, (role, &[]), subject, tenant, self.cluster, until_s)?));
        }
        Ok(target)
    }
}

/// Why no key or token was created.
#[derive(Debug, thiserror::Error)]
pub(super) enum TokenError {
    #[error(transparent)]
    Keys(#[from] KeySetError),
    #[error("{path} has a key {kid:?} already; choose another name")]
    DuplicateKeyId { path: PathBuf, kid: String },
    #[error("{0} has no shared secret; only its issuer can create its tokens")]
    NoSharedSecret(PathBuf),
    #[error("cannot write {path}: {source}")]
    Write { path: PathBuf, source: std::io::Error },
    #[error("failed to get random bytes from the operating system: {0}")]
    Random(String),
    #[error("cannot sign: {0}")]
    Sign(#[from] jsonwebtoken::errors::Error),
    #[error("--subject {0:?} is neither an id of this role (rdr_..., drv_...) nor an external_id")]
    Subject(String),
    #[error("--also needs --role gateway, and takes only dispatcher, support and accountant")]
    FurtherRoles,
}

/// Returns the file among the sources of keys. The variable may also name the URL of an issuer.
fn key_file(text: &str) -> Result<PathBuf, String> {
    let sources: KeySources = text.parse().map_err(|error| format!("{error}"))?;
    sources.file.ok_or_else(|| "only its issuer can create its keys and tokens".to_owned())
}

/// Checks the address of a node or of a load balancer. Returns it without the slash at its end.
fn parse_site(text: &str) -> Result<String, String> {
    let url = reqwest::Url::parse(text).map_err(|error| error.to_string())?;
    let is_plain = url.query().is_none() && url.fragment().is_none();
    if matches!(url.scheme(), "http" | "https") && is_plain {
        Ok(url.as_str().trim_end_matches('/').to_owned())
    } else {
        Err("expected a URL such as https://hansom.example.com".to_owned())
    }
}

/// Returns the address of the console with a token. Browsers do not send what follows the `#`, so
/// no server logs it.
fn console_link(site: &str, token: &str) -> String {
    format!("{site}/console/#token={token}")
}

/// `hansom token`.
pub(crate) fn run(command: TokenCommand) -> ExitCode {
    let done = match command {
        TokenCommand::NewKey { keys, kid } => new_key(&keys, kid),
        TokenCommand::Mint {
            keys,
            role,
            also,
            subject,
            tenant,
            cluster,
            hours,
            expires_at,
            link,
        } => {
            let in_hours = || {
                let now_s = SystemClock::new().wall().0 / 1_000;
                now_s.saturating_add(u64::from(hours) * 3_600)
            };
            let token = sign(
                &keys,
                (role, &also),
                subject,
                tenant,
                cluster,
                expires_at.unwrap_or_else(in_hours),
            );
            match link {
                Some(site) => token.map(|token| console_link(&site, &token)),
                None => token,
            }
        }
    };
    print::finish("hansom token", done)
}

pub(super) fn new_key(path: &Path, kid: String) -> Result<String, TokenError> {
    let mut keys = if path.exists() { auth::read_keys(path)? } else { Vec::new() };
    if keys.iter().any(|key| key["kid"] == *kid) {
        return Err(TokenError::DuplicateKeyId { path: path.to_owned(), kid });
    }
    let mut secret = [0; SECRET_BYTES];
    let rng = SeededRandom::from_os().map_err(|error| TokenError::Random(error.to_string()))?;
    rng.fill_secret(&mut secret);
    let new = Jwk {
        common: CommonParameters {
            key_id: Some(kid.clone()),
            key_algorithm: Some(KeyAlgorithm::HS256),
            ..CommonParameters::default()
        },
        algorithm: AlgorithmParameters::OctetKey(OctetKeyParameters {
            key_type: OctetKeyType::Octet,
            value: URL_SAFE_NO_PAD.encode(secret),
        }),
    };
    let failed = |source| TokenError::Write { path: path.to_owned(), source };
    keys.push(serde_json::to_value(new).map_err(|error| failed(error.into()))?);
    let set = serde_json::json!({ "keys": keys });
    let text = serde_json::to_string_pretty(&set).map_err(|error| failed(error.into()))?;
    // The new file replaces the old one at once, because a node may be reading it.
    let draft = path.with_extension("draft");
    let mut options = OpenOptions::new();
    let file = options.write(true).create(true).truncate(true).mode(0o600).open(&draft);
    let written = file.and_then(|mut file| {
        file.write_all(text.as_bytes())?;
        copy_permissions(&file, path)?;
        file.sync_all()
    });
    let replaced = written.and_then(|()| std::fs::rename(&draft, path));
    if replaced.is_err() {
        let _not_created = std::fs::remove_file(&draft); // it has the keys
    }
    replaced.map_err(failed)?;
    let path = path.display();
    Ok(format!("key {kid} is in {path}; give the file to all nodes, and reload them"))
}

/// Gives a file the owner and the permissions of the one that it replaces, if there is one. The
/// node often runs as another user than the operator, and could not read its keys any more.
fn copy_permissions(file: &File, replaced: &Path) -> io::Result<()> {
    let old = match std::fs::metadata(replaced) {
        Ok(old) => old,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error),
    };
    let new = file.metadata()?;
    if (new.uid(), new.gid()) != (old.uid(), old.gid()) {
        fchown(file, Some(old.uid()), Some(old.gid()))?;
    }
    file.set_permissions(old.permissions())
}

fn sign(
    path: &Path,
    (role, also): (Role, &[Role]),
    subject: Option<String>,
    tenant: Option<String>,
    cluster: String,
    exp: u64,
) -> Result<String, TokenError> {
    let named = subject.clone().unwrap_or_default();
    if auth::identity(proto::Scope::All, role, &named).is_err() {
        return Err(TokenError::Subject(named));
    }
    if also.iter().any(|other| role != Role::Gateway || other.of_staff().is_none()) {
        return Err(TokenError::FurtherRoles);
    }
    let keys = auth::read_keys(path)?;
    let not_ours = || TokenError::NoSharedSecret(path.to_owned());
    // The set may also have the public keys of another issuer.
    let shared = |key| {
        let Jwk { common, algorithm } = serde_json::from_value(key).ok()?;
        let AlgorithmParameters::OctetKey(key) = algorithm else { return None };
        Some((common.key_id, key.value))
    };
    let (kid, secret) = keys.into_iter().rev().find_map(shared).ok_or_else(not_ours)?;
    let secret = URL_SAFE_NO_PAD.decode(secret).map_err(|_| not_ours())?;
    let header = Header { kid, ..Header::new(Algorithm::HS256) };
    let iat = auth::numeric_date(SystemClock::new().wall());
    let claims = Claims {
        aud: cluster,
        roles: [&[role], also].concat(),
        sub: subject,
        tenant,
        iat,
        exp,
        nbf: None,
    };
    Ok(jsonwebtoken::encode(&header, &claims, &EncodingKey::from_secret(&secret)?)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_signed_with_a_secret_beside_an_issuers_keys() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("keys.json");
        new_key(&path, "ours".to_owned()).unwrap();
        let mut keys = auth::read_keys(&path).unwrap();
        keys.push(serde_json::json!({ "kty": "RSA", "kid": "theirs", "n": "AQAB", "e": "AQAB" }));
        std::fs::write(&path, serde_json::json!({ "keys": keys }).to_string()).unwrap();
        let token = sign(&path, (Role::Gateway, &[]), None, None, "hansom".to_owned(), 1).unwrap();
        let header = jsonwebtoken::decode_header(&token).unwrap();
        assert_eq!(header.kid.as_deref(), Some("ours"));
    }

    #[test]
    fn who_can_read_the_keys_can_also_read_them_after_a_rotation() {
        use std::os::unix::fs::PermissionsExt as _;
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("keys.json");
        let mode = || std::fs::metadata(&path).unwrap().permissions().mode() & 0o777;
        new_key(&path, "old".to_owned()).unwrap();
        assert_eq!(mode(), 0o600);
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o640)).unwrap();
        new_key(&path, "new".to_owned()).unwrap();
        assert_eq!((mode(), auth::read_keys(&path).unwrap().len()), (0o640, 2));
    }

    #[test]
    fn a_failed_rotation_leaves_no_keys_beside_the_file() {
        let directory = tempfile::tempdir().unwrap();
        // A file cannot get a name that ends with a slash.
        let path = directory.path().join("keys.json/");
        let failed = new_key(&path, "ours".to_owned()).unwrap_err();
        assert!(matches!(failed, TokenError::Write { .. }), "{failed}");
        assert_eq!(std::fs::read_dir(&directory).unwrap().count(), 0);
    }

    #[test]
    fn a_link_leads_to_the_console_of_a_site() {
        for (text, link) in [
            ("https://hansom.example.com", "https://hansom.example.com/console/#token=a.b.c"),
            ("http://127.0.0.1:8001/", "http://127.0.0.1:8001/console/#token=a.b.c"),
        ] {
            assert_eq!(console_link(&parse_site(text).unwrap(), "a.b.c"), link);
        }
        for text in ["", "hansom.example.com", "localhost:8001", "https://a.b/?c", "https://a.b/#c"]
        {
            assert!(parse_site(text).is_err(), "{text}");
        }
    }
}
