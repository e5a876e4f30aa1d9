#include "dns/transfer/secondaries.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/log/cause_code.h"
#include "dns/transfer/requests.h"
#include "dns/wire/put_octets.h"
#include "dns/wire/rdata.h"
#include "dns/wire/record_cursor.h"

namespace pharos::dns {
namespace {

// Another primary may be ahead by so much, because of its clock or its catalog.
constexpr int64_t kSerialTolerance = 60;
constexpr size_t kPollUdpBytes = 1232;

// Appends an OPT record with the DO bit to a query that has no records.
void AskForSignatures(std::vector<uint8_t>& query) {
  query.push_back(0);
  for (const size_t field : {static_cast<size_t>(RrType::kOpt), kPollUdpBytes, size_t{0},
                             size_t{kDnssecOk}, size_t{0}}) {
    PutU16(query, field);
  }
  StoreU16(&query[10], 1);
}

bool HasSignedAnswer(Octets response) {
  for (RecordCursor cursor(response); cursor.Next();) {
    const RecordPlace& record = cursor.record();
    if (record.section == Section::kAnswer && record.type == kTypeRrsig) return true;
  }
  return false;
}

}  // namespace

Secondaries::Secondaries(const std::vector<Name>& zones, const std::vector<NotifyTarget>& targets,
                         const ZoneStore& store, const Clock& clock, uint64_t seed)
    : zones_(zones), targets_(targets), store_(store), clock_(clock), random_(seed) {
  notifiers_.reserve(zones.size());
  for (size_t zone = 0; zone < zones.size(); ++zone) {
    notifiers_.emplace_back(zones[zone], targets, clock, random_.Next());
    for (size_t target = 0; target < targets.size(); ++target) copies_.push_back({zone, target});
  }
}

void Secondaries::Announce(bool is_first, MonotonicTime now) {
  // A reload replaces this object, and transfers may have failed with the former settings.
  const bool may_have_failed = is_first || announced_ == MonotonicTime::InfinitePast();
  for (size_t zone = 0; zone < zones_.size(); ++zone) {
    const std::shared_ptr<const ZoneVersion> version = store_.Get(zones_[zone]);
    if (may_have_failed) notifiers_[zone].RepeatOnce();
    notifiers_[zone].Announce(version->soa_rdata, now);
    serial_ = version->serial;
    serial_unix_s_ = version->serial_unix_s;
  }
  announced_ = now;
  for (Copy& copy : copies_) {
    if (!IsUnused(copy)) copy.next_poll = std::min(copy.next_poll, now + kPollBehind);
    if (copy.missing_since != MonotonicTime::InfiniteFuture()) continue;
    copy.missing_serial = serial_;
    copy.missing_since = now;
  }
}

std::vector<Notifier::Outgoing> Secondaries::TakeDue(MonotonicTime now) {
  std::vector<Notifier::Outgoing> due;
  for (Notifier& notifier : notifiers_) {
    std::ranges::move(notifier.TakeDue(now), std::back_inserter(due));
  }
  for (Copy& copy : copies_) {
    if (copy.next_poll > now) continue;
    if (copy.poll_id) OnPollFailed(copy, "it does not answer SOA queries", now);
    due.push_back({targets_[copy.target].address, MakePoll(copy, now)});
  }
  return due;
}

std::vector<uint8_t> Secondaries::MakePoll(Copy& copy, MonotonicTime now) {
  copy.poll_id = static_cast<uint16_t>(random_.Next());
  const bool has_given_up = now >= copy.poll_error_since + kPollCurrent;
  copy.next_poll = now + (has_given_up || IsUnused(copy) ? kPollCurrent : kPollBehind);
  std::vector<uint8_t> query = MakeRequest(*copy.poll_id, 0, {}, zones_[copy.zone], RrType::kSoa);
  AskForSignatures(query);
  // The key may select a view. The response only leads to a warning, so it is not verified.
  if (const std::optional<TsigKey>& key = targets_[copy.target].key) {
    TsigContext(*key).Sign(query, clock_.Now());
  }
  return query;
}

MonotonicTime Secondaries::next_due() const {
  MonotonicTime next = MonotonicTime::InfiniteFuture();
  for (const Notifier& notifier : notifiers_) next = std::min(next, notifier.next_due());
  for (const Copy& copy : copies_) next = std::min(next, copy.next_poll);
  return next;
}

void Secondaries::OnMessage(const SocketAddress& from, Octets message, MonotonicTime now) {
  if (message.size() < kHeaderOctets) return;
  for (Notifier& notifier : notifiers_) notifier.OnMessage(from, message, now);
  const uint16_t flags = LoadU16(&message[2]);
  for (Copy& copy : copies_) {
    if ((flags & (kFlagQr | kOpcodeBits)) != kFlagQr || copy.poll_id != LoadU16(message.data()) ||
        !(targets_[copy.target].address == from)) {
      continue;
    }
    copy.poll_id.reset();
    const std::optional<uint32_t> serial = ReadSerial(message);
    if (!serial || (flags & kFlagAa) == 0) {
      const Rcode rcode = RcodeOf(message);
      OnPollFailed(copy,
                   rcode == Rcode::kNoError
                       ? "it is not authoritative for the zone"
                       : absl::StrCat("it answers SOA queries with ", DescribeRcode(rcode)),
                   now);
      continue;
    }
    copy.poll_error.clear();
    copy.poll_error_since = MonotonicTime::InfiniteFuture();
    const bool signs = HasSignedAnswer(message);
    if (!signs) copy.own.reset();
    OnSerial(copy, signs ? TranslateOwnSerial(copy, *serial, now) : *serial, now);
    if (copy.missing_since == MonotonicTime::InfiniteFuture()) copy.next_poll = now + kPollCurrent;
  }
  for (const Copy& copy : copies_) notifiers_[copy.zone].SetUnused(copy.target, IsUnused(copy));
}

void Secondaries::OnPollFailed(Copy& copy, std::string why, MonotonicTime now) {
  copy.poll_error = std::move(why);
  copy.poll_error_since = std::min(copy.poll_error_since, now);
  copy.serial.reset();
  // A provider's transfer server may answer no queries, but its transfers show what it has.
  const ZoneStore::LastRequest last =
      store_.FindLastRequest(targets_[copy.target].address.ip, zones_[copy.zone]);
  if (last.serial == serial_) OnSerial(copy, serial_, now);
}

void Secondaries::OnSerial(Copy& copy, uint32_t serial, MonotonicTime now) {
  copy.serial = serial;
  copy.serial_time = now;
  if (!IsSerialAbove(serial_, serial)) {
    copy.missing_since = MonotonicTime::InfiniteFuture();
  } else if (copy.missing_since == MonotonicTime::InfiniteFuture() ||
             !IsSerialAbove(copy.missing_serial, serial)) {
    copy.missing_serial = serial_;
    copy.missing_since = now;
  }
}

uint32_t Secondaries::TranslateOwnSerial(Copy& copy, uint32_t serial, MonotonicTime now) const {
  const ZoneStore::LastRequest last =
      store_.FindLastRequest(targets_[copy.target].address.ip, zones_[copy.zone]);
  if (!copy.own) {
    // One that has not asked for a transfer got the zone elsewhere, or before this agent started.
    const uint32_t otherwise = last.refusal.empty() ? serial_ : copy.missing_serial - 1;
    copy.own = {.last = serial, .loaded = last.serial.value_or(otherwise)};
  }
  OwnSerials& own = *copy.own;
  if (std::exchange(own.last, serial) != serial) {
    own.changed = now;
    if (last.serial && IsSerialAbove(*last.serial, own.loaded)) {
      own.loaded = *last.serial;
    } else if (own.loaded != serial_ && last.refusal.empty() &&
               (!last.serial || now < announced_ + kLagMax)) {
      // A later change is rather a renewal of its signatures.
      own.has_other_primary = true;
    }
  }
  // Another primary may have the version a moment before this one.
  const bool has_followed = own.has_other_primary && own.changed + kPollBehind >= announced_;
  if (has_followed || serial == serial_) own.loaded = serial_;
  return own.loaded;
}

bool Secondaries::IsUnused(const Copy& copy) const {
  if (copy.serial || notifiers_[copy.zone].StatusOf(copy.target).accepted) return false;
  return std::ranges::any_of(copies_, [&](const Copy& other) {
    return other.target == copy.target &&
           (other.serial || notifiers_[other.zone].StatusOf(other.target).accepted);
  });
}

Notifier::Counts Secondaries::counts() const {
  Notifier::Counts sum;
  for (const Notifier& notifier : notifiers_) {
    sum.sent += notifier.counts().sent;
    sum.answered += notifier.counts().answered;
    sum.refused += notifier.counts().refused;
  }
  return sum;
}

std::vector<ZoneProblem> Secondaries::Problems(MonotonicTime now) const {
  std::vector<ZoneProblem> problems;
  for (const Copy& copy : copies_) {
    if (IsUnused(copy)) continue;
    const Notifier::Status& status = notifiers_[copy.zone].StatusOf(copy.target);
    // With several zones, the response for another one may be on its way.
    const absl::Duration patience = zones_.size() > 1 ? kPollBehind : absl::ZeroDuration();
    if (now >= status.refused_since + patience) {
      problems.push_back(
          Describe(copy, ZoneProblem::kNotify, absl::StrCat("rejects NOTIFY: ", status.refusal)));
    } else if (now >= status.silent_since + kLagMax) {
      problems.push_back(Describe(copy, ZoneProblem::kNotify, "does not answer NOTIFY"));
    }
    if (std::optional<ZoneProblem> problem = JudgeSerial(copy, now)) {
      problems.push_back(*std::move(problem));
    }
  }
  return problems;
}

std::optional<ZoneProblem> Secondaries::JudgeSerial(const Copy& copy, MonotonicTime now) const {
  if (!copy.serial) {
    const MonotonicTime since = copy.missing_since == MonotonicTime::InfiniteFuture()
                                    ? copy.poll_error_since
                                    : std::max(copy.poll_error_since, copy.missing_since);
    if (now < since + kLagMax) return std::nullopt;
    return DescribeBehind(
        copy, ZoneProblem::kUnknown,
        absl::StrCat("may not have the current zone: ", copy.poll_error, ", and "));
  }
  // The serial number of the next change will include the time that has passed.
  const int64_t lead = std::max<int64_t>(absl::ToUnixSeconds(clock_.Now()) - serial_unix_s_, 0);
  if (IsSerialAbove(*copy.serial, serial_ + static_cast<uint32_t>(lead + kSerialTolerance))) {
    return Describe(copy, ZoneProblem::kSerial,
                    absl::StrFormat("has serial %d, which is higher than this agent's %d",
                                    *copy.serial, serial_));
  }
  if (copy.serial_time < copy.missing_since + kLagMax) return std::nullopt;
  const std::string serials =
      copy.own ? "" : absl::StrFormat(", with serial %d instead of %d", *copy.serial, serial_);
  return DescribeBehind(
      copy, ZoneProblem::kLag,
      absl::StrFormat("lags by %d s%s: ",
                      absl::ToInt64Seconds(copy.serial_time - copy.missing_since), serials));
}

ZoneProblem Secondaries::DescribeBehind(const Copy& copy, std::string_view kind,
                                        const std::string& what) const {
  const ZoneStore::LastRequest last =
      store_.FindLastRequest(targets_[copy.target].address.ip, zones_[copy.zone]);
  ZoneProblem problem = Describe(copy, kind, what);
  if (!last.refusal.empty()) {
    absl::StrAppend(&problem.text, "its transfer was refused (", last.refusal, ")");
    problem.code = cause_code::kZoneSettings;
  } else if (last.serial && !IsSerialAbove(copy.missing_serial, *last.serial)) {
    problem.text += "it was sent a newer zone, but has not loaded it";
  } else {
    problem.text += "it has not requested a transfer from this agent";
  }
  return problem;
}

ZoneProblem Secondaries::Describe(const Copy& copy, std::string_view kind,
                                  const std::string& what) const {
  const std::string server = targets_[copy.target].address.ToString();
  const std::string zone = zones_[copy.zone].ToText();
  return {kind, server, zone, absl::StrFormat("Secondary %s (zone %s) %s", server, zone, what)};
}

}  // namespace pharos::dns
