// The address and SRV records of services: which instances, how many, and in which order.
#pragma once

#include "dns/answer/instance_choice.h"
#include "dns/answer/pending_reply.h"
#include "dns/answer/srv_records.h"

namespace pharos::dns {

// For the forms that name instances: kService, kConnect, kIngress and kPreparedQuery.
Handled AnswerInstances(PendingReply& reply);

Handled AnswerServiceAddresses(PendingReply& reply, const Candidates& candidates);
// `zone` is that of the candidates' datacenter.
Handled AnswerServiceSrv(PendingReply& reply, const Candidates& candidates, const Zone& zone);
// Writes records that have been chosen.
Handled FinishSrv(PendingReply& reply, SrvRecords& records, uint32_t ttl_s);
// For candidates that all fail.
Handled DenyFailing(PendingReply& reply, const Candidates& candidates);

}  // namespace pharos::dns
