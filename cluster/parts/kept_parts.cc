#include "cluster/parts/kept_parts.h"

#include <map>
#include <utility>

#include "base/crc32.h"
#include "base/status_macros.h"
#include "cluster/raft/state/image_file.h"

namespace pharos::cluster {
namespace {

constexpr uint32_t kVersionWithChanges = 4;

peer::v1::KeptPart AsKept(const ToldPart& part) {
  peer::v1::KeptPart kept;
  kept.set_datacenter(part.datacenter);
  kept.set_topic(part.topic);
  kept.set_fresh_unix_ms(part.fresh_unix_ms);
  kept.set_is_current(part.is_current);
  if (part.snapshot == nullptr) return kept;
  const registry::Topic topic(part.topic);
  if (!part.changed) {
    peer::v1::WatchResponse response;
    *response.mutable_part() = registry::WholePart(*part.snapshot, topic);
    kept.set_response(response.SerializeAsString());
    return kept;
  }
  registry::PartWriter writer(*part.snapshot, topic, *kept.mutable_update()->mutable_records());
  for (const registry::PartKey& key : *part.changed) {
    if (writer.Add(key)) continue;
    peer::v1::PartUpdate::Key& removed = *kept.mutable_update()->add_removed();
    removed.set_group(key.group);
    removed.set_id(key.id);
  }
  return kept;
}

// Drops the updates that precede a part's eviction or its last whole copy, and dates the others.
std::vector<peer::v1::KeptPart> LatestUpdates(std::vector<peer::v1::KeptPart> updates,
                                              int64_t saved_unix_ms) {
  struct Latest {
    int64_t fresh_unix_ms;
    bool is_complete = false;
  };
  std::map<std::pair<std::string, std::string>, Latest> parts;
  for (auto at = updates.rbegin(); at != updates.rend(); ++at) {
    const Latest dated{at->is_current() && saved_unix_ms > 0 ? saved_unix_ms : at->fresh_unix_ms()};
    Latest& part = parts.try_emplace({at->datacenter(), at->topic()}, dated).first->second;
    at->set_fresh_unix_ms(part.fresh_unix_ms);
    if (std::exchange(part.is_complete, part.is_complete || !at->has_update())) at->Clear();
  }
  std::erase_if(updates, [](const peer::v1::KeptPart& each) {
    return each.response().empty() && !each.has_update();
  });
  return updates;
}

}  // namespace

std::string EncodeKeptParts(const std::vector<ToldPart>& parts, bool is_final) {
  std::vector<std::string> blocks;
  blocks.reserve(parts.size());
  for (const ToldPart& part : parts) blocks.push_back(AsKept(part).SerializeAsString());
  return MakeImageFile(blocks, is_final ? 1 : kVersionWithChanges);
}

std::string EncodeKeptChanges(uint32_t image_crc, int64_t now_unix_ms,
                              const std::vector<ToldPart>& parts) {
  peer::v1::KeptChanges changes;
  changes.set_image_crc32(image_crc);
  changes.set_saved_unix_ms(now_unix_ms);
  for (const ToldPart& part : parts) *changes.add_parts() = AsKept(part);
  return changes.SerializeAsString();
}

absl::StatusOr<std::vector<peer::v1::KeptPart>> DecodeKeptParts(
    Octets image, const std::vector<std::string>& changes) {
  std::vector<peer::v1::KeptPart> updates;
  RETURN_IF_ERROR(ReadImageFile(image, [&updates](std::string_view block) {
    if (!updates.emplace_back().ParseFromArray(block.data(), static_cast<int>(block.size()))) {
      return absl::DataLossError("a cached catalog entry cannot be read");
    }
    return absl::OkStatus();
  }));
  const uint32_t image_crc = Crc32(AsText(image));
  int64_t saved_unix_ms = 0;
  for (const std::string& bytes : changes) {
    peer::v1::KeptChanges record;
    if (!record.ParseFromString(bytes) || record.image_crc32() != image_crc) break;
    saved_unix_ms = record.saved_unix_ms();
    for (peer::v1::KeptPart& kept : *record.mutable_parts()) updates.push_back(std::move(kept));
  }
  return LatestUpdates(std::move(updates), saved_unix_ms);
}

std::optional<peer::v1::PartUpdate> UpdateOf(const peer::v1::KeptPart& kept) {
  if (kept.has_update()) return kept.update();
  peer::v1::WatchResponse response;
  if (!response.ParseFromString(kept.response())) return std::nullopt;
  return AsUpdate(std::move(response));
}

peer::v1::PartUpdate AsUpdate(peer::v1::WatchResponse response) {
  peer::v1::PartUpdate update;
  update.set_first(true);
  *update.mutable_records() = std::move(*response.mutable_part());
  update.set_stale(response.stale());
  update.set_age_ms(response.age_ms());
  return update;
}

}  // namespace pharos::cluster
