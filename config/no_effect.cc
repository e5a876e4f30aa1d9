#include "config/no_effect.h"

#include <algorithm>
#include <string_view>

#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "config/schema.h"

namespace pharos::agent {
namespace {

// What is missed when a bool is true, or anything else is set.
struct Consequence {
  std::string_view path;
  std::string_view follows;
};

constexpr std::string_view kNoRateLimit = "the rate limit is not enforced";
constexpr std::string_view kNotSent =
    "metrics are not pushed there; use statsd_address or dogstatsd_addr, or read /v1/agent/metrics";
constexpr std::string_view kVotes = "this server is a voter and counts toward the quorum";

constexpr Consequence kConsequences[] = {
    {"audit", "no audit log is written"},
    {"auto_config",
     "the servers do not send this agent a gossip key, token or certificate; set encrypt, "
     "acl.tokens.agent and auto_encrypt.tls in its configuration"},
    {"limits.request_limits.read_rate", kNoRateLimit},
    {"limits.request_limits.write_rate", kNoRateLimit},
    {"limits.rpc_rate", kNoRateLimit},
    {"non_voting_server", kVotes},
    {"read_replica", kVotes},
    {"segment", "network segments are not supported; this agent joins the single LAN pool"},
    {"segments", "network segments are not supported; all agents share one pool"},
    {"telemetry.circonus_api_token", kNotSent},
    {"telemetry.circonus_submission_url", kNotSent},
    {"telemetry.statsite_address", kNotSent},
};

// Of these, true is what is so in any case; of all other bools, false is.
constexpr std::string_view kSoWhenTrue[] = {
    "disable_anonymous_signature",
    "disable_host_node_id",
    "disable_remote_exec",
    "disable_update_check",
    "dns_config.allow_stale",
    "telemetry.disable_compat_1.9",
    "telemetry.disable_per_tenancy_usage_metrics",
};

bool IsFalse(const Value* value) {
  return value != nullptr && value->is(Value::Kind::kBool) && !value->boolean;
}

// Whether what a key asks for is so without it.
bool IsSoAnyway(const Value& tree, std::string_view path, const Value& value) {
  if (path.starts_with("acl.") && IsFalse(tree.FindPath("acl.enabled"))) return true;
  // Consul needs it for auto_encrypt, which reads its `ca_config`.
  if (path == "connect" && tree.FindPath("auto_encrypt.allow_tls") != nullptr) return true;
  if (value.is(Value::Kind::kBool)) {
    const bool so = std::ranges::find(kSoWhenTrue, path) != std::end(kSoWhenTrue);
    return value.boolean == so;
  }
  // `connect { enabled = false }` and all that stands beside it.
  if (IsFalse(value.Find("enabled"))) return true;
  return (value.is(Value::Kind::kText) && value.text.empty()) ||
         (value.is(Value::Kind::kList) && value.list.empty()) ||
         (value.is(Value::Kind::kMap) && value.map.empty());
}

}  // namespace

NoEffect FindNoEffect(const Value& tree, const SourceNames& names, uint32_t ignored_source) {
  NoEffect found;
  // The value that asks in vain for what `path` does; null if none does.
  const auto find_vain = [&](std::string_view path) -> const Value* {
    const Value* value = tree.FindPath(path);
    const Key* key = FindKey(path);
    const bool works = key != nullptr && key->effect == Effect::kYes;
    if (works || value == nullptr || value->at.source == ignored_source) return nullptr;
    return IsSoAnyway(tree, path, *value) ? nullptr : value;
  };
  std::vector<std::string_view> warned;
  const auto was_warned_of = [&warned](std::string_view path) {
    return std::ranges::find(warned, path) != warned.end();
  };
  for (const auto& [path, follows] : kConsequences) {
    const Value* value = find_vain(path);
    if (value == nullptr) continue;
    warned.push_back(path);
    found.warnings.push_back(AtPosition(names[value->at.source], value->at,
                                        absl::StrFormat("%s has no effect: %s", path, follows)));
  }
  for (const Key& key : ConfigKeys()) {
    if (find_vain(key.path) != nullptr && !was_warned_of(key.path)) {
      found.keys.emplace_back(key.path);
    }
  }
  return found;
}

}  // namespace pharos::agent
