//! Encrypted connections to brokers and databases.

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::{ClientConfig, RootCertStore};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Takes `sslrootcert` out of the address of a database or broker, because no client library knows
/// it. Returns the rest and the file. As in libpq, the value `system` names no file.
pub fn extract_root_cert(address: &str) -> (String, Option<PathBuf>) {
    let Some((base, query)) = address.split_once('?') else { return (address.to_owned(), None) };
    let (own, rest): (Vec<_>, Vec<_>) =
        query.split('&').partition(|it| it.starts_with("sslrootcert="));
    let file = own.last().and_then(|it| it.split_once('=')).map(|(_, file)| file);
    let rest = if rest.is_empty() { base.to_owned() } else { format!("{base}?{}", rest.join("&")) };
    (rest, file.filter(|file| *file != "system").map(PathBuf::from))
}

/// Returns the settings of clients. They trust the certificate authorities in the PEM file
/// `authority`, or else those of this machine.
pub fn client(authority: Option<&Path>) -> Result<Arc<ClientConfig>, String> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(match authority {
        Some(file) => CertificateDer::pem_file_iter(file)
            .and_then(Iterator::collect)
            .map_err(|error| format!("sslrootcert {}: {error}", file.display()))?,
        None => rustls_native_certs::load_native_certs().certs,
    });
    if let Some(file) = authority.filter(|_| roots.is_empty()) {
        return Err(format!("sslrootcert {} has no certificate in PEM format", file.display()));
    }
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| format!("cannot use TLS: {error}"))?
        .with_root_certificates(roots)
        .with_no_client_auth();
    Ok(Arc::new(config))
}
