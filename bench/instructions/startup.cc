// Builds a catalog as a server does when it starts, for callgrind to count:
//
//   startup replay|restore INSTANCES
//
// `replay` applies one log entry for each instance, and `restore` reads a snapshot of the result.
// A third of the instances are one service with a tag each, a third are on one node, and a third
// are services of their own behind one address. Everything that is to be counted is in Measured.
#include <cstdlib>
#include <iostream>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/strings/str_format.h"
#include "base/check.h"
#include "registry/catalog.h"
#include "registry/copies/image.h"

namespace pharos::registry {
namespace {

// A batch, as agents send it.
catalog::v1::Command MakeEntry(int i) {
  catalog::v1::Command command;
  catalog::v1::Register& change = *command.mutable_batch()->add_commands()->mutable_register_();
  const int node = i % 3 == 1 ? 1 : i;
  change.mutable_node()->set_name(absl::StrFormat("node-%d", node));
  change.mutable_node()->set_address(absl::StrFormat("10.0.%d.%d", node >> 8, node & 255));
  catalog::v1::Service& service = *change.add_services();
  service.set_id(absl::StrFormat("instance-%d", i));
  service.set_name(i % 3 == 2 ? service.id() : absl::StrFormat("service-%d", i % 3));
  service.set_port(static_cast<uint32_t>(i + 1));
  if (i % 3 == 0) service.add_tags(absl::StrFormat("pod-%d", i));
  if (i % 3 == 2) service.set_address("10.200.0.1");
  catalog::v1::HealthCheck& check = *change.add_checks();
  check.set_id(absl::StrFormat("check-%d", i));
  check.set_service_id(service.id());
  check.set_status(catalog::v1::HEALTH_STATUS_PASSING);
  return command;
}

// Not inlined: callgrind finds it by its name.
__attribute__((noinline)) void Measured(absl::FunctionRef<void()> work) {
  work();
  asm volatile("");  // Prevents a tail call.
}

void Run(bool restore, int instances) {
  Catalog catalog("dc1");
  std::unique_ptr<const Snapshot> snapshot;
  const auto replay = [&] {
    for (int i = 0; i < instances; ++i) {
      CHECK(catalog.Apply(static_cast<uint64_t>(i) + 1, MakeEntry(i)).ok());
    }
    snapshot = catalog.MakeSnapshot();
  };
  if (restore) {
    replay();
    std::vector<std::string> chunks;
    WriteImage(*snapshot, [&chunks](std::string chunk) { chunks.push_back(std::move(chunk)); });
    snapshot.reset();
    Measured([&] {
      ImageReader reader;
      for (const std::string& chunk : chunks) CHECK(reader.Add(chunk).ok());
      snapshot = reader.Finish().value()->MakeSnapshot();
    });
  } else {
    Measured(replay);
  }
  CHECK(snapshot->instance_counts()[0] == static_cast<uint64_t>(instances));
}

}  // namespace
}  // namespace pharos::registry

int main(int argc, char** argv) {
  const std::string_view mode = argc == 3 ? argv[1] : "";
  if (mode != "replay" && mode != "restore") {
    std::cerr << "usage: startup replay|restore INSTANCES\n";
    return 2;
  }
  pharos::registry::Run(mode == "restore", std::stoi(argv[2]));
}
