#include "cluster/compat/old_agents.h"

#include <algorithm>
#include <cstring>

#include "absl/strings/escaping.h"
#include "absl/strings/str_format.h"
#include "base/log/fault.h"
#include "base/version.h"

namespace pharos::cluster {
namespace {

// A refused agent tries each server again more often than this.
constexpr absl::Duration kOldAgentReportedFor = absl::Minutes(1);
constexpr int kOldAgentsNamedMax = 16;
constexpr size_t kPeerTextBytesMax = 128;
// The callers that send no version and cannot read kOldestReaderLogVersion.
constexpr char kUnstatedVersion[] = "0.6.0 or earlier";

std::string ReleaseOf(std::string_view version) {
  constexpr std::string_view kMark = "+pharos.";
  const size_t at = version.find(kMark);
  return std::string(at == std::string_view::npos ? version : version.substr(at + kMark.size()));
}

std::string PrintablePeerText(std::string_view text) {
  return absl::CHexEscape(std::string(text.substr(0, kPeerTextBytesMax)));
}

}  // namespace

bool IsBeforeOldestRelease(std::string_view version) {
  return !version.empty() && strverscmp(ReleaseOf(version).c_str(), kOldestRelease) < 0;
}

std::string DescribeOldServer(std::string_view name, std::string_view version) {
  return absl::StrFormat(
      "server %s runs Pharos %s, and a leader of %s does not add it; upgrade it to %s or later",
      PrintablePeerText(name), PrintablePeerText(ReleaseOf(version)), kVersion, kOldestRelease);
}

absl::Status AdmitReader(std::string_view caller, uint32_t log_version, std::string_view version) {
  if (log_version >= kOldestReaderLogVersion) return absl::OkStatus();
  absl::Status refusal = absl::FailedPreconditionError(absl::StrFormat(
      "the agent runs Pharos %s, and cannot read the data of this server, which runs %s; upgrade "
      "the agent to %s or later",
      version.empty() ? kUnstatedVersion : PrintablePeerText(version), kVersion, kOldestRelease));
  const Fault fault(FaultKind::kAgentTooOld, PrintablePeerText(caller));
  const Faults faults = CurrentFaults();
  const auto named = std::ranges::count_if(
      faults, [&fault](const auto& each) { return each.first.kind == fault.kind; });
  if (named < kOldAgentsNamedMax || faults.contains(fault))
    ReportFault(fault, refusal, kOldAgentReportedFor);
  return refusal;
}

}  // namespace pharos::cluster
