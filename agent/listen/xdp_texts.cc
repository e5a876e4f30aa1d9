#include "agent/listen/xdp_texts.h"

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"

namespace pharos::agent {
namespace {

std::string PassedKey(size_t reason) {
  return absl::StrCat("passed_", dns::kXdpReasonTexts[reason].name);
}

}  // namespace

XdpTexts XdpTextsOf(const dns::XdpStatus& status) {
  XdpTexts texts = {
      {"interface", status.interface},          {"mode", status.mode},
      {"problem", status.problem.reason},       {"fix", status.problem.fix},
      {"queues", absl::StrCat(status.queues)},  {"bound_queues", absl::StrCat(status.bound_queues)},
      {"queries", absl::StrCat(status.queries)}};
  for (size_t i = 0; i < status.passed.size(); ++i) {
    texts[PassedKey(i)] = absl::StrCat(status.passed[i]);
  }
  return texts;
}

dns::XdpStatus XdpStatusOf(XdpTexts texts) {
  const auto number = [&texts](const std::string& key) {
    uint64_t value = 0;
    return absl::SimpleAtoi(texts[key], &value) ? value : 0;
  };
  dns::XdpStatus status{.interface = texts["interface"],
                        .mode = texts["mode"],
                        .problem = {texts["problem"], texts["fix"]},
                        .queues = static_cast<uint32_t>(number("queues")),
                        .bound_queues = static_cast<uint32_t>(number("bound_queues")),
                        .queries = number("queries")};
  for (size_t i = 0; i < status.passed.size(); ++i) status.passed[i] = number(PassedKey(i));
  return status;
}

}  // namespace pharos::agent
