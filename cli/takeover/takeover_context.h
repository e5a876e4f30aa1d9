// What all parts of `pharos takeover` share.
#pragma once

#include <uv.h>

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "cli/client/api_client.h"
#include "cli/client/command.h"
#include "cli/client/processes.h"
#include "cli/client/terminal.h"
#include "proto/takeover.pb.h"

namespace pharos::agent {

using takeover::v1::Journal;

struct TakeoverContext {
  const ApiClient &consul, &pharos;  // Agents on other nodes.
  const Streams& streams;
  std::string config_dir, data_dir;  // Of Pharos; absolute.
  std::string node;                  // Empty: the only Consul agent of this machine.
  absl::Duration timeout;            // Of each wait for a cluster.
  std::set<std::string> accepted;    // Kinds of losses.
  bool is_forced = false;
  bool has_consul = true;  // Only a repair can do without -from.
  // When the command began, on the monotonic clock of systemd's timestamps.
  uint64_t start_micros = uv_hrtime() / 1000;
  std::vector<std::string> start_processes = ListProcesses();

  void Say(const std::string& line) const {
    PrintLine(streams.out, line);
    streams.out << std::flush;
  }
  void Warn(const absl::Status& status) const {
    if (!status.ok()) streams.err << "Warning: " << status.message() << "\n";
  }
};

}  // namespace pharos::agent
