// Compares the DNS answers of two clusters for every service that either has.
#pragma once

#include <ostream>
#include <string>

#include "cli/client/api_client.h"

namespace pharos::agent {

struct DnsSide {
  const ApiClient& client;
  std::string address;  // HOST or HOST:PORT; empty: the host of `client` and the agent's DNS port.
  const char* option;   // That gives the address, for errors.
};

// Prints each difference that lasts, and a summary, and returns the number of services that differ.
// It is an error if a side cannot be asked.
absl::StatusOr<size_t> CompareDns(const DnsSide& source, const DnsSide& target, std::ostream& out);

}  // namespace pharos::agent
