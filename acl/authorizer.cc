#include "acl/authorizer.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "registry/acl_state.h"

namespace pharos::acl {
namespace {

constexpr std::string_view kAnonymousId = "00000000-0000-0000-0000-000000000002";

}  // namespace

Authorizer::Authorizer(const std::vector<Rule>& rules, Otherwise otherwise, std::string accessor_id,
                       Tables shared)
    : tables_(std::move(shared)), otherwise_(otherwise), accessor_id_(std::move(accessor_id)) {
  if (!rules.empty()) tables_.push_back(std::make_shared<const RuleTable>(rules));
  const auto digest_of = [](const auto& table) -> const std::string& { return table->digest(); };
  std::ranges::sort(tables_, {}, digest_of);
  const auto is_same = [](const auto& a, const auto& b) { return a->digest() == b->digest(); };
  tables_.erase(std::unique(tables_.begin(), tables_.end(), is_same), tables_.end());
  std::string text = otherwise_ == Otherwise::kAllow ? "allow" : "deny";
  for (const auto& table : tables_) text += table->digest();
  fingerprint_ = DigestOf(text);
}

const std::shared_ptr<const Authorizer>& Authorizer::Everything() {
  static const std::shared_ptr<const Authorizer> kEverything = [] {
    auto made = std::make_shared<Authorizer>(std::vector<Rule>(), Otherwise::kAllow, "");
    made->everything_ = true;
    made->fingerprint_ = DigestOf("everything");
    return made;
  }();
  return kEverything;
}

const std::shared_ptr<const Authorizer>& Authorizer::Nothing() {
  static const std::shared_ptr<const Authorizer> kNothing =
      std::make_shared<const Authorizer>(std::vector<Rule>(), Otherwise::kDeny, "");
  return kNothing;
}

std::optional<Level> Authorizer::ExactLevel(Resource resource, std::string_view name) const {
  std::optional<Level> level;
  for (const auto& table : tables_) {
    const auto& exact = table->of(resource).exact;
    const auto found = exact.find(absl::string_view(name.data(), name.size()));
    if (found != exact.end()) level = Combine(level, found->second);
  }
  return level;
}

std::optional<Level> Authorizer::LongestPrefixLevel(Resource resource,
                                                    std::string_view name) const {
  std::optional<Level> level;
  size_t longest = 0;
  for (const auto& table : tables_) {
    const RuleTable::Prefix* const found = table->FindLongestPrefix(resource, name);
    if (found == nullptr || found->first.size() < longest) continue;
    if (std::exchange(longest, found->first.size()) < found->first.size()) level.reset();
    level = Combine(level, found->second);
  }
  return level;
}

template <typename Matches>
bool Authorizer::HasRule(Resource resource, Matches matches) const {
  const bool is_alone = tables_.size() == 1;
  for (const auto& table : tables_) {
    for (const auto& [name, level] : table->of(resource).exact) {
      if (matches(name, is_alone ? level : ExactLevel(resource, name).value_or(level))) return true;
    }
    for (const auto& [name, level] : table->of(resource).prefixes) {
      if (matches(name, is_alone ? level : LongestPrefixLevel(resource, name).value_or(level)))
        return true;
    }
  }
  return false;
}

Level Authorizer::LevelOf(Resource resource, std::string_view name) const {
  if (const std::optional<Level> exact = ExactLevel(resource, name)) return *exact;
  const bool allowed = otherwise_ == Otherwise::kAllow && resource != Resource::kAcl;
  return LongestPrefixLevel(resource, name).value_or(allowed ? Level::kWrite : Level::kDeny);
}

bool Authorizer::MayAny(Resource resource, Level level) const {
  return May(resource, level) ||
         HasRule(resource, [level](std::string_view, Level given) { return given >= level; });
}

bool Authorizer::MayWriteAnything() const {
  if (everything_ || otherwise_ == Otherwise::kAllow) return true;
  const auto writes = [](std::string_view, Level given) { return given >= Level::kWrite; };
  for (size_t resource = 0; resource < kResources; ++resource) {
    if (HasRule(static_cast<Resource>(resource), writes)) return true;
  }
  return false;
}

bool Authorizer::MayAll(Resource resource, Level level) const {
  return everything_ || (LevelOf(resource, "") >= level && MayAllWithPrefix(resource, level, ""));
}

bool Authorizer::MayAllWithPrefix(Resource resource, Level level, std::string_view prefix) const {
  if (everything_) return true;
  const std::optional<Level> above = LongestPrefixLevel(resource, prefix);
  return (above ? *above >= level : otherwise_ == Otherwise::kAllow) &&
         !HasRule(resource, [&](std::string_view name, Level given) {
           return given < level && name.starts_with(prefix);
         });
}

bool Authorizer::IsLike(const Authorizer& other) const {
  return accessor_id_ == other.accessor_id_ && fingerprint_ == other.fingerprint_;
}

absl::Status Authorizer::Check(Resource resource, Level level, std::string_view name) const {
  return May(resource, level, name) ? absl::OkStatus()
                                    : Denied(accessor_id_, resource, level, name);
}

absl::Status Denied(std::string_view accessor_id, Resource resource, Level level,
                    std::string_view name) {
  const bool anonymous = accessor_id.empty() || accessor_id == kAnonymousId;
  const std::string who =
      anonymous ? "anonymous token"
                : absl::StrFormat("token with AccessorID '%s'", std::string(accessor_id));
  std::string text =
      absl::StrFormat("Permission denied: %s lacks permission '%s:%s'", who,
                      std::string(ResourceWord(resource)), std::string(LevelWord(level)));
  if (!name.empty()) absl::StrAppend(&text, " on \"", std::string(name), "\"");
  if (anonymous) {
    absl::StrAppend(&text,
                    ". The anonymous token is used implicitly when a request does not specify a "
                    "token.");
  }
  return absl::PermissionDeniedError(text);
}

}  // namespace pharos::acl
