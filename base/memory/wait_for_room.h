// How work on a loop's thread waits for room in the memory budget.
#pragma once

#include <functional>
#include <memory>
#include <utility>

#include "absl/status/status.h"
#include "base/memory/memory_budget.h"
#include "base/threads/loop_mailbox.h"

namespace pharos {

// Calls `done` in a later turn of the mailbox's loop, when `share` has `bytes` or cannot get them.
inline void WaitForRoom(std::shared_ptr<LoopMailbox> mailbox, std::shared_ptr<MemoryShare> share,
                        size_t bytes, std::function<void(const absl::Status&)> done) {
  MemoryBudget::Wait(std::move(share), bytes,
                     [mailbox = std::move(mailbox),
                      done = std::move(done)](const MemoryBudget::Granted& granted) mutable {
                       LoopMailbox::Post(mailbox, [done = std::move(done),
                                                   status = granted.status()] { done(status); });
                     });
}

}  // namespace pharos
