// Decides on which interfaces the tc programs may answer. They stand aside wherever another program
// or the firewall might do something else with a query than with the client's last one that the
// socket has answered. One thread.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "dns/kernel_cache/firewall.h"
#include "dns/kernel_cache/other_programs.h"
#include "dns/kernel_cache/program.h"
#include "dns/kernel_cache/status.h"
#include "dns/xdp/netlink.h"

namespace pharos::dns {

class LinkGuard {
 public:
  // Borrows both.
  LinkGuard(KernelProgram& program, Netlink& netlink)
      : program_(program), netlink_(netlink), others_(program.object()) {}

  // Takes effect with the next Inspect. After a failure, the programs answer nowhere.
  void ReadFirewall();
  // Whether the last ReadFirewall has failed.
  bool lacks_firewall() const { return !firewall_status_.ok(); }
  bool HaveLegacyTablesChanged() const;

  // `attached` has the indexes of the links of each element of dns_config.kernel_cache, and `ports`
  // are the agent's.
  void Inspect(std::span<const Link> links, const std::vector<std::vector<int>>& attached,
               const std::set<uint16_t>& ports);
  // Looks for tcx programs. Returns whether that has changed anything.
  bool Poll();

  // Adds to the status of this element where the programs stand aside.
  void Describe(size_t element, KernelCacheInterface& interface) const;

 private:
  struct Guarded {
    std::vector<Link> path;   // The link, and its bridge if it has one.
    XdpProblem problem = {};  // What Inspect has found.
    XdpProblem tcx = {};
    FirewallVerdict verdict = {};  // Without its chain and its destinations.

    const XdpProblem& Obstacle() const { return problem.reason.empty() ? tcx : problem; }
  };

  XdpProblem FindTcx(const Guarded& guarded, std::map<int, std::string>& by_index);
  void JudgeLinks(std::span<Guarded> element, bool is_loopback, const std::set<uint16_t>& ports);
  void Publish();

  KernelProgram& program_;
  Netlink& netlink_;
  OtherPrograms others_;
  Firewall firewall_;
  absl::Status firewall_status_, published_;
  std::string legacy_summary_;
  std::vector<std::vector<Guarded>> elements_;
  std::set<std::string> balanced_;
};

}  // namespace pharos::dns
