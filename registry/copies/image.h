// The whole catalog as a stream of chunks (proto/image.proto), and a catalog from them again, with
// every index as it was: what Raft snapshots, new servers and backups are made of.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "absl/container/flat_hash_set.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "proto/image.pb.h"
#include "registry/catalog.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::registry {

// About so many octets of records make a chunk; one record may be longer.
inline constexpr size_t kImageChunkOctets = size_t{1} << 20;

// How an image holds the secrets of tokens.
enum class Secrets : uint8_t {
  kPlain,    // For servers and backups.
  kDigests,  // For other agents.
};

// Removes what only servers may know of a token.
void HideTokenSecret(acl::v1::Token& token);
// Replaces the token of a prepared query, if it has one, by its digest.
void HideQueryToken(catalog::v1::PreparedQuery& query);

// Records as messages, without their indexes.
void CopyNode(const Node& node, catalog::v1::Node& to);
void CopyService(const Service& service, catalog::v1::Service& to);
void CopyCheck(const HealthCheck& check, catalog::v1::HealthCheck& to);
void CopyConfigEntry(const ConfigEntry& entry, catalog::v1::ImageRecord& to);
// The entry of any known kind that a record holds.
std::optional<catalog::v1::ImageEntry> ConfigEntryIn(const catalog::v1::ImageRecord& record);

// Calls `take` with each serialized ImageChunk in turn. On any thread, under a guard or a pin.
void WriteImage(const Snapshot& snapshot, const std::function<void(std::string)>& take,
                Secrets secrets = Secrets::kPlain);

// Builds a catalog from the chunks of an image. One thread, the writer's.
class ImageReader {
 public:
  // No index of a record will be above `index_max`: a backup that is restored at that index may
  // come from a cluster whose indexes were higher.
  // The result shares the records that are unchanged with `former`, a snapshot of this thread, so
  // that replacing a catalog takes only the memory of the differences.
  explicit ImageReader(uint64_t index_max = UINT64_MAX, Snapshot former = {});
  ~ImageReader();

  // The next chunk. DataLoss for what is no chunk of an image, or holds a record that no catalog
  // could have.
  absl::Status Add(std::string_view chunk);
  // The same for what ForEachImageRecord (registry/copies/image_records.h) gives.
  absl::Status AddRecord(catalog::v1::ImageRecord& record, bool is_last);
  // What was added so far, for measuring it. Only after the header.
  std::unique_ptr<const Snapshot> MakeSnapshot() { return catalog_->MakeSnapshot(); }
  // The catalog, once all chunks were added; DataLoss when some are missing.
  absl::StatusOr<std::unique_ptr<Catalog>> Finish();
  const catalog::v1::ImageHeader& header() const { return header_; }

 private:
  absl::Status AddNode(const catalog::v1::ImageNode& node, bool is_last);
  void EndNodes();

  const uint64_t index_max_;
  const Snapshot former_;
  bool has_former_nodes_;                         // Until EndNodes.
  absl::flat_hash_set<const Node*> image_nodes_;  // While there are others.
  std::unique_ptr<Catalog> catalog_;
  std::unique_ptr<NodeEntry> unfinished_node_;
  catalog::v1::ImageHeader header_;
  bool has_header_ = false;
  uint64_t nodes_ = 0, queries_ = 0, gateways_ = 0, entries_ = 0;
};

}  // namespace pharos::registry
