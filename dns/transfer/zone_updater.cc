#include "dns/transfer/zone_updater.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "dns/transfer/requests.h"
#include "dns/wire/type_names.h"

namespace pharos::dns {
namespace {

constexpr size_t kQueriesPerConnection = 256;
// BIND drops updates beyond its update-quota, 100 by default.
constexpr size_t kUpdatesPerConnection = 32;
// After so many refusals it is in doubt again whether it is the records that are refused.
constexpr int kRefusalsPerProbe = 64;
// Audits take at most a tenth of the time, however often others write to the zone.
constexpr int kPausePerAuditTime = 9;
// A new owner deletes the previous one's records at its own pace. Until then they look foreign, and
// the previous owner's updates may hide the deletion in the serial number, so it keeps auditing.
constexpr absl::Duration kHandoverTime = absl::Minutes(2);
constexpr uint16_t kUpdateFlags = static_cast<uint16_t>(kOpcodeUpdate) << 11;
// RFC 2136 section 2.2: an RRset exists that ought not to, and the other way round.
constexpr Rcode kYxRrset = Rcode{7}, kNxRrset = Rcode{8};
constexpr std::string_view kOwnerLabel = "_pharos-owner";
constexpr std::string_view kOwnerPrefix = "datacenter=";

// Why a primary answers so to an update that any zone can take.
std::string WhyNoUpdates(Rcode rcode) {
  const char* cause = "check the primary's log";
  if (rcode == kRcodeNotAuth) {
    cause = "the server is not the primary for zone_update.zone, which must be a zone apex";
  } else if (rcode == Rcode::kRefused) {
    cause =
        "the zone is frozen, or zone_update.key is missing or may not write TXT records below the "
        "domain";
  } else if (rcode == kYxRrset) {
    cause = "the TXT record _pharos-owner exists; expected \"datacenter=NAME\" in it";
  }
  return absl::StrCat("updates fail with ", DescribeRcode(rcode), ": ", cause);
}

}  // namespace

ZoneUpdater::ZoneUpdater(const Name& zone, const Name& domain, const std::string& datacenter,
                         std::optional<TsigKey> key, const Clock& clock, uint64_t seed)
    : zone_(zone.Lower()),
      domain_(domain.Lower()),
      domain_labels_(AsText(domain_.wire().first(domain.size() - zone.size()))),
      datacenter_(datacenter),
      key_(std::move(key)),
      clock_(clock),
      random_(seed),
      plan_(datacenter, domain_labels_.size()) {}

void ZoneUpdater::Forget() {
  plan_.Reset(false);
  requests_.clear();
  pipelines_ = true;
  not_before_ = MonotonicTime::InfinitePast();
  retry_ = kRetryInterval;
  steps_max_ = UpdatePlan::kStepsMax;
  trusted_refusals_ = 0;
  needs_probe_ = false;
  to_test_.clear();
  to_read_.clear();
  serial_.reset();
  wiped_ = false;
  StartAudit();
}

MonotonicTime ZoneUpdater::next_due() const {
  if (is_waiting()) return MonotonicTime::InfiniteFuture();
  if (audit_ != Audit::kDone) return not_before_;
  return std::min({next_watch_, next_audit_, plan_.refused().next_due()});
}

std::vector<std::vector<uint8_t>> ZoneUpdater::TakeMessages(MonotonicTime now) {
  Messages messages;
  if (is_waiting() || now < not_before_) return messages;
  any_answered_ = false;
  if (audit_ == Audit::kDone && now >= next_audit_) StartAudit();
  // A stage of the audit may end without a message, and leave something to write.
  AddWrites(now, messages);
  while (messages.empty() && audit_ != Audit::kDone) {
    AddAudit(now, messages);
    if (messages.empty()) AddWrites(now, messages);
  }
  if (messages.empty() && (!serial_ || now >= next_watch_)) Add({Kind::kSerial}, now, messages);
  return messages;
}

void ZoneUpdater::AddWrites(MonotonicTime now, Messages& messages) {
  if (!plan_.is_writing() || needs_claim_ || wiped_) return;
  if (needs_probe_) return Add({Kind::kProbe}, now, messages);
  const bool tests = !to_test_.empty();
  for (const RrsetKey& rrset : tests ? to_test_ : to_read_) {
    Add({tests ? Kind::kTestRrset : Kind::kReadRrset, rrset}, now, messages);
    if (!pipelines_ || messages.size() == kUpdatesPerConnection) break;
  }
  if (!messages.empty()) return;
  update_ = plan_.Next(steps_max_, now);
  if (!update_.steps.empty()) Add({Kind::kUpdate}, now, messages);
}

void ZoneUpdater::AddAudit(MonotonicTime now, Messages& messages) {
  const size_t count_max = pipelines_ ? kQueriesPerConnection : 1;
  switch (audit_) {
    case Audit::kOwner:
      return Add({Kind::kOwner, {WireLabel(kOwnerLabel), RrType::kTxt}}, now, messages);
    case Audit::kMarkers:
      for (size_t i = 0; i < plan_.trees().size(); ++i) {
        const MarkerTree& tree = plan_.trees()[i];
        for (const std::string& digits : tree.unread()) {
          if (messages.size() == count_max) return;
          Add({Kind::kMarkers, {tree.NameOf(digits), RrType::kTxt}, i, digits}, now, messages);
        }
      }
      if (messages.empty()) AfterMarkers();
      return;
    case Audit::kClaim:
      return Add({Kind::kClaim}, now, messages);
    case Audit::kRecords:
      while (verified_to_ && to_verify_.size() < count_max) {
        verified_to_ = plan_.NextToVerify(*verified_to_);
        if (verified_to_) to_verify_.insert(*verified_to_);
      }
      for (const RrsetKey& rrset : to_verify_) {
        if (messages.size() < count_max) Add({Kind::kVerify, rrset}, now, messages);
      }
      if (!messages.empty()) return;
      audit_ = Audit::kDone;
      earliest_repair_ =
          now + std::clamp(kPausePerAuditTime * audit_time_, kRepairInterval, kAuditInterval);
      next_audit_ = now < handover_ends_ ? earliest_repair_ : now + kAuditInterval;
      return;
    case Audit::kDone:
      return;
  }
}

void ZoneUpdater::StartAudit() {
  audit_ = Audit::kOwner;
  audit_time_ = absl::ZeroDuration();
  to_verify_.clear();
}

void ZoneUpdater::OnOwner(const ZoneRecords& texts, MonotonicTime now) {
  std::set<std::string> named;
  for (const ZoneRecord& txt : texts) {
    const std::string text = TextOf(txt);
    if (text.starts_with(kOwnerPrefix)) named.insert(text.substr(kOwnerPrefix.size()));
  }
  // If the zone was emptied, the domain is left to the datacenter that had it.
  if (!named.empty()) {
    if (owner_ == datacenter_ && *named.begin() != owner_) handover_ends_ = now + kHandoverTime;
    owner_ = *named.begin();
  }
  const bool owns = owner_.empty() || owner_ == datacenter_;
  needs_claim_ = owns && named.empty();
  if (owns != plan_.owns_domain()) plan_.Reset(owns);
  for (MarkerTree& tree : plan_.trees()) tree.StartReading();
  audit_ = Audit::kMarkers;
}

void ZoneUpdater::AfterMarkers() {
  wiped_ = false;
  if (!needs_claim_) return StartVerifying();
  // Version 0.1 wrote markers, but no owner.
  const std::string author = plan_.FindAuthorOfMarkers();
  if (author.empty() || author == datacenter_) {
    audit_ = Audit::kClaim;
  } else {
    owner_ = author;
    audit_ = Audit::kOwner;
  }
}

void ZoneUpdater::StartVerifying() {
  // Before the first record is written, there is nothing to verify.
  verified_to_.reset();
  if (plan_.is_writing() || std::ranges::any_of(plan_.trees(), &MarkerTree::has_root)) {
    verified_to_.emplace();
  }
  if (!plan_.is_writing()) plan_.StartWriting();
  audit_ = Audit::kRecords;
}

void ZoneUpdater::Add(Request request, MonotonicTime now, Messages& messages) {
  uint16_t id = 0;
  do {
    id = static_cast<uint16_t>(random_.Next());
  } while (requests_.contains(id));
  std::vector<uint8_t> message;
  if (IsUpdate(request.kind)) {
    message = MakeUpdate(id, request);
  } else if (request.kind == Kind::kSerial) {
    message = MakeRequest(id, 0, {}, zone_, RrType::kSoa);
  } else {
    message = MakeRequest(id, 0, request.rrset.first + domain_labels_, zone_, request.rrset.second);
  }
  if (key_) request.signer.emplace(*key_).Sign(message, clock_.Now());
  requests_.emplace(id, std::move(request));
  messages.push_back(std::move(message));
  last_event_ = now;
}

// RFC 2136 section 3.4.2: to add what is there, or to delete what is not, changes nothing, so an
// update whose reply was lost may be sent again.
std::vector<uint8_t> ZoneUpdater::MakeUpdate(uint16_t id, const Request& request) {
  std::vector<uint8_t> message = MakeRequest(id, kUpdateFlags, {}, zone_, RrType::kSoa);
  constexpr size_t kPrerequisites = 6, kUpdates = 8;  // Where the header counts them.
  const auto put = [&](size_t section, const std::string& labels, RrClass rr_class,
                       ZoneRecord record) {
    if (rr_class != RrClass::kIn) record.ttl_s = 0;
    AppendRecord(message, labels + domain_labels_, rr_class, record);
    StoreU16(&message[section], static_cast<uint16_t>(LoadU16(&message[section]) + 1));
  };
  const auto require_absent = [&put](const RrsetKey& rrset) {
    put(kPrerequisites, rrset.first, RrClass::kNone, {rrset.second, 0, {}});
  };
  const std::vector<MarkerTree>& trees = plan_.trees();
  if (request.kind == Kind::kTestRrset) {
    require_absent(request.rrset);
  } else if (request.kind == Kind::kClaim) {
    const std::string labels = WireLabel(kOwnerLabel);
    require_absent({labels, RrType::kTxt});
    put(kUpdates, labels, RrClass::kIn, MarkerRecord(std::string(kOwnerPrefix) + datacenter_));
  } else if (request.kind == Kind::kProbe) {
    // It changes something, or a primary that cannot write its journal would take it.
    const std::string labels = trees.front().NameOf("probe");
    put(kUpdates, labels, RrClass::kAny, {RrType::kTxt, 0, {}});
    put(kUpdates, labels, RrClass::kIn, MarkerRecord(absl::StrCat(random_.Next())));
  } else {
    // If the markers' root is gone, the zone has been emptied.
    if (trees.front().has_root()) {
      put(kPrerequisites, trees.front().NameOf(""), RrClass::kAny, {RrType::kTxt, 0, {}});
    }
    for (const RrsetKey& rrset : update_.assumed_absent) require_absent(rrset);
    for (const auto& [record, ttl_s, tree] : update_.steps) {
      const RrClass rr_class = ttl_s ? RrClass::kIn : RrClass::kNone;
      put(kUpdates, record.labels, rr_class, {record.type, ttl_s.value_or(0), record.rdata});
      for (const MarkerTree::Entry& entry : trees[tree].EntriesFor(record)) {
        put(kUpdates, entry.labels, rr_class, entry.txt);
        if (!ttl_s) break;  // The entries that lead to it serve other markers too.
      }
    }
  }
  return message;
}

void ZoneUpdater::OnResponse(Octets response, MonotonicTime now) {
  if (!is_waiting()) return;
  const bool is_response =
      response.size() >= kHeaderOctets && (LoadU16(&response[2]) & kFlagQr) != 0;
  const auto found = is_response ? requests_.find(LoadU16(response.data())) : requests_.end();
  if (found == requests_.end()) return Fail("the response does not match the request", now);
  const Request request = std::move(requests_.extract(found).mapped());
  any_answered_ = true;
  if (request.signer) {
    std::string why = WhyNotVerified(*request.signer, response, clock_.Now());
    if (!why.empty()) return Fail("the primary does not accept zone_update.key: " + why, now, true);
  }
  const absl::Duration took = now - std::exchange(last_event_, now);
  if (request.kind == Kind::kMarkers || request.kind == Kind::kVerify) audit_time_ += took;
  const Rcode rcode = RcodeOf(response);
  if (IsUpdate(request.kind)) return OnUpdateResult(request, rcode, now);
  if (rcode == Rcode::kNoError || rcode == Rcode::kNxDomain)
    return OnAnswer(request, response, now);
  // One name that cannot be verified is no reason to stop writing the others.
  if (request.kind == Kind::kVerify) return static_cast<void>(to_verify_.erase(request.rrset));
  Fail(absl::StrCat("queries for ", zone_.ToText(), " fail with ", DescribeRcode(rcode)), now);
}

void ZoneUpdater::OnAnswer(const Request& request, Octets response, MonotonicTime now) {
  switch (request.kind) {
    case Kind::kOwner:
      return OnOwner(ReadAnswers(response), now);
    case Kind::kMarkers:
      return plan_.OnMarkersRead(request.tree, request.digits, ReadAnswers(response));
    case Kind::kReadRrset:
      to_read_.erase(request.rrset);
      return plan_.OnRrsetRead(request.rrset, ReadAnswers(response));
    case Kind::kVerify:
      to_verify_.erase(request.rrset);
      return plan_.Verify(request.rrset, ReadAnswers(response));
    default:
      return OnSerial(ReadSerial(response), now);
  }
}

void ZoneUpdater::OnUpdateResult(const Request& request, Rcode rcode, MonotonicTime now) {
  if (request.kind == Kind::kUpdate) return OnWritten(rcode, now);
  if (request.kind == Kind::kTestRrset && rcode == kYxRrset) {
    to_read_.insert(to_test_.extract(request.rrset));
    return;
  }
  if (rcode != Rcode::kNoError)
    return Fail(WhyNoUpdates(rcode), now, rcode == kRcodeNotAuth || rcode == Rcode::kRefused);
  if (request.kind == Kind::kTestRrset) {
    to_test_.erase(request.rrset);
    return plan_.OnRrsetRead(request.rrset, {});
  }
  serial_.reset();
  if (request.kind == Kind::kProbe) {
    needs_probe_ = false;
    trusted_refusals_ = kRefusalsPerProbe;
  } else {
    needs_claim_ = false;
    owner_ = datacenter_;
    StartVerifying();
  }
}

void ZoneUpdater::OnSerial(std::optional<uint32_t> serial, MonotonicTime now) {
  if (!serial) return Fail(absl::StrCat(zone_.ToText(), " has no SOA record on the primary"), now);
  retry_ = kRetryInterval;
  failure_.clear();
  trusted_refusals_ = 0;
  next_watch_ = now + kWatchInterval;
  const bool changed_by_others = serial_ && serial_ != serial;
  serial_ = serial;
  if (changed_by_others && next_audit_ > earliest_repair_) {
    ++counts_.repairs;
    next_audit_ = earliest_repair_;
  }
}

void ZoneUpdater::OnWritten(Rcode rcode, MonotonicTime now) {
  if (rcode == Rcode::kNoError) {
    ++counts_.updates;
    for (const PlannedUpdate::Step& step : update_.steps) {
      ++(step.ttl_s ? counts_.records_added : counts_.records_removed);
    }
    plan_.OnAccepted(update_, now);
    steps_max_ = std::min(2 * steps_max_, UpdatePlan::kStepsMax);
    serial_.reset();
    failure_.clear();
  } else if (rcode == kYxRrset && !update_.assumed_absent.empty()) {
    to_test_ = update_.assumed_absent;
  } else if (rcode == kNxRrset && plan_.trees().front().has_root()) {
    ++counts_.repairs;
    wiped_ = true;
    StartAudit();
  } else {
    OnRefused(rcode, now);
  }
}

void ZoneUpdater::OnRefused(Rcode rcode, MonotonicTime now) {
  const MarkedRecord& record = update_.steps.front().record;
  if (update_.steps.size() > 1 || !plan_.refused().HasName(record.labels)) {
    needs_probe_ = trusted_refusals_ == 0;
    if (needs_probe_) return;
    --trusted_refusals_;
  }
  // All is refused for one record that the primary does not take, so fewer are tried.
  if (update_.steps.size() > 1) {
    steps_max_ = update_.steps.size() / 2;
    return;
  }
  const std::optional<Name> owner =
      Name::FromWire(AsOctets(record.labels + std::string(AsText(domain_.wire()))));
  last_refusal_ =
      absl::StrFormat("name=%s type=%s answer=%s", owner ? owner->ToText() : "(too long)",
                      TypeName(record.type), DescribeRcode(rcode));
  if (!plan_.refused().WasRefused(record)) ++counts_.refused_records;
  plan_.OnRefused(record, now);
}

void ZoneUpdater::OnFailure(std::string why, MonotonicTime now) {
  if (!is_waiting()) return;
  if (!any_answered_ && requests_.size() == 1) return Fail(std::move(why), now);
  // Some servers limit the requests on one connection. Those without a response are sent again.
  if (!any_answered_) pipelines_ = false;
  requests_.clear();
}

void ZoneUpdater::Fail(std::string why, MonotonicTime now, bool suspects_settings) {
  failure_ = std::move(why);
  suspects_settings_ = suspects_settings;
  ++counts_.failures;
  const absl::Duration retry = retry_;
  Forget();
  not_before_ = now + retry;
  retry_ = std::min(2 * retry, kRetryIntervalMax);
}

}  // namespace pharos::dns
