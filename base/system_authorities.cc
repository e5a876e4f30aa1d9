#include "base/system_authorities.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <unistd.h>

#include <cstdlib>

namespace pharos {

std::string SystemCaFile() {
  for (const char* path : {"/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt",
                           "/etc/ssl/ca-bundle.pem", "/etc/ssl/cert.pem"}) {
    if (access(path, R_OK) == 0) return path;
  }
  return "";
}

void TrustSystemAuthorities(SSL_CTX* context) {
  SSL_CTX_set_default_verify_paths(context);
  const bool found = std::getenv(X509_get_default_cert_file_env()) != nullptr ||
                     std::getenv(X509_get_default_cert_dir_env()) != nullptr ||
                     access(X509_get_default_cert_dir(), X_OK) == 0;
  const std::string bundle = found ? "" : SystemCaFile();
  if (!bundle.empty() && SSL_CTX_load_verify_file(context, bundle.c_str()) != 1) ERR_clear_error();
}

}  // namespace pharos
