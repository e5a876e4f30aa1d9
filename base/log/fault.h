// The faults that this process has now, such as a full disk or an expired certificate. Thread-safe.
#pragma once

#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "base/log/fault_kinds.h"

namespace pharos {

struct Fault {
  // NOLINTNEXTLINE(google-explicit-constructor): most kinds have no subject.
  Fault(FaultKind of_kind, std::string about = {}) : kind(of_kind), subject(std::move(about)) {}

  const FaultType& type() const { return FaultTypes()[static_cast<size_t>(kind)]; }
  std::string title() const;
  auto operator<=>(const Fault&) const = default;

  FaultKind kind;
  std::string subject;  // Such as a file or a datacenter.
};

using Faults = std::map<Fault, std::string>;  // Each with its cause.

// Logs the fault once when it begins, and once when `cause` is OK again. One that stands for an
// event ends by itself, `lasts` after its last report.
void ReportFault(const Fault& fault, const absl::Status& cause,
                 absl::Duration lasts = absl::InfiniteDuration());
// Ends it without a line in the log.
void ForgetFault(const Fault& fault);
Faults CurrentFaults();
// Of their causes; see base/log/cause_code.h.
std::set<std::string> CurrentCauseCodes();

// For FaultKind::kChangesLost.
inline constexpr absl::Duration kLossReportedFor = absl::Hours(1);

}  // namespace pharos
