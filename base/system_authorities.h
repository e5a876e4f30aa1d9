// The certificate authorities that this machine trusts. OpenSSL looks only where the distribution
// that built it keeps them.
#pragma once

#include <openssl/types.h>

#include <string>

namespace pharos {

// The first that exists of the distributions' bundles; empty if there is none.
std::string SystemCaFile();

// SSL_CERT_FILE and SSL_CERT_DIR name others, as in OpenSSL.
void TrustSystemAuthorities(SSL_CTX* context);

}  // namespace pharos
