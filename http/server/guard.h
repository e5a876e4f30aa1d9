// Which requests the HTTP and gRPC APIs refuse, whatever their token. Client certificates are
// checked earlier, in the TLS handshake; config/keys/build_network.cc decides which ports demand
// them.
#pragma once

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "base/sockets/cidr.h"
#include "http/server/message.h"
#include "http/server/origin.h"

namespace pharos::http {

// Consul's text for a write from an address that may not write.
inline constexpr char kRestricted[] = "Access is restricted";

// The errors are PermissionDenied, with the text for the client. Any thread.
struct Guard {
  // Every method but GET and OPTIONS counts as a write.
  absl::Status Check(const Request& request) const;
  // The part of Check that does not depend on the request.
  absl::Status CheckOpen() const;
  // Whether `allow_writes_from` admits a peer, given as in Request.
  bool MayWriteFrom(const std::string& peer) const;

  // Not empty: why all requests are refused, except probes and the requests that DNS depends on.
  std::string closed{};
  std::vector<Cidr> allow_writes_from{};  // Empty: every address may write.
  OriginRules origins{};
};

}  // namespace pharos::http
