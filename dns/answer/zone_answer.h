// Answers about the zone itself, nodes, addresses that are spelled in a name, and reverse names.
#pragma once

#include <cstdint>
#include <string_view>

#include "dns/answer/pending_reply.h"

namespace pharos::dns {

Handled AnswerApex(PendingReply& reply);
Handled AnswerNameServer(PendingReply& reply);
Handled AnswerNode(PendingReply& reply);
Handled AnswerSpelledAddress(PendingReply& reply);
Handled AnswerReverse(PendingReply& reply);

void AddNodeMeta(PendingReply& reply, Section section, const registry::Node& node,
                 const NameParts& owner, uint32_t ttl_s);
bool IsSpelledAddress(std::string_view digits);
// Adds the address that the digits spell if it is of the type; false if they spell none.
bool AddSpelledAddress(PendingReply& reply, std::string_view digits, const NameParts& owner,
                       RrType type, Section section, uint32_t ttl_s);

}  // namespace pharos::dns
