// What holds for all checks of an agent.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "absl/time/time.h"
#include "net/tls/tls_settings.h"

namespace pharos::agent {

struct RunnerOptions {
  std::string user_agent = "Consul Health Check";
  size_t output_octets_max = 4096;  // Of a check that does not say otherwise.
  bool discard_output = false;      // Reports have no output.
  // As enable_agent_tls_for_checks asks; without authorities, the system's are trusted.
  TlsSettings tls;
  uint64_t seed = 0;                                   // Of the spread of first runs.
  std::string docker_socket = "/var/run/docker.sock";  // Or tcp://HOST:PORT, without TLS.
  // Shorter intervals are raised to this.
  absl::Duration interval_min = absl::Seconds(1);
  // Runs at the same time; what is due beyond that waits its turn.
  size_t network_runs_max = 256;
  size_t process_runs_max = 64;
};

}  // namespace pharos::agent
