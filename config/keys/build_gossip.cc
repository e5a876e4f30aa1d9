// The gossip pools: where they bind, whom they join, and their key.

#include <cstdint>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "cluster/gossip/join_address.h"
#include "cluster/gossip/wire/keyring.h"
#include "config/keys/rules.h"
#include "config/syntax/template_hint.h"
#include "net/discover/discover.h"

namespace pharos::agent {
namespace {

constexpr absl::Duration kReconnectTimeoutMin = absl::Hours(8);

// Expands the templates in a list of agents to join. An entry that cannot be used is skipped,
// unless the agent `needs_one` and has no other.
void BuildJoins(const Settings& settings, const std::string& path, int port, bool needs_one,
                std::vector<std::string>& addresses) {
  std::vector<std::string> unusable;
  const auto is_usable = [&](const absl::Status& status, const std::string& text) {
    if (!status.ok())
      unusable.push_back(WithTemplateHint(absl::StrCat(path, ": ", status.message()), text));
    return status.ok();
  };
  for (const std::string& text : std::exchange(addresses, {})) {
    const absl::StatusOr<std::string> expanded =
        ExpandAddressTemplates(text, settings.machine().interfaces);
    if (!is_usable(expanded.status(), "")) continue;
    if (net::IsDiscovery(*expanded)) {
      if (is_usable(net::CheckDiscovery(*expanded), text)) addresses.push_back(*expanded);
      continue;
    }
    std::vector<std::string> words = {*expanded};
    // The words of `<%= name %>` are no host names.
    if (FindPlaceholder(*expanded).empty())
      words = absl::StrSplit(*expanded, absl::ByAnyChar(" \t\n"), absl::SkipEmpty());
    for (const std::string& word : words) {
      if (is_usable(gossip::ParseJoinAddress(word, static_cast<uint16_t>(port)).status(), word))
        addresses.push_back(word);
    }
  }
  for (const std::string& why : unusable) {
    if (needs_one && addresses.empty()) {
      settings.Problem(path, why);
    } else {
      settings.Warn(path, why + "; skipping this entry");
    }
  }
}

void BuildPool(const Settings& settings, const Config& config, bool is_lan, PoolConfig& pool) {
  const std::string name = is_lan ? "lan" : "wan", suffix = is_lan ? "" : "_wan";
  const int port = is_lan ? config.ports.serf_lan : config.ports.serf_wan;
  pool.bind = config.bind_addr;
  ReadIp(settings, "serf_" + name, pool.bind);
  BuildJoins(settings, "start_join" + suffix, port, true, pool.start_join);
  BuildJoins(settings, "retry_join" + suffix, port, is_lan && !config.bootstrap, pool.retry_join);
  if (gossip::Profile& profile = pool.profile; profile.probe_timeout > profile.probe_interval) {
    profile.probe_timeout = profile.probe_interval / 2;
    settings.Warn(
        "", absl::StrFormat("gossip_%s.probe_timeout is longer than probe_interval; using %s", name,
                            absl::FormatDuration(profile.probe_timeout)));
  }
  if (pool.reconnect_timeout == absl::ZeroDuration())
    pool.reconnect_timeout = PoolConfig().reconnect_timeout;
  if (pool.reconnect_timeout < kReconnectTimeoutMin) {
    settings.Warn(
        "reconnect_timeout" + suffix,
        absl::StrFormat("reconnect_timeout%s is below %s, so a short outage can remove nodes",
                        suffix, absl::FormatDuration(kReconnectTimeoutMin)));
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
  BuildPool(settings, config, true, gossip.lan);
  BuildPool(settings, config, false, gossip.wan);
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
