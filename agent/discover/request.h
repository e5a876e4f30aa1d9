// One HTTP request to a provider, by libcurl, which blocks.
//
// A build for tests (any whose buildtype is not release, plain or minsize) refuses every address
// but those of loopback, before anything is sent or looked up: no test can reach a cloud.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "agent/discover/discover.h"

namespace pharos::agent {

struct DiscoverRequest {
  std::string method = "GET";
  std::string url;
  std::vector<std::string> headers;  // `Name: value`
  std::string body;
  // Signs it for this service of AWS (`aws:amz:REGION:SERVICE`) with this `KEY:SECRET`; empty: not.
  std::string sign, credentials;
  // As PEM; empty: those of the system, and none.
  std::string authorities, certificate, key;
  std::string server_name;  // The name that the certificate must have; empty: the host of the URL.
  bool verify = true;       // Whom it talks to.
  bool direct = false;      // Past any proxy that the environment names.
  absl::Duration connect_timeout = absl::Seconds(5);
  absl::Duration timeout = absl::Seconds(20);
};

struct DiscoverReply {
  long status = 0;
  std::string body;
};

// An IPv6 address is in brackets. Empty for what is not a URL.
std::string HostOfUrl(std::string_view url);

// Whether a request to this URL is allowed in a build for tests: its host is 127.0.0.0/8, ::1 or
// localhost.
bool IsLoopbackUrl(std::string_view url);

// Any answer is OK; Unavailable if none came, Cancelled if nobody waits any more. An answer of more
// than 64 MiB is none.
absl::StatusOr<DiscoverReply> SendRequest(const DiscoverRequest& request,
                                          const StillWanted& wanted);

// The value of an environment variable, or `otherwise`.
std::string Environment(const char* name, std::string_view otherwise = "");

}  // namespace pharos::agent
