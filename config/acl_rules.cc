#include "config/acl_rules.h"

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/strip.h"
#include "base/files/text_file.h"
#include "base/status_macros.h"
#include "base/text/text.h"
#include "config/syntax/ambiguous_text.h"
#include "config/syntax/hcl.h"
#include "config/syntax/json_reader.h"
#include "registry/acl/acl_rule.h"

namespace pharos::agent {
namespace {

constexpr char kSource[] = "rules";
constexpr size_t kShownKeyBytesMax = 64;

absl::Status RefuseKey(const Entry& entry, std::string_view why) {
  return absl::InvalidArgumentError(AtPosition(
      kSource, entry.at, absl::StrFormat("\"%s\" %s", absl::CHexEscape(entry.key), why)));
}

// For the top level, and the body of a rule. Unknown keywords are ignored, so one that only looks
// like `key` would hide a denial.
absl::Status CheckKeywords(const Value& block) {
  std::map<std::string, std::string> settings;
  for (const Entry& entry : block.map) {
    if (!std::ranges::all_of(entry.key, absl::ascii_isascii)) {
      return RefuseKey(entry, "is not ASCII; expected a keyword such as service or policy");
    }
    const std::string word = absl::AsciiStrToLower(entry.key);
    const bool is_read = word == "policy" || acl::ParseResource(word);
    if (!is_read || !entry.value.is(Value::Kind::kText)) continue;
    const std::string value = absl::AsciiStrToLower(entry.value.text);
    if (settings.emplace(word, value).first->second != value) {
      return RefuseKey(entry, "already has another value; remove one of them");
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<Value> Read(std::string_view given) {
  ASSIGN_OR_RETURN(const std::string text, DecodeText(std::string(given), kSource));
  RETURN_IF_ERROR(RefuseAmbiguousText(text, kSource));
  const bool is_json = absl::StartsWith(absl::StripLeadingAsciiWhitespace(text), "{");
  ASSIGN_OR_RETURN(Value tree, is_json ? ReadJson(text, kSource, 0)
                                       : ReadHcl(text, kSource, 0, Dialect::kPolicy));
  RETURN_IF_ERROR(CheckKeywords(tree));
  return tree;
}

absl::Status Unparsable(const absl::Status& status) {
  if (status.ok()) return status;
  return absl::InvalidArgumentError(absl::StrCat("Failed to parse ACL rules: ", status.message()));
}

// Calls `visit` for a value, or for each of the list that it is.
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

bool IsDenial(const Value& value) {
  return absl::EqualsIgnoreCase(absl::StripAsciiWhitespace(value.text), "deny");
}

class RuleReader {
 public:
  absl::Status Add(const Entry& entry) {
    word_ = absl::AsciiStrToLower(entry.key);
    absl::string_view resource_word = word_;
    prefix_ = absl::ConsumeSuffix(&resource_word, "_prefix");
    const std::optional<acl::Resource> resource =
        acl::ParseResource(std::string_view(resource_word.data(), resource_word.size()));
    // Pharos has no service mesh and no cluster peering. Ingress gateways go by `operator`.
    if (IsOneOf(word_, {"mesh", "peering"})) understood_.insert(&entry.value);
    if (!resource || (prefix_ && !acl::HasNames(*resource))) return absl::OkStatus();
    resource_ = *resource;
    if (!acl::HasNames(resource_)) return AddWithoutName(entry);
    if (entry.value.is(Value::Kind::kList) && entry.value.list.empty() &&
        words_with_denial_.contains(word_)) {
      return Unparsable(
          RefuseKey(entry, "is set to an empty list after a denial; remove one of them"));
    }
    return ForEachOf(entry.value, [&](const Value& names) {
      if (names.is(Value::Kind::kText))
        return Unparsable(RefuseKey(entry, "has no name; expected a quoted name and a block"));
      for (const Entry& named : names.map) {
        RETURN_IF_ERROR(
            ForEachOf(named.value, [&](const Value& body) { return AddNamed(named.key, body); }));
      }
      return absl::OkStatus();
    });
  }
  // After Add: refuses a denial in `value`, which stands under the keys `path`, that no rule has.
  absl::Status CheckDenials(const Value& value, const std::string& path) const {
    if (IsDenial(value) && !understood_.contains(&value)) {
      return Unparsable(absl::InvalidArgumentError(AtPosition(
          kSource, value.at,
          absl::StrFormat("the denial under%s would be ignored; expected a top-level rule such as "
                          "key_prefix \"NAME\" { policy = \"deny\" } or operator = \"deny\"",
                          path))));
    }
    for (const Value& element : value.list) RETURN_IF_ERROR(CheckDenials(element, path));
    for (const Entry& entry : value.map) {
      const std::string key = absl::CHexEscape(entry.key.substr(0, kShownKeyBytesMax));
      RETURN_IF_ERROR(CheckDenials(entry.value, absl::StrCat(path, " \"", key, "\"")));
    }
    return absl::OkStatus();
  }
  std::vector<acl::v1::Rule> Take() { return std::move(rules_); }

 private:
  absl::Status AddWithoutName(const Entry& entry) {
    const Value& value = entry.value;
    // As in Consul, "" is not a rule.
    if (value.is(Value::Kind::kText) && value.text.empty()) return absl::OkStatus();
    const std::optional<acl::Level> level = LevelOf(&value, resource_);
    if (!level) {
      return absl::InvalidArgumentError(
          absl::StrFormat("Invalid %s policy: \"%s\"", word_, value.text));
    }
    // Consul accepts `acl = "WRITE"`, but ignores it.
    if (value.text != acl::LevelWord(*level)) {
      return Unparsable(RefuseKey(entry, "has a level with capitals; expected lower case"));
    }
    understood_.insert(&value);
    Push("", *level);
    return absl::OkStatus();
  }

  absl::Status AddNamed(const std::string& name, const Value& body) {
    RETURN_IF_ERROR(Unparsable(CheckKeywords(body)));
    const Value* const policy = FindIgnoringCase(body, "policy");
    const std::optional<acl::Level> level = LevelOf(policy, resource_);
    if (!level) {
      return absl::InvalidArgumentError(absl::StrFormat(
          R"(Invalid %s policy: "%s" for "%s" on line %d; expected policy = "read", "write"%s or "deny")",
          word_, policy == nullptr ? "" : policy->text, name,
          (policy == nullptr ? body : *policy).at.line,
          resource_ == acl::Resource::kKey ? R"(, "list")" : ""));
    }
    // Consul accepts capitals, but then ranks the blocks of one name differently.
    const bool has_capitals = policy->text != acl::LevelWord(*level);
    const auto [first, is_new] = first_has_capitals_.try_emplace({word_, name}, has_capitals);
    if (!is_new && (has_capitals || first->second)) {
      return Unparsable(absl::InvalidArgumentError(
          AtPosition(kSource, policy->at,
                     "this name has several levels, one with capitals; expected lower case")));
    }
    for (const Entry& setting : body.map) {
      // CheckKeywords has found all values of `policy` equal. Intentions belong to the mesh.
      const std::string word = absl::AsciiStrToLower(setting.key);
      if (word == "policy" || (word == "intentions" && resource_ == acl::Resource::kService))
        understood_.insert(&setting.value);
    }
    if (level == acl::Level::kDeny) words_with_denial_.insert(word_);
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
  std::map<std::pair<std::string, std::string>, bool> first_has_capitals_;  // By word and name.
  std::set<const Value*> understood_;  // Levels that became rules, or that protect nothing here.
  std::set<std::string> words_with_denial_;
};

}  // namespace

absl::StatusOr<std::vector<acl::v1::Rule>> ParseAclRules(std::string_view text) {
  const absl::StatusOr<Value> tree = Read(text);
  if (!tree.ok()) return Unparsable(tree.status());
  RuleReader reader;
  for (const Entry& entry : tree->map) RETURN_IF_ERROR(reader.Add(entry));
  RETURN_IF_ERROR(reader.CheckDenials(*tree, ""));
  return reader.Take();
}

}  // namespace pharos::agent
