#include "dns/transfer/transfer.h"

#include <algorithm>
#include <utility>

#include "base/times.h"
#include "dns/transfer/zone_messages.h"
#include "dns/wire/extended_error.h"
#include "dns/wire/reply_writer.h"

namespace pharos::dns {
namespace {

// What became of the signature of a question.
struct Verdict {
  bool is_signed = false;  // There is a signature, right or wrong.
  TsigError error = TsigError::kNone;
  std::optional<TsigRecord> record;
  std::optional<TsigContext> context;  // By which the answer is signed.

  bool proven() const { return context.has_value() && error == TsigError::kNone; }
};

Verdict CheckSignature(Octets request, const TransferConfig& config, absl::Time now) {
  Verdict verdict;
  const FoundTsig found = FindTsig(request);
  if (!found.record) {
    verdict.is_signed = found.malformed;
    if (found.malformed) verdict.error = TsigError::kBadSignature;
    return verdict;
  }
  verdict.is_signed = true;
  verdict.record = found.record;
  const TsigKey* const key = config.FindKey(found.record->key_name);
  if (key == nullptr) {
    verdict.error = TsigError::kBadKey;
    return verdict;
  }
  TsigContext context(*key);
  verdict.error = context.Check(request, *found.record, now);
  // With a wrong signature, or none that was checked, ours would tell them nothing.
  const bool known =
      verdict.error != TsigError::kBadSignature && verdict.error != TsigError::kBadKey;
  if (known) verdict.context = std::move(context);
  return verdict;
}

// The reply with the signature that the verdict asks for.
size_t Seal(Verdict& verdict, absl::Time now, MutableOctets reply, size_t reply_octets) {
  if (!verdict.record) return reply_octets;
  std::vector<uint8_t> message(reply.begin(), reply.begin() + static_cast<ptrdiff_t>(reply_octets));
  if (verdict.context) {
    verdict.context->Sign(message, now, true, verdict.error);
  } else {
    AppendUnsignedTsig(*verdict.record, verdict.error, message);
  }
  if (message.size() > reply.size()) return reply_octets;
  std::ranges::copy(message, reply.begin());
  return message.size();
}

size_t WriteError(const Query& query, Rcode rcode, const ExtendedError* why, uint16_t flags,
                  MutableOctets reply) {
  ReplyWriter writer(query, reply, kPlainUdpOctetsMax, true);
  if (why != nullptr) writer.SetError(*why);
  return writer.Finish(rcode, flags);
}

bool IsAllowed(const TransferConfig& config, const IpAddress& client) {
  return config.allow.empty() || std::ranges::any_of(config.allow, [&client](const Cidr& network) {
           return network.Contains(client);
         });
}

}  // namespace

const TsigKey* TransferConfig::FindKey(const Name& name) const {
  const auto found =
      std::ranges::find_if(keys, [&name](const TsigKey& key) { return key.name == name; });
  return found == keys.end() ? nullptr : &*found;
}

std::optional<uint32_t> ReadIxfrSerial(Octets request) {
  if (request.size() < kHeaderOctets) return std::nullopt;
  // Behind one question there is no answer, and the SOA record is the whole authority section.
  if (LoadU16(&request[4]) != 1 || LoadU16(&request[6]) != 0 || LoadU16(&request[8]) != 1) {
    return std::nullopt;
  }
  Name name;
  const std::optional<size_t> question = ReadName(request, kHeaderOctets, name);
  if (!question || *question + 4 > request.size()) return std::nullopt;
  const std::optional<size_t> owner = ReadName(request, *question + 4, name);
  if (!owner) return std::nullopt;
  ByteReader reader(request, *owner);
  if (static_cast<RrType>(reader.U16()) != RrType::kSoa) return std::nullopt;
  reader.Take(6);
  const size_t rdata_octets = reader.U16();
  const size_t rdata_offset = reader.offset();
  reader.Take(rdata_octets);
  if (!reader.ok()) return std::nullopt;
  const std::optional<size_t> mname = ReadName(request, rdata_offset, name);
  const std::optional<size_t> rname = mname ? ReadName(request, *mname, name) : std::nullopt;
  if (!rname || *rname + 20 != rdata_offset + rdata_octets) return std::nullopt;
  return LoadU32(&request[*rname]);
}

TransferAnswer AnswerTransfer(Octets request, const Query& query,
                              const std::shared_ptr<const TransferConfig>& config,
                              const IpAddress& client, Transport transport, const Clock& clock,
                              MutableOctets reply) {
  const WallTime now = clock.Now();
  Verdict verdict = CheckSignature(request, *config, now);
  ZoneStore::Counters& counters = config->store->counters();
  const auto refuse = [&](Rcode rcode, std::string_view text) {
    counters.refused.fetch_add(1, std::memory_order_relaxed);
    config->store->NoteRequest(client, query.qname, {std::nullopt, std::string(text)});
    const ExtendedError why{InfoCode::kProhibited, text};
    return TransferAnswer{
        .messages = nullptr,
        .reply_octets = Seal(verdict, now, reply, WriteError(query, rcode, &why, 0, reply))};
  };
  if (!IsAllowed(*config, client)) {
    return refuse(Rcode::kRefused, "this address may not transfer the zone");
  }
  if (verdict.error != TsigError::kNone) return refuse(kRcodeNotAuth, "invalid TSIG signature");
  if (!config->keys.empty() && !verdict.proven()) {
    return refuse(Rcode::kRefused, "zone transfers require a TSIG signature");
  }
  std::shared_ptr<const ZoneVersion> version = config->store->Get(query.qname);
  if (version == nullptr) return refuse(Rcode::kServFail, "the zone is not ready");
  const bool incremental = query.qtype == RrType::kIxfr;
  const std::optional<uint32_t> has = incremental ? ReadIxfrSerial(request) : std::nullopt;
  // RFC 1995 section 2: one SOA record says that there is nothing newer, or over UDP, to come by
  // TCP.
  if (incremental && (!IsStream(transport) || (has && !IsSerialAbove(version->serial, *has)))) {
    counters.unchanged.fetch_add(1, std::memory_order_relaxed);
    config->store->NoteRequest(client, query.qname, {has, {}});
    ReplyWriter writer(query, reply, kPlainUdpOctetsMax, true);
    writer.AddRecord(Section::kAnswer, RrType::kSoa, writer.QnameOwner(), version->soa_ttl_s,
                     AsOctets(version->soa_rdata));
    return {.messages = nullptr,
            .reply_octets = Seal(verdict, now, reply, writer.Finish(Rcode::kNoError, kFlagAa))};
  }
  if (!IsStream(transport)) return refuse(Rcode::kRefused, "AXFR requires TCP");
  if (counters.under_way.load(std::memory_order_relaxed) >= kTransfersMax) {
    return refuse(Rcode::kRefused, "too many concurrent transfers");
  }
  const std::optional<size_t> from = has ? version->ChangesSince(*has) : std::nullopt;
  (from ? counters.changes : counters.whole).fetch_add(1, std::memory_order_relaxed);
  config->store->NoteRequest(client, query.qname, {version->serial, {}});
  return {.messages = std::make_unique<ZoneMessages>(std::move(version), from, query,
                                                     std::move(verdict.context), config, clock,
                                                     config->store)};
}

size_t SignReply(Octets request, const Query& query, const TransferConfig& config,
                 const IpAddress& client, const Clock& clock, size_t octets_max,
                 MutableOctets reply, size_t reply_octets) {
  // A signature would be one record more than OPT.
  const size_t others = query.edns ? 1 : 0;
  if (config.keys.empty() || reply_octets == 0 || LoadU16(&request[10]) <= others) {
    return reply_octets;
  }
  const WallTime now = clock.Now();
  Verdict verdict = CheckSignature(request, config, now);
  if (!verdict.is_signed) return reply_octets;
  if (verdict.error != TsigError::kNone) {
    // A secondary asks for the serial number first, and does not get as far as a transfer.
    if (query.qtype == RrType::kSoa && config.store != nullptr &&
        config.store->Get(query.qname) != nullptr) {
      config.store->NoteRequest(client, query.qname, {std::nullopt, "invalid TSIG signature"});
    }
    return Seal(verdict, now, reply, WriteError(query, kRcodeNotAuth, nullptr, 0, reply));
  }
  const size_t signature = TsigOctets(*config.FindKey(verdict.record->key_name));
  if (reply_octets + signature > octets_max) {
    const uint16_t flags = LoadU16(&reply[2]);
    reply_octets =
        WriteError(query, static_cast<Rcode>(flags & 0x0f), nullptr,
                   static_cast<uint16_t>((flags & (kFlagAa | kFlagRa)) | kFlagTc), reply);
  }
  return Seal(verdict, now, reply, reply_octets);
}

}  // namespace pharos::dns
