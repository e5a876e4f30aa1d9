#include "dns/forward/upstreams/exchange.h"

#include <array>
#include <bit>
#include <limits>
#include <optional>

namespace pharos::dns {
namespace {

// One draw for the ID and a bit for each byte of the name.
QuerySecret DrawSecret(const UpstreamHealth& upstream, const Name& qname, Step& step) {
  std::array<uint8_t, sizeof(QuerySecret)> drawn{};
  const size_t case_bytes = upstream.LosesCase() ? 0 : (qname.size() + 7) / 8;
  step.context.fill_random(MutableOctets(drawn).first(sizeof(QuerySecret::id) + case_bytes));
  return std::bit_cast<QuerySecret>(drawn);
}

}  // namespace

Exchange::Exchange(Flight* flight, UpstreamHealth& to, const UpstreamQuestion& question,
                   Style style, Step& step)
    : upstream(&to),
      transport(to.upstream().tls ? Transport::kTcp : style.transport),
      number(step.context.next_number++ << std::numeric_limits<Caller>::digits |
             (transport == Transport::kUdp ? step.out.caller : kStreamCaller)),
      connection(to.connection()),
      query(MakeUpstreamQuery(question, DrawSecret(to, question.qname, step), style.edns)),
      sent(step.now),
      random_case(!style.client_spelling && !to.LosesCase()) {
  if (style.client_spelling) {
    query.spelled = question.qname;
    query.any_case = true;
  }
  query.padded = to.upstream().tls;
  if (to.upstream().tls) step.context.counters.tls.Add();
  if (IsTcpFallback()) step.context.counters.tcp.Add();
  step.context.open.emplace(number, flight);
  Send(step);
}

void Exchange::Send(Step& step) {
  step.context.counters.queries.Add();
  upstream->NoteQuery();
  ++sends;
  ForwarderOutput::Send& send = step.out.sends.emplace_back();
  send.exchange = number;
  send.transport = transport;
  send.connection = connection;
  send.upstream = upstream->upstream();
  std::array<uint8_t, kUpstreamQueryOctetsMax> message;
  send.message.assign(message.data(), message.data() + WriteUpstreamQuery(query, message));
}

void Exchange::Close(Step& step) const {
  step.context.open.erase(number);
  step.out.closes.push_back(number);
}

ReplyKind Exchange::Read(const SocketAddress& source, MutableOctets message, UpstreamAnswer& answer,
                         ReplyTraits& traits, Step& step) const {
  const ReplyKind kind = source == upstream->upstream().address
                             ? ReadUpstreamReply(query, transport, message, answer, &traits)
                             : ReplyKind::kMismatch;
  ForwarderCounters& counters = step.context.counters;
  (kind == ReplyKind::kMismatch ? counters.mismatches : counters.replies).Add();
  return kind;
}

bool Exchange::NoteReply(MonotonicTime now) const {
  // TCP says nothing about whether the upstream works over UDP.
  if (IsTcpFallback()) {
    upstream->NoteTcpReply();
    return false;
  }
  // Karn's rule, except for an upstream that is so slow that it seems to have an outage: all of its
  // queries are retransmitted, so its round trip would never be learned.
  const bool is_sample = sends == 1 || upstream->HasOutage(now);
  return upstream->NoteReply(is_sample ? std::optional(now - sent) : std::nullopt, now);
}

}  // namespace pharos::dns
