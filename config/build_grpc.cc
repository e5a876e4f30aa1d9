#include "config/build_grpc.h"

#include "absl/strings/str_format.h"

namespace pharos::agent {
namespace {

constexpr absl::Duration kKeepaliveMin = absl::Milliseconds(50);

void ReadKeepalive(const Settings& settings, std::string_view path, absl::Duration& target) {
  settings.Read(path, target);
  if (target >= kKeepaliveMin) return;
  settings.Problem(
      path, absl::StrFormat("%s is %s; expected at least %s", path, absl::FormatDuration(target),
                            absl::FormatDuration(kKeepaliveMin)));
}

}  // namespace

// Longer than living programs are silent, which compute, start or wait for a processor. That a
// program has died is told by the end of its connection, which takes none of this.
constexpr absl::Duration kKeepaliveInterval = absl::Seconds(10);
constexpr absl::Duration kKeepaliveTimeout = absl::Seconds(30);

void BuildGrpc(const Settings& settings, Config& config) {
  GrpcConfig& grpc = config.grpc;
  grpc.keepalive_interval = kKeepaliveInterval;
  grpc.keepalive_timeout = kKeepaliveTimeout;
  ReadKeepalive(settings, "grpc_config.keepalive_interval", grpc.keepalive_interval);
  ReadKeepalive(settings, "grpc_config.keepalive_timeout", grpc.keepalive_timeout);
}

}  // namespace pharos::agent
