// The certificate authorities that this machine trusts. OpenSSL looks only where the distribution
// that built it keeps them.
#pragma once

#include <openssl/types.h>

namespace pharos {

// SSL_CERT_FILE and SSL_CERT_DIR name others, as in OpenSSL.
void TrustSystemAuthorities(SSL_CTX* context);

}  // namespace pharos
