#include "agent/testing/lease_simulation.h"

#include <algorithm>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "agent/testing/simulated_agent.h"
#include "base/random.h"

namespace pharos::agent {
namespace {

constexpr uint32_t kSimulatedHosts = 3, kSimulatedPrograms = 6, kSimulatedSteps = 150;
constexpr uint32_t kContainerPort = 8080;

std::string SimulatedHost(size_t host) { return absl::StrCat("10.7.0.", host + 1); }

// An operator's request. Numbers give their true order; 0 means none.
struct DrainRequest {
  uint64_t number = 0;
  bool drains = false;
};

struct SimulatedWorker {
  size_t agent = 0;
  SimulatedAgent::Stream stream;  // Null while it is not connected.
  bool is_open = false;
  bool has_brought_node = false;  // Its first agent's node maintenance, which nobody has ended.
  std::map<size_t, std::string> lease_ids;
  std::string home;
  discovery::v1::MaintenanceState carried;
  DrainRequest knows;

  bool carries_node() const {
    return carried.instances_size() > 0 && carried.instances(0).reason().starts_with("Its node");
  }
};

struct SimulatedProgram {
  // A container without an ID is known only by its address, so it is never drained.
  bool is_anonymous() const { return service == "old"; }
  bool runs() const { return !workers.empty(); }

  std::string name, service = "web", given_id, container_id;
  size_t host = 0, first_agent = 0;
  bool is_on_bridge = true, is_published = false, is_removed = false;
  uint32_t grace_ms = 0;

  std::string address;
  uint32_t port = 0;
  bool listens = false;
  std::vector<std::shared_ptr<SimulatedWorker>> workers;

  DrainRequest latest;
  std::map<size_t, DrainRequest> known;  // At each agent.
  std::map<size_t, std::string> ids;     // Likewise.
  bool has_carried_node = false;
};

class LeaseSimulation {
 public:
  explicit LeaseSimulation(uint64_t seed) : random_(seed), has_skewed_clocks_(seed % 4 == 0) {
    for (size_t host = 0; host < kSimulatedHosts; ++host) {
      const absl::Duration offset = absl::Hours(has_skewed_clocks_ ? random_.Below(3) : 0);
      agents_.push_back(std::make_unique<SimulatedAgent>(
          SimulatedHost(host), offset, [this, host](const std::string& address, uint16_t port) {
            return Connect(host, address, port);
          }));
    }
    for (size_t i = 0; i < kSimulatedPrograms; ++i) Create();
  }

  std::string Run() {
    for (size_t i = 0; i < kSimulatedSteps && fault_.empty(); ++i) {
      Step();
      Advance(absl::Milliseconds(10 + random_.Below(OneIn(4) ? 1500 : 100)));
      CheckInstances();
    }
    if (fault_.empty()) EndFaults();
    return fault_.empty() ? "" : fault_ + "\n" + history_;
  }

 private:
  using Program = SimulatedProgram;
  using Worker = SimulatedWorker;

  bool OneIn(uint32_t count) { return random_.Below(count) == 0; }
  void Note(const std::string& step) { absl::StrAppend(&history_, step, "\n"); }
  void Expect(bool holds, const Program& program, size_t agent, const std::string& otherwise) {
    if (!holds && fault_.empty())
      fault_ = absl::StrFormat("%s: %s at agent %d", otherwise, program.name, agent);
  }
  void Advance(absl::Duration time) {
    for (const auto& agent : agents_) agent->Advance(time);
  }

  PortTest::Reply Connect(size_t from, const std::string& address, uint16_t port) const {
    bool exists = address.starts_with("10.7.");
    for (const Program& each : programs_) {
      if (!each.runs()) continue;
      const bool is_container = each.is_on_bridge && each.host == from && each.address == address;
      const bool is_host =
          SimulatedHost(each.host) == address && (each.is_published || !each.is_on_bridge);
      exists |= is_container;
      if (each.listens && (is_container ? port == kContainerPort : is_host && port == each.port))
        return PortTest::Reply::kAccepted;
    }
    return exists ? PortTest::Reply::kRefused : PortTest::Reply::kNone;
  }

  void Create() {
    Program& program = programs_.emplace_back();
    program.name = absl::StrCat("p", programs_.size());
    // Most programs share a host, so that they reuse addresses.
    program.first_agent = program.host = OneIn(3) ? random_.Below(kSimulatedHosts) : 0;
    program.grace_ms = OneIn(4) ? 2000 : 0;
    if (programs_.size() == 1) {
      program.is_on_bridge = false;
    } else {
      program.is_published = OneIn(2);
      if (OneIn(5)) program.first_agent = random_.Below(kSimulatedHosts);
      if (OneIn(6)) program.given_id = "web-" + program.name;
      if (program.given_id.empty() && OneIn(6)) program.service = "old";
    }
    if (!program.is_anonymous() && (program.is_on_bridge || OneIn(2)))
      program.container_id = absl::StrFormat("%016x%048x", random_.Next(), 0);
    Note(absl::StrFormat("%s: %s \"%s\" on host %d, first agent %d, bridge %d, published %d",
                         program.name, program.service, program.given_id, program.host,
                         program.first_agent, program.is_on_bridge, program.is_published));
  }

  void Start(Program& program) {
    const auto is_taken = [&](const Program& other) {
      return other.runs() && other.host == program.host &&
             (other.address == program.address ||
              (program.is_published && other.port == program.port));
    };
    do {
      program.address = program.is_on_bridge
                            ? absl::StrCat("172.17.0.", 2 + random_.Below(kSimulatedPrograms))
                            : SimulatedHost(program.host);
      program.port = !program.is_on_bridge  ? 7000
                     : program.is_published ? 9000 + random_.Below(kSimulatedPrograms)
                                            : kContainerPort;
    } while (std::ranges::any_of(programs_, is_taken));
    program.listens = !OneIn(3);
    Note(absl::StrFormat("%s starts at %s:%d, listens %d", program.name, program.address,
                         program.port, program.listens));
    AddWorker(program);
  }

  void AddWorker(Program& program) {
    program.workers.push_back(std::make_shared<Worker>());
    Reconnect(program, program.workers.back(), program.first_agent);
  }

  void Disconnect(Worker& worker, bool releases) {
    if (worker.stream != nullptr) agents_[worker.agent]->Close(worker.stream, releases);
    worker.stream = nullptr;
    worker.is_open = worker.has_brought_node = false;
  }

  void Stop(Program& program) {
    Note(program.name + " stops");
    const bool releases = OneIn(2);
    for (const auto& worker : std::exchange(program.workers, {})) Disconnect(*worker, releases);
  }

  static discovery::v1::HoldOpen MakeOpen(const Program& program, Worker& worker) {
    const bool is_fallback = worker.agent != program.first_agent;
    const std::string address = !is_fallback          ? ""
                                : worker.home.empty() ? program.address
                                                      : worker.home;
    discovery::v1::HoldOpen open;
    open.set_lease_id(worker.lease_ids[worker.agent]);
    open.set_grace_ms(std::max(program.grace_ms, is_fallback ? 1000U : 0U));
    open.set_fallback(is_fallback);
    open.set_container_id(program.container_id);
    if (!is_fallback || worker.home.empty()) open.set_holder_address(program.address);
    *open.mutable_maintenance() = worker.carried;
    discovery::v1::InstanceSpec& instance = *open.add_instances();
    instance.set_service(program.service);
    instance.set_id(!program.given_id.empty() ? program.given_id
                    : is_fallback             ? program.service + "@" + address
                                              : program.service);
    instance.set_address(address);
    instance.set_port(program.port);
    instance.add_tags(program.name);
    return open;
  }

  // To the first running agent from `agent` on.
  void Reconnect(Program& program, const std::shared_ptr<Worker>& worker, size_t agent) {
    Disconnect(*worker, false);
    for (size_t i = 0; i < kSimulatedHosts && !agents_[agent]->runs(); ++i)
      agent = (agent + 1) % kSimulatedHosts;
    if (!agents_[agent]->runs()) return;
    Note(absl::StrFormat("a worker of %s connects to agent %d", program.name, agent));
    worker->agent = agent;
    const bool is_tested = program.listens && !Find(program, agent) &&
                           (agent == program.first_agent || worker->home.empty());
    const bool is_masqueraded = agent != program.host;
    worker->stream =
        SimulatedAgent::Connect(is_masqueraded ? SimulatedHost(program.host) : program.address);
    agents_[agent]->Open(
        worker->stream, MakeOpen(program, *worker),
        [this, &program, worker, agent, is_tested, stream = std::weak_ptr(worker->stream),
         brought = worker->knows](const absl::StatusOr<discovery::v1::HoldOpened>& opened) {
          if (opened.ok() && brought.number > program.known[agent].number)
            program.known[agent] = brought;
          if (worker->stream == nullptr || worker->stream != stream.lock()) return;
          OnOpened(program, *worker, opened);
          if (opened.ok() && is_tested && program.workers.size() == 1) CheckAddress(program, agent);
        });
  }

  void OnOpened(Program& program, Worker& worker,
                const absl::StatusOr<discovery::v1::HoldOpened>& opened) {
    const bool is_first = worker.agent == program.first_agent;
    if (!opened.ok()) {
      // At a fallback agent, workers may disagree about the address.
      Expect(!is_first && (program.is_anonymous() || Find(program, worker.agent)), program,
             worker.agent, "a free ID is refused");
      worker.stream = nullptr;
      return;
    }
    worker.is_open = true;
    worker.has_brought_node = !is_first && worker.carries_node();
    worker.lease_ids[worker.agent] = opened->lease_id();
    if (is_first) worker.home = opened->node_address();
  }

  void Read(Program& program, Worker& worker) {
    if (!worker.is_open) return;
    Note(absl::StrFormat("a worker of %s reads at agent %d", program.name, worker.agent));
    if (const auto report = SimulatedAgent::TakeReport(worker.stream)) {
      worker.carried = *report;
      if (!report->node_address().empty()) worker.home = report->node_address();
    }
    worker.knows = program.known[worker.agent];
    program.has_carried_node |= worker.carries_node();
    if (worker.agent != program.first_agent) return;
    Expect(worker.carries_node() == (drained_nodes_[worker.agent] && !worker.knows.drains), program,
           worker.agent, "the node's maintenance is reported wrongly");
  }

  void Request(Program& program, size_t agent) {
    if (program.is_anonymous() || !agents_[agent]->runs()) return;
    DrainRequest& known = program.known[agent];
    const bool is_registered = Find(program, agent).has_value();
    // With wrong clocks, only a request that follows a known one is certain to be the later.
    if (has_skewed_clocks_ && known.number != program.latest.number) return;
    if (!is_registered && (known.number == 0 || !program.ids.contains(agent))) return;
    known = program.latest = {++requests_, is_registered && !OneIn(3)};
    Note(absl::StrFormat("%s is %s at agent %d", program.name,
                         known.drains ? "drained" : "undrained", agent));
    agents_[agent]->SetMaintenance(is_registered ? Find(program, agent)->id : program.ids[agent],
                                   known.drains);
    for (const auto& worker : program.workers)
      worker->has_brought_node &= worker->agent != agent || known.drains;
  }

  void CrashOrStart(size_t agent) {
    if (!agents_[agent]->runs()) {
      Note(absl::StrFormat("agent %d starts", agent));
      return agents_[agent]->Start();
    }
    const bool loses_data = OneIn(4);
    Note(absl::StrFormat("agent %d crashes, loses data %d", agent, loses_data));
    agents_[agent]->Crash(loses_data);
    drained_nodes_[agent] &= !loses_data;
    for (Program& program : programs_) {
      if (loses_data) program.known.erase(agent);
      for (const auto& worker : program.workers) {
        if (worker->agent != agent) continue;
        worker->stream = nullptr;
        Disconnect(*worker, false);
      }
    }
  }

  void OutlastRecords() {
    Note("12 minutes pass");
    Advance(absl::Seconds(30));
    Advance(absl::Minutes(11.5));
    for (Program& program : programs_) {
      std::erase_if(program.known, [&](const auto& each) {
        return agents_[each.first]->runs() && !Find(program, each.first);
      });
    }
  }

  void Step() {
    std::vector<Program*> existing;
    for (Program& each : programs_) {
      if (!each.is_removed) existing.push_back(&each);
    }
    Program& program = *existing[random_.Below(kSimulatedPrograms)];
    const size_t agent = OneIn(2) ? program.first_agent : random_.Below(kSimulatedHosts);
    const uint32_t kind = random_.Below(100);
    if (kind < 1) return OutlastRecords();
    if (kind < 4 || (kind < 14 && !agents_[agent]->runs())) return CrashOrStart(agent);
    if (kind < 6 && agents_[agent]->runs()) {
      Note(absl::StrFormat("node maintenance of agent %d becomes %d", agent,
                           !drained_nodes_[agent]));
      return agents_[agent]->SetMaintenance("", drained_nodes_[agent] = !drained_nodes_[agent]);
    }
    if (kind < 25) return Request(program, agent);
    if (!program.runs()) {
      program.is_removed = program.is_on_bridge && OneIn(6);
      return program.is_removed ? Create() : Start(program);
    }
    const uint32_t count = static_cast<uint32_t>(program.workers.size());
    const std::shared_ptr<Worker> worker = program.workers[random_.Below(count)];
    if (kind < 38) return Stop(program);
    if (kind < 43 && count < 3) return AddWorker(program);
    if (kind < 46 && count > 1) {
      Note("a worker of " + program.name + " ends");
      Disconnect(*worker, OneIn(2));
      std::erase(program.workers, worker);
    } else if (kind < 52) {
      Note(program.name + " listens");
      program.listens = true;
    } else if (kind < 68 || worker->stream == nullptr) {
      Reconnect(program, worker, agent);
    } else {
      Read(program, *worker);
    }
  }

  std::optional<SimulatedAgent::Instance> Find(const Program& program, size_t agent) const {
    for (const SimulatedAgent::Instance& instance : agents_[agent]->Instances()) {
      if (instance.tag == program.name) return instance;
    }
    return std::nullopt;
  }

  void CheckAddress(const Program& program, size_t agent) {
    const bool is_on_host = program.is_published || !program.is_on_bridge;
    if (!is_on_host && agent != program.host) return;  // The agent reaches neither address.
    const std::optional<SimulatedAgent::Instance> instance = Find(program, agent);
    Expect(instance &&
               instance->address == (is_on_host ? SimulatedHost(program.host) : program.address),
           program, agent, "the address refuses connections");
  }

  void CheckInstances() {
    for (size_t agent = 0; agent < kSimulatedHosts; ++agent) {
      for (const SimulatedAgent::Instance& instance : agents_[agent]->Instances())
        CheckInstance(*std::ranges::find(programs_, instance.tag, &Program::name), agent, instance);
    }
  }

  void CheckInstance(Program& program, size_t agent, const SimulatedAgent::Instance& instance) {
    // At a fallback agent, containers without an ID share their host's name and its maintenance.
    if (program.is_anonymous() && agent != program.first_agent) return;
    if (!program.is_anonymous()) {
      Expect(program.ids.try_emplace(agent, instance.id).first->second == instance.id, program,
             agent, "the ID has changed");
    }
    const DrainRequest& known = program.known[agent];
    const bool has_node = std::ranges::any_of(program.workers, [agent](const auto& worker) {
      return worker->agent == agent && worker->has_brought_node;
    });
    if (known.drains || has_node)
      return Expect(instance.is_drained, program, agent, "a drain is lost");
    const bool may_have_node = agent != program.first_agent && program.has_carried_node;
    Expect(!instance.is_drained || may_have_node, program, agent,
           known.number == 0 ? "another's drain applies" : "an ended drain has returned");
  }

  void EndFaults() {
    Note("the faults end");
    for (size_t agent = 0; agent < kSimulatedHosts; ++agent) {
      if (!agents_[agent]->runs()) CrashOrStart(agent);
    }
    for (Program& program : programs_) {
      program.listens = true;
      for (const auto& worker : program.workers) {
        if (worker->stream == nullptr || worker->agent != program.first_agent)
          Reconnect(program, worker, program.first_agent);
      }
    }
    Advance(absl::Minutes(2));
    CheckInstances();
    for (const Program& program : programs_) {
      for (size_t agent = 0; agent < kSimulatedHosts; ++agent) {
        const bool belongs = program.runs() && agent == program.first_agent;
        const auto count = std::ranges::count(agents_[agent]->Instances(), program.name,
                                              &SimulatedAgent::Instance::tag);
        Expect(count == (belongs ? 1 : 0), program, agent, "the number of instances is wrong");
        if (belongs) CheckAddress(program, agent);
      }
    }
  }

  Random random_;
  const bool has_skewed_clocks_;
  std::deque<Program> programs_;
  std::vector<std::unique_ptr<SimulatedAgent>> agents_;  // One on each host.
  std::map<size_t, bool> drained_nodes_;
  uint64_t requests_ = 0;
  std::string history_, fault_;
};

}  // namespace

std::string SimulateLeases(uint64_t seed) { return LeaseSimulation(seed).Run(); }

}  // namespace pharos::agent
