//! TLS on the ports for clients, emergencies and gateways. All three present one certificate, which
//! can change while the node runs. Open connections keep their session.
//!
//! # Not done
//! * No ACME: another program, such as certbot or cert-manager, renews the files.
//! * Clients prove who they are with tokens, never with certificates.

use arc_swap::ArcSwap;
use forwarding::net::BoxStream;
use proto::WallMs;
use rustls::ServerConfig;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio_rustls::TlsAcceptor;
use x509_cert::certificate::{CertificateInner, Raw};
use x509_cert::der::Decode as _;

/// How long a client may take for its handshake. It is two round trips on a slow mobile network.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// The PEM files of a certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsFiles {
    /// The certificate, followed by its intermediate ones.
    pub cert: PathBuf,
    pub key: PathBuf,
}

/// Why a certificate cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct BadCertificate(String);

/// A certificate with the key that fits it.
#[derive(Debug)]
struct Certificate {
    certified: Arc<CertifiedKey>,
    expires_at: WallMs,
}

impl Certificate {
    fn read(files: &TlsFiles, provider: &CryptoProvider) -> Result<Self, BadCertificate> {
        let bad = |path: &Path, what: &str, why: &dyn Display| {
            BadCertificate(format!(
                "{} is not a usable {what} in PEM format: {why}",
                path.display()
            ))
        };
        let bad_cert = |why: &dyn Display| bad(&files.cert, "certificate", why);
        let bad_key = |why: &dyn Display| bad(&files.key, "private key", why);
        let chain: Vec<_> = CertificateDer::pem_file_iter(&files.cert)
            .and_then(Iterator::collect)
            .map_err(|error| bad_cert(&error))?;
        let own = chain.first().ok_or_else(|| bad_cert(&"it has none"))?;
        let own = CertificateInner::<Raw>::from_der(own).map_err(|error| bad_cert(&error))?;
        let end_s = own.tbs_certificate().validity().not_after.to_unix_duration().as_secs();
        let key = PrivateKeyDer::from_pem_file(&files.key).map_err(|error| bad_key(&error))?;
        let certified = CertifiedKey::from_der(chain, key, provider).map_err(|error| {
            if !matches!(error, rustls::Error::InconsistentKeys(_)) {
                return bad_key(&error);
            }
            BadCertificate(format!(
                "the certificate {} does not fit the key {}; the certificate of this node must be \
                 the first one in its file",
                files.cert.display(),
                files.key.display()
            ))
        })?;
        Ok(Self { certified: Arc::new(certified), expires_at: WallMs(end_s * 1_000) })
    }
}

#[derive(Debug)]
struct CurrentCertificate(ArcSwap<Certificate>);

impl ResolvesServerCert for CurrentCertificate {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(Arc::clone(&self.0.load().certified))
    }
}

/// The server's side of TLS.
#[derive(Debug)]
pub struct Tls {
    files: TlsFiles,
    current: Arc<CurrentCertificate>,
    server: Arc<ServerConfig>,
}

impl Tls {
    /// Reads the certificate and its key.
    pub fn open(files: &TlsFiles) -> Result<Arc<Self>, BadCertificate> {
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let certificate = Certificate::read(files, &provider)?;
        let current = Arc::new(CurrentCertificate(ArcSwap::from_pointee(certificate)));
        let mut server = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| BadCertificate(format!("cannot use TLS: {error}")))?
            .with_no_client_auth()
            .with_cert_resolver(Arc::clone(&current) as Arc<dyn ResolvesServerCert>);
        server.alpn_protocols = vec![b"http/1.1".to_vec()];
        Ok(Arc::new(Self { files: files.clone(), current, server: Arc::new(server) }))
    }

    /// Reads the files again. New connections get that certificate once the result is called.
    pub fn prepare_reload(&self) -> Result<impl FnOnce() + use<'_>, BadCertificate> {
        let new = Certificate::read(&self.files, self.server.crypto_provider())?;
        Ok(move || {
            if new.certified.cert != self.current.0.load().certified.cert {
                tracing::info!(expires_at_ms = new.expires_at.0, "reloaded TLS certificate");
                self.current.0.store(Arc::new(new));
            }
        })
    }

    /// Returns when the certificate in use expires.
    pub fn expires_at(&self) -> WallMs {
        self.current.0.load().expires_at
    }
}

/// Performs the handshake, if the port has TLS. Call it in the task of the connection, so that a
/// slow client delays no other one.
pub async fn accept(tls: Option<&Tls>, stream: BoxStream) -> io::Result<BoxStream> {
    let Some(tls) = tls else { return Ok(stream) };
    // On the heap, because the task would keep the room for it as long as its connection.
    let handshake = Box::pin(TlsAcceptor::from(Arc::clone(&tls.server)).accept(stream));
    Ok(Box::new(tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake).await??))
}
