// From the agent's configuration to that of the HTTP server.
#pragma once

#include "config/config.h"
#include "http/api/key_options.h"
#include "http/api/read_options.h"
#include "http/server/router.h"
#include "http/server/server.h"

namespace pharos::agent {

// Nothing to listen on where `ports.http` and `ports.https` are off. HTTPS needs a certificate.
http::ServerOptions MakeHttpOptions(const Config& config);
// For ServerOptions::changing_headers; `access` is borrowed.
std::function<const TextPairs&()> MakeResponseHeaders(const Config& config,
                                                      const acl::AccessControl& access);
http::ReadDefaults MakeReadDefaults(const Config& config);
http::KeyOptions MakeKeyOptions(const Config& config);
http::RouterOptions MakeRouterOptions(const Config& config);

}  // namespace pharos::agent
