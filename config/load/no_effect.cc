#include "config/load/no_effect.h"

#include <algorithm>
#include <string_view>

#include "absl/strings/str_format.h"
#include "config/schema.h"

namespace pharos::agent {
namespace {

// Of these, true is what is so in any case; of all other bools, false is.
constexpr std::string_view kSoWhenTrue[] = {
    "disable_anonymous_signature",  "disable_host_node_id",
    "disable_remote_exec",          "disable_update_check",
    "telemetry.disable_compat_1.9", "telemetry.disable_per_tenancy_usage_metrics",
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
  for (const Key& key : ConfigKeys()) {
    const Value* value = key.effect == Effect::kNone ? tree.FindPath(key.path) : nullptr;
    if (value == nullptr || value->at.source == ignored_source) continue;
    if (IsSoAnyway(tree, key.path, *value)) continue;
    if (key.consequence.empty()) {
      found.keys.emplace_back(key.path);
    } else {
      found.warnings.push_back(
          AtPosition(names[value->at.source], value->at,
                     absl::StrFormat("%s has no effect: %s", key.path, key.consequence)));
    }
  }
  return found;
}

}  // namespace pharos::agent
