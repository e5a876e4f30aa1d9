// What the targets of health checks send: the body of a gRPC health response, and the output of a
// command in a container.
#include <cstddef>
#include <cstdint>
#include <string>

#include "agent/checks/docker_stream.h"
#include "agent/checks/grpc_health.h"
#include "base/check.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string bytes(reinterpret_cast<const char*>(data), size);
  const absl::Status health = pharos::agent::JudgeGrpcHealth({{{"grpc-status", "0"}}, bytes});
  CHECK(health.ok() || !health.message().empty());
  CHECK(!pharos::agent::JudgeGrpcHealth({{{"grpc-status", "2"}, {"grpc-message", bytes}}, bytes})
             .ok());
  CHECK(pharos::agent::DockerStream().Read(bytes).size() <= size);
  return 0;
}
