// Any text as the rules of a policy. What is read has to be the same when it is written as JSON and
// read again, and a name that is denied has to stay so whatever else is said of it.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <nlohmann/json.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/str_replace.h"
#include "acl/authorizer.h"
#include "config/acl_rules.h"

namespace {

using pharos::acl::v1::Rule;

// In the form with lists, which may say the same name twice. Empty: a name is no UTF-8.
std::string ToJson(const std::vector<Rule>& rules) {
  nlohmann::json all = nlohmann::json::object();
  for (const Rule& rule : rules) {
    const nlohmann::json name = rule.name();
    const std::string text = name.dump(-1, ' ', false, nlohmann::json::error_handler_t::ignore);
    if (nlohmann::json::parse(text) != name) return {};
    const std::string word = rule.resource() + (rule.prefix() ? "_prefix" : "");
    if (pharos::acl::HasNames(*pharos::acl::ParseResource(rule.resource()))) {
      all[word].push_back({{rule.name(), {{{"policy", rule.level()}}}}});
    } else {
      all[word] = rule.level();
    }
  }
  // Escapes keep invisible characters and `${` in names from being refused.
  return absl::StrReplaceAll(all.dump(-1, ' ', /*ensure_ascii=*/true), {{"$", "\\u0024"}});
}

std::vector<std::string> Sorted(const std::vector<Rule>& rules) {
  std::vector<std::string> texts;
  texts.reserve(rules.size());
  for (const Rule& rule : rules) texts.push_back(rule.SerializeAsString());
  std::sort(texts.begin(), texts.end());
  return texts;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace pharos;  // NOLINT(google-build-using-namespace): one function, no header.
  const auto rules = agent::ParseAclRules({reinterpret_cast<const char*>(data), size});
  if (!rules.ok()) return 0;

  std::vector<acl::Rule> read;
  bool repeats_word = false;  // `acl = "read"` twice cannot be written as one object.
  for (const Rule& rule : *rules) {
    const acl::Resource resource = *acl::ParseResource(rule.resource());
    if (!acl::HasNames(resource)) {
      for (const acl::Rule& other : read) repeats_word |= other.resource == resource;
    }
    read.push_back({resource, rule.prefix(), rule.name(), *acl::ParseLevel(rule.level())});
  }
  const acl::Authorizer authorizer(read, acl::Authorizer::Otherwise::kAllow, "");
  for (const acl::Rule& rule : read) {
    const bool denied = !rule.prefix && rule.level == acl::Level::kDeny;
    if (denied && authorizer.May(rule.resource, acl::Level::kRead, rule.name)) std::abort();
  }

  const std::string json = ToJson(*rules);
  if (json.empty() || repeats_word) return 0;
  const auto again = agent::ParseAclRules(json);
  if (!again.ok() || Sorted(*again) != Sorted(*rules)) std::abort();
  return 0;
}
