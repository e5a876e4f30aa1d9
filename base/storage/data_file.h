// The one way to write and read a file in data_dir, apart from Raft's log and snapshots.
//
// The file keeps its plain format, so operators and older versions can read it. A second file,
// `DIRECTORY/copies/NAME`, holds its checksum and a copy, from which Read repairs it.
//
//   const DataFile file(data_dir, "zone-settings", {.bytes_max = 1 << 20, .is_valid = Parses});
//   RETURN_IF_ERROR(file.Write(text));
//   const absl::StatusOr<std::string> stored = file.Read();  // NotFound at the first start.
//
// Never write or remove such a file in another way: Read would undo that. For a folder that is
// moved aside as a whole, such as raft/, pass that folder as `directory`, so its copies go with it.
//
// A file without a copy, such as one of an older version, is accepted if it `is_valid`, and gets a
// copy. Write and Remove begin with the copy, so a crash cannot leave an outdated one.
//
// One thread at a time for each file. Nothing here throws.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace pharos {

struct DataFileOptions {
  size_t bytes_max = size_t{1} << 20;
  // Whether content that no checksum vouches for is well-formed. Null: any content is.
  bool (*is_valid)(std::string_view content) = nullptr;
  // False: no fsync. A write then survives a crash of the process, but not of the machine. A small
  // file that keeps its size is written in place, which is several times faster.
  bool durable = true;
  // False: only the checksum is stored. For large files that can be fetched again.
  bool repairable = true;
  // Whether a missing file is damage, unless its whole folder is gone. Otherwise it counts as
  // removed on purpose.
  bool restore_if_missing = false;
  // Operators may edit the file: valid content that differs in more than one byte is accepted.
  bool editable = false;
};

class DataFile {
 public:
  // Stores nothing: Write succeeds and Read returns NotFound. So does an empty `directory` (-dev).
  DataFile() = default;
  // `name` is relative to `directory`, and may contain slashes.
  DataFile(std::string directory, std::string name, DataFileOptions options = {})
      : directory_(std::move(directory)), name_(std::move(name)), options_(options) {}

  bool is_stored() const { return !directory_.empty(); }
  std::string path() const { return directory_ + "/" + name_; }

  // The content that was last written; a repair is logged. NotFound if there is no such file.
  // DataLoss if it is damaged beyond repair, or the error of a file that cannot be read; the file
  // is then left as it is. Errors name the file.
  absl::StatusOr<std::string> Read() const { return Load(true); }
  // The same without any write, for another process than the owner. That may be between two steps
  // of a Write or Remove, which a repair would undo.
  absl::StatusOr<std::string> Peek() const { return Load(false); }
  // Atomic, with mode 0600. Creates missing folders.
  absl::Status Write(std::string_view content) const;
  // It is not an error if there is no such file.
  absl::Status Remove() const;

 private:
  absl::StatusOr<std::string> Load(bool repairs) const;
  std::string CopyPath() const;
  std::string CopyOf(std::string_view content) const;
  void WriteCopy(std::string_view content) const;
  absl::Status Unlink(const std::string& file) const;

  std::string directory_, name_;
  DataFileOptions options_;
};

// The names in `directory`/`folder`, and those of which only a copy is left. Sorted.
std::vector<std::string> ListDataFiles(const std::string& directory, const std::string& folder);

// Makes Read accept the files as they are. For when a version that keeps no copies has run.
absl::Status DiscardCopies(const std::string& directory);

}  // namespace pharos
