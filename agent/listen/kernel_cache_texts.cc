#include "agent/listen/kernel_cache_texts.h"

#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"

namespace pharos::agent {

std::map<std::string, std::string> KernelCacheTextsOf(const dns::KernelCacheStatus& status) {
  std::map<std::string, std::string> texts = {{"hits", absl::StrCat(status.answers)},
                                              {"stored", absl::StrCat(status.stored)},
                                              {"lost", absl::StrCat(status.lost)},
                                              {"missed", absl::StrCat(status.missed)},
                                              {"uncacheable", absl::StrCat(status.uncacheable)},
                                              {"no_recursion", absl::StrCat(status.no_recursion)}};
  std::vector<std::string> names;
  for (const dns::KernelCacheInterface& interface : status.interfaces) {
    names.push_back(interface.name);
    texts["attached_" + interface.name] = absl::StrCat(interface.attached);
    texts["problem_" + interface.name] = interface.problem.reason;
    texts["fix_" + interface.name] = interface.problem.fix;
    texts["exceptions_" + interface.name] = interface.exceptions;
  }
  texts["interfaces"] = absl::StrJoin(names, ",");
  return texts;
}

dns::KernelCacheStatus KernelCacheStatusOf(std::map<std::string, std::string> texts) {
  const auto number = [&texts](const std::string& key) {
    uint64_t value = 0;
    return absl::SimpleAtoi(texts[key], &value) ? value : 0;
  };
  dns::KernelCacheStatus status{.interfaces = {},
                                .answers = number("hits"),
                                .missed = number("missed"),
                                .uncacheable = number("uncacheable"),
                                .no_recursion = number("no_recursion"),
                                .lost = number("lost")};
  const std::vector<std::string> names =
      absl::StrSplit(texts["interfaces"], ',', absl::SkipEmpty());
  for (const std::string& name : names) {
    status.interfaces.push_back({.name = name,
                                 .attached = static_cast<uint32_t>(number("attached_" + name)),
                                 .problem = {texts["problem_" + name], texts["fix_" + name]},
                                 .exceptions = texts["exceptions_" + name]});
  }
  return status;
}

}  // namespace pharos::agent
