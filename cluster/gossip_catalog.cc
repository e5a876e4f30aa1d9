#include "cluster/gossip_catalog.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "absl/strings/str_join.h"
#include "base/log/fault.h"
#include "base/log/log.h"
#include "base/text/go_duration.h"
#include "cluster/members/gossip_tags.h"
#include "registry/records/records.h"
#include "registry/snapshot/server_service.h"

namespace pharos::cluster {
namespace {

using catalog::v1::Command;
using gossip::Member;
using gossip::MemberEvent;
using gossip::MemberStatus;
using registry::NodeEntry;

bool SaysAlive(const registry::HealthCheck& check) {
  return check.status == registry::Health::kPassing;
}

bool IsFailedInCatalog(const NodeEntry& entry) {
  const registry::HealthCheck* const check = FindSerfHealth(entry);
  return check != nullptr && !SaysAlive(*check);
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

// The node with its check, if the catalog does not have it so. The check's timeout is the member's
// advertise_reconnect_timeout, which a leader that starts after its failure cannot learn by gossip.
std::optional<Command> Register(const Member& member, bool alive, const std::string& datacenter,
                                const NodeEntry* entry) {
  const registry::HealthCheck* const check = entry == nullptr ? nullptr : FindSerfHealth(*entry);
  // A failed member may have returned and registered a new address, which gossip has yet to bring.
  const bool same_node =
      entry != nullptr && (member.Tag("id").empty() || entry->node->id == member.Tag("id")) &&
      (entry->node->address == member.address.ip.ToString() || (!alive && check != nullptr));
  const absl::StatusOr<absl::Duration> kept =
      ParseGoDuration(member.Tag(gossip::kReconnectTimeoutTag));
  const std::string timeout = kept.ok() ? FormatGoDuration(*kept) : "";
  if (same_node && check != nullptr && SaysAlive(*check) == alive &&
      check->timeout.get() == timeout && !SaysAgentIsRunning(*check))
    return std::nullopt;
  Command command = SerfHealthCommand(member.name, alive);
  catalog::v1::Register& change = *command.mutable_register_();
  change.mutable_checks(0)->set_timeout(timeout);
  change.set_skip_node_update(same_node);
  if (!same_node) FillNode(member, datacenter, entry, *change.mutable_node());
  return command;
}

// Of members whose names differ only in case, the highest speaks for the node.
std::tuple<bool, bool> RankForName(const Member& member, const NodeEntry* entry) {
  return {member.status == MemberStatus::kAlive,
          entry != nullptr && entry->node->id == member.Tag("id")};
}

// Whether one of the changed nodes has just been registered by its agent, which gossip may not
// know. A new machine takes over the failed check of the one whose name it has.
bool HasNewAgent(const CatalogAccess& catalog, const registry::Changes& changes) {
  const Published<registry::Snapshot>::ReadGuard snapshot(catalog.published());
  return std::ranges::any_of(changes.node_names, [&snapshot](const std::string& name) {
    const NodeEntry* const entry = snapshot->FindNode(name);
    const registry::HealthCheck* const check = entry == nullptr ? nullptr : FindSerfHealth(*entry);
    return check != nullptr &&
           (check->create_index == entry->modify_index ||
            (!SaysAlive(*check) && entry->node->modify_index == entry->modify_index));
  });
}

}  // namespace

struct GossipCatalogPlanner::Round {
  std::optional<Contact> ReportedContactOf(const NodeEntry& entry) const {
    const registry::Node& node = *entry.node;
    return FindContact(NodeKey(node.name, node.id.str(), node.address.str()),
                       [this](uint64_t key) { return contacts.nodes.contains(key); });
  }
  std::optional<Contact> ContactOf(const NodeEntry& entry) const {
    const std::optional<Contact> contact = ReportedContactOf(entry);
    return contact == Contact::kUnreachable && IsPortClosedOnClients() ? Contact::kMember : contact;
  }
  // If three quarters of the client agents are unreachable, a firewall rule is the likely cause.
  // Agents that have restarted or arrived since then do not report it, so that conclusion stands
  // while any node does.
  bool IsPortClosedOnClients() const {
    if (is_port_closed) return *is_port_closed;
    size_t clients = 0, reports = 0, absent = 0;
    snapshot.ForEachNode([&](const NodeEntry& entry) {
      const std::optional<Contact> contact = ReportedContactOf(entry);
      if (!contact || contacts.servers.contains(registry::LowerCase(entry.node->name))) return;
      ++clients;
      if (contact == Contact::kUnreachable) {
        ++reports;
      } else if (!living.contains(entry.node->id.str())) {
        ++absent;
      }
    });
    return is_port_closed.emplace(was_port_closed ||
                                  (reports > 1 && (reports + absent) * 4 >= clients * 3));
  }
  bool IsInContact(const NodeEntry& entry) const { return ContactOf(entry).has_value(); }

  // Whether the server with that ID takes part in Raft under another name now.
  bool IsRenamedServer(const std::string& key, const std::string& id) const {
    return contacts.is_complete && !contacts.servers.contains(key) &&
           std::ranges::any_of(contacts.servers, [&](const auto& server) {
             const NodeEntry* const entry =
                 server.second == id ? snapshot.FindNode(server.first) : nullptr;
             return entry != nullptr && IsInContact(*entry);
           });
  }

  // Whether a server with this member's ID could be a copy on another machine. Gossip decides then.
  bool MayBeOriginal(const Member& member) const {
    const auto [first, last] = living.equal_range(member.Tag("id"));
    return member.status == MemberStatus::kAlive && contacts.servers.size() > 1 &&
           std::count_if(first, last, [&](const auto& other) {
             return other.second->address == member.address;
           }) == 1;
  }

  // `why_not` is the output if the node is not alive.
  void SetAlive(const NodeEntry& entry, bool is_alive, std::string_view why_not = kUnknownOutput) {
    const registry::HealthCheck* const before = FindSerfHealth(entry);
    if (before == nullptr) return;
    // A failed node keeps its output when the pool forgets it.
    const bool has_output =
        why_not == kUnknownOutput ? !SaysAgentIsRunning(*before) : before->output.get() == why_not;
    if (SaysAlive(*before) == is_alive && has_output) return;
    commands.push_back(SerfHealthCommand(entry.node->name, is_alive));
    catalog::v1::HealthCheck& check = *commands.back().mutable_register_()->mutable_checks(0);
    check.set_timeout(before->timeout.get());
    if (!is_alive) check.set_output(std::string(why_not));
  }

  void Remove(const NodeEntry& entry) {
    commands.emplace_back().mutable_deregister()->set_node(entry.node->name);
  }

  void RemoveRenamed(const NodeEntry& entry) {
    const auto renamed = living.find(entry.node->id.str());
    PHAROS_LOG(kInfo, "agent.server", "Node renamed: id=%s from=%s to=%s", entry.node->id.str(),
               entry.node->name, renamed == living.end() ? "" : renamed->second->name);
    Remove(entry);
  }

  const Contacts& contacts;
  const registry::Snapshot& snapshot;
  const MonotonicTime now;
  const bool was_port_closed;
  std::multimap<std::string, const Member*> living = {};  // By ID.
  std::map<std::string, Absence> unknown = {};
  std::map<std::string, MonotonicTime> unreachable = {};
  std::vector<Command> commands = {};
  mutable std::optional<bool> is_port_closed = {};  // Unset unless a node is unreachable.
};

void GossipCatalogPlanner::OnEvent(const MemberEvent& event) {
  const std::string key = registry::LowerCase(event.member.name);
  reaped_.erase(key);
  if (event.kind != MemberEvent::Kind::kReap) return;
  if (reaped_.size() >= kNodesMax) reaped_.clear();  // Only a leader uses them up.
  reaped_.insert(key);
}

bool GossipCatalogPlanner::HasPassed(MonotonicTime due, MonotonicTime now) {
  if (now < due) next_due_ = std::min(next_due_, due);
  return now >= due;
}

std::vector<Command> GossipCatalogPlanner::Plan(const std::vector<Member>& members,
                                                const Contacts& contacts,
                                                const registry::Snapshot& snapshot,
                                                MonotonicTime now) {
  Round round{contacts, snapshot, now, is_port_closed_};
  std::map<std::string, const Member*> known;  // By lower-case name.
  next_due_ = MonotonicTime::InfiniteFuture();
  missing_from_gossip_.clear();
  for (const Member& member : members) {
    const auto [at, is_first] = known.emplace(registry::LowerCase(member.name), &member);
    if (!is_first) {
      const NodeEntry* const entry = snapshot.FindNode(at->first);
      if (RankForName(member, entry) <= RankForName(*at->second, entry)) continue;
      at->second = &member;
    }
    if (member.status != MemberStatus::kAlive || member.Tag("id").empty()) continue;
    round.living.emplace(member.Tag("id"), &member);
  }
  for (const auto& [key, member] : known) {
    const NodeEntry* const entry = snapshot.FindNode(key);
    if (member->name == options_.node_name) {
      // It registers itself, but an earlier leader may have found it failed.
      if (entry != nullptr) round.SetAlive(*entry, true);
    } else if (member->Tag(kServerTag) == "1" && !round.MayBeOriginal(*member) &&
               round.IsRenamedServer(key, member->Tag("id"))) {
      if (entry != nullptr && !round.IsInContact(*entry)) round.RemoveRenamed(*entry);
    } else if (member->Tag(kRoleTag) == kRole && member->Tag("dc") == options_.datacenter) {
      PlanMember(round, *member, entry);
    }
  }
  snapshot.ForEachNode([&](const NodeEntry& entry) {
    const std::string key = registry::LowerCase(entry.node->name);
    if (!known.contains(key) && FindSerfHealth(entry) != nullptr &&
        round.unknown.size() < kNodesMax)
      PlanUnknown(round, key, entry);
  });
  unknown_ = std::move(round.unknown);
  unreachable_ = std::move(round.unreachable);
  is_port_closed_ = round.is_port_closed.value_or(false);
  std::erase_if(reaped_, [this](const std::string& key) { return !unknown_.contains(key); });
  return std::move(round.commands);
}

MonotonicTime GossipCatalogPlanner::UnreachableSince(Round& round, const NodeEntry& entry) const {
  const std::string key = registry::LowerCase(entry.node->name);
  const auto before = unreachable_.find(key);
  return round.unreachable[key] = before == unreachable_.end() ? round.now : before->second;
}

void GossipCatalogPlanner::PlanInContact(Round& round, const NodeEntry& entry, Contact contact,
                                         MonotonicTime absent_since) {
  if (contact == Contact::kUnreachable) {
    const MonotonicTime due = UnreachableSince(round, entry) + options_.unreachable_grace;
    if ((HasPassed(due, round.now) && gossip_works_) || IsFailedInCatalog(entry))
      return round.SetAlive(entry, false, kUnreachableOutput);
    next_due_ = std::min(next_due_, round.now + absl::Seconds(2));
  }
  round.SetAlive(entry, true);
  if (HasPassed(absent_since + options_.settling, round.now))
    missing_from_gossip_.push_back(entry.node->name);
}

void GossipCatalogPlanner::PlanMember(Round& round, const Member& member, const NodeEntry* entry) {
  const bool is_alive =
      member.status == MemberStatus::kAlive || member.status == MemberStatus::kLeaving;
  const std::optional<Contact> contact = entry == nullptr ? std::nullopt : round.ContactOf(*entry);
  // Such a node keeps joining again, and then counts as alive until its probes have failed.
  if (contact == Contact::kUnreachable) {
    UnreachableSince(round, *entry);
    if (IsFailedInCatalog(*entry)) return round.SetAlive(*entry, false, kUnreachableOutput);
  }
  if (!is_alive) {
    if (entry == nullptr) return;
    const bool has_left = member.status == MemberStatus::kLeft;
    // An agent goes on talking for a moment after it has left.
    if (has_left && !HasPassed(member.gone_since + options_.departure_doubted, round.now)) {
      if (!member.disputed) round.Remove(*entry);
      return;
    }
    // A member has had the pool's key, but another machine with its name may not have.
    if (contact == Contact::kWrongKey && entry->node->id != member.Tag("id") &&
        FindSerfHealth(*entry) != nullptr)
      return PlanUnknown(round, registry::LowerCase(member.name), *entry);
    if (contact) return PlanInContact(round, *entry, *contact, member.gone_since);
    if (!round.contacts.is_complete) return;
    if (has_left) return round.Remove(*entry);
    const auto [first, last] = round.living.equal_range(member.Tag("id"));
    if (std::any_of(first, last,
                    [&](const auto& other) { return other.second->address == member.address; }))
      return round.RemoveRenamed(*entry);
    // Another machine has the name since, and has yet to join.
    if (!entry->node->id.empty() && !member.Tag("id").empty() &&
        entry->node->id != member.Tag("id") && FindSerfHealth(*entry) != nullptr)
      return PlanUnknown(round, registry::LowerCase(member.name), *entry);
  }
  if (auto change = Register(member, is_alive, options_.datacenter, entry))
    round.commands.push_back(*std::move(change));
}

void GossipCatalogPlanner::PlanUnknown(Round& round, const std::string& key,
                                       const NodeEntry& entry) {
  const auto before = unknown_.find(key);
  Absence& absence = round.unknown[key] =
      before == unknown_.end() ? Absence{round.now, round.now} : before->second;
  if (const std::optional<Contact> contact = round.ContactOf(entry)) {
    absence.talked_at = round.now;
    // One that is alive may have missed a rotation that came before these servers.
    if (contact == Contact::kWrongKey && IsFailedInCatalog(entry))
      return round.SetAlive(entry, false, kWrongKeyOutput);
    return PlanInContact(round, entry, *contact, absence.since);
  }
  if (!round.contacts.is_complete) return;
  const registry::HealthCheck& check = *FindSerfHealth(entry);
  // Its registration may arrive before the report of its contact.
  if (SaysAgentIsRunning(check) &&
      HasPassed(absence.since + NodeContacts::kRememberedFor, round.now))
    round.SetAlive(entry, false);
  const std::string id = entry.node->id.str();
  if (entry.FindService(registry::kServerService) != nullptr && round.IsRenamedServer(key, id))
    return round.RemoveRenamed(entry);
  if (reaped_.contains(key) &&
      (!SaysAlive(check) || HasPassed(start_ + options_.settling, round.now)))
    return round.Remove(entry);
  if (!HasPassed(std::max(absence.since + options_.unknown_grace, start_ + options_.settling),
                 round.now))
    return;
  if (round.living.contains(id)) return round.RemoveRenamed(entry);
  const absl::Duration kept = ParseGoDuration(check.timeout.get()).value_or(options_.failed_kept);
  HasPassed(absence.talked_at + kept, round.now) ? round.Remove(entry)
                                                 : round.SetAlive(entry, false);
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
      const auto contacts = sources_.is_leader() ? sources_.contacts() : nullptr;
      if (std::exchange(contacts_, contacts) == contacts) return;
      contacts == nullptr ? ForgetFault(FaultKind::kMissingFromGossip) : Reconcile();
    });
  });
  on_replaced_ = catalog_.Subscribe([this, mailbox = mailbox_](const registry::Changes& changes) {
    if (changes.replaced || ((changes.checks || changes.nodes) && catalog_.is_leader() &&
                             HasNewAgent(catalog_, changes))) {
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
    planner_.OnEvent(event);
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
      CurrentFaults().contains(FaultKind::kLanKeysDiffer))
    return;
  std::vector<Command> commands;
  {
    const Published<registry::Snapshot>::ReadGuard snapshot(catalog_.published());
    planner_.SetGossipWorks(sources_.gossip_works());
    commands = planner_.Plan(members, *sources_.contacts(), *snapshot, MonotonicTime::Now());
  }
  const auto missing = absl::MakeSpan(planner_.missing_from_gossip());
  constexpr size_t kNamedMax = 16;
  ReportFault(FaultKind::kMissingFromGossip,
              missing.empty()
                  ? absl::OkStatus()
                  : absl::UnavailableError(absl::StrJoin(missing.subspan(0, kNamedMax), ", ") +
                                           (missing.size() > kNamedMax ? " and others" : "")));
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
