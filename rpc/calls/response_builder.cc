#include "rpc/calls/response_builder.h"

#include <tuple>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/hash/hash.h"
#include "base/mutex.h"
#include "proto/discovery.pb.h"
#include "rpc/calls/instances.h"

namespace pharos::rpc {

// Pieces that were encoded together. Immutable once it is in the table.
struct EncodedChunk {
  // The use, whether addresses are translated, the identity of the ServiceEntry, and its instances.
  // The pointers are only compared; the identity tells that they still mean the same.
  using Key =
      std::tuple<ResponseBuilder::Use, bool, uint64_t, std::vector<const registry::Instance*>>;

  ~EncodedChunk();

  std::shared_ptr<MemoryShare> share;
  std::vector<std::string> pieces;
  Key key;  // Without instances if it is not shared.
};

namespace {

// A chunk ends after one instance in so many, which is chosen by its hash. Selections that differ
// in a few instances therefore have most chunks in common.
constexpr size_t kInstancesPerChunk = 64;
// What each response that uses a piece holds for it, here and in gRPC.
constexpr size_t kSliceBytes = 192;
constexpr size_t kChunkBytes = 320;

// The chunks of instances that are in use, by the hash of their key. Thread-safe.
class ChunkTable {
 public:
  // Never destroyed, because gRPC may release a chunk while the process exits.
  static ChunkTable& Get() {
    static auto* const table = new ChunkTable;
    return *table;
  }

  std::shared_ptr<const EncodedChunk> Find(const EncodedChunk::Key& key) {
    const size_t hash = absl::HashOf(key);
    MutexLock lock(mutex_);
    const auto found = chunks_.find(hash);
    const auto chunk = found == chunks_.end() ? nullptr : found->second.lock();
    lock.Unlock();  // This may be the last reference.
    return chunk != nullptr && chunk->key == key ? chunk : nullptr;
  }
  void Add(const std::shared_ptr<const EncodedChunk>& chunk) {
    const size_t hash = absl::HashOf(chunk->key);
    const MutexLock lock(mutex_);
    chunks_[hash] = chunk;
  }
  void RemoveIfUnused(const EncodedChunk::Key& key) {
    const size_t hash = absl::HashOf(key);
    const MutexLock lock(mutex_);
    const auto found = chunks_.find(hash);
    if (found != chunks_.end() && found->second.expired()) chunks_.erase(found);
  }

 private:
  Mutex mutex_;
  absl::flat_hash_map<size_t, std::weak_ptr<const EncodedChunk>> chunks_ ABSL_GUARDED_BY(mutex_);
};

// It holds the chunk, and the share of the response that it is in.
::grpc::Slice SliceOf(const std::string& piece, const std::shared_ptr<const EncodedChunk>& chunk,
                      const std::shared_ptr<MemoryShare>& share) {
  using Owner = std::pair<std::shared_ptr<const EncodedChunk>, std::shared_ptr<MemoryShare>>;
  return {const_cast<char*>(piece.data()), piece.size(),
          [](void* owner) { delete static_cast<Owner*>(owner); }, new Owner(chunk, share)};
}

}  // namespace

EncodedChunk::~EncodedChunk() {
  if (!std::get<3>(key).empty()) ChunkTable::Get().RemoveIfUnused(key);
}

::grpc::ByteBuffer Encode(const google::protobuf::MessageLite& message,
                          const std::shared_ptr<MemoryShare>& share) {
  const auto chunk = std::make_shared<EncodedChunk>();
  const std::string& bytes = chunk->pieces.emplace_back(message.SerializeAsString());
  if (share != nullptr) share->ForceResize(kChunkBytes + bytes.size());
  const ::grpc::Slice slice = SliceOf(bytes, chunk, share);
  return {&slice, 1};
}

void ResponseBuilder::Add(const google::protobuf::MessageLite& fields) {
  const size_t bytes = fields.ByteSizeLong();
  if (piece_.size() + bytes > kPieceBytesMax) EndPiece();
  const size_t at = piece_.size();
  piece_.resize(at + bytes);
  fields.SerializeWithCachedSizesToArray(reinterpret_cast<uint8_t*>(piece_.data() + at));
}

void ResponseBuilder::AddInstances(Use use, const registry::ServiceEntry& service,
                                   std::span<const registry::Instance* const> instances,
                                   bool translate) {
  Append(EndChunk());
  discovery::v1::LookupResponse lookup;
  discovery::v1::WatchResponse watch;
  discovery::v1::Instance& item =
      use == Use::kLookup ? *lookup.add_instances() : *watch.add_changed();
  EncodedChunk::Key key(use, translate, service.identity.value(), {});
  std::vector<const registry::Instance*>& run = std::get<3>(key);
  for (const registry::Instance* const& next : instances) {
    run.push_back(next);
    if (absl::HashOf(next) % kInstancesPerChunk != 0 && &next != &instances.back()) continue;
    const size_t key_bytes = run.size() * sizeof(void*);
    if (const auto shared = ChunkTable::Get().Find(key)) {
      shared_bytes_ += kChunkBytes + key_bytes;
      for (const std::string& piece : shared->pieces) shared_bytes_ += piece.size();
      Count(shared->pieces.size() * kSliceBytes);
      Append(shared);
    } else {
      for (const registry::Instance* instance : run) {
        item.Clear();
        FillInstance(*instance, translate, item);
        use == Use::kLookup ? Add(lookup) : Add(watch);
      }
      own_bytes_ += key_bytes;
      if (const std::shared_ptr<EncodedChunk> chunk = EndChunk()) {
        chunk->key = key;
        ChunkTable::Get().Add(chunk);
        Append(chunk);
      }
    }
    run.clear();
  }
}

ResponseBuilder::Built ResponseBuilder::Finish() {
  Append(EndChunk());
  if (fits_) share_->ForceResize(own_bytes_);
  share_.reset();
  return {.fits = fits_, .needed_bytes = own_bytes_ + shared_bytes_, .pieces = std::move(slices_)};
}

void ResponseBuilder::Count(size_t bytes) {
  own_bytes_ += bytes;
  if (!fits_ || own_bytes_ <= share_->bytes() || share_->TryResize(own_bytes_)) return;
  fits_ = false;
  chunk_.clear();
  slices_.clear();
  share_.reset();
}

void ResponseBuilder::EndPiece() {
  if (piece_.empty()) return;
  Count(piece_.size() + kSliceBytes);
  if (fits_) chunk_.push_back(piece_);  // A copy has no spare capacity.
  piece_.clear();
}

std::shared_ptr<EncodedChunk> ResponseBuilder::EndChunk() {
  if (!piece_.empty()) own_bytes_ += kChunkBytes;
  EndPiece();
  if (chunk_.empty()) return nullptr;
  auto chunk = std::make_shared<EncodedChunk>();
  chunk->share = share_;
  chunk->pieces = std::exchange(chunk_, {});
  return chunk;
}

void ResponseBuilder::Append(const std::shared_ptr<const EncodedChunk>& chunk) {
  if (chunk == nullptr || !fits_) return;
  for (const std::string& piece : chunk->pieces) slices_.push_back(SliceOf(piece, chunk, share_));
}

}  // namespace pharos::rpc
