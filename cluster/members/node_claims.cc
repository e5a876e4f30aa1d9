#include "cluster/members/node_claims.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_format.h"
#include "base/log/log.h"
#include "base/status_macros.h"
#include "cluster/members/gossip_tags.h"
#include "registry/records/records.h"

namespace pharos::cluster {
namespace {

using catalog::v1::Command;
using registry::LowerCase;
using registry::NodeEntry;

// Beside those that are gone, for every node of the catalog.
constexpr size_t kSpareNames = 1024;

absl::Status Reserved(const std::string& name, const std::string& id, const std::string& address,
                      const catalog::v1::Node& claim) {
  return absl::AbortedError(absl::StrFormat(
      "Node name %s is reserved by live node %s at %s; node %s at %s needs a different node_name",
      name, id, address, claim.id(), claim.address()));
}

// What only says who asks has done its part.
void DropProof(Command& command) {
  if (!command.has_batch() || command.batch().commands_size() < 2) return;
  auto& commands = *command.mutable_batch()->mutable_commands();
  const catalog::v1::Register& last = commands[commands.size() - 1].register_();
  if (!last.skip_node_update() || last.services_size() > 0 || last.checks_size() > 0) return;
  commands.RemoveLast();
  if (commands.size() > 1) return;
  // No batch is cheaper to apply.
  Command single;
  single.Swap(&commands[0]);
  single.set_time_unix_ms(command.time_unix_ms());
  command.Swap(&single);
}

bool RegistersAlive(const NodeEntry& entry) {
  const registry::HealthCheck* const check = FindSerfHealth(entry);
  return check != nullptr && check->status != registry::Health::kCritical;
}

}  // namespace

const registry::HealthCheck* FindSerfHealth(const NodeEntry& entry) {
  const auto* const check = entry.FindCheck(kSerfHealth);
  const bool found =
      check != nullptr && (*check)->id == kSerfHealth && (*check)->service_id.empty();
  return found ? check->get() : nullptr;
}

Command SerfHealthCommand(const std::string& node, bool is_alive) {
  Command command;
  catalog::v1::Register& change = *command.mutable_register_();
  change.mutable_node()->set_name(node);
  change.set_skip_node_update(true);
  catalog::v1::HealthCheck& check = *change.add_checks();
  check.set_id(kSerfHealth);
  check.set_name("Serf Health Status");
  check.set_status(is_alive ? catalog::v1::HEALTH_STATUS_PASSING
                            : catalog::v1::HEALTH_STATUS_CRITICAL);
  check.set_output(is_alive ? kAliveOutput : kFailedOutput);
  return command;
}

void NodeClaims::OnMember(const gossip::MemberEvent& event, MonotonicTime now) {
  const gossip::Member& member = event.member;
  // An agent that has moved to another cluster changes its role before it leaves.
  const bool is_agent = member.Tag(kRoleTag) == kRole;
  const bool alive = is_agent && (event.kind == gossip::MemberEvent::Kind::kJoin ||
                                  event.kind == gossip::MemberEvent::Kind::kUpdate);
  const MutexLock lock(mutex_);
  if (is_agent) pool_since_ = std::min(pool_since_, now);
  const std::string key = LowerCase(member.name);
  std::vector<Holder>& holders = living_[key];
  std::erase_if(holders, [&member](const Holder& holder) { return holder.name == member.name; });
  if (alive)
    holders.push_back({.name = member.name, .id = member.Tag("id"), .ip = member.address.ip});
  if (holders.empty()) living_.erase(key);
}

std::optional<NodeClaims::Holder> NodeClaims::FindHolder(const std::string& key,
                                                         const NodeEntry* entry) {
  const MutexLock lock(mutex_);
  const auto found = living_.find(key);
  if (found == living_.end()) return std::nullopt;
  for (const Holder& holder : found->second) {
    if (entry != nullptr && entry->node->id == holder.id) return holder;
  }
  return found->second.front();
}

bool NodeClaims::Lives(const std::string& name, const std::string& id) const {
  const MutexLock lock(mutex_);
  if (pool_since_ == MonotonicTime::InfiniteFuture()) return true;
  const auto found = living_.find(LowerCase(name));
  return found != living_.end() && std::ranges::any_of(found->second, [&id](const Holder& holder) {
           return holder.id == id;
         });
}

size_t NodeClaims::living_count() const {
  const MutexLock lock(mutex_);
  return living_.size();
}

absl::Status NodeClaims::Admit(const registry::Snapshot& catalog, MonotonicTime now,
                               Command& command, const MayRemove& may_remove) {
  {
    const MutexLock lock(mutex_);
    has_pool_ = pool_since_ != MonotonicTime::InfiniteFuture();
    settled_ = has_pool_ && now - pool_since_ >= kSettling;
  }
  std::vector<Renaming> renamed;
  if (command.has_batch()) {
    for (const Command& single : command.batch().commands()) {
      RETURN_IF_ERROR(AdmitOne(catalog, single, renamed));
    }
  } else {
    RETURN_IF_ERROR(AdmitOne(catalog, command, renamed));
  }
  DropProof(command);
  Command whole;
  whole.set_time_unix_ms(command.time_unix_ms());
  for (const auto& [name, node] : renamed) {
    Command removal;
    removal.mutable_deregister()->set_node(name);
    if (may_remove && !may_remove(removal)) {
      PHAROS_LOG(
          kWarn, "agent.server",
          "Node %s has the same ID as %s, which was not removed: the token lacks node:write on it",
          node.name(), name);
      continue;
    }
    PHAROS_LOG(kInfo, "agent.server", "Node renamed: id=%s address=%s from=%s to=%s", node.id(),
               node.address(), name, node.name());
    *whole.mutable_batch()->add_commands() = std::move(removal);
  }
  if (!whole.has_batch()) return absl::OkStatus();
  if (command.has_batch()) {
    for (Command& single : *command.mutable_batch()->mutable_commands()) {
      whole.mutable_batch()->add_commands()->Swap(&single);
    }
  } else {
    whole.mutable_batch()->add_commands()->Swap(&command);
  }
  command.Swap(&whole);
  return absl::OkStatus();
}

absl::Status NodeClaims::AdmitOne(const registry::Snapshot& catalog, const Command& command,
                                  std::vector<Renaming>& renamed) {
  if (command.has_register_()) {
    return AdmitRegistration(catalog, command.register_(), renamed);
  }
  return absl::OkStatus();
}

absl::Status NodeClaims::AdmitRegistration(const registry::Snapshot& catalog,
                                           const catalog::v1::Register& change,
                                           std::vector<Renaming>& renamed) {
  const catalog::v1::Node& node = change.node();
  if (node.id().empty()) return absl::OkStatus();  // By hand, or by the leader itself.
  const std::string key = LowerCase(node.name());
  const NodeEntry* const entry = catalog.FindNode(key);
  const std::optional<Holder> holder = FindHolder(key, entry);
  if (holder) {
    const std::optional<IpAddress> ip = IpAddress::Parse(node.address());
    // One id at two addresses is a copy of the whole machine.
    if (holder->id != node.id() || (ip && *ip != holder->ip)) {
      return Reserved(node.name(), holder->id, holder->ip.ToString(), node);
    }
  } else if (has_pool_ && entry != nullptr && !entry->node->id.empty() &&
             entry->node->id != node.id() && RegistersAlive(*entry)) {
    // Not in the pool, and not yet judged for it.
    return Reserved(node.name(), entry->node->id.str(), entry->node->address.str(), node);
  }
  if (change.skip_node_update() || (entry != nullptr && entry->node->id == node.id())) {
    return absl::OkStatus();
  }
  if (std::optional<std::string> former = FormerName(catalog, node, key)) {
    renamed.push_back({.former = *std::move(former), .node = node});
  }
  return absl::OkStatus();
}

std::optional<std::string> NodeClaims::FormerName(const registry::Snapshot& catalog,
                                                  const catalog::v1::Node& node,
                                                  const std::string& key) {
  if (names_.empty() || names_count_ > 2 * catalog.node_count() + kSpareNames) Index(catalog);
  const auto names = names_.find(node.id());
  if (names == names_.end()) return std::nullopt;
  std::optional<std::string> former;
  for (const std::string& name : names->second) {
    const NodeEntry* const entry = name == key ? nullptr : catalog.FindNode(name);
    if (entry == nullptr || entry->node->id != node.id()) continue;
    const std::optional<Holder> holder = FindHolder(name, entry);
    // A copy of a server registers itself before its gossip starts.
    const bool may_be_in_pool =
        has_pool_ || (expects_pool_ && entry->node->address.str() != node.address());
    const bool lives =
        holder ? holder->id == node.id() : !settled_ && may_be_in_pool && RegistersAlive(*entry);
    if (!lives) {
      former = entry->node->name;
      continue;
    }
    PHAROS_LOG(kWarn, "agent.server",
               "Two nodes have the same ID, %s: node=%s address=%s other=%s address=%s. If one "
               "disk was cloned from the other, remove the node-id file from the data_dir of one "
               "node and restart it",
               node.id(), entry->node->name, entry->node->address.str(), node.name(),
               node.address());
  }
  return former;
}

void NodeClaims::OnPublished(const registry::Snapshot& catalog, const registry::Changes& changes) {
  if (names_.empty() || !changes.nodes) return;
  for (const std::string& name : changes.node_names) {
    if (const NodeEntry* const entry = catalog.FindNode(name)) IndexOne(*entry);
  }
}

void NodeClaims::IndexOne(const NodeEntry& entry) {
  if (entry.node->id.empty()) return;
  std::vector<std::string>& names = names_[entry.node->id.str()];
  std::string key = LowerCase(entry.node->name);
  if (std::find(names.begin(), names.end(), key) != names.end()) return;
  names.push_back(std::move(key));
  ++names_count_;
}

void NodeClaims::Index(const registry::Snapshot& catalog) {
  names_.clear();
  names_count_ = 0;
  catalog.ForEachNode([this](const NodeEntry& entry) { IndexOne(entry); });
}

}  // namespace pharos::cluster
