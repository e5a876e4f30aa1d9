// What this process cannot do as it should because of its surroundings (a full disk, a limit that
// is too low), in words for the operator. Any thread.
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "base/log.h"

namespace pharos {

// `what` is a sentence without its end, such as "The copy of the catalog is not kept". It is
// written to the log once when `status` says why, and once when that is over (OK), however often it
// is reported.
void ReportTrouble(std::string_view component, const std::string& what, const absl::Status& status,
                   LogLevel level = LogLevel::kError);

// Ends a trouble without a line in the log.
void ForgetTrouble(const std::string& what);

// What there is now, and why.
std::map<std::string, std::string> Troubles();

}  // namespace pharos
