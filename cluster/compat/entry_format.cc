#include "cluster/compat/entry_format.h"

#include <algorithm>

#include "absl/strings/str_format.h"
#include "base/check.h"
#include "base/log/log.h"
#include "cluster/compat/log_version.h"
#include "registry/message_text.h"
#include "registry/snapshot/config_entry.h"

namespace pharos::cluster {
namespace {

// The magic number is "PH" and the form. All forms are read alike. An entry of kSteeringLogVersion
// has a form that 0.6.0 refuses, because that release would apply it without its `cas`.
constexpr uint32_t kPlainEntryForm = 3, kEntryForm = 4;
constexpr uint32_t kEntryFamily = 0x50480000;
constexpr size_t kEntryHeaderOctets = 8;
constexpr size_t kEntryAlignment = 8;

// Earlier versions committed commands with strings that are not UTF-8, and then could not parse the
// entry. Each command gets what a proposal gets today: free text is repaired, and a command with an
// invalid identifier changes nothing. The result depends on the bytes alone, so all agents agree.
absl::StatusOr<log::v1::Entry> DecodeWithInvalidText(std::string_view bytes) {
  absl::Status damaged = absl::DataLossError("a log entry cannot be read");
  log::v1::Entry entry;
  if (!registry::MergeWithInvalidText(bytes, entry)) return damaged;
  for (catalog::v1::Command& command : *entry.mutable_commands()) {
    const absl::Status repaired = registry::RepairText(command);
    if (repaired.ok()) continue;
    if (!IsKnown(command)) {
      command.clear_change();  // Still unknown, so applying it stops the server.
      continue;
    }
    PHAROS_LOG(kWarn, "agent.raft", "Skipped an invalid command in the log: %s",
               std::string(repaired.message()));
    // An empty batch keeps the command's time, and so the entry's fingerprint.
    command.mutable_batch()->Clear();
  }
  if (!registry::RepairText(entry).ok()) return damaged;
  return entry;
}

}  // namespace

bool IsKnown(const catalog::v1::Command& command) {
  if (command.change_case() == catalog::v1::Command::CHANGE_NOT_SET) return false;
  if (command.has_set_entry() || command.has_delete_entry())
    return registry::EntryChangeOf(command).has_value();
  return std::all_of(command.batch().commands().begin(), command.batch().commands().end(), IsKnown);
}

std::string EncodeEntry(const log::v1::Entry& entry) {
  std::string octets(kEntryHeaderOctets, '\0');
  CHECK(entry.AppendToString(&octets));
  auto* const header = reinterpret_cast<uint8_t*>(octets.data());
  const bool is_plain = LogVersionOf(entry) < kSteeringLogVersion;
  StoreU32(header, kEntryFamily | (is_plain ? kPlainEntryForm : kEntryForm));
  StoreU32(header + 4, static_cast<uint32_t>(octets.size() - kEntryHeaderOctets));
  octets.append((kEntryAlignment - octets.size() % kEntryAlignment) % kEntryAlignment, '\0');
  return octets;
}

absl::StatusOr<log::v1::Entry> DecodeEntry(Octets octets) {
  if (octets.size() < kEntryHeaderOctets) return absl::DataLossError("a log entry is truncated");
  const uint32_t magic = LoadU32(octets.data());
  if (magic <= kEntryFamily || magic > (kEntryFamily | kEntryForm)) {
    if ((magic & 0xffff0000) != kEntryFamily) {
      return absl::DataLossError("a log entry was not written by Pharos");
    }
    return absl::FailedPreconditionError(absl::StrFormat(
        "a log entry has format %d; this version of Pharos supports up to %d. Upgrade this server",
        magic & 0xffff, kEntryForm));
  }
  const uint32_t size = LoadU32(octets.data() + 4);
  if (size > octets.size() - kEntryHeaderOctets) {
    return absl::DataLossError("a log entry is shorter than its declared length");
  }
  log::v1::Entry entry;
  const std::string_view bytes(reinterpret_cast<const char*>(octets.data()) + kEntryHeaderOctets,
                               size);
  if (!entry.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())))
    return DecodeWithInvalidText(bytes);
  return entry;
}

}  // namespace pharos::cluster
