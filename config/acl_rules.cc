#include "config/acl_rules.h"

#include <string>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/strip.h"
#include "base/status_macros.h"
#include "config/syntax/hcl.h"
#include "config/syntax/json_reader.h"
#include "config/syntax/source_text.h"
#include "registry/acl_rule.h"

namespace pharos::agent {
namespace {

constexpr char kSource[] = "rules";

absl::StatusOr<Value> Read(std::string_view given) {
  ASSIGN_OR_RETURN(std::string text, DecodeSourceText(std::string(given)));
  // Whatever an editor may show as a line break ends a comment, which would otherwise hide rules.
  absl::StrReplaceAll(
      {{"\v", "\n"}, {"\f", "\n"}, {"\u0085", "\n"}, {"\u2028", "\n"}, {"\u2029", "\n"}}, &text);
  const absl::string_view begin = absl::StripLeadingAsciiWhitespace(text);
  absl::StatusOr<Value> tree =
      absl::StartsWith(begin, "{") ? ReadJson(text, kSource, 0) : ReadHcl(text, kSource, 0);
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
  for (const Entry& entry : map.map) {
    if (absl::EqualsIgnoreCase(entry.key, key)) return &entry.value;
  }
  return nullptr;
}

class RuleReader {
 public:
  absl::Status Add(const Entry& entry) {
    word_ = absl::AsciiStrToLower(entry.key);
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

}  // namespace

absl::StatusOr<std::vector<acl::v1::Rule>> ParseAclRules(std::string_view text) {
  ASSIGN_OR_RETURN(const Value tree, Read(text));
  RuleReader reader;
  for (const Entry& entry : tree.map) RETURN_IF_ERROR(reader.Add(entry));
  return reader.Take();
}

}  // namespace pharos::agent
