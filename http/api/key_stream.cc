#include "http/api/key_stream.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "http/api/large_reads.h"
#include "http/api/response_cache.h"

namespace pharos::http {
namespace {

constexpr absl::Duration kReplacedKeysPoll = absl::Milliseconds(50);

class KeyStream : public BodyStream {
 public:
  KeyStream(Loop& loop, const Published<kv::Store>& current, KeyStreamSource source)
      : current_(current),
        source_(std::move(source)),
        access_(source_.access->authorizer()),
        writer_(std::in_place, source_.list, *source_.store, access_),
        json_(source_.pretty ? JsonWriter::Style::kIndented : JsonWriter::Style::kCompact),
        poll_(loop.uv()),
        pause_(loop.uv()) {
    poll_.Every(kReplacedKeysPoll, [this] { LimitReplacedKeys(); });
  }

  void Next(std::function<void(Piece)> done) override {
    if (!writer_) return done(end_);
    const bool is_complete = writer_->Write(json_, kLargeReadBytes);
    std::string piece = is_complete ? json_.Take() : json_.TakePiece();
    if (is_complete) End("");
    if (!piece.empty()) return done(std::move(piece));
    // These keys were all hidden. Other requests get their turn before the next ones.
    pause_.Once(absl::Milliseconds(1), [this, done = std::move(done)] { Next(done); });
  }

 private:
  void LimitReplacedKeys() {
    const size_t allocated = kv::Entry::AllocatedBytes();
    const size_t stored = Published<kv::Store>::ReadGuard(current_)->keys.bytes();
    const size_t replaced = allocated - std::min(allocated, stored);
    replaced_by_others_ = std::min(replaced_by_others_, replaced);
    // The budget shrinks as they grow, so this is about 30% of the free memory.
    if (replaced - replaced_by_others_ <= 2 * source_.share->budget().LargestShare()) return;
    End(absl::ResourceExhaustedError(
        "too many keys were replaced while a client was reading a list of them"));
  }

  void End(Piece end) {
    end_ = std::move(end);
    poll_.Cancel();
    writer_.reset();
    source_.store.reset();
  }

  const Published<kv::Store>& current_;
  KeyStreamSource source_;
  const Access access_;                  // The permissions at the start.
  std::optional<KeyListWriter> writer_;  // Unset once `end_` is set.
  JsonWriter json_;
  Piece end_;
  size_t replaced_by_others_ = SIZE_MAX;
  LoopTimer poll_, pause_;
};

}  // namespace

size_t WholeKeyListBytesMax() {
  return std::min<size_t>(ResponseCache::kBytesMax, MemoryBudget::Shared().LargestShare() / 8);
}

// A piece exists twice while it becomes a chunk, and a value once more while it is encoded.
size_t KeyStreamBytes(const KeyListSize& size) {
  return 4 * kLargeReadBytes + 3 * size.largest_entry_bytes;
}

std::shared_ptr<BodyStream> MakeKeyStream(Loop& loop, const Published<kv::Store>& current,
                                          KeyStreamSource source) {
  return std::make_shared<KeyStream>(loop, current, std::move(source));
}

}  // namespace pharos::http
