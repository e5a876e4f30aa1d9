#include "base/storage/data_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <functional>
#include <numeric>
#include <optional>
#include <set>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "base/crc32.h"
#include "base/files/file.h"
#include "base/files/mount_watch.h"
#include "base/log/log.h"
#include "base/status_macros.h"
#include "base/storage/data_file_checksum.h"

namespace pharos {
namespace {

constexpr char kCopiesFolder[] = "/copies";
constexpr size_t kChecksumLineBytes = sizeof "crc32 01234567\n" - 1;

std::string ChecksumLine(std::string_view content) { return ChecksumLineOf(Crc32(content)); }

// A copy is the checksum line twice, then the content. The repetition tells a damaged checksum from
// damaged content.
struct StoredCopy {
  std::optional<std::string> checksum, content;  // Each only if it is intact.
};

StoredCopy ReadCopy(const std::string& path, const DataFileOptions& options) {
  const std::string text = ReadFile(path, options.bytes_max + 2 * kChecksumLineBytes).value_or("");
  const std::string line = text.substr(0, kChecksumLineBytes);
  if (!line.starts_with("crc32 ") || !line.ends_with('\n') || !text.starts_with(line + line)) {
    return {};
  }
  StoredCopy copy{.checksum = line, .content = text.substr(2 * line.size())};
  if (!options.repairable || ChecksumLine(*copy.content) != line) copy.content.reset();
  return copy;
}

bool DiffersInOneByte(std::string_view a, std::string_view b) {
  return a.size() == b.size() && std::transform_reduce(a.begin(), a.end(), b.begin(), size_t{0},
                                                       std::plus(), std::not_equal_to()) == 1;
}

bool HasFolder(const std::filesystem::path& file) {
  return access(file.parent_path().c_str(), F_OK) == 0;
}

absl::Status PutFile(const std::string& path, std::string_view content, bool durable) {
  if (!HasFolder(path)) {
    const std::string folder = std::filesystem::path(path).parent_path();
    RETURN_IF_ERROR(CreateDirectories(folder));
    if (durable) SyncDirectoryOf(folder).IgnoreError();  // The parent need not be readable.
  }
  return durable ? ReplaceFile(path, content) : ReplaceFileLoosely(path, content);
}

// False unless the file had that size and has been written. The end of a process cannot interrupt a
// write within one page.
bool Overwrite(const std::string& path, std::string_view content) {
  constexpr size_t kPageBytes = 4096;
  if (content.size() > kPageBytes) return false;
  const int file = open(path.c_str(), O_WRONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
  if (file < 0) return false;
  const absl::Cleanup closes = [file] { close(file); };
  const auto size = static_cast<off_t>(content.size());
  return lseek(file, 0, SEEK_END) == size &&
         pwrite(file, content.data(), content.size(), 0) == size;
}

}  // namespace

absl::StatusOr<std::string> DataFile::Load(bool repairs) const {
  if (!is_stored()) return absl::NotFoundError("there is no data_dir");
  absl::StatusOr<std::string> file = ReadFile(path(), options_.bytes_max);
  const StoredCopy copy = ReadCopy(CopyPath(), options_);
  const bool is_missing = absl::IsNotFound(file.status());
  if (is_missing && !(options_.restore_if_missing && copy.checksum && HasFolder(path()))) {
    if (repairs) Unlink(CopyPath()).IgnoreError();  // The next Write reports it.
    return file;
  }
  if (file.ok()) {
    const bool matches = copy.checksum == ChecksumLine(*file);
    const bool may_differ = !copy.checksum || (options_.editable && copy.content &&
                                               !DiffersInOneByte(*file, *copy.content));
    if (matches || (may_differ && (options_.is_valid == nullptr || options_.is_valid(*file)))) {
      if (repairs && (!matches || (options_.repairable && !copy.content))) WriteCopy(*file);
      return file;
    }
  }
  absl::Status fault =
      file.ok() || is_missing
          ? absl::DataLossError(absl::StrCat(path(), is_missing ? " is missing" : " is damaged"))
          : file.status();
  if (!copy.content) return fault;
  if (!repairs) return *copy.content;
  const absl::Status repaired = PutFile(path(), *copy.content, options_.durable);
  // Without fsync, a power cut can leave a file and its copy different on a healthy disk.
  if (options_.durable || !repaired.ok()) {
    PHAROS_LOG(kWarn, "agent", "%s; %s", fault.message(),
               repaired.ok() ? "restored it from " + CopyPath() : "using " + CopyPath());
  }
  return *copy.content;
}

absl::Status DataFile::Write(std::string_view content) const {
  if (!is_stored()) return absl::OkStatus();
  RETURN_IF_ERROR(CheckStillMounted(directory_));
  // After a crash between these two, Read repairs the file from the new copy.
  if (!options_.durable && options_.repairable && Overwrite(CopyPath(), CopyOf(content)) &&
      Overwrite(path(), content)) {
    return absl::OkStatus();
  }
  RETURN_IF_ERROR(Unlink(CopyPath()));
  RETURN_IF_ERROR(PutFile(path(), content, options_.durable));
  WriteCopy(content);
  return absl::OkStatus();
}

absl::Status DataFile::Remove() const {
  if (!is_stored()) return absl::OkStatus();
  RETURN_IF_ERROR(CheckStillMounted(directory_));
  RETURN_IF_ERROR(Unlink(CopyPath()));
  return Unlink(path());
}

std::string DataFile::CopyPath() const {
  return absl::StrCat(directory_, kCopiesFolder, "/", name_);
}

std::string DataFile::CopyOf(std::string_view content) const {
  return CopyHeaderOf(Crc32(content)).append(options_.repairable ? content : "");
}

// Needs no fsync and may fail: the file is complete without it, and the next Read tries again.
void DataFile::WriteCopy(std::string_view content) const {
  const absl::Status written = PutFile(CopyPath(), CopyOf(content), false);
  if (!written.ok()) PHAROS_LOG(kDebug, "agent", "%s has no copy: %s", path(), written.message());
}

absl::Status DataFile::Unlink(const std::string& file) const {
  // On a read-only or frozen file system, unlink fails or waits even if there is no such file.
  if (struct stat found{}; lstat(file.c_str(), &found) != 0 && errno == ENOENT) {
    return absl::OkStatus();
  }
  if (unlink(file.c_str()) == 0) return options_.durable ? SyncDirectoryOf(file) : absl::OkStatus();
  const int error = errno;
  // Something else in the place of a copy must not block writes.
  const bool is_absent =
      error == ENOENT || (file != path() && (error == ENOTDIR || error == EISDIR));
  return is_absent ? absl::OkStatus() : FileError("remove", file, error);
}

std::vector<std::string> ListDataFiles(const std::string& directory, const std::string& folder) {
  if (directory.empty()) return {};
  std::set<std::string> names;
  for (const std::string& root : {directory, directory + kCopiesFolder}) {
    const absl::StatusOr<std::vector<std::string>> listed =
        ListDirectory(absl::StrCat(root, "/", folder));
    if (listed.ok()) {
      names.insert(listed->begin(), listed->end());
    } else if (!absl::IsNotFound(listed.status())) {
      PHAROS_LOG(kError, "agent", "Stored files may be missed: %s", listed.status().message());
    }
  }
  return {names.begin(), names.end()};
}

absl::Status DiscardCopies(const std::string& directory) {
  const std::string folder = directory + kCopiesFolder;
  std::error_code error;
  const bool existed = std::filesystem::remove_all(folder, error) > 0;
  if (error) return FileError("remove", folder, error.value());
  return existed ? SyncDirectoryOf(folder) : absl::OkStatus();
}

}  // namespace pharos
