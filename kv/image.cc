#include "kv/image.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "base/check.h"
#include "base/status_macros.h"
#include "base/utf8.h"

namespace pharos::kv {
namespace {

constexpr size_t kChunkBytes = size_t{1} << 20;
constexpr size_t kSessionIdBytes = 36;

absl::Status Damaged(const std::string& what) {
  return absl::DataLossError("the keys in the snapshot are damaged: " + what);
}

absl::Status AddSorted(const google::protobuf::RepeatedPtrField<v1::Entry>& given,
                       std::vector<EntryRef>& entries) {
  for (const v1::Entry& entry : given) {
    if (!entries.empty() && entries.back()->key() >= entry.key()) {
      return Damaged("they are not sorted");
    }
    entries.push_back(Entry::Make(entry));
  }
  return absl::OkStatus();
}

size_t CountRecords(const Store& store) {
  return store.keys.size() + store.tombstones.size() + store.tree_tombstones.size() +
         store.lock_delays.size() + store.sessions.size();
}

}  // namespace

void WriteImage(const Store& store, std::string_view prefix,
                const std::function<void(std::string)>& take) {
  if (!store.is_in_use()) return;
  v1::ImageChunk chunk;
  v1::ImageHeader& header = *chunk.mutable_header();
  header.set_keys_index(store.keys_index);
  header.set_sessions_index(store.sessions_index);
  header.set_index_offset(store.index_offset);
  header.set_restore_index(store.restore_index);
  header.set_records(CountRecords(store));
  size_t bytes = 0;
  const auto flush = [&] {
    std::string block(prefix);
    CHECK(chunk.AppendToString(&block));
    take(std::move(block));
    chunk.Clear();
    bytes = 0;
  };
  const auto write = [&](const EntryList& list, auto& field) {
    for (const EntryRef& entry : list.all()) {
      entry->CopyTo(*field.Add(), true);
      bytes += sizeof(Entry) + entry->bytes();
      if (bytes >= kChunkBytes) flush();
    }
  };
  write(store.keys, *chunk.mutable_keys());
  write(store.tombstones, *chunk.mutable_tombstones());
  write(store.tree_tombstones, *chunk.mutable_tree_tombstones());
  write(store.lock_delays, *chunk.mutable_lock_delays());
  for (const auto& session : store.sessions) {
    *chunk.add_sessions() = session->definition;
    bytes += chunk.sessions().rbegin()->ByteSizeLong();
    if (bytes >= kChunkBytes) flush();
  }
  flush();
}

absl::Status ImageReader::Add(std::string_view chunk) {
  v1::ImageChunk read;
  if (!read.ParseFromArray(chunk.data(), static_cast<int>(chunk.size())) ||
      read.has_header() == header_.has_value()) {
    return Damaged("a chunk cannot be read");
  }
  if (read.has_header()) header_ = read.header();
  RETURN_IF_ERROR(AddSorted(read.keys(), keys_));
  RETURN_IF_ERROR(AddSorted(read.tombstones(), tombstones_));
  RETURN_IF_ERROR(AddSorted(read.tree_tombstones(), tree_tombstones_));
  RETURN_IF_ERROR(AddSorted(read.lock_delays(), lock_delays_));
  for (const v1::Session& session : read.sessions()) RETURN_IF_ERROR(AddSession(session));
  return absl::OkStatus();
}

absl::Status ImageReader::AddSession(const v1::Session& given) {
  Sessions& sessions = store_.sessions;
  if (given.id().size() != kSessionIdBytes || LowerBound(sessions, given.id()).element != nullptr) {
    return Damaged("a session has an invalid ID");
  }
  auto session = std::make_unique<Session>();
  session->definition = given;
  store_.session_bytes += given.ByteSizeLong();
  sessions.Insert(sessions.size(), registry::Ref<const Session>(session.release()));
  return absl::OkStatus();
}

absl::StatusOr<Store> ImageReader::Finish() {
  if (!header_) return Store();
  for (const EntryRef& entry : keys_) {
    if (entry->session().empty()) continue;
    if (store_.FindSession(entry->session()) == nullptr) return Damaged("a lock has no session");
    store_.locks.Set(Entry::Make({LockKey(entry->session(), entry->key())}));
  }
  const auto has_valid_session = [](const EntryRef& delay) {
    return delay->session().size() == kSessionIdBytes && IsUtf8(delay->session());
  };
  if (!std::ranges::all_of(lock_delays_, has_valid_session)) {
    return Damaged("a lock delay has an invalid session");
  }
  store_.keys = EntryList(std::move(keys_));
  store_.tombstones = EntryList(std::move(tombstones_));
  store_.tree_tombstones = EntryList(std::move(tree_tombstones_));
  store_.lock_delays = EntryList(std::move(lock_delays_));
  store_.keys_index = header_->keys_index();
  store_.sessions_index = header_->sessions_index();
  store_.index_offset = header_->index_offset();
  store_.restore_index = header_->restore_index();
  if (CountRecords(store_) != header_->records()) return Damaged("some are missing");
  return std::move(store_);
}

}  // namespace pharos::kv
