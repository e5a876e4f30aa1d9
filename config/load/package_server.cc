#include "config/load/package_server.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"

namespace pharos::agent {
namespace {

constexpr char kPackageAddress[] = "127.0.0.1";

// One that is not a `bind_addr` of `settings` or `earlier`. Null if there is none.
const Value* FindJoinAddress(const Value& settings, const Value& earlier) {
  const auto binds = [](const Value& source, const std::string& address) {
    const Value* const bind = source.Find("bind_addr");
    return bind != nullptr && bind->text == address;
  };
  for (const char* key : {"retry_join", "start_join"}) {
    const Value* const addresses = settings.Find(key);
    if (addresses == nullptr) continue;
    for (const Value& address : addresses->list) {
      const std::string text = address.text == "localhost" ? kPackageAddress : address.text;
      if (!text.empty() && !binds(settings, text) && !binds(earlier, text)) return &address;
    }
  }
  return nullptr;
}

}  // namespace

bool HasPackageServer(std::string_view path, const Value& file) {
  const auto has = [&file](std::string_view key, const Value& value) {
    return file.Find(key) != nullptr && SameContent(*file.Find(key), value);
  };
  return path.substr(path.rfind('/') + 1) == "pharos.hcl" && has("server", Value::Bool({}, true)) &&
         has("bootstrap_expect", Value::Int({}, 1)) &&
         has("bind_addr", Value::Text({}, kPackageAddress)) &&
         FindJoinAddress(file, file) == nullptr;
}

std::optional<std::string> DropPackageServer(uint32_t source, const Value& earlier,
                                             const SourceNames& names, bool has_joined,
                                             Value& merged) {
  const Value* const join = FindJoinAddress(merged, earlier);
  if (join == nullptr && !has_joined) return std::nullopt;
  const std::string joining = join == nullptr ? "this agent" : names[join->at.source];
  const auto stated = [&](std::string_view key) {
    const Value* const last = merged.Find(key);
    return last != nullptr && last->at.source == source ? earlier.Find(key) : last;
  };
  const Value *const expect = stated("bootstrap_expect"), *const bootstrap = stated("bootstrap");
  const int64_t servers = bootstrap != nullptr && bootstrap->boolean ? 1
                          : expect != nullptr                        ? expect->integer
                                                                     : 0;
  std::vector<std::string> ignored;
  for (const auto& [key, is_needed] : {std::pair{"server", servers > 0 || expect != nullptr},
                                       {"bootstrap_expect", servers == 1},
                                       {"bind_addr", servers == 1}}) {
    const auto entry = std::ranges::find(merged.map, key, &Entry::key);
    if (entry == merged.map.end() || entry->value.at.source != source) continue;
    const Value* const before = earlier.Find(key);
    if (before == nullptr ? is_needed : SameContent(*before, entry->value)) continue;
    ignored.emplace_back(key);
    if (before == nullptr) {
      merged.map.erase(entry);
    } else {
      entry->value = *before;
    }
  }
  if (ignored.empty()) return std::nullopt;
  return absl::StrFormat(
      "%s: ignoring the package's %s, because %s joins other agents%s", names[source],
      absl::StrJoin(ignored, ", "), joining,
      merged.Find("server") != nullptr
          ? ""
          : ". This makes a client agent; for a single server, add bootstrap_expect = 1 there");
}

}  // namespace pharos::agent
