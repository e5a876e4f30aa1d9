#include "registry/acl/acl_rule.h"

#include <algorithm>
#include <array>

namespace pharos::acl {
namespace {

constexpr std::array<std::string_view, kResources> kResourceWords = {
    "agent",   "event", "key",     "node",     "query", "service",
    "session", "acl",   "keyring", "operator", "dnssec"};
constexpr std::array<std::string_view, 4> kLevelWords = {"deny", "read", "list", "write"};

template <typename Enum, size_t kSize>
std::optional<Enum> Parse(const std::array<std::string_view, kSize>& words, std::string_view word) {
  const auto found = std::find(words.begin(), words.end(), word);
  if (found == words.end()) return std::nullopt;
  return static_cast<Enum>(found - words.begin());
}

}  // namespace

std::string_view ResourceWord(Resource resource) {
  return kResourceWords[static_cast<size_t>(resource)];
}
std::optional<Resource> ParseResource(std::string_view word) {
  return Parse<Resource>(kResourceWords, word);
}
std::string_view LevelWord(Level level) { return kLevelWords[static_cast<size_t>(level)]; }
std::optional<Level> ParseLevel(std::string_view word) { return Parse<Level>(kLevelWords, word); }

bool HasNames(Resource resource) {
  return resource != Resource::kAcl && resource != Resource::kKeyring &&
         resource != Resource::kOperator && resource != Resource::kDnssec;
}

}  // namespace pharos::acl
