// The address and SRV records of services: which instances, how many, and in which order.
#pragma once

#include "dns/answer/instance_choice.h"
#include "dns/answer/pending_reply.h"

namespace pharos::dns {

// For the forms that name instances: kService, kConnect, kIngress and kPreparedQuery.
Handled AnswerInstances(PendingReply& reply);
Handled AnswerServiceAddresses(PendingReply& reply, const Candidates& candidates);

}  // namespace pharos::dns
