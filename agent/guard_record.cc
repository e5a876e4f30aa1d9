#include "agent/guard_record.h"

#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "base/files/read_error.h"
#include "base/log/log.h"
#include "base/storage/data_file.h"
#include "base/storage/disk_writer.h"
#include "cluster/gossip/keyring_file.h"
#include "config/security_settings.h"

namespace pharos::agent {
namespace {

DataFile GuardRecordFile(const std::string& data_dir) {
  const auto is_valid = [](std::string_view text) { return text.ends_with("\nend\n"); };
  return {data_dir, "guards", {.is_valid = is_valid, .restore_if_missing = true}};
}

std::set<std::string> ReadGuards(const Config& config) {
  const bool has_keyring = config.server && config.gossip.keep_keys &&
                           gossip::KeyringFile(config.data_dir, "local").Peek().ok();
  return GuardsOf(config, has_keyring);
}

// The lines of the record that `loaded` lacks.
std::vector<std::string> FindLostGuards(const LoadedConfig& loaded) {
  const absl::StatusOr<std::string> record = GuardRecordFile(loaded.config.data_dir).Read();
  if (!record.ok()) {
    // Releases without the record have run with a broken link in a directory, but with no other.
    if (absl::IsNotFound(record.status()) && !loaded.is_broken_link_named) return {};
    return {absl::StrCat(Guards::kApi, "unknown"), absl::StrCat(Guards::kServerPort, "unknown")};
  }
  const std::set<std::string> present = ReadGuards(loaded.config);
  std::vector<std::string> lost = absl::StrSplit(*record, '\n');
  std::erase_if(lost, [&present](const std::string& line) {
    return present.contains(line) ||
           !(line.starts_with(Guards::kApi) || line.starts_with(Guards::kServerPort));
  });
  return lost;
}

}  // namespace

void CloseListenersThatLostGuards(LoadedConfig& loaded) {
  if (loaded.broken_links.empty()) return;
  ClosedListeners& closed = loaded.config.closed;
  for (const std::string& guard : FindLostGuards(loaded)) {
    PHAROS_LOG(kError, "agent", "A broken link may hide this guard of the %s", guard);
    const std::string why =
        absl::StrFormat("%s (lost guard of the %s)", loaded.broken_links.front(), guard);
    if (guard.starts_with(Guards::kApi) && (closed.api.empty() || closed.api_is_for_acls)) {
      closed.api = why;
      closed.api_is_for_acls = guard == absl::StrCat(Guards::kApi, Guards::kAcls);
    }
    if (guard.starts_with(Guards::kServerPort) && loaded.config.server &&
        closed.server_port.empty())
      closed.server_port = why;
  }
}

void RecordGuards(const Config& config) {
  const DataFile file = GuardRecordFile(config.data_dir);
  if (!file.is_stored() || !config.closed.api.empty() || !config.closed.server_port.empty()) return;
  const auto run = [file, text = absl::StrJoin(ReadGuards(config), "\n") + "\nend\n"] {
    const absl::StatusOr<std::string> stored = file.Read();
    if (IsUnreadable(stored.status())) return stored.status();
    return stored.value_or("") == text ? absl::OkStatus() : file.Write(text);
  };
  DiskWriter::Shared().Write(
      {.path = file.path(),
       .run = run,
       .fault = Fault(FaultKind::kNotSaved, "the listeners' guards for the next start")});
}

}  // namespace pharos::agent
