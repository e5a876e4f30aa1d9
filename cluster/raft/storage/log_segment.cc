#include "cluster/raft/storage/log_segment.h"

#include <algorithm>
#include <array>
#include <map>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "base/files/file.h"
#include "base/status_macros.h"
#include "cluster/raft/engine/little_endian.h"
#include "cluster/raft/engine/raft_configuration.h"

namespace pharos::cluster {
namespace {

constexpr uint64_t kSegmentFormat = 1;
constexpr size_t kSegmentEntryHeaderBytes = 16;
// Far above what libraft writes at once. It bounds the search for a batch in damaged data.
constexpr uint64_t kBatchEntriesMax = 4096;
constexpr size_t kSegmentBytesMax = size_t{4} << 30;
constexpr size_t kSectorBytes = 512;

// libraft's: the polynomial of Ethernet, the highest bit first, without inversions.
uint32_t SegmentCrc(std::string_view bytes) {
  static constexpr auto kTable = [] {
    std::array<uint32_t, 256> table{};
    for (uint32_t i = 0; i < 256; ++i) {
      uint32_t crc = i << 24;
      for (int bit = 0; bit < 8; ++bit) crc = crc << 1 ^ (crc >> 31 != 0 ? 0x04c11db7 : 0);
      table[i] = crc;
    }
    return table;
  }();
  uint32_t crc = 0;
  for (const char byte : bytes) crc = crc << 8 ^ kTable[crc >> 24 ^ static_cast<uint8_t>(byte)];
  return crc;
}

// 0 beyond the end.
uint64_t NumberAt(std::string_view bytes, size_t offset, size_t size) {
  uint64_t number = 0;
  bytes.remove_prefix(std::min(offset, bytes.size()));
  TakeLittleEndian(bytes, size, number);
  return number;
}

// Moves the batch at the front of `bytes` to `entries`. False if there is no valid one.
bool TakeSegmentBatch(std::string_view& bytes, std::vector<LogEntry>& entries) {
  const uint64_t count = NumberAt(bytes, 8, 8);
  if (count == 0 || count > kBatchEntriesMax) return false;
  const size_t data_offset = 16 + count * kSegmentEntryHeaderBytes;
  if (bytes.size() < data_offset ||
      SegmentCrc(bytes.substr(8, data_offset - 8)) != NumberAt(bytes, 0, 4)) {
    return false;
  }
  uint64_t size = 0;
  for (size_t at = 16; at < data_offset; at += kSegmentEntryHeaderBytes) {
    const uint64_t type = NumberAt(bytes, at + 8, 1);
    if (type == 0 || type > static_cast<uint64_t>(EntryType::kConfiguration)) return false;
    size += NumberAt(bytes, at + 12, 4);
  }
  std::string_view data = bytes.substr(data_offset, size);
  if (data.size() < size || SegmentCrc(data) != NumberAt(bytes, 4, 4)) return false;
  for (size_t at = 16; at < data_offset; at += kSegmentEntryHeaderBytes) {
    entries.push_back(LogEntry::Make(entries.size(), NumberAt(bytes, at, 8),
                                     static_cast<EntryType>(NumberAt(bytes, at + 8, 1)),
                                     std::string(data.substr(0, NumberAt(bytes, at + 12, 4)))));
    data.remove_prefix(entries.back().size);
  }
  bytes.remove_prefix(data_offset + size);
  return true;
}

absl::Status ReadVote(const std::string& directory, LogParts& parts) {
  uint64_t newest = 0;
  for (const uint64_t number : {1, 2}) {
    const std::string path = absl::StrCat(directory, "/metadata", number);
    const absl::StatusOr<std::string> file = ReadFile(path, kSegmentBytesMax);
    if (absl::IsNotFound(file.status()) || (file.ok() && file->empty())) continue;
    RETURN_IF_ERROR(file.status());
    const uint64_t version = NumberAt(*file, 8, 8);
    if (file->size() != 32 || NumberAt(*file, 0, 8) != kSegmentFormat || version == 0 ||
        version % 2 != number % 2) {
      parts.NoteLoss(path + " does not record this server's vote");
    } else if (version > newest) {
      newest = version;
      parts.vote = {NumberAt(*file, 16, 8), NumberAt(*file, 24, 8)};
    }
  }
  return absl::OkStatus();
}

// Returns the index of the newest one, intact or not.
absl::StatusOr<uint64_t> ReadSnapshots(const std::string& directory,
                                       const std::vector<std::string>& names, LogParts& parts) {
  uint64_t newest = 0;
  for (const SnapshotFile& file : FindSnapshotFiles(names)) {
    const std::string path = absl::StrCat(directory, "/", file.name);
    const absl::StatusOr<std::string> meta = ReadFile(path + ".meta", kSegmentBytesMax);
    if (absl::IsNotFound(meta.status())) continue;  // It was being written, or removed.
    RETURN_IF_ERROR(meta.status());
    newest = std::max(newest, file.index);
    if (meta->size() < 32 ||
        SegmentCrc(std::string_view(*meta).substr(16)) != NumberAt(*meta, 8, 4) ||
        !DecodeConfiguration(meta->substr(32))) {
      parts.NoteDamage(file.index, path + ".meta is unreadable");
      continue;
    }
    RETURN_IF_ERROR(parts.OfferSnapshot(
        path, {file.index, file.term, meta->substr(32), NumberAt(*meta, 16, 8), nullptr}));
  }
  return newest;
}

void AddEntries(Segment& segment, uint64_t first_index, LogParts& parts) {
  for (LogEntry& entry : segment.entries) {
    entry.index += first_index;
    parts.entries[entry.index] = entry;
  }
}

}  // namespace

Segment ParseSegment(std::string_view bytes) {
  Segment segment;
  // The first write had its later sectors stored, but not its first.
  const bool lacks_start = bytes.find_first_not_of('\0') >= kSectorBytes;
  if (NumberAt(bytes, 0, 8) == kSegmentFormat) {
    bytes.remove_prefix(8);
    while (TakeSegmentBatch(bytes, segment.entries)) continue;
  }
  const size_t last = bytes.find_last_not_of('\0');
  if (last == std::string_view::npos) return segment;
  segment.end = Segment::End::kTorn;
  std::vector<LogEntry> later;
  for (size_t at = 8; at < last && !lacks_start && later.empty(); at += 8) {
    std::string_view rest = bytes.substr(at);
    if (TakeSegmentBatch(rest, later)) segment.end = Segment::End::kDamaged;
  }
  return segment;
}

absl::StatusOr<FoundLog> ReadSegments(const std::string& directory, uint64_t reached_index) {
  absl::StatusOr<std::vector<std::string>> names = ListDirectory(directory);
  if (absl::IsNotFound(names.status())) names.emplace();
  RETURN_IF_ERROR(names.status());
  LogParts parts;
  RETURN_IF_ERROR(ReadVote(directory, parts));
  ASSIGN_OR_RETURN(const uint64_t snapshot_index, ReadSnapshots(directory, *names, parts));

  uint64_t end = 0;
  std::map<uint64_t, std::string> open;  // In the order in which they were written.
  for (const std::string& name : *names) {
    const std::string path = absl::StrCat(directory, "/", name);
    const std::pair<std::string, std::string> fields =
        absl::StrSplit(name, absl::MaxSplits('-', 1));
    uint64_t first = 0, last = 0;
    if (!absl::SimpleAtoi(fields.second, &last)) continue;
    if (fields.first == "open") open[last] = path;
    if (!absl::SimpleAtoi(fields.first, &first) || first == 0) continue;
    ASSIGN_OR_RETURN(const std::string bytes, ReadFile(path, kSegmentBytesMax));
    Segment segment = ParseSegment(bytes);
    if (first + segment.entries.size() <= last) parts.NoteDamage(last, path + " is unreadable");
    AddEntries(segment, first, parts);
    end = std::max(end, last);
  }
  if (end == 0) end = snapshot_index;

  const uint64_t closed_end = end;
  std::string torn;
  for (const auto& [number, path] : open) {
    ASSIGN_OR_RETURN(const std::string bytes, ReadFile(path, kSegmentBytesMax));
    Segment segment = ParseSegment(bytes);
    if (!torn.empty() && !segment.entries.empty()) {
      parts.NoteLoss(absl::StrCat(torn, " is unreadable, but more entries follow in ", path));
      break;
    }
    AddEntries(segment, end + 1, parts);
    end += segment.entries.size();
    if (segment.end == Segment::End::kDamaged) parts.NoteLoss(path + " is unreadable");
    if (segment.end != Segment::End::kClean) torn = path;
  }
  if (std::max(end, snapshot_index) < reached_index) {
    // If a closed segment is missing, the entries of the open ones have the wrong indexes.
    parts.entries.erase(parts.entries.upper_bound(closed_end), parts.entries.end());
    parts.NoteLoss(
        absl::StrCat(directory, " ends at entry ", end, ", but once reached ", reached_index));
  }
  return std::move(parts).Assemble();
}

}  // namespace pharos::cluster
