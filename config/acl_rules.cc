#include "config/acl_rules.h"

#include <optional>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/strip.h"
#include "base/status_macros.h"
#include "config/acl_text.h"
#include "config/syntax/hcl.h"
#include "config/syntax/json_reader.h"
#include "registry/acl_rule.h"

namespace pharos::agent {
namespace {

constexpr char kSource[] = "rules";

absl::StatusOr<Value> Read(std::string_view text) {
  absl::StatusOr<Value> tree = IsJsonPolicy(text)
                                   ? ReadJson(text, kSource, 0, RepeatedBlocks::kAllAreKept)
                                   : ReadHcl(text, kSource, 0);
  if (tree.ok()) return tree;
  return absl::InvalidArgumentError(
      absl::StrCat("Failed to parse ACL rules: ", std::string(tree.status().message())));
}

// Calls `visit` for a value, or for each of the list that it is: what is written several times
// under one name is read as a list.
template <typename Visit>
absl::Status ForEachOf(const Value& value, Visit visit) {
  if (!value.is(Value::Kind::kList)) return visit(value);
  for (const Value& element : value.list) RETURN_IF_ERROR(ForEachOf(element, visit));
  return absl::OkStatus();
}

// The level that a text is; nullopt: it is none of the resource.
std::optional<acl::Level> LevelOf(const Value* value, acl::Resource resource) {
  if (value == nullptr || !value->is(Value::Kind::kText)) return std::nullopt;
  const std::optional<acl::Level> level = acl::ParseLevel(absl::AsciiStrToLower(value->text));
  // Only keys can be listed.
  const bool fits = level != acl::Level::kList || resource == acl::Resource::kKey;
  return fits ? level : std::nullopt;
}

const Value* FindIgnoringCase(const Value& map, absl::string_view key) {
  const Value* last = nullptr;  // As in Consul.
  for (const Entry& entry : map.map) {
    if (absl::EqualsIgnoreCase(entry.key, key)) last = &entry.value;
  }
  return last;
}

bool IsDenial(const acl::v1::Rule& rule) {
  return acl::ParseLevel(rule.level()) == acl::Level::kDeny;
}

class RuleReader {
 public:
  absl::Status Add(const Entry& entry) {
    // Consul ignores case by Unicode's rules, which include the long s and the Kelvin sign.
    word_ =
        absl::AsciiStrToLower(absl::StrReplaceAll(entry.key, {{"\u017f", "s"}, {"\u212a", "k"}}));
    absl::string_view resource_word = word_;
    prefix_ = absl::ConsumeSuffix(&resource_word, "_prefix");
    const std::optional<acl::Resource> resource =
        acl::ParseResource(std::string_view(resource_word.data(), resource_word.size()));
    if (!resource || (prefix_ && !acl::HasNames(*resource))) return absl::OkStatus();
    resource_ = *resource;
    if (!acl::HasNames(resource_)) return AddWithoutName(entry.value);
    return ForEachOf(entry.value, [this](const Value& names) {
      for (const Entry& named : names.map) {
        RETURN_IF_ERROR(
            ForEachOf(named.value, [&](const Value& body) { return AddNamed(named.key, body); }));
      }
      return absl::OkStatus();
    });
  }
  std::vector<acl::v1::Rule> Take() { return std::move(rules_); }

 private:
  absl::Status AddWithoutName(const Value& value) {
    // As in Consul, a grant gives way to a later spelling of its resource, and "" is not a rule.
    std::erase_if(rules_, [this](const acl::v1::Rule& rule) {
      return rule.resource() == word_ && !IsDenial(rule);
    });
    if (value.is(Value::Kind::kText) && value.text.empty()) return absl::OkStatus();
    const std::optional<acl::Level> level = LevelOf(&value, resource_);
    if (!level) {
      return absl::InvalidArgumentError(
          absl::StrFormat("Invalid %s policy: \"%s\"", word_, value.text));
    }
    Push("", *level);
    return absl::OkStatus();
  }

  absl::Status AddNamed(const std::string& name, const Value& body) {
    const Value* const policy = FindIgnoringCase(body, "policy");
    const std::optional<acl::Level> level = LevelOf(policy, resource_);
    if (!level) {
      return absl::InvalidArgumentError(absl::StrFormat(
          R"(Invalid %s policy: "%s" for "%s" on line %d; expected policy = "read", "write"%s or "deny")",
          word_, policy == nullptr ? "" : policy->text, name,
          (policy == nullptr ? body : *policy).at.line,
          resource_ == acl::Resource::kKey ? R"(, "list")" : ""));
    }
    Push(name, *level);
    return absl::OkStatus();
  }

  void Push(const std::string& name, acl::Level level) {
    acl::v1::Rule& rule = rules_.emplace_back();
    rule.set_resource(std::string(acl::ResourceWord(resource_)));
    rule.set_prefix(prefix_);
    rule.set_name(name);
    rule.set_level(std::string(acl::LevelWord(level)));
  }

  std::string word_;  // As it is called in the rules.
  acl::Resource resource_ = acl::Resource::kService;
  bool prefix_ = false;
  std::vector<acl::v1::Rule> rules_;
};

absl::StatusOr<std::vector<acl::v1::Rule>> ParseReading(std::string_view text) {
  ASSIGN_OR_RETURN(const Value tree, Read(text));
  RuleReader reader;
  for (const Entry& entry : tree.map) RETURN_IF_ERROR(reader.Add(entry));
  return reader.Take();
}

// Only a denial is safe to add: even `read` could override a denial in another of a token's
// policies.
void AddDenials(const std::vector<acl::v1::Rule>& others, std::vector<acl::v1::Rule>& rules) {
  std::set<std::string> known;
  for (const acl::v1::Rule& rule : rules) known.insert(rule.SerializeAsString());
  for (const acl::v1::Rule& rule : others) {
    if (IsDenial(rule) && known.insert(rule.SerializeAsString()).second) rules.push_back(rule);
  }
}

}  // namespace

absl::StatusOr<std::vector<acl::v1::Rule>> ParseAclRules(std::string_view text) {
  ASSIGN_OR_RETURN(const std::vector<AclReading> readings, AclReadings(text));
  std::optional<std::vector<acl::v1::Rule>> rules;
  std::vector<acl::v1::Rule> others;
  absl::Status first_error;
  for (const AclReading& reading : readings) {
    absl::StatusOr<std::vector<acl::v1::Rule>> parsed = ParseReading(reading.text);
    if (!parsed.ok()) {
      first_error.Update(parsed.status());
    } else if (!rules && reading.may_grant) {
      rules = *std::move(parsed);
    } else {
      others.insert(others.end(), parsed->begin(), parsed->end());
    }
  }
  if (!rules) return first_error;
  AddDenials(others, *rules);
  return *std::move(rules);
}

}  // namespace pharos::agent
