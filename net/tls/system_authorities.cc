#include "net/tls/system_authorities.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <unistd.h>

#include <cstdlib>

namespace pharos {

void TrustSystemAuthorities(SSL_CTX* context) {
  SSL_CTX_set_default_verify_paths(context);
  if (std::getenv(X509_get_default_cert_dir_env()) == nullptr) {
    SSL_CTX_load_verify_dir(context, "/etc/ssl/certs");
  }
  if (std::getenv(X509_get_default_cert_file_env()) == nullptr &&
      access(X509_get_default_cert_file(), R_OK) != 0) {
    for (const char* bundle :
         {"/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt",
          "/etc/ssl/ca-bundle.pem", "/etc/ssl/cert.pem"}) {
      if (SSL_CTX_load_verify_file(context, bundle) == 1) break;
    }
  }
  ERR_clear_error();
}

}  // namespace pharos
