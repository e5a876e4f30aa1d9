// The body of a response that is produced while it is sent, no faster than the client reads.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "base/memory/memory_budget.h"

namespace pharos::http {

// It is used and destroyed on the loop of its exchange. It holds its own share of the memory
// budget, which also covers the last piece that it has handed out.
class BodyStream {
 public:
  // Empty at the end. After an error the connection is closed, so that the client cannot take the
  // part that it has for the whole.
  using Piece = absl::StatusOr<std::string>;

  // Cancels a pending Next, whose `done` is then not called.
  virtual ~BodyStream() = default;
  // Calls `done` once, on the loop, possibly before it returns. `done` may destroy the stream. The
  // next call comes when the piece has been sent.
  virtual void Next(std::function<void(Piece)> done) = 0;
};

// For a reader that needs the whole body, which draws on `share`. The caller keeps the stream, and
// cancels by destroying it.
void ReadWhole(BodyStream& stream, std::shared_ptr<MemoryShare> share,
               std::function<void(absl::StatusOr<std::string>)> done);

}  // namespace pharos::http
