#include "agent/testing/simulated_agent.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "base/text/text.h"

namespace pharos::agent {
namespace {

HostNetworks SimulatedNetworks(const std::string& address) {
  const IpAddress node = IpAddress::Parse(address).value_or(IpAddress());
  return {{.node = node},
          {{.name = "eth0", .address = node, .prefix_bits = 24},
           {.name = "docker0", .address = IpAddress::V4({172, 17, 0, 1}), .prefix_bits = 16}},
          {{.index = 1, .name = "eth0"}, {.index = 2, .name = "docker0", .kind = "bridge"}}};
}

}  // namespace

// What a crash loses.
struct SimulatedAgent::Process {
  explicit Process(SimulatedAgent& agent)
      : maintenance(state, *agent.store_, agent.clock_),
        leases({.state = state,
                .store = *agent.store_,
                .maintenance = maintenance,
                .clock = agent.clock_,
                .node_address = agent.address_,
                .catalog_index = [] { return 1; },
                .change = [this](const HeldChanges& changes) { Change(changes); },
                .publish = [](const auto& /*ids*/, const Leases::Done& done) { done(1); },
                .report_health = [](const auto& /*held*/, const Leases::Done& done) { done(1); },
                .set_timer =
                    [this, &agent](absl::Duration delay) {
                      agent.Schedule("leases", delay, [this] { leases.OnTimer(); });
                    }},
               StableHash(absl::StrCat(agent.address_, " ", ++agent.last_number_))),
        addresses(leases, agent) {}

  void Change(const HeldChanges& changes) {
    for (const std::string& id : changes.removed) state.EraseService(id);
    for (const HeldInstance& held : changes.set) state.SetService({held.service, Source::kLease});
  }

  LocalState state;
  Maintenance maintenance;
  Leases leases;
  AddressChooser addresses;
  DeadlineQueue<std::string, std::function<void()>> events;
};

SimulatedAgent::SimulatedAgent(const std::string& address, absl::Duration clock_offset, Reach reach)
    : address_(address), reach_(std::move(reach)), networks_(SimulatedNetworks(address)) {
  clock_.StepWallClock(clock_offset);
  Start();
}

SimulatedAgent::~SimulatedAgent() = default;

void SimulatedAgent::Start() {
  process_ = std::make_unique<Process>(*this);
  const auto node_reasons = process_->maintenance.Load();
  process_->maintenance.Resume("");
  process_->leases.Restore(node_reasons);
  process_->maintenance.ResumeAll();
}

void SimulatedAgent::Crash(bool loses_data) {
  process_.reset();
  if (loses_data) store_ = std::make_unique<Store>(Store::InMemory());
}

void SimulatedAgent::Advance(absl::Duration time) {
  const MonotonicTime end = clock_.Monotonic() + time;
  while (runs() && process_->events.next_deadline() <= end) {
    clock_.Advance(process_->events.next_deadline() - clock_.Monotonic());
    process_->events.TakeDue(end, 1).front().second();
  }
  clock_.Advance(end - clock_.Monotonic());
  if (runs()) process_->maintenance.ForgetOld();
}

void SimulatedAgent::Schedule(const std::string& name, absl::Duration delay,
                              std::function<void()> then) {
  process_->events.Set(name, clock_.Monotonic() + delay, std::move(then));
}

void SimulatedAgent::After(absl::Duration delay, std::function<void()> then) {
  Schedule(absl::StrCat("wait ", ++last_number_), delay, std::move(then));
}

void SimulatedAgent::Start(const std::string& name, Target target) {
  Test(name, target, PortTest(target.preferred), absl::Milliseconds(200));
}

// `pause` is the next one between two rounds.
void SimulatedAgent::Test(const std::string& name, const Target& target, PortTest rule,
                          absl::Duration pause) {
  const std::string& address = rule.side() == PortTest::Side::kHost ? target.host : target.own;
  const PortTest::Reply reply =
      address.empty() ? PortTest::Reply::kNone : reach_(address, target.port);
  const bool is_silent = reply == PortTest::Reply::kNone && !address.empty();
  Schedule(name, absl::Milliseconds(is_silent ? 1500 : 1), [=, this]() mutable {
    if (!target.is_wanted()) return;
    const PortTest::Next next = rule.OnReply(reply);
    if (next != PortTest::Next::kDecided) {
      const bool ends_round = next == PortTest::Next::kLater;
      const absl::Duration delay =
          ends_round ? pause : absl::Milliseconds(next == PortTest::Next::kSoon ? 200 : 0);
      if (ends_round) pause = std::min(2 * pause, absl::Minutes(1));
      Schedule(name, delay, [=, this] { Test(name, target, rule, pause); });
    }
    target.on_reply(next, rule.best());
  });
}

SimulatedAgent::Stream SimulatedAgent::Connect(const std::string& peer) {
  Stream stream = std::make_shared<StreamState>();
  stream->peer = IpAddress::Parse(peer).value_or(IpAddress());
  return stream;
}

void SimulatedAgent::Open(const Stream& stream, const discovery::v1::HoldOpen& open,
                          const Opened& done) {
  rpc::Registrar::Holder holder = networks_.Locate(open, stream->peer);
  holder.taken = [stream](const absl::Status&) { stream->session = 0; };
  holder.on_maintenance = [stream](auto state) { stream->names.OnReport(std::move(state)); };
  stream->names = rpc::HolderNames(holder.place);
  discovery::v1::HoldRequest request;
  *request.mutable_open() = open;
  const rpc::FactsByKey facts = stream->names.Translate(request);
  const auto answer = [this, stream, done](const absl::StatusOr<rpc::Registrar::Opened>& opened) {
    if (!opened.ok()) return done(opened.status());
    stream->session = opened->session;
    stream->names.OnAnswer(true);
    stream->names.OnOpened(opened->response.node_address());
    done(opened->response);
    if (stream->is_closed) process_->leases.Lost(stream->session);
  };
  process_->addresses.Choose(request, facts, holder.place, open.lease_id(),
                             [=, this](const auto& chosen, const Placements& placements) {
                               process_->leases.Open(chosen.open(), facts, placements, holder,
                                                     answer);
                             });
}

void SimulatedAgent::Close(const Stream& stream, bool releases) {
  stream->is_closed = true;
  if (releases) process_->leases.Release(stream->session, [](const auto& /*index*/) {});
  process_->leases.Lost(stream->session);
}

void SimulatedAgent::SetMaintenance(const std::string& id, bool enable) {
  if (runs()) process_->leases.SetMaintenance(id, enable ? "disk" : "");
}

std::vector<SimulatedAgent::Instance> SimulatedAgent::Instances() const {
  std::vector<Instance> instances;
  if (!runs()) return instances;
  for (const auto& [id, service] : process_->state.services) {
    const ServiceDefinition& held = service.definition;
    instances.push_back({id, held.tags.empty() ? "" : held.tags.front(),
                         held.address.empty() ? address_ : held.address,
                         process_->state.checks.contains(MaintenanceCheckId(id))});
  }
  return instances;
}

}  // namespace pharos::agent
