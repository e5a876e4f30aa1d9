// A DNS thread in front of a simulated forwarder. All its clients have one address, as the programs
// of a node do.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/check.h"
#include "base/testing/manual_clock.h"
#include "dns/testing/forwarder_simulation.h"
#include "dns/worker.h"
#include "registry/catalog.h"

namespace pharos::dns {

class SimulatedNode : private Listener {
 public:
  // `services` has the address of each, which is a host name.
  SimulatedNode(Simulation& simulation, const std::map<std::string, std::string>& services)
      : catalog_(CatalogOf(services)),
        worker_({&catalog_, MakeConfig()}, std::make_unique<Adapter>(simulation), clock_, 1) {}

  // `done` gets the reply as the client reads it.
  void Ask(const UpstreamQuestion& question, Resolver::Done done) {
    const UpstreamQuery query{.question = question, .spelled = question.qname};
    std::array<uint8_t, kUpstreamQueryOctetsMax> request;
    const size_t size = WriteUpstreamQuery(query, request);
    ReplyPath path;
    path.listener = this;
    path.client = {IpAddress::V4({127, 0, 0, 1}), 1024};
    path.connection_id = ++last_number_;
    waiting_[last_number_] = {query, std::move(done)};
    std::array<uint8_t, kUpstreamUdpOctets> reply;
    worker_.BeginBatch();
    const std::optional<size_t> at_once = worker_.Handle(Octets(request).first(size), path, reply);
    worker_.EndBatch();
    if (at_once) Send(path, Octets(reply).first(*at_once));
  }
  size_t waiting() const { return waiting_.size(); }

 private:
  class Adapter : public Resolver {
   public:
    explicit Adapter(Simulation& simulation) : simulation_(simulation) {}
    void Resolve(const UpstreamQuestion& question, MonotonicTime /*now*/, Done done) override {
      simulation_.Ask(question, std::move(done));
    }
    void ResolveOptional(const UpstreamQuestion& question, MonotonicTime /*now*/,
                         Done done) override {
      simulation_.Ask(question, std::move(done), /*optional=*/true);
    }
    void Close(std::function<void()> closed) override { closed(); }

   private:
    Simulation& simulation_;
  };

  static std::unique_ptr<const registry::Snapshot> CatalogOf(
      const std::map<std::string, std::string>& services) {
    registry::Catalog catalog("dc1");
    uint64_t index = 0;
    for (const auto& [name, address] : services) {
      catalog::v1::Command command;
      auto& registration = *command.mutable_register_();
      registration.mutable_node()->set_name("node");
      registration.mutable_node()->set_address("10.0.0.1");
      auto& service = *registration.add_services();
      service.set_id(name);
      service.set_name(name);
      service.set_address(address);
      CHECK(catalog.Apply(++index, command).ok());
    }
    return catalog.MakeSnapshot();
  }

  static std::shared_ptr<const AnswerConfig> MakeConfig() {
    auto config = std::make_shared<AnswerConfig>();
    config->zones.push_back(*Zone::Make("consul.", "dc1"));
    config->datacenter = "dc1";
    config->recursion_available = true;
    return config;
  }

  void Send(const ReplyPath& path, Octets message) override {
    const auto [query, done] = waiting_.at(path.connection_id);
    waiting_.erase(path.connection_id);
    std::vector<uint8_t> copy(message.begin(), message.end());
    UpstreamAnswer answer;
    ASSERT_EQ(ReadUpstreamReply(query, Transport::kTcp, copy, answer), ReplyKind::kAnswer);
    const InfoCode code = answer.extended_error ? answer.extended_error->code : InfoCode::kOther;
    answer.stale = code == InfoCode::kStaleAnswer || code == InfoCode::kStaleNxDomain;
    done(answer);
  }

  ManualClock clock_;
  Published<registry::Snapshot> catalog_;
  Worker worker_;
  uint64_t last_number_ = 0;
  std::map<uint64_t, std::pair<UpstreamQuery, Resolver::Done>> waiting_;
};

}  // namespace pharos::dns
