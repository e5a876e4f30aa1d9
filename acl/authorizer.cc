#include "acl/authorizer.h"

#include <algorithm>
#include <bit>
#include <numeric>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "registry/acl/acl_state.h"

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

std::vector<size_t> Authorizer::FindBorders(Resource resource, Positions all,
                                            NameAt name_at) const {
  size_t rules = 0;
  for (const auto& table : tables_)
    rules += table->of(resource).exact.size() + table->of(resource).prefixes.size();
  if (2 * rules * static_cast<size_t>(std::bit_width(all.size())) >= all.size()) {
    std::vector<size_t> every(all.size() + 1);
    std::iota(every.begin(), every.end(), all.begin);
    return every;
  }
  std::vector<size_t> borders = {all.begin, all.end};
  const auto add_first_not = [&](auto is_before) {
    size_t low = all.begin;
    for (size_t high = all.end; low < high;) {
      const size_t middle = std::midpoint(low, high);
      is_before(name_at(middle)) ? low = middle + 1 : high = middle;
    }
    borders.push_back(low);
  };
  // A rule covers the names whose first `length` bytes equal its own name.
  const auto add_rule = [&](std::string_view rule, size_t length) {
    add_first_not([&](std::string_view name) { return name < rule; });
    add_first_not([&](std::string_view name) { return name.substr(0, length) <= rule; });
  };
  for (const auto& table : tables_) {
    for (const auto& [name, level] : table->of(resource).exact) add_rule(name, std::string::npos);
    for (const auto& [name, level] : table->of(resource).prefixes) add_rule(name, name.size());
  }
  std::ranges::sort(borders);
  borders.erase(std::unique(borders.begin(), borders.end()), borders.end());
  return borders;
}

std::vector<Positions> Authorizer::AllowedIn(Resource resource, Level level, Positions all,
                                             NameAt name_at) const {
  const std::vector<size_t> borders = FindBorders(resource, all, name_at);
  std::vector<Positions> runs;
  for (size_t i = 1; i < borders.size(); ++i) {
    if (!May(resource, level, name_at(borders[i - 1]))) continue;
    if (runs.empty() || runs.back().end != borders[i - 1]) runs.push_back({borders[i - 1], 0});
    runs.back().end = borders[i];
  }
  return runs;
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
