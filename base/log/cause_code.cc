#include "base/log/cause_code.h"

#include "absl/strings/cord.h"

namespace pharos {
namespace {

constexpr char kCauseCodePayload[] = "pharos/cause-code";

}  // namespace

absl::Status WithCauseCode(absl::Status cause, std::string_view code) {
  if (!code.empty()) cause.SetPayload(kCauseCodePayload, absl::Cord(std::string(code)));
  return cause;
}

std::string CauseCodeOf(const absl::Status& cause) {
  return std::string(cause.GetPayload(kCauseCodePayload).value_or(absl::Cord()));
}

}  // namespace pharos
