#include "agent/dnssec/key_holder.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_format.h"
#include "agent/dnssec/grant.h"
#include "agent/dnssec/lineage.h"
#include "agent/dnssec/signing_status.h"
#include "base/log/fault.h"
#include "base/log/log.h"
#include "base/storage/disk_writer.h"
#include "dns/dnssec/rrset_signer.h"
#include "registry/records/records.h"

namespace pharos::agent {
namespace {

constexpr absl::Duration kGrantRetry = absl::Seconds(1), kGrantRetryIfRefused = absl::Seconds(5);
constexpr absl::Duration kGrantTimeout = absl::Seconds(15), kGrantIntervalMax = absl::Minutes(2);
constexpr absl::Duration kClockSkewNotice = absl::Minutes(30);
// How far the clock may be wrong while signatures still validate, with an hour to spare.
constexpr absl::Duration kSignerAheadMax =
    absl::Seconds(dns::RrsetSigner::kBackdatedSeconds - 3600);
constexpr absl::Duration kSignerBehindMax =
    absl::Seconds(dns::RrsetSigner::kUsableSeconds - dns::RrsetSigner::kRenewSeconds - 3600);

bool IsGrant(std::string_view content) {
  dnssec::v1::Grant grant;
  return grant.ParseFromString(std::string(content)) && ReadGrant(grant).ok();
}

dnssec::v1::Signer SignerOf(const Config& config, bool serves_dns) {
  const DnsConfig& dns = config.dns;
  dnssec::v1::Signer signer;
  signer.set_node(config.node_name);
  if (!dns.dnssec.enabled || !serves_dns) return signer;
  for (const std::string& domain : {dns.domain, dns.alt_domain}) {
    const std::optional<dns::Name> zone = dns::Name::FromText(domain);
    if (!domain.empty() && zone) signer.add_zones(zone->Lower().ToText());
  }
  absl::Duration longest = std::max(dns.node_ttl, absl::Seconds(dns.soa.min_ttl_s));
  for (const auto& [service, ttl] : dns.service_ttl) longest = std::max(longest, ttl);
  signer.set_longest_ttl_s(
      static_cast<uint32_t>(std::min<int64_t>(absl::ToInt64Seconds(longest), UINT32_MAX)));
  return signer;
}

}  // namespace

KeyHolder::KeyHolder(const Config& config, Parts parts)
    : parts_(std::move(parts)),
      datacenter_(registry::LowerCase(config.datacenter)),
      file_(config.data_dir, "dnssec-key", {.is_valid = IsGrant}),
      mailbox_(std::make_shared<LoopMailbox>(parts_.loop)),
      cannot_sign_(FaultKind::kCannotSign),
      cannot_renew_(FaultKind::kKeysNotRenewed),
      refuses_(FaultKind::kKeysRefused),
      clock_differs_(FaultKind::kSigningClockDiffers),
      clock_is_wrong_(FaultKind::kSigningClockWrong) {
  Load();
  parts_.loop.PostAndWait([&] {
    timer_ = std::make_unique<LoopTimer>(parts_.loop.uv());
    Configure(config);
  });
}

KeyHolder::~KeyHolder() {
  mailbox_->Close();
  parts_.loop.PostAndWait([this] { timer_.reset(); });
}

void KeyHolder::Start() {
  parts_.loop.PostAndWait([this] { Ask(); });
}

void KeyHolder::Reload(const Config& config) {
  parts_.loop.PostAndWait([&] {
    Configure(config);
    Ask();
  });
}

void KeyHolder::Load() {
  const absl::StatusOr<std::string> stored = file_.Read();
  may_be_recorded_ = stored.ok() || absl::IsDataLoss(stored.status());
  if (!may_be_recorded_ || (stored.ok() && IsGrant(*stored) && grant_.ParseFromString(*stored))) {
    return;
  }
  PHAROS_LOG(kWarn, "agent.dnssec", "Discarding the damaged DNSSEC key in %s", file_.path());
  is_stored_ = false;
}

void KeyHolder::Configure(const Config& config) {
  const bool signed_before = signs();
  signer_ = SignerOf(config, parts_.serves_dns);
  if (!signs()) {
    if (grant_.generation() != 0) is_stored_ = false;
    grant_.Clear();
    for (LastingFault* const each :
         {&cannot_sign_, &cannot_renew_, &refuses_, &clock_differs_, &clock_is_wrong_}) {
      each->Report(absl::OkStatus(), parts_.clock.Monotonic());
    }
  }
  Store([] {});
  if (signs() != signed_before) Publish();
}

void KeyHolder::Publish() {
  if (!signs()) return parts_.use(nullptr);
  dns::SigningKeys none;
  none.problem = "no signing key";
  parts_.use(std::make_shared<const dns::SigningKeys>(ReadGrant(grant_).value_or(std::move(none))));
}

void KeyHolder::Store(const std::function<void()>& then) {
  if (std::exchange(is_stored_, true) || !file_.is_stored()) return then();
  const auto run = [file = file_, grant = grant_] {
    absl::Status stored =
        grant.generation() == 0 ? file.Remove() : file.Write(grant.SerializeAsString());
    // A restart must not bring back keys that the servers believe to be out of use.
    if (!stored.ok()) file.Remove().IgnoreError();
    return stored;
  };
  DiskWriter::Shared().Write(
      {.path = file_.path(),
       .run = run,
       .done = [mailbox = mailbox_,
                then](const absl::Status&) { LoopMailbox::Post(mailbox, then); },
       .fault = FaultKind::kZoneKeyNotSaved});
}

bool KeyHolder::CoversZones() const {
  return std::ranges::equal(signer_.zones(), grant_.zones(), {}, {},
                            [](const auto& zone) -> const std::string& { return zone.name(); });
}

void KeyHolder::Ask() {
  if (const auto cancel = std::exchange(cancel_, nullptr)) cancel();
  may_be_recorded_ = may_be_recorded_ || signs();
  if (!may_be_recorded_) return;
  dnssec::v1::GrantRequest request;
  *request.mutable_signer() = signer_;
  request.mutable_signer()->set_generation(grant_.generation());
  request.mutable_signer()->set_expires_unix_s(grant_.expires_unix_s());
  if (grant_.generation() != 0) *request.mutable_signer()->mutable_lineage() = LineageOf(grant_);
  if (CoversZones()) request.set_issued_unix_s(grant_.issued_unix_s());
  const auto done = [this, mailbox = mailbox_, number = ++requests_](
                        const absl::StatusOr<dnssec::v1::GrantResponse>& response) {
    LoopMailbox::Post(mailbox, [this, number, response] {
      if (number == requests_) OnResponse(response);
    });
  };
  timer_->Once(kGrantTimeout, [done] { done(absl::UnavailableError("no server has answered")); });
  if (parts_.keeper != nullptr) return parts_.keeper->Grant(std::move(request), done);
  cancel_ = AskForKeys(parts_.remote,
                       {.datacenter = datacenter_,
                        .path = kGrantPath,
                        .token = parts_.access.own_token(acl::OwnToken::kAgent),
                        .body = request.SerializeAsString()},
                       [done](const absl::StatusOr<std::string>& body) {
                         dnssec::v1::GrantResponse response;
                         if (!body.ok()) return done(body.status());
                         if (response.ParseFromString(*body)) return done(response);
                         done(absl::InternalError("the server's response cannot be read"));
                       });
}

void KeyHolder::OnResponse(const absl::StatusOr<dnssec::v1::GrantResponse>& response) {
  ++requests_;
  absl::StatusOr<dnssec::v1::Grant> accepted = dnssec::v1::Grant();
  if (signs() && response.ok() && response->has_grant()) {
    accepted = AcceptGrant(grant_, response->grant(), parts_.clock.Now());
  }
  const absl::Status status = response.ok() ? accepted.status() : response.status();
  const bool is_refused = absl::IsPermissionDenied(status);
  absl::Duration pause = is_refused || IsKeyRefusal(status) ? kGrantRetryIfRefused : kGrantRetry;
  if (!signs()) {
    may_be_recorded_ = !status.ok() && !is_refused;
  } else if (response.ok() && accepted.ok() && accepted->generation() != 0) {
    // A rollover waits for the next request.
    if (grant_.generation() != accepted->generation()) pause = absl::ZeroDuration();
    grant_ = *std::move(accepted);
    is_stored_ = false;
    Publish();
  } else if (response.ok()) {
    // Each grant costs the servers a write, also one that is not accepted.
    const int factor = status.ok() ? 1 : 5;
    pause = std::clamp(factor * absl::Milliseconds(response->ask_again_ms()), kGrantRetry,
                       kGrantIntervalMax);
  }
  if (signs()) Report(status, response.ok() ? response->now_unix_s() : 0);
  timer_->Cancel();
  // The next request tells the servers that the previous keys are out of use.
  Store([this, pause, number = requests_] {
    if (number == requests_) timer_->Once(pause, [this] { Ask(); });
  });
}

void KeyHolder::Report(const absl::Status& status, int64_t server_unix_s) {
  const MonotonicTime now = parts_.clock.Monotonic();
  const absl::Status fine;
  const bool has_keys = CoversZones(), is_refusal = IsKeyRefusal(status);
  cannot_sign_.Report(has_keys ? fine : status, now);
  cannot_renew_.Report(has_keys && !is_refusal ? status : fine, now);
  refuses_.Report(has_keys && is_refusal ? status : fine, now);
  if (server_unix_s == 0) return;
  const absl::Duration ahead = parts_.clock.Now().date() - absl::FromUnixSeconds(server_unix_s);
  const absl::Duration skew = absl::AbsDuration(ahead);
  const absl::Status differs = absl::OutOfRangeError(absl::StrFormat(
      "its clock is %.1f hours %s its server's. Correct the one that is wrong",
      absl::ToDoubleHours(skew), ahead > absl::ZeroDuration() ? "ahead of" : "behind"));
  const bool is_fault = ahead > kSignerAheadMax || -ahead > kSignerBehindMax;
  clock_is_wrong_.Report(is_fault ? differs : fine, now);
  clock_differs_.Report(!is_fault && skew > kClockSkewNotice ? differs : fine, now);
}

}  // namespace pharos::agent
