// Answers for a service's name that a resolver or a splitter steers (registry/steering/steering.h).
#pragma once

#include "dns/answer/pending_reply.h"

namespace pharos::dns {

Handled AnswerSteered(PendingReply& reply);

}  // namespace pharos::dns
