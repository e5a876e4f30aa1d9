#include "kv/image.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "base/check.h"
#include "base/status_macros.h"
#include "base/text/utf8.h"

namespace pharos::kv {
namespace {

constexpr size_t kChunkBytes = size_t{1} << 20;
constexpr size_t kSessionIdBytes = 36;
constexpr size_t kPrefixesListed = 10;

absl::Status Damaged(const std::string& what) {
  return absl::DataLossError("the keys in the snapshot are damaged: " + what);
}

using ImageEntries = google::protobuf::RepeatedPtrField<v1::Entry>;

absl::Status CheckSorted(const ImageEntries& entries, std::optional<std::string>& last_key) {
  for (const v1::Entry& entry : entries) {
    if (last_key && *last_key >= entry.key()) return Damaged("they are not sorted");
    last_key = entry.key();
  }
  return absl::OkStatus();
}

void AddSizes(const ImageEntries& entries, ImageSummary::Size& size) {
  for (const v1::Entry& entry : entries) {
    ++size.count;
    size.bytes += entry.key().size() + entry.value().size();
  }
}

void AddEntries(const ImageEntries& given, std::vector<EntryRef>& entries) {
  for (const v1::Entry& entry : given) entries.push_back(Entry::Make(entry));
}

size_t CountRecords(const Store& store) {
  return store.keys.size() + store.tombstones.size() + store.tree_tombstones.size() +
         store.lock_delays.size() + store.internal.size() + store.sessions.size();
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
  write(store.internal, *chunk.mutable_internal());
  for (const auto& session : store.sessions) {
    *chunk.add_sessions() = session->definition;
    bytes += chunk.sessions().rbegin()->ByteSizeLong();
    if (bytes >= kChunkBytes) flush();
  }
  flush();
}

absl::StatusOr<v1::ImageChunk> ImageChecker::Add(std::string_view chunk) {
  v1::ImageChunk read;
  if (!read.ParseFromArray(chunk.data(), static_cast<int>(chunk.size())) ||
      read.has_header() == header_.has_value()) {
    return Damaged("a chunk cannot be read");
  }
  if (read.has_header()) header_ = read.header();
  size_t list = 0;
  for (const ImageEntries* const entries :
       {&read.keys(), &read.tombstones(), &read.tree_tombstones(), &read.lock_delays(),
        &read.internal()}) {
    RETURN_IF_ERROR(CheckSorted(*entries, last_keys_[list++]));
    records_ += static_cast<uint64_t>(entries->size());
  }
  AddSizes(read.keys(), summary_.keys);
  AddSizes(read.internal(), summary_.internal);
  AddSizes(read.tombstones(), summary_.tombstones);
  AddSizes(read.tree_tombstones(), summary_.tombstones);
  for (const v1::Entry& key : read.keys()) CountKey(key);
  for (const v1::Entry& delay : read.lock_delays()) {
    if (delay.session().size() != kSessionIdBytes || !IsUtf8(delay.session())) {
      return Damaged("a lock delay has an invalid session");
    }
  }
  for (const v1::Session& session : read.sessions()) {
    if (session.id().size() != kSessionIdBytes ||
        (!sessions_.empty() && *sessions_.rbegin() >= session.id())) {
      return Damaged("a session has an invalid ID");
    }
    sessions_.insert(sessions_.end(), session.id());
    summary_.sessions.bytes += session.ByteSizeLong();
  }
  return read;
}

void ImageChecker::CountKey(const v1::Entry& key) {
  if (visit_) visit_(key);
  if (!key.session().empty()) lock_holders_.insert(key.session());
  const size_t slash = key.key().find('/');
  if (slash == std::string::npos) return;
  if (key.key().compare(0, slash + 1, prefix_.prefix) != 0) {
    EndPrefix();
    prefix_ = {key.key().substr(0, slash + 1)};
  }
  ++prefix_.keys;
  prefix_.bytes += key.key().size() + key.value().size();
}

void ImageChecker::EndPrefix() {
  if (prefix_.keys == 0) return;
  std::vector<PrefixSize>& largest = summary_.largest_prefixes;
  largest.insert(std::ranges::upper_bound(largest, prefix_.keys, std::greater(), &PrefixSize::keys),
                 prefix_);
  if (largest.size() > kPrefixesListed) largest.pop_back();
}

absl::StatusOr<ImageSummary> ImageChecker::Finish() {
  if (!header_) return ImageSummary();
  if (!std::ranges::includes(sessions_, lock_holders_)) return Damaged("a lock has no session");
  if (records_ + sessions_.size() != header_->records()) return Damaged("some are missing");
  EndPrefix();
  summary_.is_in_use =
      header_->keys_index() != 0 || header_->sessions_index() != 0 || summary_.internal.count > 0;
  summary_.sessions.count = sessions_.size();
  return std::move(summary_);
}

absl::Status ImageReader::Add(std::string_view chunk) {
  ASSIGN_OR_RETURN(const v1::ImageChunk read, checker_.Add(chunk));
  if (read.has_header()) {
    store_.keys_index = read.header().keys_index();
    store_.sessions_index = read.header().sessions_index();
    store_.index_offset = read.header().index_offset();
    store_.restore_index = read.header().restore_index();
  }
  AddEntries(read.keys(), keys_);
  AddEntries(read.tombstones(), tombstones_);
  AddEntries(read.tree_tombstones(), tree_tombstones_);
  AddEntries(read.lock_delays(), lock_delays_);
  AddEntries(read.internal(), internal_);
  for (const v1::Session& session : read.sessions()) AddSession(session);
  return absl::OkStatus();
}

void ImageReader::AddSession(const v1::Session& given) {
  auto session = std::make_unique<Session>();
  session->definition = given;
  store_.session_bytes += given.ByteSizeLong();
  store_.session_checks += CountChecks(given);
  store_.sessions.Insert(store_.sessions.size(), Ref<const Session>(session.release()));
}

absl::StatusOr<Store> ImageReader::Finish() {
  RETURN_IF_ERROR(checker_.Finish().status());
  for (const EntryRef& entry : keys_) {
    if (entry->session().empty()) continue;
    store_.locks.Set(Entry::Make({LockKey(entry->session(), entry->key())}));
  }
  store_.keys = EntryList(std::move(keys_));
  store_.tombstones = EntryList(std::move(tombstones_));
  store_.tree_tombstones = EntryList(std::move(tree_tombstones_));
  store_.lock_delays = EntryList(std::move(lock_delays_));
  store_.internal = EntryList(std::move(internal_));
  return std::move(store_);
}

}  // namespace pharos::kv
