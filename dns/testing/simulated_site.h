// For tests: a site's name servers and their faults, as a function of time. These names exist, with
// an A record only:
//
//   www*.public.example, www*.partner.example
//   db*.corp.example      only the first recursor knows them
//   host*.lan             in a forward zone
//   files.cloud.example   an alias of host.lan, for which the recursors have another address
//   web.service.consul
//   files.service.consul  its address is files.cloud.example
#pragma once

#include <string>
#include <vector>

#include "dns/forward/special_names.h"
#include "dns/testing/reference_forwarder.h"
#include "dns/testing/upstream_test_message.h"

namespace pharos::dns {

struct Site {
  enum Server : uint8_t { kFirst, kSecond, kZoneServer };
  static constexpr absl::Duration kTimeout = absl::Seconds(2);

  // A server's own names are those in corp.example for the first, and in lan for the zone's.
  struct Fault {
    enum Kind : uint8_t {
      kStopped,  // Its machine refuses each packet.
      kSilent,
      kRefusesNames,  // Other than its own.
      kNoUplink,      // It answers only its own names and the class CHAOS, as dnsmasq does.
      kNoUplinkNoChaos,
      kDeadDomain,    // It is silent about partner.example.
      kForwardsBack,  // It asks the agent about names other than its own.
      kLosesPacket,   // Only one, and none of the reference's.
      kStalled,       // It queues all queries, and handles them when the fault ends.
    };

    bool is_dead() const { return kind == kStopped || kind == kSilent; }

    Server server;
    Kind kind;
    absl::Duration from = {}, until = absl::InfiniteDuration();
  };

  struct Reply : RecursorReply {
    UpstreamAnswer answer = {};
    const Fault* fault = nullptr;  // Why it is not usable.
    const Fault* stall = nullptr;
    absl::Duration queued = {};  // The part of the delay that is the stall's.
  };

  struct Reference {
    UpstreamAnswer answer;
    absl::Duration took;
    std::vector<std::pair<Name, Reply>> replies;  // All that it waited for.
  };

  std::vector<Server> ServersFor(const Name& qname) const {
    if (IsIn(qname, "lan.")) return {kZoneServer};
    return has_second ? std::vector{kFirst, kSecond} : std::vector{kFirst};
  }

  Reply ReplyOf(Server server, const UpstreamQuestion& question, absl::Duration when) const {
    const bool is_own =
        server != kSecond && IsIn(question.qname, server == kFirst ? "corp.example." : "lan.");
    const bool is_local = is_own || question.qclass == RrClass::kChaos;
    for (const Fault& fault : faults) {
      if (fault.server != server || when < fault.from || when >= fault.until) continue;
      const Fault::Kind kind = fault.kind;
      if (kind == Fault::kStalled) {
        Reply reply = ReplyOf(server, question, fault.until);
        reply.stall = &fault;
        reply.queued = fault.until - when;
        reply.delay += reply.queued;
        return reply;
      }
      if (kind == Fault::kStopped || (kind == Fault::kRefusesNames && !is_local)) {
        Reply reply{{Reply::kError, absl::Milliseconds(1)}, {}, &fault};
        reply.answer.rcode = Rcode::kRefused;
        return reply;
      }
      // The reference goes round a forwarding loop until its timeout.
      if (kind == Fault::kSilent || (kind == Fault::kNoUplinkNoChaos && !is_own) ||
          ((kind == Fault::kNoUplink || kind == Fault::kForwardsBack) && !is_local) ||
          (kind == Fault::kDeadDomain && IsIn(question.qname, "partner.example."))) {
        return {{}, {}, &fault};
      }
    }
    const UpstreamAnswer answer = Data(question, is_own);
    return {{answer.answer.empty() ? Reply::kDenial : Reply::kRecords,
             is_own && server == kFirst ? internal_delay : absl::Milliseconds(10)},
            answer};
  }

  // A recursor that loops may have its denial from the agent, so the next one is asked too. Its
  // NXDOMAIN does not count at all.
  bool IsDoubted(Server server, const Reply& reply) const {
    const auto loops = [](const Fault& fault) {
      return fault.server == kFirst && fault.kind == Fault::kForwardsBack;
    };
    return server == kFirst && has_second && reply.kind == Reply::kDenial &&
           std::ranges::any_of(faults, loops);
  }

  // What an agent with the reference forwarder answers. It follows aliases.
  Reference AskReference(UpstreamQuestion question, absl::Duration when) const {
    Reference result;
    const bool is_service = IsIn(question.qname, "consul.");
    std::vector<Record> aliases;
    while (true) {
      result.answer =
          IsIn(question.qname, "consul.") ? Data(question, true) : Forward(question, when, result);
      if (result.answer.answer.empty() || result.answer.answer[0].type != RrType::kCname) break;
      question.qname = *Name::FromWire(aliases.emplace_back(result.answer.answer[0]).rdata);
    }
    result.answer.answer.insert(result.answer.answer.begin(), aliases.begin(), aliases.end());
    if (is_service && !aliases.empty()) result.answer.rcode = Rcode::kNoError;
    return result;
  }

  bool has_second = false;
  uint32_t ttl_s = 300;
  absl::Duration internal_delay = absl::Milliseconds(10);
  std::vector<Fault> faults = {};  // The first that applies counts.

 private:
  static bool IsIn(const Name& name, std::string_view domain) {
    return name.IsAtOrBelow(*Name::FromText(domain));
  }

  // To the reference, a late reply is silence.
  Reply AwaitReply(Server server, const UpstreamQuestion& question, absl::Duration when) const {
    const Reply reply = ReplyOf(server, question, when);
    return reply.delay < kTimeout ? reply : Reply{{}, {}, reply.stall, reply.stall};
  }

  UpstreamAnswer Forward(const UpstreamQuestion& question, absl::Duration when,
                         Reference& result) const {
    for (const Server server : ServersFor(question.qname)) {
      const Reply reply = AwaitReply(server, question, when + result.took);
      result.replies.emplace_back(question.qname, reply);
      result.took += reply.Costs(kTimeout);
      if (!reply.is_usable()) continue;
      if (!IsDoubted(server, reply)) return reply.answer;
      if (reply.answer.rcode == Rcode::kNxDomain) continue;
      // The second does not know the first one's own names.
      result.took += AwaitReply(kSecond, question, when + result.took).Costs(kTimeout);
      return reply.answer;
    }
    return {};
  }

  UpstreamAnswer Data(const UpstreamQuestion& question, bool is_own) const {
    Name owner = question.qname;
    const std::string name = owner.Lower().ToText();
    const auto is = [&](std::string_view prefix, std::string_view domain) {
      return name.starts_with(prefix) && name.substr(name.find('.') + 1) == domain;
    };
    const bool is_alias = is("files", "cloud.example.") || is("files", "service.consul.");
    const bool exists = is_alias || owner.is_root() || is("www", "public.example.") ||
                        is("www", "partner.example.") || is("web", "service.consul.") ||
                        (is_own && (is("db", "corp.example.") || is("host", "lan.")));
    UpstreamAnswer answer = MakeDenial(Name(), exists, ttl_s);
    answer.authoritative = is_own;
    if (is_alias) {
      owner = *Name::FromText(is_own ? "files.cloud.example." : "host.lan.");
      answer.answer.push_back({question.qname,
                               RrType::kCname,
                               RrClass::kIn,
                               ttl_s,
                               {owner.wire().begin(), owner.wire().end()}});
    }
    if (exists && question.qtype == RrType::kA) {
      answer.answer.push_back({owner, RrType::kA, RrClass::kIn, ttl_s, {198, 51, 100, is_own}});
      answer.authority.clear();
    }
    return answer;
  }
};

}  // namespace pharos::dns
