#include "cluster/raft/storage/lost_changes.h"

#include "absl/strings/str_cat.h"
#include "base/log/fault.h"
#include "base/status_macros.h"
#include "base/storage/gzip.h"
#include "base/text/shell_word.h"

namespace pharos::cluster {

void SaveLostChanges(const ByteSource& image, const std::string& data_dir) {
  const std::string path = data_dir + "/lost-changes.snap";
  const absl::Status saved = [&]() -> absl::Status {
    ASSIGN_OR_RETURN(const std::shared_ptr<Blob> file, Blob::Temporary(data_dir));
    RETURN_IF_ERROR(Gzip(image, file->sink()));
    return file->SaveAs(path);
  }();
  ReportFault(
      {FaultKind::kChangesLost, "this server"},
      absl::DataLossError(absl::StrCat(
          "the other servers were restored from older disks, and it follows them now. ",
          saved.ok() ? absl::StrCat("To return to its data instead, run `pharos snapshot restore ",
                                    ShellPath(path), "`")
                     : absl::StrCat("Its data are only in raft/log.old: ", saved.message()))),
      kLossReportedFor);
}

}  // namespace pharos::cluster
