#include "agent/dnssec/key_keeper.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "agent/dnssec/grant.h"
#include "agent/dnssec/lineage.h"
#include "agent/dnssec/signing_status.h"
#include "base/log/fault.h"
#include "base/log/log.h"
#include "base/status_macros.h"
#include "cluster/catalog/key_access.h"
#include "registry/records/records.h"

namespace pharos::agent {
namespace {

using StoreGuard = Published<kv::Store>::ReadGuard;

constexpr absl::Duration kKeeperInterval = absl::Seconds(1);
// Agents ask less often the more of them there are: 200 requests a second in all.
constexpr uint32_t kAskAgainMsMin = 1000, kAskAgainMsPerSigner = 5;
constexpr size_t kKeyRecordsMax = 20'000, kKeyRecordBytesMax = size_t{32} << 10;

std::string DescribeKeys(const dnssec::v1::Keys& keys) {
  std::vector<std::string> words;
  for (const PublishedKey& each : PublishedKeys(keys).value_or(std::vector<PublishedKey>())) {
    words.push_back(absl::StrFormat(
        "%s_%s=%d", each.state, each.role == dns::KeyRole::kZone ? "zsk" : "ksk", each.key.tag()));
  }
  return absl::StrJoin(words, " ");
}

// Whether the primary's keys, or new ones, would replace some that are in use.
absl::Status CheckUndisputed(const KeyOverview& overview) {
  const std::vector<dnssec::v1::Lineage> disputes = overview.Disputes();
  if (disputes.empty()) return absl::OkStatus();
  return KeyRefusal(
      JudgeKeys(disputes.front(), LineageOf(overview.keys), overview.keys.replaces()));
}

}  // namespace

KeyKeeper::KeyKeeper(Loop& loop, const Config& config, cluster::CatalogAccess& catalog,
                     cluster::PartCache& remote, const acl::AccessControl& access,
                     const Clock& clock)
    : loop_(loop),
      catalog_(catalog),
      remote_(remote),
      access_(access),
      clock_(clock),
      datacenter_(registry::LowerCase(config.datacenter)),
      mailbox_(std::make_shared<LoopMailbox>(loop)),
      validity_(config.dns.dnssec.key_validity),
      trouble_(is_primary() ? FaultKind::kKeysNotUpdated : FaultKind::kKeysNotCopied),
      dispute_(FaultKind::kKeysDisputed) {
  loop_.PostAndWait([this] {
    timer_ = std::make_unique<LoopTimer>(loop_.uv());
    timer_->Every(kKeeperInterval, [this] { Look(); });
  });
}

KeyKeeper::~KeyKeeper() {
  mailbox_->Close();
  loop_.PostAndWait([this] { timer_.reset(); });
}

void KeyKeeper::Reload(const Config& config) {
  loop_.PostAndWait([&] { validity_ = config.dns.dnssec.key_validity; });
}

absl::Status KeyKeeper::CheckIsPrimary() const {
  if (is_primary()) return absl::OkStatus();
  return absl::AbortedError(
      absl::StrFormat("the DNSSEC keys belong to the primary datacenter %s, not to %s",
                      access_.primary_datacenter(), datacenter_));
}

void KeyKeeper::WhenCurrent(StatusDone then) {
  catalog_.WhenReadable(cluster::ReadMode::kDefault,
                        [mailbox = mailbox_, then = std::move(then)](const absl::Status& status) {
                          LoopMailbox::Post(mailbox, [then, status] { then(status); });
                        });
}

KeyOverview KeyKeeper::ReadOverview() const {
  const bool knows_all = remote_.paths().IsComplete();
  const std::vector<std::string> known = remote_.paths().Datacenters();
  const auto has_left = [&](const std::string& name) {
    return knows_all && std::ranges::count(known, name) == 0;
  };
  const StoreGuard store(catalog_.keys()->published());
  const Published<registry::Snapshot>::ReadGuard snapshot(catalog_.published());
  return ReadKeyOverview(*store, *snapshot, datacenter_, has_left, clock_.Now());
}

absl::StatusOr<dnssec::v1::Keys> KeyKeeper::MakeKeys() const {
  ASSIGN_OR_RETURN(dnssec::v1::Keys keys, NewDnssecKeys());
  keys.set_made_unix_ms(absl::ToUnixMillis(clock_.Now()));
  return keys;
}

void KeyKeeper::Write(std::string entry, std::string value, uint64_t index, StatusDone done) {
  kv::v1::Request request;
  request.mutable_set_internal()->set_key(std::move(entry));
  request.mutable_set_internal()->set_value(std::move(value));
  request.mutable_set_internal()->set_index(index);
  catalog_.keys()->Submit(std::move(request), [mailbox = mailbox_, done = std::move(done)](
                                                  const absl::StatusOr<kv::v1::Result>& result) {
    const absl::Status status =
        !result.ok() || result->errors().empty()
            ? result.status()
            : absl::AbortedError("the DNSSEC keys were changed concurrently; try again");
    LoopMailbox::Post(mailbox, [done, status] { done(status); });
  });
}

void KeyKeeper::Record(const std::string& entry, std::string value, StatusDone done) {
  uint64_t index = 0;
  bool is_stored = value.empty(), fits = value.size() <= kKeyRecordBytesMax;
  {
    const StoreGuard store(catalog_.keys()->published());
    if (const kv::Entry* const known = store->internal.Find(entry)) {
      index = known->modify_index();
      is_stored = known->value() == value;
    } else {
      fits = fits && store->internal.size() < kKeyRecordsMax;
    }
  }
  if (is_stored) return done(absl::OkStatus());
  if (fits) return Write(entry, std::move(value), index, std::move(done));
  done(absl::ResourceExhaustedError(
      absl::StrFormat("the limit of signing agents is reached (%d records of %d bytes)",
                      kKeyRecordsMax, kKeyRecordBytesMax)));
}

void KeyKeeper::Grant(dnssec::v1::GrantRequest request, Done<dnssec::v1::GrantResponse> done) {
  WhenCurrent([this, request = std::move(request), done = std::move(done)](absl::Status status) {
    status.Update(ValidateSigner(request.signer()));
    status.ok() ? GrantNow(request, done) : done(status);
  });
}

// The signer is recorded before it gets a key, so that no rollover can overlook it.
void KeyKeeper::GrantNow(const dnssec::v1::GrantRequest& request,
                         Done<dnssec::v1::GrantResponse> done) {
  dnssec::v1::Signer signer = request.signer();
  signer.DiscardUnknownFields();
  signer.set_node(registry::LowerCase(signer.node()));
  dnssec::v1::Keys keys;
  absl::StatusOr<dnssec::v1::GrantResponse> response = dnssec::v1::GrantResponse();
  {
    const StoreGuard store(catalog_.keys()->published());
    keys = ParseRecord<dnssec::v1::Keys>(store->internal.Find(kDnssecKeysEntry));
    response->set_ask_again_ms(std::max(
        kAskAgainMsMin, kAskAgainMsPerSigner * static_cast<uint32_t>(store->internal.size())));
  }
  const int64_t now_unix_s = absl::ToUnixSeconds(clock_.Now());
  response->set_now_unix_s(now_unix_s);
  const bool signs = !signer.zones().empty();
  absl::Status refusal;
  if (signs && signer.generation() != keys.generation() &&
      (keys.generation() != 0 || is_primary())) {
    refusal = KeyRefusal(JudgeKeys(signer.lineage(), LineageOf(keys), keys.replaces()));
  }
  if (!refusal.ok()) {
    // The record must stay for a confirmation, even if the signer's grant has expired.
    constexpr int64_t kDayS = int64_t{24} * 3600;
    signer.set_expires_unix_s(std::max(signer.expires_unix_s(), (now_unix_s / kDayS + 2) * kDayS));
    response = refusal;
  } else if (signs && keys.generation() == 0) {
    response = absl::UnavailableError(
        is_primary() ? "the leader has not made the keys yet; see its log"
                     : absl::StrFormat("the leader has not copied the keys from datacenter %s yet; "
                                       "see its log",
                                       access_.primary_datacenter()));
  } else if (signs && NeedsGrant(request, keys, validity_, clock_.Now())) {
    absl::StatusOr<dnssec::v1::Grant> grant = MakeGrant(keys, signer, validity_, clock_.Now());
    if (!grant.ok()) return done(grant.status());
    if (signer.generation() == 0) signer.set_generation(keys.generation());
    signer.set_expires_unix_s(std::max(signer.expires_unix_s(), grant->expires_unix_s()));
    *response->mutable_grant() = *std::move(grant);
  }
  Record(kSignerEntries + signer.node(), signs ? signer.SerializeAsString() : "",
         [response = std::move(response), done = std::move(done)](const absl::Status& recorded) {
           recorded.ok() ? done(response) : done(recorded);
         });
}

void KeyKeeper::Copy(dnssec::v1::Datacenter asker, Done<dnssec::v1::Keys> done) {
  WhenCurrent([this, asker = std::move(asker), done = std::move(done)](absl::Status status) {
    status.Update(CheckIsPrimary());
    if (!status.ok()) return done(status);
    auto keys = ParseRecord<dnssec::v1::Keys>(
        StoreGuard(catalog_.keys()->published())->internal.Find(kDnssecKeysEntry));
    keys.clear_distributed_unix_s();
    if (keys.generation() == 0 && (asker.generation() != 0 || asker.behind() > 0)) {
      status = KeyRefusal(Replacement::kForeign);
    }
    if (keys.generation() == asker.generation()) keys.Clear();
    Record(kDatacenterEntries + asker.name(), asker.SerializeAsString(),
           [keys, status, done](absl::Status recorded) {
             recorded.Update(status);
             recorded.ok() ? done(keys) : done(recorded);
           });
  });
}

void KeyKeeper::Rotate(Rotation rotation, StatusDone done) {
  WhenCurrent([this, rotation, done = std::move(done)](absl::Status status) {
    status.Update(CheckIsPrimary());
    if (!status.ok()) return done(status);
    const KeyOverview overview = ReadOverview();
    if (!overview.has_keys()) {
      return done(absl::AbortedError(
          "there are no DNSSEC keys yet; set dns_config.dnssec.enabled on an agent"));
    }
    // New versions would let keys that were rolled back overtake those in use.
    const dnssec::v1::Lineage own = LineageOf(overview.keys);
    for (const dnssec::v1::Lineage& held : overview.Disputes()) {
      const Replacement verdict = JudgeKeys(held, own, {});
      if (verdict != Replacement::kOlder) continue;
      return done(absl::AbortedError(KeyRefusal(verdict).message()));
    }
    dnssec::v1::Keys keys = overview.keys;
    status = RotateKeys(rotation, clock_.Now(), keys);
    if (!status.ok()) return done(status);
    const uint64_t generation = overview.keys.generation();
    StoreKeys(keys, overview, [this, rotation, done, generation](const absl::Status& stored) {
      // The leader notes in the same entry when all signers have the keys. That changes no key.
      if (absl::IsAborted(stored) && ReadOverview().keys.generation() == generation) {
        return Rotate(rotation, done);
      }
      done(stored);
    });
  });
}

void KeyKeeper::Confirm(StatusDone done) {
  WhenCurrent([this, done = std::move(done)](absl::Status status) {
    status.Update(CheckIsPrimary());
    if (!status.ok()) return done(status);
    const KeyOverview overview = ReadOverview();
    if (CheckUndisputed(overview).ok()) {
      return done(absl::AbortedError("no agent or datacenter has reported other DNSSEC keys"));
    }
    absl::StatusOr<dnssec::v1::Keys> keys = overview.has_keys() ? overview.keys : MakeKeys();
    if (!keys.ok()) return done(keys.status());
    for (const dnssec::v1::Lineage& held : overview.Disputes()) Supersede(held, *keys);
    BeginGeneration(*keys);
    StoreKeys(*keys, overview, done);
  });
}

void KeyKeeper::Describe(std::function<void(const KeyOverview&)> done) {
  const StatusDone read = [this, done = std::move(done)](const absl::Status&) {
    done(ReadOverview());
  };
  if (catalog_.has_leader()) return WhenCurrent(read);
  LoopMailbox::Post(mailbox_, [read] { read(absl::OkStatus()); });
}

void KeyKeeper::Look() {
  if (is_busy_) return;
  if (!catalog_.is_leader() ||
      StoreGuard(catalog_.keys()->published())->internal.WithPrefix(kDnssecEntries).size() == 0) {
    return Finish(absl::OkStatus());
  }
  is_busy_ = true;
  WhenCurrent([this](const absl::Status& status) {
    if (!status.ok()) return Finish(status);
    const KeyOverview overview = ReadOverview();
    // A deletion that fails is tried again at the next look.
    for (const auto& [entry, index] : overview.expired)
      Write(entry, "", index, [](const absl::Status&) {});
    if (!overview.has_keys() && !overview.has_signers()) return Finish(absl::OkStatus());
    is_primary() ? Maintain(overview) : CopyFromPrimary(overview);
  });
}

void KeyKeeper::Maintain(const KeyOverview& overview) {
  const absl::Status undisputed = CheckUndisputed(overview);
  if (!undisputed.ok() && !overview.has_keys()) return Finish(undisputed);
  absl::StatusOr<dnssec::v1::Keys> keys = overview.has_keys() ? overview.keys : MakeKeys();
  if (!keys.ok()) return Finish(keys.status());
  if (overview.has_keys() && !AdvanceRollover(overview.distribution(), clock_.Now(), *keys)) {
    return Finish(undisputed);
  }
  StoreKeys(*keys, overview, [this](const absl::Status& status) { Finish(status); });
}

void KeyKeeper::CopyFromPrimary(const KeyOverview& overview) {
  const auto take = [this, overview](const absl::StatusOr<std::string>& body) {
    if (!body.ok() || body->empty()) return Finish(body.status());
    dnssec::v1::Keys keys;
    if (!keys.ParseFromString(*body) || keys.generation() == 0 || !PublishedKeys(keys).ok()) {
      return Finish(absl::InternalError("its response cannot be read"));
    }
    const absl::Status refusal =
        KeyRefusal(JudgeKeys(LineageOf(overview.keys), LineageOf(keys), keys.replaces()));
    if (!refusal.ok()) return Finish(refusal);
    StoreKeys(keys, overview, [this](const absl::Status& status) { Finish(status); });
  };
  AskForKeys(remote_,
             {.datacenter = access_.primary_datacenter(),
              .path = kKeyCopyPath,
              .token = access_.own_token(acl::OwnToken::kReplication),
              .body = overview.datacenters.front().SerializeAsString()},
             [mailbox = mailbox_, take](const absl::StatusOr<std::string>& body) {
               LoopMailbox::Post(mailbox, [take, body] { take(body); });
             });
}

void KeyKeeper::StoreKeys(const dnssec::v1::Keys& keys, const KeyOverview& before,
                          StatusDone done) {
  const std::string news = keys.generation() == before.keys.generation() ? "" : DescribeKeys(keys);
  Write(kDnssecKeysEntry, keys.SerializeAsString(), before.keys_index,
        [news, done = std::move(done)](const absl::Status& status) {
          if (status.ok() && !news.empty()) {
            PHAROS_LOG(kInfo, "agent.dnssec", "The DNSSEC keys have changed: %s", news);
          }
          done(status);
        });
}

void KeyKeeper::Finish(const absl::Status& status) {
  is_busy_ = false;
  const bool is_refusal = IsKeyRefusal(status);
  trouble_.Report(is_refusal ? absl::OkStatus() : status, clock_.Monotonic());
  dispute_.Report(is_refusal ? status : absl::OkStatus(), clock_.Monotonic());
}

}  // namespace pharos::agent
