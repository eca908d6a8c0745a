//! The signing methods and their keys.

use aws_lc_rs::hmac;
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{
    self as sig, EcdsaKeyPair, EcdsaSigningAlgorithm, Ed25519KeyPair, KeyPair as _,
    ParsedPublicKey, RsaEncoding, RsaKeyPair, RsaParameters, VerificationAlgorithm,
};

/// Why keys cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the text of each variant describes it")]
pub enum KeyError {
    #[error("auth: invalid auth signature method")]
    Method,
    #[error("auth: missing key data")]
    Missing,
    #[error("auth: public and private keys don't match")]
    Mismatch,
    #[error("{0} is not an unencrypted PEM key for this sign-method; RSA needs 2048 to 8192 bits")]
    Unusable(&'static str),
}

/// A signing method with its keys.
pub struct Keys {
    pub(crate) method: String,
    material: Material,
}

enum Material {
    Secret(Box<hmac::Key>),
    Pair(Option<PrivateKey>, ParsedPublicKey),
}

enum PrivateKey {
    Rsa(RsaKeyPair, &'static dyn RsaEncoding),
    Ecdsa(EcdsaKeyPair),
    Ed25519(Ed25519KeyPair),
}

#[derive(Clone, Copy)]
enum Algorithm {
    Rsa(&'static dyn RsaEncoding, &'static RsaParameters),
    Ecdsa(&'static EcdsaSigningAlgorithm),
    Ed25519,
}

impl Keys {
    /// Takes the contents of the key files; one that was not given is empty. For the `HS` methods,
    /// `private` is the secret. Otherwise both are PEM, and `public` may be a certificate.
    ///
    /// # Errors
    /// The method is unknown, or the keys are missing, do not suit the method or do not match each
    /// other.
    pub fn new(method: &str, private: &[u8], public: &[u8]) -> Result<Self, KeyError> {
        let secret = |algorithm| match private {
            [] => Err(KeyError::Missing),
            _ => Ok(Material::Secret(Box::new(hmac::Key::new(algorithm, private)))),
        };
        let pair = |algorithm: Algorithm| algorithm.pair(private, public);

        let material = match method {
            "HS256" => secret(hmac::HMAC_SHA256),
            "HS384" => secret(hmac::HMAC_SHA384),
            "HS512" => secret(hmac::HMAC_SHA512),
            "RS256" => {
                pair(Algorithm::Rsa(&sig::RSA_PKCS1_SHA256, &sig::RSA_PKCS1_2048_8192_SHA256))
            }
            "RS384" => {
                pair(Algorithm::Rsa(&sig::RSA_PKCS1_SHA384, &sig::RSA_PKCS1_2048_8192_SHA384))
            }
            "RS512" => {
                pair(Algorithm::Rsa(&sig::RSA_PKCS1_SHA512, &sig::RSA_PKCS1_2048_8192_SHA512))
            }
            "PS256" => pair(Algorithm::Rsa(&sig::RSA_PSS_SHA256, &sig::RSA_PSS_2048_8192_SHA256)),
            "PS384" => pair(Algorithm::Rsa(&sig::RSA_PSS_SHA384, &sig::RSA_PSS_2048_8192_SHA384)),
            "PS512" => pair(Algorithm::Rsa(&sig::RSA_PSS_SHA512, &sig::RSA_PSS_2048_8192_SHA512)),
            "ES256" => pair(Algorithm::Ecdsa(&sig::ECDSA_P256_SHA256_FIXED_SIGNING)),
            "ES384" => pair(Algorithm::Ecdsa(&sig::ECDSA_P384_SHA384_FIXED_SIGNING)),
            "ES512" => pair(Algorithm::Ecdsa(&sig::ECDSA_P521_SHA512_FIXED_SIGNING)),
            "EdDSA" => pair(Algorithm::Ed25519),
            _ => Err(KeyError::Method),
        };
        let keys = Self { method: method.to_owned(), material: material? };

        // A test signature shows whether the two keys match. A lone public key cannot sign.
        match keys.sign(b"test") {
            Some(signature) if !keys.has_signed(b"test", &signature) => Err(KeyError::Mismatch),
            _ => Ok(keys),
        }
    }

    pub(crate) fn sign(&self, message: &[u8]) -> Option<Vec<u8>> {
        match &self.material {
            Material::Secret(key) => Some(hmac::sign(key, message).as_ref().to_vec()),
            Material::Pair(private, _) => private.as_ref()?.sign(message),
        }
    }

    pub(crate) fn has_signed(&self, message: &[u8], signature: &[u8]) -> bool {
        match &self.material {
            Material::Secret(key) => hmac::verify(key, message, signature).is_ok(),
            Material::Pair(_, public) => public.verify_sig(message, signature).is_ok(),
        }
    }
}

impl Algorithm {
    /// Reads a key pair from the contents of two PEM files, one of which may be empty.
    fn pair(self, private: &[u8], public: &[u8]) -> Result<Material, KeyError> {
        // As in Go, the labels of the PEM blocks do not matter.
        let blocks = |pem| tls::pem_blocks(pem).into_iter().map(|(_, der)| der);

        let private = match private {
            [] => None,
            pem => {
                let key = blocks(pem).find_map(|der| self.private_key(&der));
                Some(key.ok_or(KeyError::Unusable("priv-key"))?)
            }
        };

        // Without a file of its own, the public key is derived from the private key.
        let public = match public {
            [] => self.public_key(private.as_ref().ok_or(KeyError::Missing)?.public_key()),
            pem => blocks(pem).find_map(|der| self.public_key(&der)),
        };
        Ok(Material::Pair(private, public.ok_or(KeyError::Unusable("pub-key"))?))
    }

    /// Reads a public key, or takes it from a certificate.
    fn public_key(self, der: &[u8]) -> Option<ParsedPublicKey> {
        let verification: &'static dyn VerificationAlgorithm = match self {
            Self::Rsa(_, parameters) => parameters,
            Self::Ecdsa(signing) => &**signing,
            Self::Ed25519 => &sig::ED25519,
        };
        let key = tls::Outline::parse(der).map_or(der, |certificate| certificate.public_key);
        ParsedPublicKey::new(verification, key).ok()
    }

    fn private_key(self, der: &[u8]) -> Option<PrivateKey> {
        let key = match self {
            Self::Rsa(padding, _) => RsaKeyPair::from_pkcs8(der)
                .or_else(|_| RsaKeyPair::from_der(der))
                .map(|pair| PrivateKey::Rsa(pair, padding)),
            Self::Ecdsa(curve) => {
                EcdsaKeyPair::from_private_key_der(curve, der).map(PrivateKey::Ecdsa)
            }
            Self::Ed25519 => Ed25519KeyPair::from_pkcs8(der).map(PrivateKey::Ed25519),
        };
        key.ok()
    }
}

impl PrivateKey {
    fn sign(&self, message: &[u8]) -> Option<Vec<u8>> {
        let random = SystemRandom::new();
        Some(match self {
            Self::Rsa(pair, padding) => {
                let mut signature = vec![0; pair.public_modulus_len()];
                pair.sign(*padding, &random, message, &mut signature).ok()?;
                signature
            }
            Self::Ecdsa(pair) => pair.sign(&random, message).ok()?.as_ref().to_vec(),
            Self::Ed25519(pair) => pair.sign(message).as_ref().to_vec(),
        })
    }

    fn public_key(&self) -> &[u8] {
        match self {
            Self::Rsa(pair, _) => pair.public_key().as_ref(),
            Self::Ecdsa(pair) => pair.public_key().as_ref(),
            Self::Ed25519(pair) => pair.public_key().as_ref(),
        }
    }
}
