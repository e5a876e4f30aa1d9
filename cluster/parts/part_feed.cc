#include "cluster/parts/part_feed.h"

#include <bit>

#include "registry/copies/image.h"

namespace pharos::cluster {
namespace {

size_t BytesOfKey(const registry::PartKey& key) { return 112 + key.group.size() + key.id.size(); }

// As registry::PartWriter::MayRead. `rights` is null without a viewer.
bool MayReadRecord(const acl::Authorizer* rights, std::string_view node, std::string_view service) {
  const auto may_read = [rights](acl::Resource resource, std::string_view name) {
    return rights == nullptr || name.empty() || rights->May(resource, acl::Level::kRead, name);
  };
  return may_read(acl::Resource::kNode, node) && may_read(acl::Resource::kService, service);
}

}  // namespace

std::set<uint64_t> PartAudience::TakeMarked() {
  const MutexLock lock(mutex_);
  return std::exchange(marked_, {});
}

void PartAudience::Mark(uint64_t id, bool is_marked) {
  const MutexLock lock(mutex_);
  if (is_marked) {
    marked_.insert(id);
  } else {
    marked_.erase(id);
  }
}

bool PartAudience::HoldKeys(size_t bytes) {
  const MutexLock lock(mutex_);
  const size_t total = key_bytes_ + bytes;
  if (total > kKeyBytesMax || (total > kFreeKeyBytes && !share_.TryResize(std::bit_ceil(total))))
    return false;
  key_bytes_ = total;
  return true;
}

void PartAudience::ReleaseKeys(size_t bytes) {
  const MutexLock lock(mutex_);
  key_bytes_ -= bytes;
  share_.ForceResize(key_bytes_ > kFreeKeyBytes ? std::bit_ceil(key_bytes_) : 0);
}

std::unique_ptr<PartReader> PartFeed::Open(const registry::Topic& topic,
                                           std::shared_ptr<PartAudience> audience, uint64_t id) {
  std::unique_ptr<PartReader> reader(new PartReader);
  reader->feed_ = shared_from_this();
  reader->audience_ = std::move(audience);
  reader->id_ = id;
  const std::string& viewer = reader->audience_->options_.viewer;
  const MutexLock lock(mutex_);
  ++reader_count_;
  reader->part_ = parts_.try_emplace(topic).first;
  reader->part_->second.readers.insert(reader.get());
  if (resolve_viewer_ && !viewer.empty()) {
    viewers_.insert(reader.get());
    reader->rights_ = snapshot_ == nullptr ? acl::Authorizer::Nothing()
                                           : resolve_viewer_(snapshot_->acl(), viewer);
  }
  return reader;
}

void PartFeed::Close(PartReader& reader) {
  const MutexLock lock(mutex_);
  --reader_count_;
  DropChanges(reader);
  reader.audience_->Mark(reader.id_, false);
  viewers_.erase(&reader);
  Part& part = reader.part_->second;
  part.readers.erase(&reader);
  if (!part.readers.empty()) return;
  part.keys = nullptr;
  if (!part.standing) parts_.erase(reader.part_);
}

void PartFeed::DropChanges(PartReader& reader) {
  size_t bytes = 0;
  for (const registry::PartKey& key : reader.changed_) bytes += BytesOfKey(key);
  reader.changed_.clear();
  reader.audience_->ReleaseKeys(bytes);
  reader.needs_whole_ = true;
}

void PartFeed::Notify(PartReader& reader) {
  reader.audience_->Mark(reader.id_, true);
  to_wake_.insert(reader.audience_);
}

void PartFeed::RestartAndNotify(PartReader& reader) {
  DropChanges(reader);
  reader.is_in_whole_ = false;
  Notify(reader);
}

void PartFeed::OnChange(const registry::PartChange& change) {
  const auto found = parts_.find(change.topic);
  if (found == parts_.end()) return;
  Part& part = found->second;
  if (part.keys != nullptr && change.is_removed) part.keys->erase(change.key);
  if (part.keys != nullptr && !change.is_removed) part.keys->insert(change.key);
  for (PartReader* const reader : part.readers) {
    if (reader->needs_whole_ || reader->changed_.contains(change.key)) continue;
    // Even the key of a record that a viewer may not read is kept from it.
    const acl::Authorizer* const rights = reader->rights_.get();
    if (rights != nullptr && change.topic == registry::Topic::Acl()) continue;
    if (!MayReadRecord(rights, change.node, change.service)) continue;
    // Another node may now stand for a node's name, so that part is always sent whole.
    if (change.topic.kind() != registry::Topic::Kind::kNode &&
        reader->audience_->HoldKeys(BytesOfKey(change.key))) {
      reader->changed_.insert(change.key);
    } else {
      DropChanges(*reader);
    }
    Notify(*reader);
  }
}

void PartFeed::Advance(const registry::Snapshot* snapshot) {
  const MutexLock lock(mutex_);
  const registry::Snapshot* const before = std::exchange(snapshot_, snapshot);
  if (snapshot == nullptr || snapshot == before || reader_count_ == 0) return;
  const bool is_replaced = before == nullptr || before->epoch() != snapshot->epoch();
  if (is_replaced || before->acl().index() != snapshot->acl().index()) ResolveViewers();
  if (!is_replaced) {
    return registry::ForEachPartChange(
        *before, *snapshot,
        [this](const registry::PartChange& change)
            ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) { OnChange(change); });
  }
  for (auto& [topic, part] : parts_) {
    part.keys = nullptr;
    for (PartReader* const reader : part.readers) RestartAndNotify(*reader);
  }
}

void PartFeed::ResolveViewers() {
  std::map<std::string_view, std::shared_ptr<const acl::Authorizer>> resolved;
  for (PartReader* const reader : viewers_) {
    const std::string& viewer = reader->audience_->options_.viewer;
    auto& rights = resolved[viewer];
    if (rights == nullptr) rights = resolve_viewer_(snapshot_->acl(), viewer);
    if (std::exchange(reader->rights_, rights) != rights) RestartAndNotify(*reader);
  }
}

void PartFeed::UpdateViewers() {
  const MutexLock lock(mutex_);
  if (snapshot_ != nullptr) ResolveViewers();
}

void PartFeed::SetStanding(const Standing& standing) {
  const MutexLock lock(mutex_);
  if (std::exchange(standing_, standing) == standing) return;
  for (auto& [topic, part] : parts_) {
    for (PartReader* const reader : part.readers) {
      reader->needs_standing_ = true;
      Notify(*reader);
    }
  }
}

void PartFeed::SetStanding(const registry::Topic& topic, const std::optional<Standing>& standing) {
  const MutexLock lock(mutex_);
  const auto at = parts_.try_emplace(topic).first;
  Part& part = at->second;
  // A stale part's age is worth repeating, since the reader may have had newer data before.
  const bool is_news =
      std::exchange(part.standing, standing) != standing || (standing && standing->stale_since_ms);
  for (PartReader* const reader : part.readers) {
    reader->needs_standing_ = reader->needs_standing_ || is_news;
    if (standing) Notify(*reader);
  }
  if (!standing && part.readers.empty()) parts_.erase(at);
}

void PartFeed::Refuse(const registry::Topic& topic) {
  const MutexLock lock(mutex_);
  const auto found = parts_.find(topic);
  if (found == parts_.end()) return;
  for (PartReader* const reader : found->second.readers) {
    if (!std::exchange(reader->is_refused_, true)) Notify(*reader);
  }
}

void PartFeed::Wake() {
  MutexLock lock(mutex_);
  const auto audiences = std::exchange(to_wake_, {});
  lock.Unlock();
  for (const auto& audience : audiences) audience->options_.wake();
}

bool PartFeed::has_readers() {
  const MutexLock lock(mutex_);
  return reader_count_ > 0;
}

bool PartFeed::IsWatched(const registry::Topic& topic) {
  const MutexLock lock(mutex_);
  const auto found = parts_.find(topic);
  return found != parts_.end() && !found->second.readers.empty();
}

std::vector<registry::Topic> PartFeed::Lacking() {
  std::vector<registry::Topic> lacking;
  const MutexLock lock(mutex_);
  for (const auto& [topic, part] : parts_) {
    if (!part.standing.value_or(standing_).is_there) lacking.push_back(topic);
  }
  return lacking;
}

void PartFeed::WriteRecords(PartReader& reader, HasRoom has_room, peer::v1::PartUpdate& update) {
  auto& [topic, part] = *reader.part_;
  registry::PartWriter writer(*snapshot_, topic, *update.mutable_records(),
                              [&reader](std::string_view node, std::string_view service) {
                                return MayReadRecord(reader.rights_.get(), node, service);
                              });
  const registry::PartKey from = std::exchange(reader.next_, {});
  size_t removed_bytes = 0;
  const bool is_whole = std::exchange(reader.is_in_whole_, false);
  // Returns false if the key is left for the next update. The first one never is.
  const auto add = [&](const registry::PartKey& key) {
    const size_t bytes = writer.bytes() + removed_bytes;
    if (bytes > 0 && !has_room(bytes, is_whole)) {
      reader.next_ = key;
      reader.is_in_whole_ = is_whole;
      return false;
    }
    if (writer.Add(key) || is_whole) return true;
    peer::v1::PartUpdate::Key& removed = *update.add_removed();
    removed.set_group(key.group);
    removed.set_id(key.id);
    removed_bytes += removed.ByteSizeLong();
    return true;
  };
  if (!is_whole) {
    auto at = reader.changed_.lower_bound(from);
    for (; at != reader.changed_.end() && add(*at); at = reader.changed_.erase(at))
      reader.audience_->ReleaseKeys(BytesOfKey(*at));
  } else if (registry::HasNodes(topic)) {
    registry::ForEachNodeKey(*snapshot_, topic, from, add);
  } else if (reader.rights_ == nullptr || topic != registry::Topic::Acl()) {
    if (part.keys == nullptr)
      part.keys = std::make_unique<std::set<registry::PartKey>>(RecordKeys(*snapshot_, topic));
    for (auto at = part.keys->lower_bound(from); at != part.keys->end() && add(*at);) ++at;
  }
}

absl::StatusOr<bool> PartFeed::Next(PartReader& reader, uint64_t now_ms, HasRoom has_room,
                                    peer::v1::PartUpdate& update) {
  const MutexLock lock(mutex_);
  if (reader.is_refused_)
    return absl::ResourceExhaustedError("the server has no room for this catalog entry");
  const Standing standing = reader.part_->second.standing.value_or(standing_);
  if (snapshot_ == nullptr || !standing.is_there) return false;
  const PartAudience::Options& options = reader.audience_->options_;
  const auto has_records = [&reader] {
    return reader.needs_whole_ || reader.is_in_whole_ || !reader.changed_.empty();
  };
  update.set_id(reader.id_);
  if (standing.stale_since_ms) {
    update.set_stale(true);
    update.set_age_ms(static_cast<int64_t>(now_ms) - *standing.stale_since_ms);
  }
  if (options.only_direct && !standing.is_direct) {
    // An update would end the transfer, and what has arrived would pass for all of it.
    if (reader.has_more_) return absl::UnavailableError("the server has lost its direct path");
    update.set_stale(true);
    return std::exchange(reader.was_direct_, false);
  }
  if (!std::exchange(reader.needs_standing_, false) && !has_records()) return false;
  if (reader.needs_whole_ && !reader.is_in_whole_) {
    reader.needs_whole_ = false;
    reader.is_in_whole_ = true;
    reader.next_ = {};
    update.set_first(true);
  }
  WriteRecords(reader, has_room, update);
  // Queries and ACLs depend on each other, so they take effect only as they are in one snapshot.
  update.set_more(registry::HasNodes(reader.part_->first) ? reader.is_in_whole_ : has_records());
  reader.has_more_ = update.more();
  reader.was_direct_ = true;
  if (has_records()) reader.audience_->Mark(reader.id_, true);
  for (catalog::v1::ImageRecord& record : *update.mutable_records()->mutable_records()) {
    if (record.has_query()) registry::HideQueryToken(*record.mutable_query()->mutable_query());
  }
  return true;
}

}  // namespace pharos::cluster
