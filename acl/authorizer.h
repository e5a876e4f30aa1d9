// What the holder of a token may do: all rules of its policies, put together.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "acl/rule_table.h"
#include "base/containers/positions.h"
#include "registry/acl/acl_rule.h"

namespace pharos::acl {

// Immutable; any thread.
class Authorizer {
 public:
  // What no rule speaks of.
  enum class Otherwise : uint8_t { kDeny, kAllow };

  // Of two rules for the same the stricter counts, but for levels above deny, of which the higher
  // does. `accessor_id` is named in refusals; empty: it is no token's. The rules of `shared`
  // count like the others; authorizers of other tokens hold them too.
  using Tables = std::vector<std::shared_ptr<const RuleTable>>;
  Authorizer(const std::vector<Rule>& rules, Otherwise otherwise, std::string accessor_id,
             Tables shared = {});

  // Who may do everything, as all may where there is no access control, and who may do nothing.
  static const std::shared_ptr<const Authorizer>& Everything();
  static const std::shared_ptr<const Authorizer>& Nothing();

  // A rule for this very name decides, else the one for the longest beginning of it, else what is
  // so without rules: but tokens and policies are nobody's without one.
  Level LevelOf(Resource resource, std::string_view name) const;
  bool May(Resource resource, Level level, std::string_view name = {}) const {
    return everything_ || LevelOf(resource, name) >= level;
  }
  // The same of whatever name there is or will be.
  bool MayAll(Resource resource, Level level) const;
  // The same of whatever name begins with `prefix`.
  bool MayAllWithPrefix(Resource resource, Level level, std::string_view prefix) const;
  // The same for the names at some positions of a sorted list: the runs that it allows, in order.
  // The cost depends on the number of rules or of names, whichever is lower.
  using NameAt = absl::FunctionRef<std::string_view(size_t position)>;
  std::vector<Positions> AllowedIn(Resource resource, Level level, Positions all,
                                   NameAt name_at) const;
  // The same of at least one name.
  bool MayAny(Resource resource, Level level) const;
  bool MayWriteAnything() const;
  // PermissionDenied, in words that name the token and what it lacks.
  absl::Status Check(Resource resource, Level level, std::string_view name = {}) const;

  // Whether it allows just what the other one does, by the same rules.
  bool IsLike(const Authorizer& other) const;

  // Equal for authorizers that allow the same by the same rules, whichever tokens they are of.
  const std::string& fingerprint() const { return fingerprint_; }

  bool everything() const { return everything_; }
  const std::string& accessor_id() const { return accessor_id_; }

 private:
  // What all tables together say; nullopt if none has such a rule.
  std::optional<Level> ExactLevel(Resource resource, std::string_view name) const;
  std::optional<Level> LongestPrefixLevel(Resource resource, std::string_view name) const;
  // Whether matches(name, level) is true for some rule, with the level of all tables together.
  template <typename Matches>
  bool HasRule(Resource resource, Matches matches) const;
  // The positions at which the level may differ from that of the name before, and both ends.
  std::vector<size_t> FindBorders(Resource resource, Positions all, NameAt name_at) const;

  Tables tables_;
  Otherwise otherwise_;
  bool everything_ = false;
  std::string accessor_id_;
  std::string fingerprint_;
};

// That somebody lacks a right, in the words of Authorizer::Check.
absl::Status Denied(std::string_view accessor_id, Resource resource, Level level,
                    std::string_view name);

}  // namespace pharos::acl
