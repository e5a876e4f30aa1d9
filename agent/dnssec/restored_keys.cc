#include "agent/dnssec/restored_keys.h"

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "agent/dnssec/key_records.h"
#include "agent/dnssec/lineage.h"
#include "base/status_macros.h"
#include "cluster/raft/state/image_file.h"
#include "proto/kv.pb.h"
#include "proto/log.pb.h"

namespace pharos::agent {
namespace {

// Nullopt for a block of another kind, and for a damaged one, which the restore refuses later.
std::optional<kv::v1::ImageChunk> ParseKeysBlock(std::string_view block) {
  if (!block.starts_with(cluster::kKeysBlock)) return std::nullopt;
  block.remove_prefix(cluster::kKeysBlock.size());
  kv::v1::ImageChunk chunk;
  if (!chunk.ParseFromArray(block.data(), static_cast<int>(block.size()))) return std::nullopt;
  return chunk;
}

struct SavedKeys {
  dnssec::v1::Keys keys;
  absl::Time time;
  uint64_t internal_entries = 0;
};

absl::StatusOr<SavedKeys> ReadSavedKeys(const ByteSource& image) {
  SavedKeys saved;
  bool is_first = true;
  RETURN_IF_ERROR(cluster::ReadImageFile(image, [&](std::string_view block) {
    if (log::v1::ImageInfo info;
        std::exchange(is_first, false) &&
        info.ParseFromArray(block.data(), static_cast<int>(block.size()))) {
      saved.time = absl::FromUnixMillis(info.time_unix_ms());
    }
    const std::optional<kv::v1::ImageChunk> chunk = ParseKeysBlock(block);
    if (!chunk) return absl::OkStatus();
    for (const kv::v1::Entry& entry : chunk->internal()) {
      ++saved.internal_entries;
      if (entry.key() == kDnssecKeysEntry && !saved.keys.ParseFromString(entry.value())) {
        return absl::DataLossError("the DNSSEC keys in the snapshot cannot be read");
      }
    }
    return absl::OkStatus();
  }));
  return saved;
}

}  // namespace

absl::StatusOr<bool> ProtectKeys(const ByteSource& image, const dnssec::v1::Keys& current,
                                 bool is_confirmed, absl::Time now, const ByteSink& edited) {
  ASSIGN_OR_RETURN(const SavedKeys saved, ReadSavedKeys(image));
  const std::optional<dnssec::v1::Keys> keys =
      KeysAfterRestore(current, saved.keys, saved.time, is_confirmed, now);
  const auto edit = [&](kv::v1::ImageChunk& chunk) {
    if (keys) {
      for (kv::v1::Entry& entry : *chunk.mutable_internal()) {
        if (entry.key() == kDnssecKeysEntry) entry.set_value(keys->SerializeAsString());
      }
      return;
    }
    chunk.clear_internal();
    if (chunk.has_header()) {
      chunk.mutable_header()->set_records(chunk.header().records() - saved.internal_entries);
    }
  };
  std::optional<cluster::ImageStreamWriter> writer;
  cluster::ImageStreamReader reader([&](std::string_view block) {
    if (!writer) writer.emplace(edited, reader.version());
    if (std::optional<kv::v1::ImageChunk> chunk = ParseKeysBlock(block)) {
      edit(*chunk);
      writer->Add(std::string(cluster::kKeysBlock) + chunk->SerializeAsString());
    } else {
      writer->Add(block);
    }
    return absl::OkStatus();
  });
  RETURN_IF_ERROR(image([&reader](std::string_view piece) { return reader.Add(piece); }));
  RETURN_IF_ERROR(reader.Finish());
  RETURN_IF_ERROR(writer ? writer->Finish() : absl::DataLossError("the snapshot is empty"));
  return !keys && saved.keys.generation() != 0 && saved.keys.generation() != current.generation();
}

}  // namespace pharos::agent
