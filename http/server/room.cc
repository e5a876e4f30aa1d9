#include "http/server/room.h"

#include <utility>

#include "http/server/errors.h"

namespace pharos::http {

void AttemptWithRoom(const std::shared_ptr<LoopMailbox>& mailbox,
                     const std::shared_ptr<Exchange>& exchange, Attempt attempt,
                     std::function<void(const absl::Status&)> done) {
  const auto shared = std::make_shared<const Attempt>(std::move(attempt));
  (*shared)(0, [mailbox, exchange, shared, done = std::move(done)](size_t needed_bytes) {
    if (needed_bytes == 0) return done(absl::OkStatus());
    WaitForRoom(mailbox, exchange->response_share(), needed_bytes, [=](const absl::Status& room) {
      if (!room.ok()) return done(room);
      (*shared)(needed_bytes, [done](size_t) { done(absl::OkStatus()); });
    });
  });
}

void RespondWithRoom(const std::shared_ptr<LoopMailbox>& mailbox,
                     const std::shared_ptr<Exchange>& exchange,
                     std::function<void(size_t granted_bytes, Responder respond)> make) {
  const auto last = std::make_shared<Response>();
  AttemptWithRoom(
      mailbox, exchange,
      [exchange, last, make = std::move(make)](size_t granted_bytes,
                                               std::function<void(size_t)> end) {
        if (granted_bytes > 0 && exchange->gone()) return;
        make(granted_bytes, [last, end = std::move(end)](Response response) {
          *last = std::move(response);
          end(last->needed_bytes);
        });
      },
      [exchange, last](const absl::Status& room) {
        exchange->Respond(room.ok() ? std::move(*last) : ErrorResponse(room));
      });
}

std::shared_ptr<MemoryShare> HoldOrRefuse(Response& response, bool is_get,
                                          const std::string& client) {
  std::shared_ptr<MemoryShare> share;
  if (response.body != nullptr && !response.body->is_small()) {
    share = response.body->Hold(client, !is_get);
    if (share == nullptr) response = NoRoomResponse(response.body->memory_bytes());
  }
  if (response.needed_bytes > 0) MemoryBudget::Shared().CountRefusal();
  return share;
}

}  // namespace pharos::http
