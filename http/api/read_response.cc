#include "http/api/read_response.h"

#include <algorithm>

#include "absl/strings/str_cat.h"

namespace pharos::http {
namespace {

// How an answer of this kind was made, as clients are told.
std::string EffectiveName(Consistency consistency) {
  switch (consistency) {
    case Consistency::kStale:
      return "stale";
    case Consistency::kConsistent:
      return "consistent";
    case Consistency::kDefault:
      break;
  }
  return "leader";
}

}  // namespace

TextPairs ReadHeaders(const ReadStyle& style, uint64_t index,
                      const cluster::CatalogAccess& catalog) {
  // What was read with the leader's word is as new as the leader has it.
  const bool may_be_old = style.consistency == Consistency::kStale || style.cached;
  const int64_t last_contact_ms =
      may_be_old ? absl::ToInt64Milliseconds(catalog.last_contact()) : 0;
  TextPairs headers = {{"X-Consul-Effective-Consistency", EffectiveName(style.consistency)},
                       {"X-Consul-Index", absl::StrCat(std::max<uint64_t>(index, 1))},
                       {"X-Consul-Knownleader", catalog.has_leader() ? "true" : "false"},
                       {"X-Consul-Lastcontact", absl::StrCat(last_contact_ms)},
                       {"X-Consul-Query-Backend", "blocking-query"}};
  if (style.translate) headers.emplace_back(kTranslateHeader, "true");
  return headers;
}

std::string RequestKey(const Request& request, bool pretty) {
  std::string key = absl::StrCat(request.path.size(), pretty ? "!" : "?", request.path);
  for (const auto& [name, value] : request.query) {
    if (name == "index" || name == "wait" || name == "stale" || name == "consistent") continue;
    if (name == "token") continue;
    absl::StrAppend(&key, name.size(), ",", value.size(), ":", name, value);
  }
  return key;
}

}  // namespace pharos::http
