// The gossip pools: where they bind, whom they join, and their key.

#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "cluster/gossip/join_address.h"
#include "cluster/gossip/keyring.h"
#include "config/rules.h"
#include "config/syntax/template_hint.h"
#include "net/discover/discover.h"

namespace pharos::agent {
namespace {

constexpr absl::Duration kReconnectTimeoutMin = absl::Hours(8);

void BuildBind(const Settings& settings, const std::string& path, IpAddress& bind) {
  const std::string text = settings.Text(path);
  if (text.empty()) return;
  const absl::StatusOr<std::string> expanded =
      ExpandAddressTemplates(text, settings.machine().interfaces);
  if (!expanded.ok()) {
    settings.Problem(path,
                     absl::StrFormat("%s: %s", path, std::string(expanded.status().message())));
    return;
  }
  if (const std::optional<IpAddress> ip = IpAddress::Parse(*expanded)) {
    bind = *ip;
    return;
  }
  settings.Problem(
      path, WithTemplateHint(absl::StrFormat("%s: invalid ip address: %s", path, text), text));
}

// The agents to join, with what templates give in their place.
void ExpandJoins(const Settings& settings, const std::string& path,
                 std::vector<std::string>& addresses) {
  for (const std::string& text : std::exchange(addresses, {})) {
    const absl::StatusOr<std::string> expanded =
        ExpandAddressTemplates(text, settings.machine().interfaces);
    if (!expanded.ok()) {
      settings.Problem(path,
                       absl::StrFormat("%s: %s", path, std::string(expanded.status().message())));
    } else if (*expanded == text) {
      addresses.push_back(text);
    } else {
      const std::vector<std::string> words =
          absl::StrSplit(*expanded, absl::ByAnyChar(" \t\n"), absl::SkipEmpty());
      addresses.insert(addresses.end(), words.begin(), words.end());
    }
  }
}

void BuildJoins(const Settings& settings, const std::string& suffix, uint16_t port,
                PoolConfig& pool) {
  for (const auto& [path, list] : {std::pair("start_join" + suffix, &pool.start_join),
                                   std::pair("retry_join" + suffix, &pool.retry_join)}) {
    ExpandJoins(settings, path, *list);
    for (const std::string& address : *list) {
      const absl::Status valid = net::IsDiscovery(address)
                                     ? net::CheckDiscovery(address)
                                     : gossip::ParseJoinAddress(address, port).status();
      if (valid.ok()) continue;
      settings.Problem(
          path,
          WithTemplateHint(absl::StrFormat("%s: %s", path, std::string(valid.message())), address));
    }
  }
  if (pool.reconnect_timeout < kReconnectTimeoutMin) {
    settings.Problem("reconnect_timeout" + suffix,
                     absl::StrFormat("reconnect_timeout%s must be >= %s", suffix,
                                     absl::FormatDuration(kReconnectTimeoutMin)));
  }
}

void CheckEncrypt(const Settings& settings, const GossipConfig& gossip) {
  if (gossip.encrypt.empty()) return;
  const absl::StatusOr<std::string> key = gossip::ParseKey(gossip.encrypt);
  if (key.ok()) return;
  // The key itself is a secret, even a wrong one, and stays out of the message.
  settings.Problem("encrypt", WithTemplateHint(absl::StrCat("encrypt has invalid key: ",
                                                            std::string(key.status().message())),
                                               gossip.encrypt));
}

}  // namespace

void BuildGossip(const Settings& settings, Config& config) {
  GossipConfig& gossip = config.gossip;
  for (const auto& [name, pool] :
       {std::pair<std::string, PoolConfig*>("lan", &gossip.lan), {"wan", &gossip.wan}}) {
    pool->bind = config.bind_addr;
    BuildBind(settings, "serf_" + name, pool->bind);
    if (pool->profile.probe_timeout <= pool->profile.probe_interval) continue;
    settings.Complain(
        "gossip_" + name + ".probe_timeout",
        "is longer than gossip_" + name + ".probe_interval, so probes cannot finish in time");
  }
  BuildJoins(settings, "", static_cast<uint16_t>(config.ports.serf_lan), gossip.lan);
  BuildJoins(settings, "_wan", static_cast<uint16_t>(config.ports.serf_wan), gossip.wan);
  config.cluster.retry_join =
      gossip.lan.retry_join.empty() ? gossip.lan.start_join : gossip.lan.retry_join;
  // Agents that are looked up are joined by gossip, which then tells of the servers.
  if (std::erase_if(config.cluster.retry_join, net::IsDiscovery) > 0 &&
      config.ports.serf_lan <= 0) {
    settings.Problem("retry_join",
                     "auto-join in retry_join requires gossip; list addresses instead, or enable "
                     "ports.serf_lan");
  }
  CheckEncrypt(settings, gossip);
  gossip.keep_keys = !gossip.disable_keyring_file && !config.data_dir.empty();
}

}  // namespace pharos::agent
