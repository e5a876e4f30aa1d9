// An agent with a catalog as large as one likes, made up by rule: service `svc-I` has instances 0
// to N-1, of which J has the address (10+J).(I as three octets) and port 8000+J. SERVICES_PER_NODE
// (10) services are on a node, each instance on another one: those of `svc-I` are on the nodes
// `node-(I / SERVICES_PER_NODE)-J`. With CHECK_OUTPUT each instance has a passing check `alive`
// that says so.
//
//   catalog_agent CONFIG_FILE SERVICES INSTANCES [SERVICES_PER_NODE [CHECK_OUTPUT]]
//
// Prints `ready` once it answers, and runs until its standard input ends.
#include <algorithm>
#include <csignal>
#include <cstdlib>
#include <iostream>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_format.h"
#include "agent/agent.h"
#include "base/status_macros.h"
#include "config/load/load.h"

namespace pharos::agent {
namespace {

constexpr int64_t kCommandsPerBatch = 100;

struct Size {
  int64_t services = 0;
  int instances = 0;  // Of each service.
  int64_t services_per_node = 10;
  std::string check_output = {};  // Empty: no checks.
};

// The services that a node has from `first` on, with their `instance`th instances.
catalog::v1::Command MakeNode(int64_t first, const Size& size, int instance) {
  catalog::v1::Command command;
  catalog::v1::Register& change = *command.mutable_register_();
  const int64_t number = first / size.services_per_node;
  change.mutable_node()->set_name(absl::StrFormat("node-%d-%d", number, instance));
  change.mutable_node()->set_address(absl::StrFormat("%d.%d.%d.%d", 100 + instance, number >> 16,
                                                     (number >> 8) & 255, number & 255));
  for (int64_t i = first; i < std::min(first + size.services_per_node, size.services); ++i) {
    catalog::v1::Service& service = *change.add_services();
    service.set_name(absl::StrFormat("svc-%d", i));
    service.set_port(static_cast<uint32_t>(8000 + instance));
    service.set_address(
        absl::StrFormat("%d.%d.%d.%d", 10 + instance, i >> 16, (i >> 8) & 255, i & 255));
    if (size.check_output.empty()) continue;
    catalog::v1::HealthCheck& check = *change.add_checks();
    check.set_id(absl::StrFormat("service:%s", service.name()));
    check.set_name("alive");
    check.set_status(catalog::v1::HEALTH_STATUS_PASSING);
    check.set_output(size.check_output);
    check.set_service_id(service.name());
  }
  return command;
}

absl::Status Fill(Agent& agent, const Size& size) {
  catalog::v1::Command batch;
  const auto propose = [&]() -> absl::Status {
    return agent.catalog().ProposeAndWait(std::exchange(batch, {})).status();
  };
  for (int64_t first = 0; first < size.services; first += size.services_per_node) {
    for (int instance = 0; instance < size.instances; ++instance) {
      *batch.mutable_batch()->add_commands() = MakeNode(first, size, instance);
    }
    if (batch.batch().commands_size() >= kCommandsPerBatch) RETURN_IF_ERROR(propose());
  }
  return batch.batch().commands_size() == 0 ? absl::OkStatus() : propose();
}

absl::Status Run(const std::string& config_file, const Size& size) {
  ConfigRequest request;
  request.dev_mode = true;
  request.paths.push_back(config_file);
  ASSIGN_OR_RETURN(LoadedConfig loaded, LoadConfig(request, ReadMachine()));
  ASSIGN_OR_RETURN(const std::unique_ptr<Agent> agent, Agent::Start(std::move(loaded)));
  RETURN_IF_ERROR(Fill(*agent, size));
  std::cout << "ready\n" << std::flush;
  std::string ignored;
  while (std::getline(std::cin, ignored)) {
  }
  return absl::OkStatus();
}

}  // namespace
}  // namespace pharos::agent

int main(int argc, char** argv) {
  if (argc < 4 || argc > 6) {
    std::cerr << "usage: catalog_agent CONFIG_FILE SERVICES INSTANCES [SERVICES_PER_NODE "
                 "[CHECK_OUTPUT]]\n";
    return 2;
  }
  // As the agent does: a client may close its connection before its answers are written.
  static_cast<void>(std::signal(SIGPIPE, SIG_IGN));
  pharos::agent::Size size{.services = std::stoll(argv[2]), .instances = std::stoi(argv[3])};
  if (argc > 4) size.services_per_node = std::max(std::stoll(argv[4]), 1LL);
  if (argc > 5) size.check_output = argv[5];
  const absl::Status status = pharos::agent::Run(argv[1], size);
  if (!status.ok()) std::cerr << status << "\n";
  return status.ok() ? 0 : 1;
}
