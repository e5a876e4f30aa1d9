#include "cluster/raft/state/server_names.h"

#include <algorithm>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "registry/copies/image.h"
#include "registry/records/records.h"
#include "registry/snapshot/server_service.h"

namespace pharos::cluster {
namespace {

using catalog::v1::Command;
using registry::kCopiedServerId;
using registry::kServerService;
using registry::kServerServiceAside;

// Users may register a service with that ID too.
bool IsServerInstance(const catalog::v1::Service& service) {
  const auto version = service.meta().find("version");
  return service.id() == kServerService && version != service.meta().end() &&
         absl::StrContains(version->second, "+pharos");
}

std::vector<Command*> SingleCommandsOf(Command& command) {
  if (!command.has_batch()) return {&command};
  auto& commands = *command.mutable_batch()->mutable_commands();
  return {commands.pointer_begin(), commands.pointer_end()};
}

bool HasCopiesAfter(const registry::Snapshot& catalog, const std::vector<Command*>& commands) {
  std::set<std::string> nodes;
  if (const registry::ServiceEntry* const entry = catalog.FindService(kServerService)) {
    for (const auto& instance : entry->instances) {
      if (instance->service->id == kCopiedServerId) {
        nodes.insert(registry::LowerCase(instance->node->name));
      }
    }
  }
  for (const Command* const command : commands) {
    const catalog::v1::Deregister& removal = command->deregister();
    if (absl::EqualsIgnoreCase(removal.service_id(), kCopiedServerId) ||
        (command->has_deregister() && removal.service_id().empty() && removal.check_id().empty())) {
      nodes.erase(registry::LowerCase(removal.node()));
    }
    for (const catalog::v1::Service& service : command->register_().services()) {
      if (service.id() == kCopiedServerId && service.name() == kServerService) {
        nodes.insert(registry::LowerCase(command->register_().node().name()));
      }
    }
  }
  return !nodes.empty();
}

}  // namespace

bool AffectsServerName(const registry::Snapshot& catalog, const Command& command) {
  const auto is_server = [](const std::string& id) {
    return absl::EqualsIgnoreCase(id, kServerService) ||
           absl::EqualsIgnoreCase(id, kCopiedServerId);
  };
  if (!command.has_deregister()) {
    return std::ranges::any_of(command.register_().services(),
                               [&](const auto& service) { return is_server(service.id()); }) ||
           std::ranges::any_of(command.batch().commands(), [&](const Command& single) {
             return AffectsServerName(catalog, single);
           });
  }
  const catalog::v1::Deregister& removal = command.deregister();
  if (!removal.service_id().empty()) return is_server(removal.service_id());
  const registry::NodeEntry* const entry = catalog.FindNode(registry::LowerCase(removal.node()));
  return removal.check_id().empty() && entry != nullptr &&
         (entry->FindService(kServerService) != nullptr ||
          entry->FindService(kCopiedServerId) != nullptr);
}

void AddServerRenames(const registry::Snapshot& catalog, Command& command) {
  if (!AffectsServerName(catalog, command)) return;
  const std::vector<Command*> singles = SingleCommandsOf(command);
  const bool has_copies = HasCopiesAfter(catalog, singles);
  const char* const name = has_copies ? kServerServiceAside : kServerService;
  for (Command* const single : singles) {
    if (!single->has_register_()) continue;
    for (catalog::v1::Service& service : *single->mutable_register_()->mutable_services()) {
      if (IsServerInstance(service)) service.set_name(name);
    }
  }
  const registry::ServiceEntry* const misnamed =
      catalog.FindService(has_copies ? kServerService : kServerServiceAside);
  if (misnamed == nullptr) return;
  // The renames come first, as the command may remove or change one of these servers.
  Command whole;
  for (const auto& instance : misnamed->instances) {
    if (instance->service->id != kServerService) continue;
    catalog::v1::Register rename;
    registry::CopyService(*instance->service, *rename.add_services());
    if (!IsServerInstance(rename.services(0))) continue;
    rename.mutable_services(0)->set_name(name);
    registry::CopyNode(*instance->node, *rename.mutable_node());
    rename.set_skip_node_update(true);
    *whole.mutable_batch()->add_commands()->mutable_register_() = std::move(rename);
  }
  if (!whole.has_batch()) return;
  whole.set_time_unix_ms(command.time_unix_ms());
  for (Command* const single : singles) whole.mutable_batch()->add_commands()->Swap(single);
  command.Swap(&whole);
}

}  // namespace pharos::cluster
