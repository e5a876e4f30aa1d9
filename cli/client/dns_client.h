// Sends one DNS query and waits for its response.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "agent/api/lookup_message.h"
#include "base/sockets/ip_address.h"

namespace pharos::agent {

struct DnsQuery {
  SocketAddress server;
  std::string name, type;  // As for MakeLookupQuery.
  absl::Duration timeout;
  bool short_form = false;  // As for ReadLookupReply.
};

// Asks over UDP unless `over_tcp` is set. After a truncated response, sets it and asks again.
absl::StatusOr<LookupReply> AskDns(const DnsQuery& query, bool& over_tcp);

}  // namespace pharos::agent
