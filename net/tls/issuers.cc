#include "net/tls/issuers.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>

#include "base/owned.h"

namespace pharos {
namespace {

using OwnedCertificate = OwnedPtr<X509, X509_free>;

// Of the trusted certificates that have signed `certificate`, the one that expires last, or null.
OwnedCertificate FindSigner(X509_STORE_CTX* verification, X509* certificate) {
  STACK_OF(X509)* const named =
      X509_STORE_CTX_get1_certs(verification, X509_get_issuer_name(certificate));
  OwnedCertificate signer;
  while (OwnedCertificate next{sk_X509_pop(named)}) {
    const bool is_later =
        signer == nullptr ||
        ASN1_TIME_compare(X509_get0_notAfter(next.get()), X509_get0_notAfter(signer.get())) > 0;
    if (is_later && HasSigned(next.get(), certificate)) signer.swap(next);
  }
  sk_X509_free(named);
  return signer;
}

int GetIssuer(X509** issuer, X509_STORE_CTX* verification, X509* certificate) {
  const int found = X509_STORE_CTX_get1_issuer(issuer, verification, certificate);
  if (found != 1) return found;
  const bool is_identified = X509_get0_authority_key_id(certificate) != nullptr &&
                             X509_get0_subject_key_id(*issuer) != nullptr;
  if (is_identified || HasSigned(*issuer, certificate)) return found;
  if (OwnedCertificate signer = FindSigner(verification, certificate)) {
    X509_free(*issuer);
    *issuer = signer.release();
  }
  return found;
}

}  // namespace

bool HasSigned(X509* issuer, X509* certificate) {
  ERR_set_mark();  // An error that stayed in the queue would fail the connection.
  const bool has_signed = X509_check_issued(issuer, certificate) == X509_V_OK &&
                          X509_verify(certificate, X509_get0_pubkey(issuer)) == 1;
  ERR_pop_to_mark();
  return has_signed;
}

void FindIssuersBySignature(X509_STORE* store) {
  X509_STORE_set_get_issuer(store, GetIssuer);
  X509_STORE_set_verify_cb(store, CompleteChain);
}

// OpenSSL reports this error as the last step of building the chain. The checks of extensions, key
// sizes, names, signatures, dates and constraints all follow (verify_chain in x509_vfy.c).
int CompleteChain(int is_valid, X509_STORE_CTX* verification) {
  if (is_valid == 1) return 1;
  if (X509_STORE_CTX_get_error(verification) != X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT) return 0;
  const OwnedCertificate signer = FindSigner(verification, X509_STORE_CTX_get0_cert(verification));
  if (signer == nullptr || X509_add_cert(X509_STORE_CTX_get0_chain(verification), signer.get(),
                                         X509_ADD_FLAG_UP_REF) != 1) {
    return 0;
  }
  X509_STORE_CTX_set_error(verification, X509_V_OK);
  return 1;
}

}  // namespace pharos
