#include "cli/takeover/journal_file.h"

#include <google/protobuf/text_format.h>
#include <unistd.h>

#include "base/file.h"
#include "base/status_macros.h"

namespace pharos::agent {
namespace {

// The agent does not read folders.
std::string JournalFolder(const std::string& config_dir) { return config_dir + "/takeover"; }
std::string JournalPath(const std::string& config_dir) {
  return JournalFolder(config_dir) + "/journal";
}

}  // namespace

absl::StatusOr<Journal> LoadJournal(const std::string& config_dir) {
  ASSIGN_OR_RETURN(const std::string text, ReadFile(JournalPath(config_dir), size_t{256} << 20));
  Journal journal;
  if (!google::protobuf::TextFormat::ParseFromString(text, &journal) || journal.node_id().empty() ||
      journal.data_dir().empty()) {
    return absl::DataLossError(JournalPath(config_dir) + " is damaged");
  }
  return journal;
}

absl::Status SaveJournal(const std::string& config_dir, const Journal& journal) {
  std::string text;
  google::protobuf::TextFormat::PrintToString(journal, &text);
  RETURN_IF_ERROR(CreateDirectories(JournalFolder(config_dir)));
  return ReplaceFile(JournalPath(config_dir), text);
}

absl::Status RemoveJournal(const std::string& config_dir) {
  RETURN_IF_ERROR(RemoveFile(JournalPath(config_dir)));
  rmdir(JournalFolder(config_dir).c_str());
  return absl::OkStatus();
}

}  // namespace pharos::agent
