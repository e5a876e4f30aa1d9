#include "dns/dnssec/denial.h"

#include <array>
#include <cstdint>

#include "dns/answer/alias.h"

namespace pharos::dns {
namespace {

// Limits the work for a name with very many labels. A denial that begins lower is still valid.
constexpr int kAncestorsMax = 8;

}  // namespace

std::optional<Rcode> NegativeRcode(const Query& like, const Name& name, RrType type,
                                   const AnswerContext& context) {
  DerivedQuery derived(like, name, type);
  // A small reply is enough.
  derived.query.edns.emplace().dnssec_ok = true;
  AnswerContext probe = context;
  probe.transport = Transport::kUdp;
  probe.may_resolve = false;
  std::array<uint8_t, kPlainUdpOctetsMax> reply;
  if (Answer(derived.query, probe, reply).outcome != Outcome::kReply) return std::nullopt;
  const uint16_t flags = LoadU16(&reply[2]);
  const auto rcode = static_cast<Rcode>(flags & 0x0f);
  if (LoadU16(&reply[6]) > 0) return std::nullopt;
  if (rcode == Rcode::kNxDomain || (rcode == Rcode::kNoError && (flags & kFlagTc) == 0))
    return rcode;
  return std::nullopt;
}

// In Consul's profile, `_<service>._<tag>` without `.service` exists only for SRV.
bool MayExistForSrv(const Query& like, const Name& name, const AnswerContext& context) {
  return !context.config.standard && like.qtype != RrType::kSrv && name.wire()[1] == '_' &&
         NegativeRcode(like, name, RrType::kSrv, context) != Rcode::kNxDomain;
}

Name FirstMissingName(const Query& like, Name missing, const Name& zone,
                      const AnswerContext& context) {
  for (int i = 0; i < kAncestorsMax; ++i) {
    const Name parent = missing.Parent();
    // Some forms of names exist only for SRV.
    if (parent.size() <= zone.size() ||
        NegativeRcode(like, parent, RrType::kSrv, context) != Rcode::kNxDomain) {
      break;
    }
    missing = parent;
  }
  return missing;
}

}  // namespace pharos::dns
