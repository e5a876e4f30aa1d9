#include "cluster/catalog/source_report.h"

#include <string_view>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/log.h"
#include "base/trouble.h"
#include "cluster/raft/troubles.h"

namespace pharos::cluster {
namespace {

constexpr char kDataDamaged[] = "its data are damaged";
constexpr char kDivergedTwice[] = "it has diverged twice within an hour";
constexpr char kSuperseded[] = "the cluster was recovered without it";
constexpr char kSharedIdentity[] = "another server has its ID";
constexpr char kOtherHistory[] = "the cluster has lost changes that this server has";

void ReportNotStoring(std::string_view cause, const absl::Status& status) {
  for (const char* each :
       {"", kDataDamaged, kDivergedTwice, kSuperseded, kSharedIdentity, kOtherHistory}) {
    ReportTrouble("agent.raft",
                  *each == '\0' ? kDiskTakesNothing : absl::StrCat(kOutsideRaft, " because ", each),
                  each == cause ? status : absl::OkStatus());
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
    why = absl::Status(why.code(), absl::StrCat(why.message(),
                                                ". This server still has all changes in memory, so "
                                                "first run `pharos snapshot save -stale`"));
  }
  ReportNotStoring(source.exclusion() == Exclusion::kSuperseded       ? kSuperseded
                   : source.exclusion() == Exclusion::kSharedIdentity ? kSharedIdentity
                   : source.exclusion() == Exclusion::kOtherHistory   ? kOtherHistory
                   : source.is_diverged_again()                       ? kDivergedTwice
                   : absl::IsDataLoss(why)                            ? kDataDamaged
                                                                      : "",
                   why);
  if (source.state() == before) return;
  PHAROS_LOG(kInfo, "agent.server", "%s",
             source.state() == State::kStoring ? "This server stores its log again"
             : source.state() == State::kFollowing
                 ? "This server follows the leader in memory, without a vote"
                 : "This server serves the catalog that it has in memory");
}

void EndSourceReport() { ReportNotStoring("", absl::OkStatus()); }

}  // namespace pharos::cluster
