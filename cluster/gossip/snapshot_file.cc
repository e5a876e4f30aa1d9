#include "cluster/gossip/snapshot_file.h"

#include <optional>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "base/files/file.h"
#include "base/storage/store_later.h"

namespace pharos::gossip {
namespace {

constexpr size_t kSnapshotBytesMax = 64 << 20;
// Older versions skip this line and do not write it.
constexpr char kFirstLine[] = "# Pharos member list\n";

// What is behind `prefix` in a line that begins with it.
std::optional<std::string_view> Behind(std::string_view line, std::string_view prefix) {
  if (!line.starts_with(prefix)) return std::nullopt;
  return line.substr(prefix.size());
}

void ReadClock(std::string_view text, LamportTime& clock) {
  LamportTime read = 0;
  if (absl::SimpleAtoi(absl::string_view(text.data(), text.size()), &read)) clock = read;
}

void ReadLine(std::string_view line, PoolMemory& memory) {
  if (const auto alive = Behind(line, "alive: ")) {
    // Names may hold blanks, addresses do not.
    const size_t blank = alive->rfind(' ');
    if (blank == std::string_view::npos || blank == 0) return;
    memory.alive[std::string(alive->substr(0, blank))] = alive->substr(blank + 1);
  } else if (const auto gone = Behind(line, "not-alive: ")) {
    memory.alive.erase(std::string(*gone));
  } else if (const auto clock = Behind(line, "clock: ")) {
    ReadClock(*clock, memory.clock);
  } else if (const auto event_clock = Behind(line, "event-clock: ")) {
    ReadClock(*event_clock, memory.event_clock);
  } else if (const auto query_clock = Behind(line, "query-clock: ")) {
    ReadClock(*query_clock, memory.query_clock);
  } else if (const auto address = Behind(line, "confirmed-address: ")) {
    memory.confirmed_address = *address;
  } else if (const auto name = Behind(line, "reached-by: ")) {
    memory.reached_by.emplace(*name);
  }
}

}  // namespace

PoolMemory ParsePoolMemory(std::string_view text, RejoinAfter rejoin) {
  PoolMemory memory;
  bool rejoins = rejoin == RejoinAfter::kAnyLeave;
  while (!text.empty()) {
    const size_t end = text.find('\n');
    if (end == std::string_view::npos) break;  // The last line was cut off with the process.
    const std::string_view line = text.substr(0, end);
    rejoins |= line == "stop" && rejoin == RejoinAfter::kStop;
    if (line == "leave" && !rejoins) {
      memory = {};
      memory.has_left = true;
    }
    ReadLine(line, memory);
    text.remove_prefix(end + 1);
  }
  return memory;
}

DataFile MemberListFile(const std::string& data_dir, const std::string& pool) {
  return {data_dir,
          absl::StrCat("serf/", pool, ".snapshot"),
          {.bytes_max = kSnapshotBytesMax, .durable = false}};
}

bool IsOfOlderVersion(const DataFile& file) {
  const std::string text = ReadFile(file.path(), kSnapshotBytesMax).value_or("");
  return text.starts_with("alive: ") || text.starts_with("clock: ");
}

std::unique_ptr<SnapshotFile> SnapshotFile::Open(DataFile file, RejoinAfter rejoin) {
  std::unique_ptr<SnapshotFile> opened(new SnapshotFile(std::move(file)));
  const absl::StatusOr<std::string> text = opened->file_.Read();
  opened->is_unread_ = absl::IsUnavailable(text.status());
  opened->memory_ = ParsePoolMemory(text.value_or(""), rejoin);
  opened->Flush();
  return opened;
}

void SnapshotFile::SetAlive(const std::string& name, const std::string& address) {
  // A name with a line break in it would be read as two lines.
  if (name.find('\n') != std::string::npos) return;
  is_changed_ |= std::exchange(memory_.alive[name], address) != address;
}

void SnapshotFile::SetGone(const std::string& name) {
  is_changed_ |= memory_.alive.erase(name) > 0;
}

void SnapshotFile::SetClocks(LamportTime clock, LamportTime event_clock, LamportTime query_clock) {
  is_changed_ |= std::exchange(memory_.clock, clock) != clock;
  is_changed_ |= std::exchange(memory_.event_clock, event_clock) != event_clock;
  is_changed_ |= std::exchange(memory_.query_clock, query_clock) != query_clock;
}

void SnapshotFile::SetConfirmedAddress(const std::string& address,
                                       const std::set<std::string>& reached_by) {
  is_changed_ |= std::exchange(memory_.confirmed_address, address) != address;
  is_changed_ |= std::exchange(memory_.reached_by, reached_by) != reached_by;
}

void SnapshotFile::SetLeft(LeaveReason reason) {
  left_ = reason;
  is_changed_ = true;
}

void SnapshotFile::Flush() {
  if (is_unread_ && memory_.alive.empty()) return;  // The file may know better.
  is_unread_ = false;
  if (!std::exchange(is_changed_, false)) return;
  std::string text = kFirstLine;
  for (const auto& [name, address] : memory_.alive) {
    absl::StrAppend(&text, "alive: ", name, " ", address, "\n");
  }
  absl::StrAppend(&text, "clock: ", memory_.clock, "\nevent-clock: ", memory_.event_clock,
                  "\nquery-clock: ", memory_.query_clock, "\n");
  if (left_) text += left_ == LeaveReason::kStop ? "stop\nleave\n" : "leave\n";
  // After "leave", which clears all that comes before it. Older versions skip these lines.
  if (!memory_.confirmed_address.empty())
    absl::StrAppend(&text, "confirmed-address: ", memory_.confirmed_address, "\n");
  for (const std::string& name : memory_.reached_by) {
    if (name.find('\n') == std::string::npos) absl::StrAppend(&text, "reached-by: ", name, "\n");
  }
  StoreLater(file_, std::move(text), {FaultKind::kMembersNotSaved, file_.path()});
}

}  // namespace pharos::gossip
