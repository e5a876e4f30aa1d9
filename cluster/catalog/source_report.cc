#include "cluster/catalog/source_report.h"

#include <string_view>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/log/cause_code.h"
#include "base/log/fault.h"
#include "base/log/log.h"

namespace pharos::cluster {
namespace {

void ReportNotStoring(FaultKind kind, const absl::Status& cause) {
  using enum FaultKind;
  for (const Fault& each :
       {Fault(kLogNotWritten), Fault(kLogDamaged), Fault(kSuperseded), Fault(kSharedRaftId),
        Fault(kOutsideRaft, "it has diverged twice within an hour")}) {
    ReportFault(each, each.kind == kind ? cause : absl::OkStatus());
  }
}

}  // namespace

void ReportSource(const CatalogSource& source, CatalogSource::State before,
                  const RaftEngine& engine, const RaftDisk& disk) {
  using State = CatalogSource::State;
  using Exclusion = CatalogSource::Exclusion;
  absl::Status why = engine.WhyNotStoring();
  if (why.ok() && disk.free_kilobytes() < kFreeKilobytesMin) {
    why = absl::ResourceExhaustedError(
        absl::StrFormat("the disk that holds %s is full: less than %d MiB are free",
                        disk.directory(), kFreeKilobytesMin >> 10));
  }
  if (engine.has_final_state() && (absl::IsDataLoss(why) || absl::IsNotFound(why))) {
    const std::string text = absl::StrCat(why.message(),
                                          ". This server still has all changes in memory, so first "
                                          "run `pharos snapshot save -stale`");
    why = WithCauseCode(absl::Status(why.code(), text), CauseCodeOf(why));
  }
  ReportNotStoring(source.exclusion() == Exclusion::kSuperseded       ? FaultKind::kSuperseded
                   : source.exclusion() == Exclusion::kSharedIdentity ? FaultKind::kSharedRaftId
                   : source.is_diverged_again()                       ? FaultKind::kOutsideRaft
                   : absl::IsDataLoss(why)                            ? FaultKind::kLogDamaged
                                                                      : FaultKind::kLogNotWritten,
                   why);
  if (source.state() == before) return;
  PHAROS_LOG(kInfo, "agent.server", "%s",
             source.state() == State::kStoring ? "This server stores its log again"
             : source.state() == State::kFollowing
                 ? "This server follows the leader in memory, without a vote"
                 : "This server serves the catalog that it has in memory");
}

void EndSourceReport() { ReportNotStoring(FaultKind::kLogNotWritten, absl::OkStatus()); }

}  // namespace pharos::cluster
