#include "dns/xdp/problems.h"

#include <linux/capability.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "base/text/shell_word.h"

namespace pharos::dns {
namespace {

constexpr char kInstallDropIn[] =
    "mkdir -p /etc/systemd/system/pharos.service.d && ln -sf /usr/share/pharos/xdp.conf "
    "/etc/systemd/system/pharos.service.d/ && systemctl daemon-reload && systemctl restart pharos";
constexpr uint32_t kUsualMtu = 1500;
constexpr uint64_t kBpfCapabilities = uint64_t{1} << CAP_BPF | uint64_t{1} << CAP_NET_ADMIN;

std::string ShowLink(const std::string& name) {
  return absl::StrCat("ip -details link show ", ShellWord(name));
}

// `also` follows the names of those that are missing.
std::optional<XdpProblem> CheckCapabilities(uint64_t effective, uint64_t needed, const char* also) {
  if ((effective >> CAP_SYS_ADMIN & 1) != 0) effective |= uint64_t{1} << CAP_BPF;
  std::vector<std::string> missing;
  for (const auto& [bit, name] : {std::pair{CAP_BPF, "CAP_BPF"},
                                  {CAP_NET_ADMIN, "CAP_NET_ADMIN"},
                                  {CAP_NET_RAW, "CAP_NET_RAW"}}) {
    if (((needed & ~effective) >> bit & 1) != 0) missing.emplace_back(name);
  }
  if (missing.empty()) return std::nullopt;
  return XdpProblem{absl::StrCat("the agent lacks ", absl::StrJoin(missing, ", "), also),
                    kInstallDropIn};
}

}  // namespace

std::optional<XdpProblem> CheckBpfCapabilities(uint64_t effective) {
  return CheckCapabilities(effective, kBpfCapabilities, "");
}

std::optional<XdpProblem> CheckXdpCapabilities(uint64_t effective) {
  const bool may_lock = (effective >> CAP_IPC_LOCK & 1) != 0;
  return CheckCapabilities(effective, kBpfCapabilities | uint64_t{1} << CAP_NET_RAW,
                           may_lock ? "" : "; it usually also needs CAP_IPC_LOCK");
}

std::optional<XdpProblem> CheckXdpLink(const std::string& name, const Link& link) {
  const auto is_bond = [](const std::string& kind) { return kind == "bond" || kind == "team"; };
  std::string reason;
  if (link.is_loopback) {
    reason = "is the loopback interface, where AF_XDP gains nothing";
  } else if (!link.is_ethernet) {
    reason = "is not an Ethernet interface";
  } else if (is_bond(link.kind) || is_bond(link.master_kind)) {
    reason = absl::StrCat("is ", is_bond(link.kind) ? "a bond" : "a member of a bond",
                          "; AF_XDP sockets on a bond receive nothing");
  } else if (link.has_master) {
    reason = absl::StrCat("is a member of ", link.master_kind.empty() ? "another interface" : "a ",
                          link.master_kind, ", so responses are not routed through it");
  } else if (link.kind == "vlan") {
    reason = "is a VLAN interface, which is not supported";
  } else if (link.kind == "macvlan" || link.kind == "macvtap" || link.kind == "ipvlan" ||
             link.kind == "ipvtap") {
    reason = absl::StrCat("is of type ", link.kind, ", whose packets may bypass XDP");
  } else {
    return std::nullopt;
  }
  return XdpProblem{absl::StrCat(name, " ", reason),
                    absl::StrCat(ShowLink(name), "  # then correct dns_config.xdp")};
}

std::optional<XdpProblem> CheckXdpQueues(const std::string& name, const Link& link) {
  if (link.usable_queues() == link.queues) return std::nullopt;
  return XdpProblem{
      absl::StrFormat("only %d of the %d receive queues of %s have a transmit queue",
                      link.usable_queues(), link.queues, name),
      absl::StrFormat("ethtool -l %s  # then set equal rx and tx counts with ethtool -L",
                      ShellWord(name))};
}

std::optional<XdpProblem> CheckXdpPolicies(std::span<const KernelPolicy> policies,
                                           std::span<const SocketAddress> endpoints) {
  for (const KernelPolicy& policy : policies) {
    const auto is_covered = [&](const SocketAddress& endpoint) { return policy.Covers(endpoint); };
    // This machine's own queries never reach AF_XDP.
    const auto is_client = [&](const SocketAddress& own) { return policy.IsOnlyFor(own.ip); };
    if (std::ranges::none_of(endpoints, is_covered) || std::ranges::any_of(endpoints, is_client)) {
      continue;
    }
    return XdpProblem{
        absl::StrCat(policy.description,
                     ", so the queries that may be affected are passed to the kernel"),
        policy.show_command};
  }
  return std::nullopt;
}

std::vector<KernelPolicy> UnknownPolicies(const absl::Status& error) {
  std::vector<KernelPolicy> policies(
      2, {.description = absl::StrCat("routing rules or IPsec policies cannot be read (",
                                      error.message(), ")"),
          .show_command = "ip rule && ip xfrm policy"});
  policies[1].is_v4 = false;
  return policies;
}

XdpProblem NoSuchInterface(const std::string& name) {
  return {absl::StrCat("there is no interface ", name),
          "ip -brief link  # then correct dns_config.xdp"};
}

XdpProblem NoListenAddress(const std::string& name) {
  return {absl::StrFormat("DNS listens on no address of %s", name),
          absl::StrFormat("ip -brief address show %s  # then put one into addresses.dns",
                          ShellWord(name))};
}

XdpProblem OtherProgramAttached(const std::string& name, uint32_t id,
                                const std::string& program_name) {
  return {absl::StrFormat("another XDP program is attached to %s (%sID %d)", name,
                          program_name.empty() ? "" : program_name + ", ", id),
          absl::StrFormat(
              "bpftool prog show id %d  # then stop its owner, or remove dns_config.xdp", id)};
}

XdpProblem NotEnoughLockedMemory(uint32_t queues, uint64_t queue_bytes, uint64_t limit_bytes) {
  return {
      absl::StrFormat("it needs %d KiB of locked memory (%d KiB for each of %d queues), but all "
                      "processes of this user share a limit of %d KiB; raise LimitMEMLOCK or "
                      "grant CAP_IPC_LOCK",
                      queues * queue_bytes >> 10, queue_bytes >> 10, queues, limit_bytes >> 10),
      kInstallDropIn};
}

XdpProblem QueueStalled(const std::string& name, uint32_t queue) {
  return {
      absl::StrFormat("the transmit ring of queue %d of %s does not drain", queue, name),
      absl::StrFormat("ethtool -S %s  # and try dns_config.xdp_mode = \"copy\"", ShellWord(name))};
}

XdpProblem XdpCannotUseCache(const std::string& name) {
  return {absl::StrFormat("AF_XDP takes the queries on %s, and the kernel refuses the XDP program "
                          "with the cache; expected Linux 5.18 or later",
                          name),
          "uname -r  # then remove the interface from dns_config.xdp or dns_config.kernel_cache"};
}

XdpProblem PeerDropsXdpTx(const std::string& name) {
  return {absl::StrFormat("AF_XDP takes the queries on %s, whose other end has no XDP program and "
                          "would drop responses from the cache",
                          name),
          absl::StrCat(ShowLink(name), "  # then remove it from dns_config.xdp")};
}

XdpProblem CannotLoad(const absl::Status& error) {
  return {absl::StrCat(error.message(),
                       "; expected Linux 5.11 or later, and a sandbox that allows bpf and AF_XDP"),
          kInstallDropIn};
}

XdpProblem CannotAttach(const std::string& name, const Link& link, const absl::Status& error) {
  const std::string reason = absl::StrCat("the kernel refuses to attach XDP: ", error.message());
  const std::string said = absl::AsciiStrToLower(error.message());
  const std::string word = ShellWord(name);
  if (absl::StrContains(said, "peer mtu") && link.mtu <= kUsualMtu) {
    return {reason,
            absl::StrFormat("ip link set PEER mtu %d  # at the other end of %s", kUsualMtu, word)};
  }
  if (absl::StrContains(said, "mtu") || absl::IsOutOfRange(error)) {
    return {absl::StrFormat("%s; the MTU is %d", reason, link.mtu),
            absl::StrFormat("ip link set %s mtu %d  # if the network allows it", word, kUsualMtu)};
  }
  // ENA, gVNIC and others need as many free queues for XDP as there are queues in use.
  if (!absl::IsUnimplemented(error) && link.queues_max > 1 && link.queues > link.queues_max / 2) {
    const std::string fix = absl::StrFormat("ethtool -L %s combined %d", word, link.queues_max / 2);
    return {absl::StrFormat("%s; %d of %d queues are in use, and some drivers need half of them "
                            "free (%s)",
                            reason, link.queues, link.queues_max, fix),
            fix};
  }
  return {reason, absl::StrFormat("ethtool -i %s  # for a driver without XDP, set "
                                  "dns_config.xdp_mode = \"generic\"",
                                  word)};
}

XdpProblem CannotBind(const std::string& name, uint32_t queue, int error) {
  if (error == EBUSY) {
    return {absl::StrFormat("queue %d of %s has another AF_XDP socket", queue, name),
            "ss --xdp --processes"};
  }
  return {
      absl::StrFormat("cannot bind queue %d of %s: %s", queue, name, std::strerror(error)),
      absl::StrFormat("ethtool -l %s  # and try dns_config.xdp_mode = \"copy\"", ShellWord(name))};
}

}  // namespace pharos::dns
