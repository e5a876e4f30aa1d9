#include "base/files/mount_table.h"

#include <filesystem>
#include <system_error>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_split.h"
#include "base/files/file.h"
#include "base/status_macros.h"

namespace pharos {
namespace {

constexpr size_t kMountTableBytesMax = 16 << 20;

}  // namespace

absl::StatusOr<MountEntry> FindMountOf(const std::string& directory) {
  std::error_code error;
  const std::string path =
      std::filesystem::weakly_canonical(std::filesystem::absolute(directory, error), error) / "";
  if (path.empty()) return absl::UnavailableError("cannot resolve " + directory);
  ASSIGN_OR_RETURN(const std::string table, ReadFile("/proc/self/mounts", kMountTableBytesMax));
  MountEntry found;
  for (const auto line : absl::StrSplit(table, '\n')) {
    const std::vector<std::string> fields = absl::StrSplit(line, ' ');
    std::string point;
    if (fields.size() < 3 || !absl::CUnescape(fields[1], &point)) continue;
    // A later mount at the same point hides the earlier one.
    if (point.size() >= found.point.size() && (point == "/" || path.starts_with(point + "/")))
      found = {point, fields[2]};
  }
  return found;
}

}  // namespace pharos
