// Finds a certificate's CA by its signature, as Go does. OpenSSL goes by names and key identifiers.
// So without identifiers it picks the wrong one of two CAs with the same name, and takes a
// certificate that has its CA's name for self-signed.
#pragma once

#include <openssl/types.h>

namespace pharos {

// An old and a new CA often have the same name, so the signature counts.
bool HasSigned(X509* issuer, X509* certificate);

// Applies to the CAs that are in `store`, now or later, and not to those that a peer sends.
void FindIssuersBySignature(X509_STORE* store);

// The verify callback of such a store. A context's own callback replaces it, and must call it
// first. It only adds a trusted CA to the chain; OpenSSL then checks that chain like any other.
int CompleteChain(int is_valid, X509_STORE_CTX* verification);

}  // namespace pharos
