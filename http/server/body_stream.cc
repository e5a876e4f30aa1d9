#include "http/server/body_stream.h"

#include <utility>

namespace pharos::http {
namespace {

struct WholeBody {
  std::shared_ptr<MemoryShare> share;
  std::function<void(absl::StatusOr<std::string>)> done;
  std::string text = {};
  bool is_asking = false, wants_more = false;
};

// A loop, because a stream may answer at once any number of times.
void ReadPieces(BodyStream& stream, const std::shared_ptr<WholeBody>& whole) {
  whole->wants_more = true;
  if (std::exchange(whole->is_asking, true)) return;
  while (std::exchange(whole->wants_more, false)) {
    stream.Next([&stream, whole](BodyStream::Piece piece) {
      if (!piece.ok()) return whole->done(piece.status());
      if (piece->empty()) return whole->done(std::move(whole->text));
      // The text exists twice when it outgrows its capacity.
      const absl::Status room = whole->share->Resize(2 * (whole->text.size() + piece->size()));
      if (!room.ok()) return whole->done(room);
      whole->text += *piece;
      ReadPieces(stream, whole);
    });
  }
  whole->is_asking = false;
}

}  // namespace

void ReadWhole(BodyStream& stream, std::shared_ptr<MemoryShare> share,
               std::function<void(absl::StatusOr<std::string>)> done) {
  ReadPieces(stream, std::make_shared<WholeBody>(WholeBody{std::move(share), std::move(done)}));
}

}  // namespace pharos::http
