//! Encrypted connections to brokers and databases.

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::{ClientConfig, RootCertStore};
use std::path::Path;
use std::sync::Arc;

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
    #[expect(deprecated, reason = "it only lacks post-quantum keys, and the binary has no other")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| format!("cannot use TLS: {error}"))?
        .with_root_certificates(roots)
        .with_no_client_auth();
    Ok(Arc::new(config))
}
