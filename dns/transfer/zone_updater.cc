#include "dns/transfer/zone_updater.h"

#include <algorithm>
#include <array>
#include <functional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "dns/wire/put_octets.h"
#include "dns/wire/type_names.h"
#include "dns/wire/types.h"

namespace pharos::dns {
namespace {

constexpr uint32_t kUnknownTtl = UINT32_MAX;
constexpr uint32_t kMarkerTtlS = 60;
constexpr size_t kUpdateOctets = size_t{32} * 1024;
// Beside its name and RDATA, with room for the label of a bucket.
constexpr size_t kRecordFrameOctets = 24;
constexpr size_t kStepsMax = 128;
// BIND takes 100 records of one name and type by default, so the index is a tree: `_pharos` lists
// groups, `_pharos-GG` their buckets, `_pharos-GGBB` has markers. That is room for 250,000.
constexpr uint64_t kFanOut = 64;
constexpr size_t kGroupDigits = 2, kBucketDigits = 4;
// After so many refusals it is in doubt again whether it is the records that are refused.
constexpr int kRefusalsPerProbe = 64;
constexpr std::string_view kIndexLabel = "_pharos";
constexpr uint16_t kUpdateFlags = static_cast<uint16_t>(kOpcodeUpdate) << 11;
constexpr size_t kTextOctetsMax = 255;
// RFC 2136 section 2.2: an RRset exists that ought not to, and the other way round.
constexpr uint16_t kYxRrset = 7, kNxRrset = 8;

std::string Label(std::string_view text) {
  std::string label(1, static_cast<char>(text.size()));
  label += text;
  return label;
}

// TXT RDATA of a text (RFC 1035 section 3.3.14).
std::string TextRdata(std::string_view text) {
  std::string rdata;
  do {
    rdata += Label(text.substr(0, kTextOctetsMax));
    text.remove_prefix(std::min(text.size(), kTextOctetsMax));
  } while (!text.empty());
  return rdata;
}
std::string JoinTexts(Octets rdata) {
  std::string text;
  ByteReader reader(rdata);
  while (reader.remaining() > 0) text += AsText(reader.Take(reader.U8()));
  return text;
}

// FNV-1a: the same on every server and in every version.
std::string BucketOf(const MarkedRecord& record) {
  uint64_t hash = 0xcbf29ce484222325;
  for (const char c : record.ToMarker()) {
    hash = (hash ^ static_cast<uint8_t>(c)) * 0x100000001b3;
  }
  hash ^= hash >> 32;
  return absl::StrFormat("%02x%02x", hash / kFanOut % kFanOut, hash % kFanOut);
}
std::string BucketLabel(std::string_view bucket) {
  return Label(std::string(kIndexLabel) + "-" + std::string(bucket));
}

// Calls `visit` with the type and RDATA of each record of the answer section.
void ForEachAnswer(Octets message, const std::function<void(RrType, size_t, Octets)>& visit) {
  if (message.size() < kHeaderOctets) return;
  size_t offset = kHeaderOctets;
  Name name;
  for (int i = LoadU16(&message[4]); i > 0; --i) {
    const std::optional<size_t> after = ReadName(message, offset, name);
    if (!after) return;
    offset = *after + 4;
  }
  for (int i = LoadU16(&message[6]); i > 0; --i) {
    const std::optional<size_t> after = ReadName(message, offset, name);
    if (!after) return;
    ByteReader reader(message, *after);
    const auto type = static_cast<RrType>(reader.U16());
    reader.Take(6);
    const size_t octets = reader.U16();
    const size_t begin = reader.offset();
    const Octets rdata = reader.Take(octets);
    if (!reader.ok()) return;
    offset = reader.offset();
    visit(type, begin, rdata);
  }
}

std::string LabelsBelow(const Name& name, const Name& ancestor) {
  return std::string(AsText(name.Lower().wire().first(name.size() - ancestor.size())));
}

// Those of which somebody else's records can keep one of `type` from a name. PowerDNS may take a
// CNAME beside addresses, and then hides them.
std::vector<RrType> TypesInTheWay(RrType type) {
  if (type == RrType::kCname) return {type, RrType::kA, RrType::kAaaa};
  return {type};
}

std::string AnswerText(uint16_t rcode) {
  const auto said = static_cast<Rcode>(rcode);
  return said == kRcodeNotAuth ? "NOTAUTH" : RcodeName(said);
}

// Why a primary answers so to an update that any zone can take.
std::string WhyNoUpdates(uint16_t rcode) {
  const char* cause = "check the primary's log";
  if (static_cast<Rcode>(rcode) == kRcodeNotAuth) {
    cause = "the server is not the primary for zone_update.zone, which must be a zone apex";
  } else if (static_cast<Rcode>(rcode) == Rcode::kRefused) {
    cause = "the zone is frozen, or the key may not write TXT records below the domain";
  }
  return absl::StrCat("updates fail with ", AnswerText(rcode), ": ", cause);
}

template <typename Visit>
void ForEachRecord(const std::vector<OwnedRecords>& names, const Visit& visit) {
  for (const OwnedRecords& name : names) {
    for (const ZoneRecord& record : *name.records) {
      // The zone's own NS records are the primary's.
      if (record.type == RrType::kNs) continue;
      visit(MarkedRecord{name.labels, record.type, record.rdata}, record.ttl_s);
    }
  }
}

}  // namespace

std::string MarkedRecord::ToMarker() const {
  std::string octets(1, static_cast<char>(labels.size()));
  octets += labels;
  octets.push_back(static_cast<char>(static_cast<uint16_t>(type) >> 8));
  octets.push_back(static_cast<char>(type));
  octets += rdata;
  return absl::Base64Escape(octets);
}

std::optional<MarkedRecord> MarkedRecord::FromMarker(std::string_view text) {
  std::string octets;
  if (!absl::Base64Unescape(std::string(text), &octets)) return std::nullopt;
  ByteReader reader(AsOctets(octets));
  MarkedRecord record;
  record.labels = AsText(reader.Take(reader.U8()));
  record.type = static_cast<RrType>(reader.U16());
  if (!reader.ok() || record.type == RrType{0}) return std::nullopt;
  record.rdata = AsText(reader.Take(reader.remaining()));
  // Of a name only: what is deleted by this is written into a message as it stands.
  if (!Name::FromWire(AsOctets(record.labels + '\0'))) return std::nullopt;
  return record;
}

ZoneUpdater::ZoneUpdater(const Name& zone, const Name& domain, std::optional<TsigKey> key,
                         uint64_t seed)
    : zone_(zone.Lower()),
      domain_(domain.Lower()),
      domain_labels_(LabelsBelow(domain, zone)),
      key_(std::move(key)),
      random_(seed),
      steps_max_(kStepsMax) {}

void ZoneUpdater::Change(const ZoneChange& change) {
  const auto note = [this](const MarkedRecord& record) {
    refused_.erase(record);
    if (phase_ >= Phase::kWrite) to_do_.insert(record);
  };
  ForEachRecord(change.removed, [&](const MarkedRecord& record, uint32_t) {
    wanted_.erase(record);
    note(record);
  });
  ForEachRecord(change.added, [&](const MarkedRecord& record, uint32_t ttl_s) {
    wanted_[record] = ttl_s;
    note(record);
  });
  if (!to_do_.empty() && !awaiting_ && phase_ > Phase::kWrite) phase_ = Phase::kWrite;
  if (!to_do_.empty() && phase_ == Phase::kWrite && retry_ == kRetryInterval) {
    due_ = absl::InfinitePast();
  }
}

void ZoneUpdater::Forget() {
  phase_ = Phase::kReadIndex;
  awaiting_ = false;
  due_ = absl::InfinitePast();
  retry_ = kRetryInterval;
  serial_.reset();
  known_.clear();
  to_do_.clear();
  refused_.clear();
  buckets_.clear();
  to_read_.clear();
  steps_max_ = kStepsMax;
  request_ = Request::kUpdate;
  trusted_refusals_ = 0;
}

absl::Time ZoneUpdater::next_due() const { return awaiting_ ? absl::InfiniteFuture() : due_; }

std::optional<std::vector<uint8_t>> ZoneUpdater::TakeMessage(absl::Time now) {
  if (awaiting_ || now < due_) return std::nullopt;
  std::vector<uint8_t> message;
  if (phase_ == Phase::kReadBuckets && buckets_.empty()) FinishReading();
  if (phase_ == Phase::kWrite && request_ == Request::kUpdate) {
    ChooseSteps();
    if (steps_.empty()) phase_ = Phase::kReadSerial;
  }
  switch (phase_) {
    case Phase::kReadIndex:
      read_ = now;
      message = MakeQuestion(Label(kIndexLabel) + domain_labels_, RrType::kTxt);
      break;
    case Phase::kReadBuckets:
      message = MakeQuestion(BucketLabel(buckets_.back()) + domain_labels_, RrType::kTxt);
      break;
    case Phase::kWrite:
      message = request_ != Request::kReadRrset
                    ? MakeUpdate()
                    : MakeQuestion(to_read_.back().first + domain_labels_, to_read_.back().second);
      break;
    case Phase::kReadSerial:
    case Phase::kWatch:
      message = MakeQuestion({}, RrType::kSoa);
      break;
  }
  awaiting_ = true;
  return Seal(std::move(message), now);
}

std::vector<uint8_t> ZoneUpdater::Seal(std::vector<uint8_t> message, absl::Time now) {
  context_.reset();
  if (key_) {
    context_.emplace(*key_);
    context_->Sign(message, now);
  }
  return message;
}

std::vector<uint8_t> ZoneUpdater::MakeQuestion(const std::string& labels, RrType type) {
  std::vector<uint8_t> message;
  id_ = static_cast<uint16_t>(random_.Next());
  PutU16(message, id_);
  PutU16(message, 0);
  PutU16(message, 1);
  message.resize(kHeaderOctets);
  Put(message, AsOctets(labels));
  Put(message, zone_.wire());
  PutU16(message, static_cast<uint16_t>(type));
  PutU16(message, static_cast<uint16_t>(RrClass::kIn));
  return message;
}

// To add a record that somebody else has written would make it ours to delete, and a CNAME takes
// the place of what is there.
bool ZoneUpdater::IsTaken(const MarkedRecord& record) const {
  return std::ranges::any_of(TypesInTheWay(record.type), [&](RrType type) {
    const auto theirs = foreign_.find(RrsetKey(record.labels, type));
    if (theirs == foreign_.end() || theirs->second.empty()) return false;
    return record.type == RrType::kCname || std::ranges::count(theirs->second, record.rdata) > 0;
  });
}

void ZoneUpdater::ChooseSteps() {
  steps_.clear();
  unread_.clear();
  if (foreign_.size() > 2 * wanted_.size() + kStepsMax) foreign_.clear();
  std::vector<MarkedRecord> done;
  size_t octets = 0;
  for (const MarkedRecord& record : to_do_) {
    if (steps_.size() >= steps_max_ || octets >= kUpdateOctets) {
      // A name changes in one update, unless it fills one alone.
      const auto of_name = [&record](const Step& step) {
        return step.record.labels == record.labels;
      };
      if (!of_name(steps_.front())) std::erase_if(steps_, of_name);
      break;
    }
    const auto wanted = wanted_.find(record);
    const auto known = known_.find(record);
    const bool add = wanted != wanted_.end() && !refused_.contains(record) &&
                     (known == known_.end() ? !IsTaken(record) : known->second != wanted->second);
    const bool remove = wanted == wanted_.end() && known != known_.end();
    if (!add && !remove) {
      done.push_back(record);
      continue;
    }
    if (known == known_.end()) {
      for (const RrType type : TypesInTheWay(record.type)) {
        RrsetKey rrset(record.labels, type);
        if (!foreign_.contains(rrset)) unread_.insert(std::move(rrset));
      }
    }
    steps_.push_back({record, add ? std::optional(wanted->second) : std::nullopt});
    // At most: three prerequisites, the record, its marker, and two entries of the index.
    octets += 7 * (record.labels.size() + domain_labels_.size() + record.rdata.size() +
                   kRecordFrameOctets);
  }
  for (const MarkedRecord& record : done) to_do_.erase(record);
  // Removals first: beside a CNAME a primary ignores what is added (RFC 2136 section 3.4.2.2).
  std::partition(steps_.begin(), steps_.end(), [](const Step& step) { return !step.ttl_s; });
}

// RFC 2136 section 3.4.2: to add what is there, or to delete what is not, changes nothing, so an
// update whose reply was lost may be sent again.
std::vector<uint8_t> ZoneUpdater::MakeUpdate() {
  std::vector<uint8_t> message = MakeQuestion({}, RrType::kSoa);
  StoreU16(&message[2], kUpdateFlags);
  uint16_t count = 0;
  const auto put = [&](const std::string& labels, RrType type, RrClass rr_class, uint32_t ttl_s,
                       const std::string& rdata) {
    Put(message, AsOctets(labels + domain_labels_));
    PutU16(message, 0xc000 | kHeaderOctets);
    PutU16(message, static_cast<uint16_t>(type));
    PutU16(message, static_cast<uint16_t>(rr_class));
    PutU16(message, ttl_s >> 16);
    PutU16(message, ttl_s & 0xffff);
    PutU16(message, rdata.size());
    Put(message, AsOctets(rdata));
    ++count;
  };
  if (request_ == Request::kTestRrset) {
    put(to_read_.back().first, to_read_.back().second, RrClass::kNone, 0, {});
    StoreU16(&message[6], count);
    return message;
  }
  if (request_ == Request::kProbe) {
    // It changes something, or a primary that cannot write its journal would take it.
    const std::string label = BucketLabel("probe");
    put(label, RrType::kTxt, RrClass::kAny, 0, {});
    put(label, RrType::kTxt, RrClass::kIn, kMarkerTtlS, TextRdata(absl::StrCat(random_.Next())));
    StoreU16(&message[8], count);
    return message;
  }
  // Where the index is gone, somebody has emptied the zone: section 2.4.1.
  if (!known_.empty()) put(Label(kIndexLabel), RrType::kTxt, RrClass::kAny, 0, {});
  // Most RRsets are new, and need not be read first: section 2.4.3.
  for (const auto& [labels, type] : unread_) put(labels, type, RrClass::kNone, 0, {});
  StoreU16(&message[6], std::exchange(count, uint16_t{0}));
  for (const auto& [record, ttl_s] : steps_) {
    const RrClass rr_class = ttl_s ? RrClass::kIn : RrClass::kNone;
    const std::string bucket = BucketOf(record);
    put(record.labels, record.type, rr_class, ttl_s.value_or(0), record.rdata);
    put(BucketLabel(bucket), RrType::kTxt, rr_class, ttl_s ? kMarkerTtlS : 0,
        TextRdata(record.ToMarker()));
    if (!ttl_s) continue;
    const std::string group = bucket.substr(0, kGroupDigits);
    put(BucketLabel(group), RrType::kTxt, rr_class, kMarkerTtlS, TextRdata(bucket));
    put(Label(kIndexLabel), RrType::kTxt, rr_class, kMarkerTtlS, TextRdata(group));
  }
  StoreU16(&message[8], count);
  return message;
}

void ZoneUpdater::OnProbed(uint16_t rcode, absl::Time now) {
  if (rcode != static_cast<uint16_t>(Rcode::kNoError)) return Fail(WhyNoUpdates(rcode), now);
  trusted_refusals_ = kRefusalsPerProbe;
  request_ = Request::kUpdate;
}

void ZoneUpdater::OnRrsetTested(uint16_t rcode, absl::Time now) {
  if (rcode == static_cast<uint16_t>(Rcode::kNoError)) return OnRrset({});
  if (rcode != kYxRrset) return Fail(WhyNoUpdates(rcode), now);
  request_ = Request::kReadRrset;
}

void ZoneUpdater::OnRrset(Octets reply) {
  const RrsetKey rrset = std::move(to_read_.back());
  to_read_.pop_back();
  request_ = to_read_.empty() ? Request::kUpdate : Request::kTestRrset;
  std::vector<std::string>& theirs = foreign_[rrset];
  ForEachAnswer(reply, [&](RrType type, size_t begin, Octets rdata) {
    if (type != rrset.second) return;
    MarkedRecord record{rrset.first, type, std::string(AsText(rdata))};
    if (Name target; type == RrType::kCname && ReadName(reply, begin, target)) {
      record.rdata = AsText(target.wire());  // Without compression.
    }
    if (!known_.contains(record)) theirs.push_back(std::move(record.rdata));
  });
}

void ZoneUpdater::FinishReading() {
  if (repaired_ == absl::InfinitePast()) repaired_ = read_;
  // Not with each repair: two writers of one zone would keep each other at it by their probes.
  if (read_ >= first_refused_ + kAuditInterval / 2) refused_.clear();
  phase_ = Phase::kWrite;
  foreign_.clear();
  to_do_.clear();
  for (const auto& [record, ttl_s] : known_) to_do_.insert(record);
  for (const auto& [record, ttl_s] : wanted_) to_do_.insert(record);
}

std::string ZoneUpdater::WhyNotProven(Octets reply, absl::Time now) {
  if (!context_) return {};
  const FoundTsig found = FindTsig(reply);
  if (!found.record) {
    return absl::StrCat("the response, ", AnswerText(LoadU16(&reply[2]) & 0x0f), ", is not signed");
  }
  const TsigError error = found.record->error != 0 ? static_cast<TsigError>(found.record->error)
                                                   : context_->Check(reply, *found.record, now);
  if (error == TsigError::kNone) return {};
  if (error == TsigError::kBadTime) return "BADTIME: the clocks differ by more than five minutes";
  if (error == TsigError::kBadKey) {
    return "BADKEY: the primary has no key with the name and algorithm of zone_update.key";
  }
  return "BADSIG: the primary's secret differs from that of zone_update.key";
}

void ZoneUpdater::OnReply(Octets reply, absl::Time now) {
  if (!std::exchange(awaiting_, false)) return;
  const bool ours = reply.size() >= kHeaderOctets && LoadU16(reply.data()) == id_ &&
                    (LoadU16(&reply[2]) & kFlagQr) != 0;
  if (!ours) return Fail("the response does not match the request", now);
  if (std::string why = WhyNotProven(reply, now); !why.empty()) return Fail(std::move(why), now);
  const uint16_t rcode = LoadU16(&reply[2]) & 0x0f;
  due_ = absl::InfinitePast();
  if (phase_ == Phase::kWrite) {
    if (request_ == Request::kUpdate) return OnWritten(rcode, now);
    if (request_ == Request::kProbe) return OnProbed(rcode, now);
    if (request_ == Request::kTestRrset) return OnRrsetTested(rcode, now);
  }
  const bool readable = rcode == static_cast<uint16_t>(Rcode::kNoError) ||
                        rcode == static_cast<uint16_t>(Rcode::kNxDomain);
  if (!readable) {
    return Fail(absl::StrCat("queries for ", zone_.ToText(), " fail with ", AnswerText(rcode)),
                now);
  }
  if (phase_ == Phase::kReadIndex || phase_ == Phase::kReadBuckets) return OnTexts(reply);
  if (phase_ == Phase::kWrite) return OnRrset(reply);
  OnSerial(reply, now);
}

void ZoneUpdater::OnTexts(Octets reply) {
  std::string read;  // The digits of a group or a bucket; none for the root.
  if (phase_ == Phase::kReadIndex) {
    known_.clear();
    buckets_.clear();
  } else {
    read = std::move(buckets_.back());
    buckets_.pop_back();
  }
  ForEachAnswer(reply, [&](RrType type, size_t, Octets rdata) {
    if (type != RrType::kTxt) return;
    const std::string text = JoinTexts(rdata);
    if (read.size() < kBucketDigits) {
      // Anybody may have written there.
      const bool is_below = text.size() == read.size() + kGroupDigits && text.starts_with(read) &&
                            std::ranges::all_of(text, absl::ascii_isxdigit);
      if (is_below) buckets_.push_back(text);
    } else if (std::optional<MarkedRecord> record = MarkedRecord::FromMarker(text)) {
      known_.emplace(*std::move(record), kUnknownTtl);
    }
  });
  phase_ = Phase::kReadBuckets;
}

void ZoneUpdater::OnSerial(Octets reply, absl::Time now) {
  std::optional<uint32_t> serial;
  ForEachAnswer(reply, [&](RrType type, size_t begin, Octets rdata) {
    if (type != RrType::kSoa || rdata.size() < 20) return;
    serial = LoadU32(&reply[begin + rdata.size() - 20]);
  });
  if (!serial) return Fail(absl::StrCat(zone_.ToText(), " has no SOA record on the primary"), now);
  retry_ = kRetryInterval;
  failure_.clear();
  trusted_refusals_ = 0;
  const bool touched = phase_ == Phase::kWatch && serial_ && *serial_ != *serial;
  const bool audit = now >= repaired_ + kAuditInterval;
  if (audit || (touched && now >= repaired_ + kRepairInterval)) {
    // Somebody has changed the zone, and perhaps what is ours: all is looked at and written again.
    counts_.repairs += touched ? 1 : 0;
    repaired_ = now;
    phase_ = Phase::kReadIndex;
    return;
  }
  if (phase_ == Phase::kReadSerial) serial_ = serial;
  phase_ = to_do_.empty() ? Phase::kWatch : Phase::kWrite;
  if (phase_ == Phase::kWatch) due_ = now + kWatchInterval;
}

void ZoneUpdater::OnWritten(uint16_t rcode, absl::Time now) {
  if (rcode == static_cast<uint16_t>(Rcode::kNoError)) {
    ++counts_.updates;
    for (const RrsetKey& rrset : unread_) foreign_.try_emplace(rrset);
    for (const Step& step : steps_) {
      if (step.ttl_s) {
        known_[step.record] = *step.ttl_s;
        ++counts_.records_added;
      } else {
        known_.erase(step.record);
        ++counts_.records_removed;
      }
    }
    steps_max_ = std::min(2 * steps_max_, kStepsMax);
    return;
  }
  if (rcode == kYxRrset && !unread_.empty()) {
    request_ = Request::kTestRrset;
    return to_read_.assign(unread_.begin(), unread_.end());
  }
  if (rcode == kNxRrset) {
    ++counts_.repairs;
    repaired_ = now;
    phase_ = Phase::kReadIndex;
    return;
  }
  if (trusted_refusals_ == 0) {
    request_ = Request::kProbe;
    return;
  }
  --trusted_refusals_;
  // All is refused for one record that the primary does not take, so fewer are tried.
  if (steps_.size() > 1) {
    steps_max_ = steps_.size() / 2;
    return;
  }
  const MarkedRecord& record = steps_.front().record;
  const std::optional<Name> owner =
      Name::FromWire(AsOctets(record.labels + std::string(AsText(domain_.wire()))));
  last_refusal_ =
      absl::StrFormat("name=%s type=%s answer=%s", owner ? owner->ToText() : "(too long)",
                      TypeName(record.type), AnswerText(rcode));
  ++counts_.refused_records;
  if (refused_.empty()) first_refused_ = now;
  refused_.insert(record);
  known_.erase(record);
  to_do_.erase(record);
}

void ZoneUpdater::OnFailure(std::string why, absl::Time now) {
  if (awaiting_) Fail(std::move(why), now);
}

void ZoneUpdater::Fail(std::string why, absl::Time now) {
  failure_ = std::move(why);
  ++counts_.failures;
  const absl::Duration retry = retry_;
  Forget();
  due_ = now + retry;
  retry_ = std::min(2 * retry, kRetryIntervalMax);
}

}  // namespace pharos::dns
