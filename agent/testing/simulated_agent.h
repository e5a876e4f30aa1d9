// The real lease code of one agent, with a simulated clock, disk and network. Its host has a
// container bridge with the addresses 172.17.0.x.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "agent/local/leases/address_chooser.h"
#include "agent/local/leases/host_networks.h"
#include "base/testing/manual_clock.h"

namespace pharos::agent {

class SimulatedAgent final : private PortTester {
 public:
  // What rpc::HoldStream keeps.
  struct StreamState {
    IpAddress peer;
    rpc::HolderNames names;
    rpc::Registrar::Session session = 0;
    bool is_closed = false;
  };
  using Stream = std::shared_ptr<StreamState>;
  using Opened = std::function<void(const absl::StatusOr<discovery::v1::HoldOpened>&)>;
  using Reach = std::function<PortTest::Reply(const std::string& address, uint16_t port)>;

  struct Instance {
    std::string id, tag, address;
    bool is_drained = false;
  };

  // It runs at once. `reach` makes its connections.
  SimulatedAgent(const std::string& address, absl::Duration clock_offset, Reach reach);
  ~SimulatedAgent() override;

  bool runs() const { return process_ != nullptr; }
  void Start();
  void Crash(bool loses_data);
  void Advance(absl::Duration time);

  static Stream Connect(const std::string& peer);
  void Open(const Stream& stream, const discovery::v1::HoldOpen& open, const Opened& done);
  void Close(const Stream& stream, bool releases);
  static std::optional<discovery::v1::MaintenanceState> TakeReport(const Stream& stream) {
    return stream->names.TakeReport();
  }

  // These do and return nothing while it does not run.
  void SetMaintenance(const std::string& id, bool enable);
  std::vector<Instance> Instances() const;

 private:
  struct Process;

  void Start(const std::string& name, Target target) override;
  void After(absl::Duration delay, std::function<void()> then) override;
  void Schedule(const std::string& name, absl::Duration delay, std::function<void()> then);
  void Test(const std::string& name, const Target& target, PortTest rule, absl::Duration pause);

  const std::string address_;
  const Reach reach_;
  const HostNetworks networks_;
  ManualClock clock_;
  std::unique_ptr<Store> store_ = std::make_unique<Store>(Store::InMemory());
  std::unique_ptr<Process> process_;
  uint64_t last_number_ = 0;
};

}  // namespace pharos::agent
