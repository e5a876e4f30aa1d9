// The store as a stream of chunks (proto/kv.proto), and a store from them again: its part of Raft
// snapshots and backups.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "kv/store.h"
#include "proto/kv.pb.h"

namespace pharos::kv {

// Calls `take` with each serialized chunk, after `prefix`; with none if the store is not in use.
void WriteImage(const Store& store, std::string_view prefix,
                const std::function<void(std::string)>& take);

// On the thread that will own the store. Errors are DataLoss.
class ImageReader {
 public:
  absl::Status Add(std::string_view chunk);
  absl::StatusOr<Store> Finish();

 private:
  absl::Status AddSession(const v1::Session& given);

  std::optional<v1::ImageHeader> header_;
  std::vector<EntryRef> keys_, tombstones_, tree_tombstones_, lock_delays_;
  Store store_;
};

}  // namespace pharos::kv
