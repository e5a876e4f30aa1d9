// How a command reaches the agent whose configuration it has read.
#pragma once

#include "base/sockets/socket.h"
#include "cli/client/api_client.h"
#include "config/config.h"

namespace pharos::agent {

// Points `options` at the first listener that this machine has, with HTTP if possible. Leaves them
// unchanged if there is none.
inline ApiClient LocalApi(const Config& config, ApiOptions options) {
  for (const bool is_tls : {false, true}) {
    const int port = is_tls ? config.ports.https : config.ports.http;
    for (const ListenAddress& at : is_tls ? config.addresses.https : config.addresses.http) {
      if (at.unix_path.empty() && (port <= 0 || IsAbsentAddress(at.ip))) continue;
      const SocketAddress socket{at.ip, static_cast<uint16_t>(port)};
      options.base_url = (is_tls ? "https://" : "http://") +
                         (at.unix_path.empty() ? socket.ToString() : "localhost");
      options.unix_path = at.unix_path;
      options.verify_tls = false;  // The certificate need not name this machine's addresses.
      // Consul keeps an issued certificate to itself.
      if (is_tls && options.client_cert.empty() && !config.tls.issued) {
        options.client_cert = config.tls.cert_file;
        options.client_key = config.tls.key_file;
      }
      return ApiClient(options);
    }
  }
  return ApiClient(options);
}

}  // namespace pharos::agent
