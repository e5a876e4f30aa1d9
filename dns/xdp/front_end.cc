#include "dns/xdp/front_end.h"

#include <uv.h>

#include <algorithm>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/str_cat.h"
#include "base/log/fault.h"
#include "base/status_macros.h"
#include "base/threads/loop.h"
#include "dns/xdp/interface.h"
#include "dns/xdp/netlink.h"
#include "dns/xdp/network_watcher.h"
#include "dns/xdp/problems.h"

namespace pharos::dns {
namespace {

// Notifications come in bursts.
constexpr absl::Duration kSettleTime = absl::Milliseconds(20);
constexpr absl::Duration kBusyQueueInterval = absl::Milliseconds(50);
// Nothing announces a new number of queues, a changed sysctl, or a new address of the server.
constexpr absl::Duration kUpdateInterval = absl::Seconds(1);

absl::StatusOr<std::vector<OwnedAddress>> ReadOwnedAddresses(Netlink& netlink) {
  ASSIGN_OR_RETURN(const std::vector<LinkAddress> addresses, netlink.ListAddresses());
  absl::flat_hash_map<int, Link> links;
  std::vector<OwnedAddress> owned;
  for (const LinkAddress& address : addresses) {
    const auto [link, is_new] = links.try_emplace(address.link_index);
    // One that has just been deleted stays an empty Link, which no interface takes addresses of.
    if (is_new) link->second = netlink.GetLink(address.link_index).value_or(Link());
    owned.push_back({.ip = address.ip, .owner = link->second});
  }
  return owned;
}

// Owns the thread `xdp`, which has all members below `loop_`.
class RunningXdp : public XdpFrontEnd {
 public:
  explicit RunningXdp(XdpOptions options) : options_(std::move(options)) {}

  ~RunningXdp() override {
    loop_.Stop([this] {
      interfaces_.clear();
      timer_.reset();
      watcher_.reset();
    });
  }

  void Start(Server& server, const CacheOfInterface& cache_of) override {
    loop_.Post([this, &server, cache_of] {
      absl::StatusOr<std::unique_ptr<Netlink>> netlink = Netlink::Open();
      if (!netlink.ok()) {
        not_started_.reason = std::string(netlink.status().message());
        ReportFault(FaultKind::kXdpUnused, netlink.status());
        return;
      }
      netlink_ = *std::move(netlink);
      ReadPolicies();
      for (const std::string& name : options_.interfaces) {
        interfaces_.push_back(std::make_unique<XdpInterface>(name, options_.mode,
                                                             interfaces_.size(), loop_, *netlink_,
                                                             policies_, server, cache_of(name)));
      }
      timer_ = std::make_unique<LoopTimer>(loop_.uv());
      watcher_ = std::make_unique<NetworkWatcher>(
          loop_.uv(), *netlink_, [this](const NetworkChanges& changes) { Apply(changes); });
      Update();
    });
  }

  std::vector<XdpStatus> Status() override {
    std::vector<XdpStatus> all;
    loop_.PostAndWait([&] {
      if (interfaces_.empty()) all = AllWith(options_, not_started_);
      for (const auto& interface : interfaces_) all.push_back(interface->Status());
    });
    return all;
  }

 private:
  // After a failure every client is passed to the kernel.
  void ReadPolicies() {
    absl::StatusOr<std::vector<KernelPolicy>> policies = netlink_->ListPolicies();
    knows_policies_ = policies.ok();
    policies_ = policies.ok() ? *std::move(policies) : UnknownPolicies(policies.status());
  }

  void Apply(const NetworkChanges& changes) {
    if (changes.policies) ReadPolicies();
    for (const auto& interface : interfaces_) interface->OnChanges(changes);
    if (changes.links && !std::exchange(addresses_changed_, true)) {
      timer_->Once(kSettleTime, [this] { Update(); });
    }
  }

  void Update() {
    if (!knows_policies_) Apply({.policies = true, .neighbors = {}});
    if (addresses_changed_) {
      // After a failure no address is taken, as any of them may have moved to another machine.
      absl::StatusOr<std::vector<OwnedAddress>> addresses = ReadOwnedAddresses(*netlink_);
      addresses_changed_ = !addresses.ok();
      addresses_ = std::move(addresses).value_or(std::vector<OwnedAddress>());
    }
    for (const auto& interface : interfaces_) interface->Update(addresses_);
    const bool waits = std::ranges::any_of(interfaces_, &XdpInterface::is_waiting_for_queue);
    timer_->Once(waits ? kBusyQueueInterval : kUpdateInterval, [this] { Update(); });
  }

  const XdpOptions options_;
  Loop loop_{"xdp"};
  XdpProblem not_started_ = {"the agent is still starting", "pharos status"};
  std::unique_ptr<Netlink> netlink_;
  std::vector<KernelPolicy> policies_;
  bool knows_policies_ = false;
  std::vector<std::unique_ptr<XdpInterface>> interfaces_;
  std::unique_ptr<LoopTimer> timer_;
  std::unique_ptr<NetworkWatcher> watcher_;
  std::vector<OwnedAddress> addresses_;
  bool addresses_changed_ = true;
};

}  // namespace

std::unique_ptr<XdpFrontEnd> XdpFrontEnd::Create(const XdpOptions& options) {
  return std::make_unique<RunningXdp>(options);
}

}  // namespace pharos::dns
