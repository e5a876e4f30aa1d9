// The words of policies: which resources there are, and what may be done to them.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace pharos::acl {

// `acl`, `keyring`, `operator` and `dnssec` have no names; all others are named for what they are
// of (`agent` and `session` for a node).
enum class Resource : uint8_t {
  kAgent,
  kEvent,
  kKey,
  kNode,
  kQuery,
  kService,
  kSession,
  kAcl,
  kKeyring,
  kOperator,
  kDnssec
};
inline constexpr size_t kResources = 11;

// Each has what is in those before it.
enum class Level : uint8_t { kDeny, kRead, kList, kWrite };

struct Rule {
  Resource resource = Resource::kService;
  bool prefix = false;  // For all names that begin with `name`.
  std::string name;
  Level level = Level::kDeny;
};

// As policies have them, in lower case; nullopt for other words.
std::string_view ResourceWord(Resource resource);
std::optional<Resource> ParseResource(std::string_view word);
std::string_view LevelWord(Level level);
std::optional<Level> ParseLevel(std::string_view word);

bool HasNames(Resource resource);

}  // namespace pharos::acl
