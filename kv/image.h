// The store as a stream of chunks (proto/kv.proto), and a store from them again: its part of Raft
// snapshots and backups.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "kv/store.h"
#include "proto/kv.pb.h"

namespace pharos::kv {

// Calls `take` with each serialized chunk, after `prefix`; with none if the store is not in use.
void WriteImage(const Store& store, std::string_view prefix,
                const std::function<void(std::string)>& take);

struct ImageSummary {
  struct Size {
    size_t count = 0, bytes = 0;
  };
  bool is_in_use = false;
  Size keys, tombstones, sessions, internal;
  std::vector<PrefixSize> largest_prefixes;  // Up to ten, those with the most keys first.
};

// Finds every error that ImageReader would, without storing the keys. Errors are DataLoss.
class ImageChecker {
 public:
  using KeyVisitor = std::function<void(const v1::Entry&)>;
  // Calls `visit`, if given, for each key in order.
  explicit ImageChecker(KeyVisitor visit = nullptr) : visit_(std::move(visit)) {}

  // Returns the parsed chunk.
  absl::StatusOr<v1::ImageChunk> Add(std::string_view chunk);
  absl::StatusOr<ImageSummary> Finish();

 private:
  void CountKey(const v1::Entry& key);
  void EndPrefix();

  KeyVisitor visit_;
  std::optional<v1::ImageHeader> header_;
  std::array<std::optional<std::string>, 5> last_keys_;  // Of each list of entries.
  std::set<std::string> sessions_, lock_holders_;
  uint64_t records_ = 0;
  PrefixSize prefix_;  // Of the last key in a folder.
  ImageSummary summary_;
};

// On the thread that will own the store. Errors are DataLoss.
class ImageReader {
 public:
  absl::Status Add(std::string_view chunk);
  absl::StatusOr<Store> Finish();

 private:
  void AddSession(const v1::Session& given);

  ImageChecker checker_;
  std::vector<EntryRef> keys_, tombstones_, tree_tombstones_, lock_delays_, internal_;
  Store store_;
};

}  // namespace pharos::kv
