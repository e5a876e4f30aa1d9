// Answers the relayed requests that arrive as gRPC calls, which need each response in one message.
#pragma once

#include <functional>
#include <memory>

#include "base/threads/loop_mailbox.h"
#include "cluster/follow/catalog_service.h"
#include "http/api/relay_session.h"

namespace pharos::http {

// Has `handler` answer the call on the mailbox's loop. The answer is ResourceExhausted if the
// memory budget has no room for all of it. The result tells that the caller has gone. Any thread.
std::function<void()> AnswerOldAgent(const std::shared_ptr<LoopMailbox>& mailbox,
                                     cluster::OldHttpCall call, RelayedHandler handler);

}  // namespace pharos::http
