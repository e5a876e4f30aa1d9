// Registration by gRPC, as work for the control loop.
#pragma once

#include <cstddef>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "agent/local/leases/host_networks.h"
#include "agent/local/local_agent.h"
#include "base/times.h"
#include "rpc/requests/registrar.h"

namespace pharos::agent {

class GrpcRegistrar final : public rpc::Registrar {
 public:
  // Answers that are kept for requests that are sent again.
  static constexpr size_t kRequestIdsMax = 4096;

  // `local` is stopped before this ends, as it keeps callbacks that use this.
  GrpcRegistrar(LocalAgent& local, std::optional<bool> uses_container_addresses);
  ~GrpcRegistrar() override { mailbox_->Close(); }

  void Register(Caller caller, discovery::v1::RegisterRequest request, Done done) override;
  void Deregister(Caller caller, discovery::v1::DeregisterRequest request, Done done) override;
  void UpdateHealth(Caller caller, discovery::v1::UpdateHealthRequest request, Done done) override;
  void Open(Caller caller, discovery::v1::HoldOpen request, rpc::FactsByKey facts, Holder holder,
            OpenDone done) override;
  void Change(Caller caller, Session session, discovery::v1::HoldRequest request,
              rpc::FactsByKey facts, Done done) override;
  void Release(Session session, Done done) override;
  void Lost(Session session) override;
  std::string NodeFault(const registry::Snapshot& catalog) const override;
  Holder Locate(const discovery::v1::HoldOpen& open, const std::optional<IpAddress>& peer) override;

 private:
  // A request by its method and request id, and who else waits for its answer.
  struct Answer {
    bool done = false;
    uint64_t index = 0;
    std::vector<Done> waiting;
  };

  // On the control loop, as is everything below: runs `work` unless a request of the same key
  // was, and gives `done` what came of it.
  void Once(const std::string& key, const std::function<void(Done)>& work, Done done);
  // If the caller may register the instance, that goes by its token from now on.
  absl::Status Admit(const http::Access& caller, const discovery::v1::InstanceSpec& instance);
  absl::Status Admit(const http::Access& caller, const discovery::v1::HoldRequest& request);
  // Chooses the addresses of a request that is admitted, and calls `then` if it still is.
  void Prepare(const Caller& caller, discovery::v1::HoldRequest request,
               const rpc::FactsByKey& facts, const rpc::HolderPlace& place,
               const std::string& lease_id, std::function<void(const absl::Status&)> refuse,
               AddressChooser::Then then);
  void DoRegister(const discovery::v1::RegisterRequest& request, const std::string& token,
                  Done done);
  void DoDeregister(const std::string& id, Done done);
  void DoUpdateHealth(const discovery::v1::UpdateHealthRequest& request, Done done);
  // For what is answered once the catalog has it.
  LocalAgent::Done WhenVisible(Done done);

  LocalAgent& local_;
  const std::shared_ptr<LoopMailbox> mailbox_;
  catalog::v1::Node node_;  // A copy for other threads; its name and ID never change.
  HostNetworks::Options network_options_;
  // For Locate. Thousands of holders may connect at once, so this is cached.
  HostNetworks networks_{{}, {}, {}};
  MonotonicTime networks_expire_ = MonotonicTime::InfinitePast();
  absl::flat_hash_map<std::string, Answer> answers_;
  std::deque<std::string> answered_;  // Keys, oldest first.
};

}  // namespace pharos::agent
