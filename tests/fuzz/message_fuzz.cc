// Whole queries: whatever a client sends, in every configuration, gets a reply that is sound and
// says what the catalog says.
#include <cstddef>
#include <cstdint>
#include <vector>

#include <iostream>
#include <string>
#include "base/check.h"
#include "base/testing/manual_clock.h"
#include "dns/answer/alias.h"
#include "dns/answer/answer_limits.h"
#include "dns/answer/handler.h"
#include "dns/signed_answers.h"
#include "dns/testing/validator.h"
#include "tests/fuzz/message_catalog.h"
#include "tests/fuzz/message_input.h"
#include "tests/fuzz/message_reply.h"
#include "tests/fuzz/message_world.h"

namespace pharos::fuzz {
namespace {

constexpr int kRoundsMax = 3;  // As the server resolves names outside.

// Handles the request, with all names outside that it needs, as a DNS thread does.
dns::Handled HandleToTheEnd(const Input& input, Transport transport,
                            std::vector<dns::ExternalAnswer>& external,
                            std::vector<uint8_t>& reply) {
  dns::CookieMaker cookies(input.config.cookies);
  const ManualClock clock(absl::FromUnixSeconds(1'700'000'000));
  for (int round = 0;; ++round) {
    Random random(input.seed);
    dns::AnswerScratch scratch;
    dns::Query query;
    const bool last = round == kRoundsMax;
    dns::Handled handled = dns::HandleQuery(
        input.request, {input.config, TestSnapshot(), transport, random, scratch, external, !last},
        query, reply);
    if (handled.outcome != dns::Outcome::kResolve) return handled;
    CHECK(!last && input.config.recursion_available && !handled.needed.empty());
    CHECK(handled.needed.size() + external.size() <= dns::kExternalNamesMax);
    for (const dns::UpstreamQuestion& question : handled.needed) {
      external.push_back({question, AskWorld(question, input.world)});
    }
  }
}

void Try(const Input& input, Transport transport) {
  // Exactly as long as the largest reply, so that ASan sees a write past its end.
  std::vector<uint8_t> reply(dns::kMessageOctetsMax);
  std::vector<dns::ExternalAnswer> external;
  const dns::Handled handled = HandleToTheEnd(input, transport, external, reply);
  switch (handled.outcome) {
    case dns::Outcome::kDrop:
      CHECK(input.request.size() < dns::kHeaderOctets || (input.request[2] & 0x80) != 0);
      return;
    case dns::Outcome::kForward:
      CHECK(input.config.recursion_available);
      return;
    default:
      CheckReply(input.request, Octets(reply).first(handled.reply_octets), transport, input.config,
                 external);
  }
}

// The same request with DO, to an agent that signs: the reply fits, and validates.
void TrySigned(const Input& input, Transport transport) {
  const ManualClock clock(absl::FromUnixSeconds(1'700'000'000));
  dns::Query query;
  if (dns::ParseQuery(input.request, query) != dns::ParseResult::kQuery || !query.edns ||
      query.edns->version > 0 || !dns::IsInZones(input.config, query.qname)) {
    return;
  }
  query.edns->dnssec_ok = true;
  dns::AnswerConfig config = input.config;
  config.dnssec = dns::MakeSigningKeys(config.zones, clock.Now());
  dns::WorkerCounters counters;
  dns::SignedAnswers answers(counters, input.seed);
  answers.SetConfig(config);
  std::vector<uint8_t> reply(dns::kMessageOctetsMax);
  std::vector<dns::ExternalAnswer> external;
  Random random(input.seed), continue_with(0);
  dns::AnswerScratch scratch;
  dns::AnswerContext context{config, TestSnapshot(), transport, random, scratch, external};
  context.clock = &clock;
  dns::Handled handled = answers.Answer(query, nullptr, context, reply, continue_with);
  if (handled.outcome == dns::Outcome::kResolve) {
    for (const dns::UpstreamQuestion& question : handled.needed) {
      external.push_back({question, AskWorld(question, input.world)});
    }
    random = continue_with;
    context.may_resolve = false;
    handled = dns::Answer(query, context, reply);
    handled.reply_octets = answers.Sign(query, context, reply, handled.reply_octets);
  }
  if (counters.signing.signed_replies.value() == 0) return;
  CHECK(handled.reply_octets <= dns::ReplyLimits::For(query, transport).octets_max);
  const std::string error =
      dns::FindValidationError(Octets(reply).first(handled.reply_octets), config, clock.Now());
  if (!error.empty()) std::cerr << query.qname.ToText() << ": " << error << "\n";
  CHECK(error.empty());
}

}  // namespace
}  // namespace pharos::fuzz

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const pharos::fuzz::Input input = pharos::fuzz::ReadInput({data, size});
  for (const pharos::Transport transport : {pharos::Transport::kUdp, pharos::Transport::kTcp}) {
    pharos::fuzz::Try(input, transport);
    pharos::fuzz::TrySigned(input, transport);
  }
  return 0;
}
