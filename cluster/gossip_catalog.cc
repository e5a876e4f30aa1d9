#include "cluster/gossip_catalog.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "base/log.h"
#include "base/trouble.h"
#include "cluster/gossip/troubles.h"
#include "cluster/members/gossip_tags.h"
#include "registry/records.h"

namespace pharos::cluster {
namespace {

using catalog::v1::Command;
using gossip::Member;
using gossip::MemberEvent;
using gossip::MemberStatus;
using registry::NodeEntry;

void SetSerfHealth(bool alive, catalog::v1::HealthCheck& check) {
  check.set_id(kSerfHealth);
  check.set_name("Serf Health Status");
  check.set_status(alive ? catalog::v1::HEALTH_STATUS_PASSING
                         : catalog::v1::HEALTH_STATUS_CRITICAL);
  check.set_output(alive ? kAliveOutput : kFailedOutput);
}

bool SaysAlive(const registry::HealthCheck& check) {
  return check.status == registry::Health::kPassing;
}

// What the agent itself has registered of its node stays: it knows more of it than the pool does.
void FillNode(const Member& member, const std::string& datacenter, const NodeEntry* entry,
              catalog::v1::Node& node) {
  node.set_name(member.name);
  node.set_id(member.Tag("id"));
  node.set_address(member.address.ip.ToString());
  node.set_datacenter(datacenter);
  if (entry == nullptr) return;
  if (node.id().empty()) node.set_id(entry->node->id.str());  // The agent could not read it.
  for (const auto& [key, value] : entry->node->meta) (*node.mutable_meta())[key] = value;
  for (const auto& [key, value] : entry->node->tagged_addresses) {
    (*node.mutable_tagged_addresses())[key] = value;
  }
  node.mutable_locality()->set_region(entry->node->locality.get().region);
  node.mutable_locality()->set_zone(entry->node->locality.get().zone);
}

// Of a node that is as it should be, whether it is alive.
Command Judge(const std::string& node, bool alive) {
  Command command;
  catalog::v1::Register& change = *command.mutable_register_();
  change.mutable_node()->set_name(node);
  change.set_skip_node_update(true);
  SetSerfHealth(alive, *change.add_checks());
  return command;
}

// The node with its check, if the catalog does not have it so.
std::optional<Command> Register(const Member& member, bool alive, const std::string& datacenter,
                                const NodeEntry* entry) {
  const bool same_node = entry != nullptr &&
                         (member.Tag("id").empty() || entry->node->id == member.Tag("id")) &&
                         entry->node->address == member.address.ip.ToString();
  const registry::HealthCheck* const check = entry == nullptr ? nullptr : FindSerfHealth(*entry);
  if (same_node && check != nullptr && SaysAlive(*check) == alive) return std::nullopt;
  if (same_node) return Judge(member.name, alive);
  Command command;
  catalog::v1::Register& change = *command.mutable_register_();
  FillNode(member, datacenter, entry, *change.mutable_node());
  SetSerfHealth(alive, *change.add_checks());
  return command;
}

// Of members whose names differ only in case, the highest speaks for the node.
std::tuple<bool, bool> RankForName(const Member& member, const NodeEntry* entry) {
  return {member.status == MemberStatus::kAlive,
          entry != nullptr && entry->node->id == member.Tag("id")};
}

// Whether one of the changed nodes was registered through a server that gossip had not told of it.
bool HasUnknownNode(const CatalogAccess& catalog, const registry::Changes& changes) {
  const Published<registry::Snapshot>::ReadGuard snapshot(catalog.published());
  return std::ranges::any_of(changes.node_names, [&snapshot](const std::string& name) {
    const NodeEntry* const entry = snapshot->FindNode(name);
    const registry::HealthCheck* const check = entry == nullptr ? nullptr : FindSerfHealth(*entry);
    return check != nullptr && check->modify_index == entry->modify_index &&
           check->output.get() == kUnknownOutput;
  });
}

Command Deregister(const std::string& node) {
  Command command;
  command.mutable_deregister()->set_node(node);
  return command;
}

}  // namespace

void GossipCatalogPlanner::OnEvent(const MemberEvent& event, MonotonicTime now) {
  const std::string& name = event.member.name;
  if (event.kind == MemberEvent::Kind::kReap) {
    histories_.erase(name);
    reaped_.push_back(name);
    return;
  }
  if (!histories_.contains(name) && histories_.size() >= kHistoriesMax) return;
  History& history = histories_[name];
  if (event.kind == MemberEvent::Kind::kFail) history.failures.push_back(now);
  while (!history.failures.empty() && now - history.failures.front() > options_.flap_window) {
    history.failures.pop_front();
  }
  if (history.status != event.member.status) history.changed = now;
  history.status = event.member.status;
}

bool GossipCatalogPlanner::IsFlapping(const std::string& node, MonotonicTime now) const {
  const auto found = histories_.find(node);
  if (found == histories_.end()) return false;
  const auto recent =
      std::count_if(found->second.failures.begin(), found->second.failures.end(),
                    [&](MonotonicTime failed) { return now - failed <= options_.flap_window; });
  return recent >= options_.flaps_max;
}

void GossipCatalogPlanner::RemoveRenamed(const NodeEntry& entry, const Member& now_called,
                                         std::vector<Command>& commands) {
  PHAROS_LOG(kInfo, "agent.server", "Node renamed: id=%s address=%s from=%s to=%s",
             now_called.Tag("id"), now_called.address.ip.ToString(), entry.node->name,
             now_called.name);
  RemoveNode(entry.node->name, commands);
}

void GossipCatalogPlanner::RemoveNode(const std::string& name, std::vector<Command>& commands) {
  ++counters_.removed;
  commands.push_back(Deregister(name));
}

std::vector<Command> GossipCatalogPlanner::Plan(const std::vector<Member>& members,
                                                const registry::Snapshot& snapshot,
                                                MonotonicTime now) {
  std::vector<Command> commands;
  Members known;
  living_.clear();
  next_due_ = MonotonicTime::InfiniteFuture();
  for (const Member& member : members) {
    const auto [at, is_first] = known.emplace(registry::LowerCase(member.name), &member);
    if (!is_first) {
      const NodeEntry* const entry = snapshot.FindNode(at->first);
      if (RankForName(member, entry) <= RankForName(*at->second, entry)) continue;
      at->second = &member;
    }
    if (member.status != MemberStatus::kAlive || member.Tag("id").empty()) continue;
    living_.emplace(member.Tag("id"), &member);
  }
  for (const auto& [key, member] : known) {
    const NodeEntry* const entry = snapshot.FindNode(key);
    if (member->name == options_.node_name) {
      // It registers itself, but for what those who led before it found of it.
      const registry::HealthCheck* const check =
          entry == nullptr ? nullptr : FindSerfHealth(*entry);
      if (check != nullptr && !SaysAlive(*check)) commands.push_back(Judge(member->name, true));
    } else if (member->Tag(kRoleTag) == kRole && member->Tag("dc") == options_.datacenter) {
      PlanMember(*member, entry, now, commands);
    }
  }
  for (const std::string& name : std::exchange(reaped_, {})) {
    const std::string key = registry::LowerCase(name);
    const NodeEntry* const entry = known.contains(key) ? nullptr : snapshot.FindNode(key);
    if (entry != nullptr && FindSerfHealth(*entry) != nullptr) {
      RemoveNode(entry->node->name, commands);
      known.emplace(key, nullptr);
    }
  }
  PlanStrangers(known, snapshot, now, commands);
  living_.clear();
  return commands;
}

void GossipCatalogPlanner::PlanMember(const Member& member, const NodeEntry* entry,
                                      MonotonicTime now, std::vector<Command>& commands) {
  const auto hold_until = [&](MonotonicTime due) {
    ++counters_.held_back;
    next_due_ = std::min(next_due_, due);
  };
  const auto history = histories_.find(member.name);
  // Who leaves on purpose does not flap, and who is new has nothing to be held at.
  if (entry != nullptr && member.status != MemberStatus::kLeft && IsFlapping(member.name, now) &&
      now - history->second.changed < options_.hold) {
    return hold_until(history->second.changed + options_.hold);
  }
  switch (member.status) {
    case MemberStatus::kNone:
      return;
    case MemberStatus::kLeft:
      if (entry == nullptr) return;
      if (member.disputed && history != histories_.end() &&
          now - history->second.changed < options_.departure_doubted) {
        return hold_until(history->second.changed + options_.departure_doubted);
      }
      return RemoveNode(member.name, commands);
    case MemberStatus::kFailed: {
      if (entry == nullptr) return;  // Nothing is lost with it.
      const auto [first, last] = living_.equal_range(member.Tag("id"));
      const auto renamed = std::find_if(
          first, last, [&](const auto& other) { return other.second->address == member.address; });
      if (renamed != last) return RemoveRenamed(*entry, *renamed->second, commands);
      // Another machine has the name since, and has yet to join.
      const registry::HealthCheck* const check = FindSerfHealth(*entry);
      const bool others = !entry->node->id.empty() && entry->node->id != member.Tag("id");
      if (others && check != nullptr && !SaysAlive(*check)) return;
      break;
    }
    case MemberStatus::kAlive:
    case MemberStatus::kLeaving:
      break;
  }
  const bool alive = member.status != MemberStatus::kFailed;
  std::optional<Command> change = Register(member, alive, options_.datacenter, entry);
  if (!change) return;
  ++(alive ? counters_.registered : counters_.failed);
  commands.push_back(*std::move(change));
}

void GossipCatalogPlanner::PlanStrangers(const Members& members, const registry::Snapshot& snapshot,
                                         MonotonicTime now, std::vector<Command>& commands) {
  std::map<std::string, MonotonicTime> strangers;
  snapshot.ForEachNode([&](const NodeEntry& entry) {
    const std::string key = registry::LowerCase(entry.node->name);
    const registry::HealthCheck* const check =
        members.contains(key) ? nullptr : FindSerfHealth(entry);
    if (check == nullptr || strangers.size() >= kHistoriesMax) return;  // A node without an agent.
    const auto before = strangers_.find(key);
    const MonotonicTime since = before == strangers_.end() ? now : before->second;
    strangers.emplace(key, since);
    if (now - since >= options_.failed_kept) return RemoveNode(entry.node->name, commands);
    const auto renamed = living_.find(entry.node->id.str());
    if (!SaysAlive(*check) && renamed == living_.end()) return;
    const MonotonicTime due = std::max(since + options_.unknown_grace, start_ + options_.settling);
    if (now < due) {
      next_due_ = std::min(next_due_, due);
      return;
    }
    if (renamed != living_.end()) return RemoveRenamed(entry, *renamed->second, commands);
    ++counters_.failed;
    Command judgement = Judge(entry.node->name, false);
    judgement.mutable_register_()->mutable_checks(0)->set_output(kUnknownOutput);
    commands.push_back(std::move(judgement));
  });
  strangers_ = std::move(strangers);
}

GossipCatalog::GossipCatalog(Loop& loop, CatalogAccess& catalog, Sources sources,
                             GossipCatalogOptions options)
    : loop_(loop),
      catalog_(catalog),
      sources_(std::move(sources)),
      mailbox_(std::make_shared<LoopMailbox>(loop)),
      planner_(std::move(options), MonotonicTime::Now()) {
  loop_.PostAndWait([this] {
    timer_ = std::make_unique<LoopTimer>(loop_.uv());
    leadership_timer_ = std::make_unique<LoopTimer>(loop_.uv());
    soon_ = std::make_unique<LoopTimer>(loop_.uv());
    after_event_ = std::make_unique<LoopTimer>(loop_.uv());
    timer_->Every(kInterval, [this] { Reconcile(); });
    // Who begins to lead has not heard what the one before it may have left undone.
    leadership_timer_->Every(kLeadershipInterval, [this] {
      const bool led = std::exchange(led_, sources_.is_leader());
      if (led_ && !led) Reconcile();
    });
  });
  on_replaced_ = catalog_.Subscribe([this, mailbox = mailbox_](const registry::Changes& changes) {
    if (changes.replaced ||
        (changes.checks && catalog_.is_leader() && HasUnknownNode(catalog_, changes))) {
      LoopMailbox::Post(mailbox, [this] { Reconcile(); });
    }
  });
}

GossipCatalog::~GossipCatalog() {
  loop_.PostAndWait([this] {
    mailbox_->Close();
    timer_.reset();
    leadership_timer_.reset();
    soon_.reset();
    after_event_.reset();
  });
}

void GossipCatalog::OnEvent(const MemberEvent& event) {
  LoopMailbox::Post(mailbox_, [this, event] {
    planner_.OnEvent(event, MonotonicTime::Now());
    Reconcile();
    // What an agent says of itself may be on its way by a server that has not heard of it yet.
    after_event_->Once(kSecondLook, [this] { Reconcile(); });
  });
}

void GossipCatalog::Reconcile() {
  if (!sources_.is_leader()) return;
  if (reading_) {
    again_ = true;
    return;
  }
  reading_ = true;
  sources_.read_members([this, mailbox = mailbox_](std::vector<Member> members) {
    LoopMailbox::Post(mailbox, [this, members = std::move(members)] {
      reading_ = false;
      Apply(members);
      if (std::exchange(again_, false)) Reconcile();
    });
  });
}

void GossipCatalog::Apply(const std::vector<Member>& members) {
  if (!sources_.is_leader()) return;
  // Its own key is then the likely fault, and it cannot tell who is alive.
  if (std::ranges::count(members, MemberStatus::kAlive, &Member::status) <= 1 &&
      Troubles().contains(gossip::kKeysDiffer))
    return;
  std::vector<Command> commands;
  {
    const Published<registry::Snapshot>::ReadGuard snapshot(catalog_.published());
    commands = planner_.Plan(members, *snapshot, MonotonicTime::Now());
  }
  for (Command& command : commands) {
    const std::string node =
        command.has_deregister() ? command.deregister().node() : command.register_().node().name();
    catalog_.Propose(std::move(command), [node](const absl::StatusOr<uint64_t>& done) {
      if (done.ok()) return;
      PHAROS_LOG(kWarn, "agent.server", "Failed to reconcile member: member=%s: %s", node,
                 std::string(done.status().message()));
    });
  }
  if (planner_.next_due() != MonotonicTime::InfiniteFuture()) {
    soon_->Once(std::max(absl::Milliseconds(100), planner_.next_due() - MonotonicTime::Now()),
                [this] { Reconcile(); });
  }
}

}  // namespace pharos::cluster
