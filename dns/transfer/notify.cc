#include "dns/transfer/notify.h"

#include <algorithm>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "dns/transfer/requests.h"
#include "dns/wire/types.h"

namespace pharos::dns {
namespace {

constexpr absl::Duration kFirstInterval = absl::Seconds(1);
constexpr uint16_t kNotifyFlags = static_cast<uint16_t>(Opcode::kNotify) << 11;

// RFC 1996 section 3: the SOA record of the newer zone is a hint.
std::vector<uint8_t> MakeNotify(const Name& zone, uint16_t id, const std::string& soa_rdata) {
  std::vector<uint8_t> message = MakeRequest(id, kNotifyFlags | kFlagAa, {}, zone, RrType::kSoa);
  AppendRecord(message, {}, RrClass::kIn, {RrType::kSoa, 0, soa_rdata});
  StoreU16(&message[6], 1);
  return message;
}

}  // namespace

absl::StatusOr<NotifyTarget> NotifyTarget::Parse(std::string_view text,
                                                 const std::vector<TsigKey>& keys) {
  const std::vector<std::string> words = absl::StrSplit(std::string(text), ' ', absl::SkipEmpty());
  // Not quoted, as it has a secret.
  if (words.size() > 1 && absl::StrContains(words.back(), ':')) {
    return absl::InvalidArgumentError(
        "contains a whole key; expected an address and the name of one of zone_transfer.keys");
  }
  const auto address = words.empty() || words.size() > 2
                           ? absl::InvalidArgumentError("")
                           : ParseSocketAddress(words.front(), kDnsPort);
  if (!address.ok()) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "contains \"%s\"; expected ADDRESS[:PORT], optionally followed by a space and a key name",
        absl::CEscape(std::string(text))));
  }
  NotifyTarget target{*address, std::nullopt};
  if (words.size() == 1) return target;
  const std::optional<Name> name = Name::FromText(words.back());
  const auto key = std::ranges::find_if(
      keys, [&name](const TsigKey& each) { return name.has_value() && each.name == *name; });
  if (key == keys.end()) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "names the key \"%s\"; expected one of zone_transfer.keys", absl::CEscape(words.back())));
  }
  target.key = *key;
  return target;
}

Notifier::Notifier(const Name& zone, const std::vector<NotifyTarget>& targets, const Clock& clock,
                   uint64_t seed)
    : zone_(zone), clock_(clock), random_(seed) {
  for (const NotifyTarget& target : targets) {
    Target& added = targets_.emplace_back();
    added.target = target;
  }
}

void Notifier::Announce(const std::string& soa_rdata, MonotonicTime now) {
  soa_rdata_ = soa_rdata;
  // Who has not answered for the one before may just have come up; an answer that is still on its
  // way is about an older zone.
  for (Target& target : targets_) {
    if (target.unused && target.waiting) continue;
    if (!std::exchange(target.waiting, true)) target.interval = kFirstInterval;
    target.id.reset();
    target.due = now;
  }
}

void Notifier::RepeatOnce() {
  for (Target& target : targets_) target.repeat = true;
}

void Notifier::SetUnused(size_t target, bool unused) {
  Target& changed = targets_[target];
  const bool is_used_again = std::exchange(changed.unused, unused) && !unused;
  if (is_used_again && changed.waiting && !changed.status.accepted)
    changed.due = MonotonicTime::InfinitePast();
}

std::vector<Notifier::Outgoing> Notifier::TakeDue(MonotonicTime now) {
  std::vector<Outgoing> due;
  for (Target& target : targets_) {
    if (target.due > now) continue;
    target.id = static_cast<uint16_t>(random_.Next());
    Outgoing outgoing{target.target.address, MakeNotify(zone_, *target.id, soa_rdata_)};
    target.context.reset();
    if (target.target.key) {
      target.context.emplace(*target.target.key);
      target.context->Sign(outgoing.message, clock_.Now());
    }
    target.status.silent_since = std::min(target.status.silent_since, now);
    target.due = now + (target.unused ? kUnusedNotifyInterval : target.interval);
    target.interval = std::min(2 * target.interval, kNotifyIntervalMax);
    ++counts_.sent;
    due.push_back(std::move(outgoing));
  }
  return due;
}

MonotonicTime Notifier::next_due() const {
  MonotonicTime next = MonotonicTime::InfiniteFuture();
  for (const Target& target : targets_) next = std::min(next, target.due);
  return next;
}

void Notifier::OnMessage(const SocketAddress& from, Octets message, MonotonicTime now) {
  if (message.size() < kHeaderOctets) return;
  const uint16_t flags = LoadU16(&message[2]);
  if ((flags & kFlagQr) == 0 || (flags & kOpcodeBits) != kNotifyFlags) return;
  for (Target& target : targets_) {
    if (!target.waiting || !(target.target.address == from)) continue;
    if (LoadU16(message.data()) != target.id) continue;
    std::string refusal =
        target.context ? WhyNotVerified(*target.context, message, clock_.Now()) : "";
    if (refusal.empty() && RcodeOf(message) != Rcode::kNoError) {
      refusal = DescribeRcode(RcodeOf(message));
    }
    if (!refusal.empty()) {
      // It may be told to take the zone from us later, so it is asked again, but no sooner.
      ++counts_.refused;
      target.status = {.refusal = std::move(refusal),
                       .refused_since = std::min(target.status.refused_since, now)};
      target.interval = kNotifyIntervalMax;
      target.due = now + (target.unused ? kUnusedNotifyInterval : kNotifyIntervalMax);
      continue;
    }
    ++counts_.answered;
    target.status = {.accepted = true, .refusal = {}};
    target.id.reset();
    target.waiting = std::exchange(target.repeat, false);
    target.due = target.waiting ? now + kFirstInterval : MonotonicTime::InfiniteFuture();
  }
}

}  // namespace pharos::dns
