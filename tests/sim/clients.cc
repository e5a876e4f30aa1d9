// The simulated clients: they write and read registers, and take a lock with sessions.

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/check.h"
#include "tests/sim/server.h"

namespace pharos::sim {
namespace {

constexpr size_t kHistoryMax = 400;

std::string KeyName(int key) { return absl::StrCat("r", key); }
bool IsService(int key) { return key % 2 == 0; }

kv::v1::Request& AddRequest(cluster::Proposal& proposal, absl::Time now) {
  proposal.keys = std::make_shared<cluster::KeyCall>();
  proposal.keys->request.set_time_unix_ms(absl::ToUnixMillis(now));
  return proposal.keys->request;
}

cluster::Proposal MakeWrite(int key, int64_t value, absl::Time now) {
  cluster::Proposal proposal;
  if (!IsService(key)) {
    kv::v1::Operation& set = *AddRequest(proposal, now).mutable_transaction()->add_operations();
    set.set_verb(kv::v1::Operation::VERB_SET);
    set.set_key(KeyName(key));
    set.set_value(absl::StrCat(value));
    return proposal;
  }
  proposal.command.set_time_unix_ms(absl::ToUnixMillis(now));
  catalog::v1::Register& change = *proposal.command.mutable_register_();
  change.mutable_node()->set_name("alpha");
  change.mutable_node()->set_address("10.0.0.1");
  catalog::v1::Service& service = *change.add_services();
  service.set_name(KeyName(key));
  service.set_port(static_cast<uint32_t>(value));
  return proposal;
}

}  // namespace

void Cluster::RunClient() {
  if (peace_) return;
  const int key = static_cast<int>(random_.Below(static_cast<uint32_t>(options_.keys)));
  Server& server = AnyOf(Wanted());
  // Longer runs have slower clients, as the histories are limited.
  const uint64_t pause_us = random_.Below(static_cast<uint32_t>(options_.fault_ms * 4));
  if (!server.is_up() || histories_[static_cast<size_t>(key)].size() >= kHistoryMax) {
    return At(100 * kMs, [this] { RunClient(); });
  }
  const auto go_on = [this, pause_us] { At(pause_us, [this] { RunClient(); }); };
  if (server.cluster_id != cluster_id_) {
    // Servers that a recovery has left out take writes, too. Those are lost.
    cluster::Proposal stray = MakeWrite(key, next_value_++ % 60'000, WallTime());
    stray.done = [](const absl::StatusOr<uint64_t>&) {};
    if (!server.cluster_id.empty()) server.node().Propose(std::move(stray));
    go_on();
  } else if (random_.Below(8) == 0) {
    UseSession(server);
    go_on();
  } else if (random_.Below(2) == 0) {
    Write(server, key, go_on);
  } else {
    Read(server, key, go_on);
  }
  server.node().Settle();
}

void Cluster::Write(Server& server, int key, const std::function<void()>& then) {
  std::vector<Operation>& history = histories_[static_cast<size_t>(key)];
  const int64_t value = next_value_++ % 60'000;
  cluster::Proposal proposal = MakeWrite(key, value, WallTime());
  proposal.done = [this, &history, at = history.size(),
                   then](const absl::StatusOr<uint64_t>& outcome) {
    Operation& operation = history[at];
    if (outcome.ok()) {
      operation.ended = now_us_;
      ++report_.acknowledged;
    } else if (absl::IsUnknown(outcome.status())) {
      ++report_.unknown;
    } else {
      // It says that nothing was done, and must not have been: as if it were never begun, and a
      // read that sees it would be a failure.
      operation.is_write = false;
      operation.ended = Operation::kNever;
      ++report_.refused;
    }
    then();
  };
  history.push_back({.is_write = true, .value = value, .begun = now_us_});
  server.node().Propose(std::move(proposal));
}

void Cluster::Read(Server& server, int key, const std::function<void()>& then) {
  const auto done = [this, &server, key, then, begun = now_us_](const absl::Status& status) {
    then();
    if (!status.ok() || !server.is_up()) return;
    ++report_.reads;
    histories_[static_cast<size_t>(key)].push_back(
        {.is_write = false, .value = ValueOf(server, key), .begun = begun, .ended = now_us_});
  };
  server.node().Read(cluster::ReadMode::kConsistent, done);
}

// Creates one of a few sessions, renews it, or locks a key with it. They expire by their TTL.
void Cluster::UseSession(Server& server) {
  const std::string id = absl::StrFormat("00000000-0000-4000-8000-%012d", random_.Below(3));
  cluster::Proposal proposal;
  kv::v1::Request& request = AddRequest(proposal, WallTime());
  const uint32_t kind = random_.Below(3);
  if (kind == 0) {
    kv::v1::Session& session = *request.mutable_create_session();
    session.set_id(id);
    session.set_node("alpha");
    session.set_ttl_ms(1'000);
    session.set_lock_delay_ns(500'000'000);
  } else if (kind == 1) {
    request.set_renew_session(id);
  } else {
    kv::v1::Operation& lock = *request.mutable_transaction()->add_operations();
    lock.set_verb(kv::v1::Operation::VERB_LOCK);
    lock.set_key("lock");
    lock.set_session(id);
  }
  proposal.done = [this, kind, call = proposal.keys](const absl::StatusOr<uint64_t>& outcome) {
    if (kind == 2 && outcome.ok() && call->result.errors().empty())
      ++report_.actions["locks taken"];
  };
  server.node().Propose(std::move(proposal));
}

int64_t Cluster::ValueOf(Server& server, int key) {
  const cluster::StateMachine& state = server.node().state_machine();
  if (IsService(key)) {
    const Published<registry::Snapshot>::ReadGuard snapshot(state.published());
    const registry::ServiceEntry* entry = snapshot->FindService(KeyName(key));
    return entry == nullptr ? 0 : entry->instances[0]->service->port;
  }
  const Published<kv::Store>::ReadGuard store(state.published_keys());
  const kv::Entry* entry = store->keys.Find(KeyName(key));
  int64_t value = 0;
  CHECK(entry == nullptr || absl::SimpleAtoi(std::string(entry->value()), &value));
  return value;
}

}  // namespace pharos::sim
