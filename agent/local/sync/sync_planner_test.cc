// SyncPlanner in a seeded simulation, against the real catalog, ACL checks and state size rules.
// PHAROS_SYNC_SEEDS=N runs more seeds.
#include "agent/local/sync/sync_planner.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "agent/local/state/registration.h"
#include "base/check.h"
#include "base/log/log.h"
#include "base/testing/manual_clock.h"
#include "cluster/members/node_claims.h"
#include "cluster/raft/state/state_full.h"
#include "cluster/raft/state/state_size.h"
#include "registry/catalog.h"
#include "registry/command.h"

namespace pharos::agent {
namespace {

// One agent and its servers. Tests and the simulation decide when each message arrives.
class SyncWorld {
 public:
  enum class Role : uint8_t { kServer, kClient, kOnDemand };
  using Command = catalog::v1::Command;
  struct Message {
    SyncPlanner::Request request;
    std::optional<absl::Status> result = std::nullopt;
    size_t index = 0;  // Of the log when it was applied.
    bool is_applied_locally = false;
  };

  SyncWorld(Role agent_role, bool has_acls, uint64_t seed)
      : role(agent_role),
        access({.enabled = has_acls,
                .otherwise = acl::Authorizer::Otherwise::kDeny,
                .datacenter = "dc1",
                .node_name = "alpha"}),
        tokens(&access, state, role == Role::kServer),
        planner(
            node, state, tokens, [](const registry::Service&) {}, seed) {
    Config config;
    config.node_name = "alpha";
    config.datacenter = "dc1";
    config.server = role == Role::kServer;
    config.advertise_addr = *IpAddress::Parse("10.0.0.5");
    node = MakeNodeRegistration(config, "id-1");
    awaited.insert(planner.CompareAll(*view));
  }

  // The agent.

  void SetService(const std::string& id, const std::string& name, int port = 80,
                  const std::string& token = "") {
    LocalService service;
    service.definition.id = id;
    service.definition.name = name;
    service.definition.port = static_cast<uint16_t>(port);
    service.definition.token = token;
    state.SetService(std::move(service));
    state.changed.insert(RecordKey::Service(id));
  }
  void RemoveService(const std::string& id) {
    for (const LocalCheck* check : state.ChecksOf(id)) {
      state.EraseCheck(std::string(check->definition.id));
    }
    state.EraseService(id);
  }
  void SetCheck(const std::string& id, const std::string& service_id, registry::Health status) {
    LocalCheck check;
    check.definition.id = check.definition.name = id;
    check.definition.service_id = service_id;
    check.status = status;
    state.SetCheck(std::move(check));
  }
  void Step() {
    const auto before = std::exchange(seen_, view);
    SyncPlanner::Plan plan = planner.Next(*before, *view, clock.Monotonic(), clock.Now());
    CHECK(plan.next > clock.Monotonic());
    next_ = plan.next;
    for (SyncPlanner::Request& request : plan.requests) messages.push_back({std::move(request)});
    for (const SyncPlanner::Outcome& outcome : plan.outcomes) {
      CHECK(awaited.erase(outcome.change) == 1);
      outcomes[outcome.change] = outcome.status;
    }
  }
  // The planner runs only when it has asked to.
  void Wait(absl::Duration time) {
    const MonotonicTime end = clock.Monotonic() + time;
    while (next_ <= end) {
      clock.Advance(next_ - clock.Monotonic());
      Step();
    }
    clock.Advance(end - clock.Monotonic());
  }

  // The servers.

  absl::Status Commit(const Command& command) {
    absl::Status applied = leader_.Apply(log_.size() + 1, command);
    if (!applied.ok()) return applied;
    log_.push_back(command);
    truth = leader_.MakeSnapshot();
    return applied;
  }
  void Handle(Message& message) {
    Command command = message.request.command;
    absl::Status status = registry::PrepareCommand(command);
    if (status.ok() && message.request.author) {
      status = access.CheckChange(*truth, *message.request.author, command, clock.Now());
    }
    if (status.ok()) status = claims_.Admit(*truth, clock.Monotonic(), command);
    if (status.ok() && is_full && cluster::GrowthBytes(command, *truth) > 0) {
      status = absl::ResourceExhaustedError(cluster::kStateFull);
    }
    message.result = status.ok() ? Commit(command) : status;
    message.index = log_.size();
  }
  // As the leader does for a member of the gossip pool.
  void AddNodeIfMissing() {
    if (entry() != nullptr) return;
    Command command;
    *command.mutable_register_() = node;
    command.mutable_register_()->mutable_node()->clear_meta();
    CHECK(Commit(command).ok());
  }
  // Gives a token write permission on these services, and with "alpha" on the node.
  void Grant(const std::string& token, const std::set<std::string>& names) {
    Command command;
    acl::v1::SetPolicy& set = *command.mutable_acl()->mutable_set_policy();
    set.set_create(truth->acl().FindPolicy(token) == nullptr);
    set.mutable_policy()->set_id(token);
    set.mutable_policy()->set_name(token);
    for (const std::string& name : names) {
      acl::v1::Rule& rule = *set.mutable_policy()->add_rules();
      rule.set_resource(name == "alpha" ? "node" : "service");
      rule.set_name(name);
      rule.set_level("write");
    }
    CHECK(Commit(command).ok());
    if (!grants.insert_or_assign(token, names).second) return;
    acl::v1::SetToken& make = *command.mutable_acl()->mutable_set_token();
    make.set_create(true);
    make.mutable_token()->set_accessor_id(token);
    make.mutable_token()->set_secret(token);
    make.mutable_token()->mutable_grants()->add_policies(token);
    CHECK(Commit(command).ok());
  }
  void Revoke(const std::string& token) {
    if (grants.erase(token) == 0) return;
    Command command;
    command.mutable_acl()->mutable_delete_token()->set_id(token);
    CHECK(Commit(command).ok());
  }

  // Between them.

  size_t log_size() const { return log_.size(); }
  void Replicate(size_t index) {
    index = std::min(index, log_.size());
    if (index <= replicated_) return;
    bool has_removal = false;
    for (; replicated_ < index; ++replicated_) {
      const Command& command = log_[replicated_];
      has_removal |= command.has_deregister() && command.deregister().service_id().empty() &&
                     command.deregister().check_id().empty();
      CHECK(replica_.Apply(replicated_ + 1, command).ok());
    }
    view = replica_.MakeSnapshot();
    has_missed_removal |= has_removal && view->FindNode("alpha") != nullptr;
    Step();
  }
  void ReplicateOne() { Replicate(replicated_ + 1); }
  void Respond(size_t position, const absl::Status& status) {
    // Only an on-demand agent can get an acknowledgement ahead of the change.
    if (status.ok() && role != Role::kOnDemand) Replicate(messages[position].index);
    planner.OnResult(messages[position].request.id, status, clock.Monotonic());
    messages.erase(messages.begin() + static_cast<ptrdiff_t>(position));
    Step();
  }
  // Completes the requests that are in flight now, but none that follows from them.
  void RoundTrip() {
    const size_t count = messages.size();
    for (Message& message : messages) {
      if (!message.result) Handle(message);
    }
    Replicate(log_.size());
    for (size_t i = 0; i < count; ++i) Respond(0, absl::Status(*messages.front().result));
  }
  void ApplyLocally() {
    if (!local_) local_.emplace(replica_);
    for (Message& message : messages) {
      if (message.result || std::exchange(message.is_applied_locally, true)) continue;
      local_->Apply(replicated_, message.request.command).IgnoreError();
    }
    view = local_->MakeSnapshot();
    Step();
  }
  void CatchUp() {
    local_.reset();
    view = replica_.MakeSnapshot();
    Replicate(log_.size());
    planner.OnCaughtUp();
    awaited.insert(planner.CompareAll(*view));
    Step();
  }

  const registry::NodeEntry* entry() const { return truth->FindNode("alpha"); }
  // Both sides in one notation, by "node", "service ID" and "check ID".
  using Records = std::map<std::string, std::string>;
  Records AtAgent() const {
    Records all = {{"node", absl::StrCat(node.node().meta().size())}, {"check serfHealth", "0 "}};
    if (role == Role::kServer) all["service consul"] = "consul";
    for (const auto& [id, service] : state.services) {
      all["service " + id] = absl::StrCat(service.definition.name, ":", service.definition.port);
    }
    for (const auto& [id, check] : state.checks) {
      all["check " + id] =
          absl::StrCat(static_cast<int>(check.status), " ", check.definition.service_id);
    }
    return all;
  }
  Records InCatalog() const {
    if (entry() == nullptr) return {};
    Records all = {{"node", absl::StrCat(entry()->node->meta->size())}};
    for (const auto& service : entry()->services) {
      const std::string id = service->id.str();
      all["service " + id] =
          id == "consul" ? id : absl::StrCat(service->name.str(), ":", service->port);
    }
    for (const auto& check : entry()->checks) {
      all["check " + check->id] =
          absl::StrCat(static_cast<int>(check->status), " ", check->service_id.get());
    }
    return all;
  }

 private:
  registry::Catalog leader_{"dc1"}, replica_{"dc1"};
  std::optional<registry::Catalog> local_;  // With the changes of an agent that is cut off.
  std::vector<Command> log_;
  size_t replicated_ = 0;
  cluster::NodeClaims claims_;
  std::shared_ptr<const registry::Snapshot> seen_ = replica_.MakeSnapshot();
  MonotonicTime next_ = MonotonicTime::InfiniteFuture();

 public:
  const Role role;
  ManualClock clock;
  std::shared_ptr<const registry::Snapshot> truth = leader_.MakeSnapshot(), view = seen_;
  std::map<std::string, std::set<std::string>> grants;  // By token.
  bool is_full = false;
  bool has_missed_removal = false;  // Of its node, which was back when the agent looked.
  acl::AccessControl access;
  catalog::v1::Register node;
  LocalState state;
  RegistrationTokens tokens;
  SyncPlanner planner;
  std::vector<Message> messages;
  std::set<SyncPlanner::Id> awaited;
  std::map<SyncPlanner::Id, absl::Status> outcomes;
};

class SyncSimulation {
 public:
  explicit SyncSimulation(uint64_t seed)
      : random_(seed),
        has_acls_(seed % 4 != 0),
        has_other_writers_(seed % 5 == 0),
        can_fill_(seed % 7 == 0),
        is_lossy_(seed % 11 < 7),
        world_(static_cast<SyncWorld::Role>(seed % 3), has_acls_, seed) {
    world_.access.SetOwnToken(acl::OwnToken::kAgent, "t0");
    if (has_acls_ && Chance(2)) GrantAll();
  }

  void Run() {
    for (int episode = 0; episode < 6 && !testing::Test::HasFailure(); ++episode) {
      for (uint32_t steps = 3 + random_.Below(Chance(3) ? 60 : 12); steps > 0; --steps) Act();
      Heal();
      CompareIfOnlyTheNodeWasReplaced();
      FinishInOneRoundTrip();
      ExpectWhatIsPermitted();
      if (has_acls_) {
        GrantAll();
        FinishInOneRoundTrip();
      }
      EXPECT_EQ(world_.InCatalog(), world_.AtAgent());
      ExpectRest();
    }
  }

 private:
  bool Chance(uint32_t one_in) { return random_.Below(one_in) == 0; }
  std::string Pick(const char* prefix, uint32_t count) {
    return absl::StrCat(prefix, random_.Below(count));
  }
  registry::Health AnyHealth() { return static_cast<registry::Health>(random_.Below(3)); }

  void Act() {
    const uint32_t choice = random_.Below(100);
    if (choice < 40) {
      ChangeLocally();
    } else if (choice < 70) {
      MoveMessage();
    } else if (choice < 78) {
      if (!is_cut_off_) world_.ReplicateOne();
    } else if (choice < 86) {
      if (has_acls_) ChangeTokens();
    } else if (choice < 90) {
      ChangeCluster();
    } else {
      world_.Wait(absl::Milliseconds(Chance(4) ? 1500 : 25));
    }
    if (is_cut_off_) world_.ApplyLocally();
    if (Chance(8)) HandleLateRequests();
  }

  void ChangeLocally() {
    // Changes often follow each other closely for one service.
    if (Chance(2)) service_ = Pick("s", 4);
    const std::string service = service_, check = Pick("c", 5);
    const bool has_service = world_.state.FindService(service) != nullptr;
    switch (random_.Below(10)) {
      case 0:
      case 1:
      case 2:
        world_.SetService(service, Chance(8) ? Pick("s", 4) : service,
                          static_cast<int>(80 + random_.Below(2)), Chance(3) ? "" : Pick("t", 4));
        if (!Chance(3)) world_.SetCheck("service:" + service, service, registry::Health::kCritical);
        break;
      case 3:
        world_.RemoveService(service);
        break;
      case 4:
        world_.SetCheck(check, has_service ? service : "", AnyHealth());
        break;
      case 5:
        world_.state.EraseCheck(check);
        break;
      case 6:
        ToggleMaintenance(has_service ? service : "");
        break;
      default:
        return ReportResult();
    }
    if (Chance(12)) {
      auto& meta = *world_.node.mutable_node()->mutable_meta();
      if (meta.erase("rack") == 0) meta["rack"] = "1";
      world_.state.changed.insert(RecordKey::Node());
    }
    world_.awaited.insert(world_.planner.TrackChange());
    world_.Step();
  }

  void ToggleMaintenance(const std::string& service) {
    if (world_.state.checks.contains(MaintenanceCheckId(service))) {
      world_.state.EraseCheck(MaintenanceCheckId(service));
    } else {
      world_.state.SetCheck(MakeMaintenanceCheck(service, ""));
    }
  }

  void ReportResult() {
    const auto& checks = world_.state.checks;
    if (checks.empty()) return;
    const CheckDefinition check =
        std::next(checks.begin(), random_.Below(static_cast<uint32_t>(checks.size())))
            ->second.definition;
    world_.SetCheck(check.id, check.service_id, AnyHealth());
    world_.Step();
  }

  // Requests overtake each other, and so do responses.
  void MoveMessage() {
    if (world_.messages.empty()) return;
    const size_t position = random_.Below(static_cast<uint32_t>(world_.messages.size()));
    SyncWorld::Message& message = world_.messages[position];
    if (is_cut_off_ || (is_lossy_ && Chance(6))) return Lose(position);
    if (!message.result) return world_.Handle(message);
    world_.Respond(position, absl::Status(*message.result));
  }

  void Lose(size_t position) {
    if (!is_lossy_) return;
    const SyncWorld::Message& message = world_.messages[position];
    if (!message.result && Chance(3))
      return world_.Respond(position, absl::UnavailableError("no leader"));
    if (!message.result && Chance(2)) late_.push_back(message);
    world_.Respond(position, absl::UnknownError("lost"));
  }

  // A request can take effect after the agent has given up on it.
  void HandleLateRequests() {
    for (SyncWorld::Message& message : std::exchange(late_, {})) world_.Handle(message);
  }

  void ChangeTokens() {
    const std::string token = Pick("t", 4);
    std::set<std::string> names;
    switch (random_.Below(6)) {
      case 0:
        return world_.Revoke(token);
      case 1:
      case 2:
        world_.access.SetOwnToken(Chance(2) ? acl::OwnToken::kAgent : acl::OwnToken::kDefault,
                                  token);
        return world_.Step();
      default:
        for (const char* name : {"alpha", "s0", "s1", "s2", "s3"}) {
          if (!Chance(3)) names.insert(name);
        }
        return world_.Grant(token, names);
    }
  }

  void GrantAll() {
    for (const char* token : {"t0", "t1", "t2", "t3"}) {
      world_.Grant(token, {"alpha", "s0", "s1", "s2", "s3"});
    }
    if (!world_.access.own_token(acl::OwnToken::kDefault).empty()) return;
    world_.access.SetOwnToken(acl::OwnToken::kDefault, "t1");
    world_.Step();
  }

  void ChangeCluster() {
    switch (random_.Below(5)) {
      case 0:  // An election, which this agent notices only by its requests.
        for (size_t count = world_.messages.size(); count > 0; --count) Lose(0);
        return;
      case 1:  // An outage begins or ends.
        if (std::exchange(is_cut_off_, !is_cut_off_)) world_.CatchUp();
        return;
      case 2:
        world_.is_full = can_fill_ && !world_.is_full;
        return;
      case 3:
        return world_.AddNodeIfMissing();
      default:
        if (has_other_writers_) Interfere();
    }
  }

  void Interfere() {
    const std::string id = Pick("s", 4);
    catalog::v1::Command command = registry::DeregisterOf("alpha", Chance(3) ? "" : id, "");
    const LocalService* const local = world_.state.FindService(id);
    if (local != nullptr && acl::FindService(world_.entry(), id) != nullptr && Chance(2)) {
      catalog::v1::Register& change = *command.mutable_register_();
      change.mutable_node()->set_name("alpha");
      change.set_skip_node_update(true);
      *change.add_services() = MakeServiceRecord(local->definition);
      change.mutable_services(0)->set_port(99);
    }
    CHECK(world_.Commit(command).ok());
  }

  // If the agent sees the removal of an empty node only after the leader has added it again, that
  // is a change of the node by others, which stays until everything is compared.
  void CompareIfOnlyTheNodeWasReplaced() {
    world_.Replicate(world_.log_size());
    if (!std::exchange(world_.has_missed_removal, false) || !world_.state.services.empty() ||
        !world_.state.checks.empty())
      return;
    world_.awaited.insert(world_.planner.CompareAll(*world_.view));
    world_.Step();
  }

  void Heal() {
    world_.is_full = false;
    HandleLateRequests();
    world_.AddNodeIfMissing();
    if (std::exchange(is_cut_off_, false)) world_.CatchUp();
  }

  // The agent learns how things stand, and any retry timer runs out. Then it gets one round trip,
  // and no comparison of everything.
  void FinishInOneRoundTrip() {
    world_.Replicate(world_.log_size());
    world_.RoundTrip();
    if (is_lossy_) world_.Wait(SyncPlanner::kRetryMin);
    // It backs off from a full state, and from a writer that changes its records.
    if (can_fill_ || has_other_writers_) world_.Wait(SyncPlanner::kRetryMax);
    world_.Wait(SyncPlanner::kBatchDelay);
    world_.RoundTrip();
  }

  bool MayWrite(std::string token, const std::string& name) const {
    if (token.empty()) token = world_.access.own_token(acl::OwnToken::kDefault);
    const auto found = world_.grants.find(token);
    return !has_acls_ || (found != world_.grants.end() && found->second.contains(name));
  }

  // What ACLs deny holds back nothing else.
  void ExpectWhatIsPermitted() {
    SyncWorld::Records wanted = world_.AtAgent(), there = world_.InCatalog();
    const bool owns_node = world_.role == SyncWorld::Role::kServer ||
                           MayWrite(world_.access.own_token(acl::OwnToken::kAgent), "alpha");
    for (const auto& [key, value] : there) {
      EXPECT_TRUE(!owns_node || wanted.contains(key)) << key << " was not removed";
    }
    std::set<std::string> owners;
    if (owns_node) owners.insert("");
    for (const auto& [id, service] : world_.state.services) {
      const std::string& name = service.definition.name;
      // Renaming also needs a permission on the old name.
      const registry::Service* const old = acl::FindService(world_.entry(), id);
      const bool is_permitted =
          MayWrite(service.definition.token, name) && (old == nullptr || old->name == name);
      if (is_permitted) owners.insert(id);
      const bool is_equal = there["service " + id] == wanted["service " + id];
      EXPECT_TRUE(is_equal || !is_permitted) << id << " is not synced";
      EXPECT_TRUE(is_equal || !world_.tokens.WhyRefused(id).empty()) << id << " is not reported";
    }
    for (const auto& [id, check] : world_.state.checks) {
      const std::string& owner = check.definition.service_id;
      const registry::HealthCheck* const old = acl::FindCheck(world_.entry(), id);
      if (old != nullptr && old->service_id.get() != owner) continue;
      if (!owners.contains(owner) && !(owns_node && old != nullptr)) continue;
      EXPECT_EQ(there["check " + id], wanted["check " + id]) << id;
    }
  }

  void ExpectRest() {
    for (int round = 0; round < 3; ++round) {
      world_.Wait(SyncPlanner::kRetryMax);
      world_.RoundTrip();
    }
    world_.Wait(absl::Hours(1));
    EXPECT_TRUE(world_.messages.empty());
    EXPECT_THAT(world_.awaited, testing::IsEmpty());
    EXPECT_EQ(world_.InCatalog(), world_.AtAgent());
    EXPECT_FALSE(world_.planner.is_behind());
    EXPECT_EQ(world_.planner.error(), "");
    EXPECT_EQ(world_.tokens.DescribeRefusals(), "");
  }

  Random random_;
  const bool has_acls_, has_other_writers_, can_fill_, is_lossy_;
  SyncWorld world_;
  bool is_cut_off_ = false;
  std::string service_ = "s0";  // The last one that was changed.
  std::vector<SyncWorld::Message> late_;
};

class SyncPlannerTest : public testing::Test {
 protected:
  static constexpr registry::Health kPassing = registry::Health::kPassing;
  static constexpr registry::Health kCritical = registry::Health::kCritical;

  SyncPlannerTest() {
    SetLogLevel(LogLevel::kError);
    world_.Grant("t", {"alpha", "web", "db"});
    world_.access.SetOwnToken(acl::OwnToken::kDefault, "t");
    Settle();
  }
  ~SyncPlannerTest() override { SetLogLevel(LogLevel::kInfo); }

  void Settle() {
    world_.Replicate(world_.log_size());
    world_.Step();
    while (!world_.messages.empty()) world_.RoundTrip();
  }

  SyncWorld world_{SyncWorld::Role::kClient, true, 1};
};

TEST_F(SyncPlannerTest, TheCatalogEqualsTheStateOneRoundTripAfterAnyHistory) {
  uint64_t seeds = 160;
  if (const char* const given = std::getenv("PHAROS_SYNC_SEEDS")) {
    ASSERT_TRUE(absl::SimpleAtoi(given, &seeds));
  }
  for (uint64_t seed = 1; seed <= seeds && !HasFailure(); ++seed) {
    SCOPED_TRACE(absl::StrCat("seed ", seed));
    SyncSimulation(seed).Run();
  }
}

TEST_F(SyncPlannerTest, SendsAResultThatArrivesWhileItsServiceIsBeingRegistered) {
  world_.SetService("web", "web");
  world_.SetCheck("alive", "web", kCritical);
  world_.Step();
  world_.SetCheck("alive", "web", kPassing);
  world_.Step();
  world_.Wait(SyncPlanner::kBatchDelay);
  ASSERT_EQ(world_.messages.size(), 2U);
  world_.RoundTrip();
  EXPECT_EQ(world_.InCatalog(), world_.AtAgent());
}

TEST_F(SyncPlannerTest, ARequestHasOnlyWhatHasChanged) {
  for (int i = 0; i < 100; ++i) {
    world_.SetService(absl::StrCat("web-", i), "web");
    world_.SetCheck(absl::StrCat("alive-", i), absl::StrCat("web-", i), kCritical);
  }
  Settle();
  world_.SetCheck("alive-7", "web-7", kPassing);
  world_.Step();
  ASSERT_EQ(world_.messages.size(), 1U);
  const catalog::v1::Register change = world_.messages[0].request.command.register_();
  EXPECT_EQ(change.services_size(), 0);
  EXPECT_EQ(change.checks_size(), 1);
  world_.RoundTrip();
  world_.awaited.insert(world_.planner.CompareAll(*world_.view));
  world_.Step();
  EXPECT_TRUE(world_.messages.empty());
}

TEST_F(SyncPlannerTest, WhatDoesNotFitHoldsBackNoHealthAndNoRemoval) {
  world_.SetService("web", "web");
  world_.SetCheck("alive", "web", kPassing);
  world_.SetService("old", "web");
  Settle();
  world_.is_full = true;
  world_.SetService("db", "db");
  const SyncPlanner::Id growth = *world_.awaited.insert(world_.planner.TrackChange()).first;
  world_.SetCheck("alive", "web", kCritical);
  world_.RemoveService("old");
  const SyncPlanner::Id rest = *world_.awaited.insert(world_.planner.TrackChange()).first;
  Settle();
  EXPECT_TRUE(cluster::IsStateFull(world_.outcomes.at(growth)));
  EXPECT_TRUE(world_.outcomes.at(rest).ok());
  EXPECT_FALSE(world_.planner.is_behind());
  SyncWorld::Records wanted = world_.AtAgent();
  wanted.erase("service db");
  EXPECT_EQ(world_.InCatalog(), wanted);
}

TEST_F(SyncPlannerTest, WhatOthersAddStaysUntilEverythingIsCompared) {
  catalog::v1::Command foreign;
  catalog::v1::Register& change = *foreign.mutable_register_();
  change.mutable_node()->set_name("alpha");
  change.mutable_node()->set_address("10.9.9.9");
  change.add_services()->set_name("intruder");
  catalog::v1::HealthCheck& alive = *change.add_checks() = world_.node.checks(0);
  alive.set_status(catalog::v1::HEALTH_STATUS_CRITICAL);
  ASSERT_TRUE(world_.Commit(foreign).ok());
  Settle();
  world_.Wait(absl::Hours(1));
  EXPECT_TRUE(world_.messages.empty());
  world_.awaited.insert(world_.planner.CompareAll(*world_.view));
  Settle();
  EXPECT_EQ(world_.entry()->node->address, "10.0.0.5");
  EXPECT_TRUE(world_.entry()->services.empty());
  // Whether the node is alive is for the leader to say.
  EXPECT_EQ(cluster::FindSerfHealth(*world_.entry())->status, kCritical);
}

TEST_F(SyncPlannerTest, IsNotBehindOnceAFailedChangeHasTakenEffectLocally) {
  world_.SetService("web", "web");
  world_.Step();
  world_.Respond(0, absl::UnavailableError("no leader"));
  EXPECT_TRUE(world_.planner.is_behind());
  world_.ApplyLocally();
  world_.Respond(0, absl::UnavailableError("no leader"));
  EXPECT_FALSE(world_.planner.is_behind());
  EXPECT_EQ(world_.planner.error(), "no leader");
}

TEST_F(SyncPlannerTest, RemovalsDoNotPileUpDuringAnOutage) {
  world_.SetService("web", "web");
  Settle();
  world_.RemoveService("web");
  for (int i = 0; i < 5000; ++i)
    world_.state.changed.insert(RecordKey::Service(absl::StrCat("a", i)));
  world_.Step();
  world_.Respond(0, absl::UnavailableError("no leader"));
  ASSERT_EQ(world_.messages.size(), 1U);
  EXPECT_LT(world_.messages[0].request.command.batch().commands_size(), 4200);
  world_.RoundTrip();
  EXPECT_EQ(world_.InCatalog(), world_.AtAgent());
}

TEST_F(SyncPlannerTest, TheLastOfTwoSpellingsOfAnIdCounts) {
  world_.SetService("web", "web", 1);
  world_.SetService("WEB", "web", 2);
  Settle();
  EXPECT_EQ(world_.InCatalog()["service WEB"], "web:2");
  world_.RemoveService("WEB");
  Settle();
  EXPECT_EQ(world_.InCatalog(), world_.AtAgent());
}

TEST_F(SyncPlannerTest, AServiceNeedsThePermissionFromItsOwnToken) {
  world_.Grant("narrow", {"db"});
  world_.SetService("web", "web", 80, "narrow");
  Settle();
  EXPECT_TRUE(world_.entry()->services.empty());
  EXPECT_THAT(world_.tokens.WhyRefused("web"), testing::HasSubstr("service:write"));
}

}  // namespace
}  // namespace pharos::agent
