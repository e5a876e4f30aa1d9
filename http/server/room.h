// How responses get room in the memory budget. On an HTTP thread.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "base/memory/wait_for_room.h"
#include "http/server/exchange.h"

namespace pharos::http {

// Work that draws on an exchange's response share. It calls `end` on the mailbox's loop, with the
// size of the share that it has lacked, or 0. `granted_bytes` is 0 for the first attempt.
using Attempt = std::function<void(size_t granted_bytes, std::function<void(size_t)> end)>;
// If the first attempt lacks room, it waits for that and makes a second one. `done` gets the
// refusal if the wait fails.
void AttemptWithRoom(const std::shared_ptr<LoopMailbox>& mailbox,
                     const std::shared_ptr<Exchange>& exchange, Attempt attempt,
                     std::function<void(const absl::Status&)> done);

// The same for work that makes the response. It may call `respond` only on the mailbox's loop.
using Responder = std::function<void(Response)>;
void RespondWithRoom(const std::shared_ptr<LoopMailbox>& mailbox,
                     const std::shared_ptr<Exchange>& exchange,
                     std::function<void(size_t granted_bytes, Responder respond)> make);

// Returns the share of a large body, to be held while it is sent. Without room, the response to a
// GET becomes a refusal. Any other request may have changed something, so its response stays.
std::shared_ptr<MemoryShare> HoldOrRefuse(Response& response, bool is_get,
                                          const std::string& client);

}  // namespace pharos::http
