#include "cluster/peer/certificate_renewal.h"

#include <grpcpp/grpcpp.h>

#include <algorithm>
#include <future>
#include <memory>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "base/log/fault.h"
#include "base/log/log.h"
#include "base/status_macros.h"
#include "base/storage/store_later.h"
#include "base/times.h"
#include "cluster/peer/certificate_service.h"
#include "cluster/peer/peer_grpc.h"
#include "net/grpc/grpc_status.h"
#include "net/tls/certificate_authority.h"

namespace pharos::cluster {
namespace {

constexpr absl::Duration kRenewalTick = absl::Milliseconds(250);
constexpr absl::Duration kRenewalBackoffMax = absl::Seconds(8);
constexpr absl::Duration kIssueTime = absl::Seconds(2);
// Servers that cannot be followed for so long may have another CA by now.
constexpr absl::Duration kRefusedAfter = absl::Seconds(5);
// A server may keep rejecting what the others issue, so each renewal for that waits longer.
constexpr absl::Duration kRejectionPauseMax = absl::Minutes(1);

std::string StampOfAuthorities(const TlsSettings& settings) {
  return StampOfTlsFiles({.ca_file = settings.ca_file, .ca_path = settings.ca_path});
}

}  // namespace

DataFile IssuedCertificateFile(const std::string& data_dir) {
  return {data_dir, "auto-encrypt.pem", {.is_valid = HoldsChainAndKey}};
}

CertificateRenewal::CertificateRenewal(Options options)
    : options_(std::move(options)), accepted_at_(MonotonicTime::Now()), backoff_(kRenewalTick) {
  if (const auto stored = options_.file.Read(); stored.ok()) Take(*stored);
  TickLater();
}

void CertificateRenewal::Stop() {
  calls_.Stop();
  work_.Stop();
}

void CertificateRenewal::TickLater() {
  const auto tick = [this] {
    Tick();
    TickLater();
  };
  work_.Post(tick, options_.is_connected() ? absl::Seconds(1) : kRenewalTick);
}

void CertificateRenewal::OnServer(const std::string& address, bool alive) {
  work_.Post([this, address, alive] {
    if (alive) {
      servers_.insert(address);
    } else {
      servers_.erase(address);
    }
  });
}

void CertificateRenewal::Take(const std::string& chain) {
  renew_at_ = HalfLifeOf(chain);
  received_at_ = WallTime::Now().date();
  const bool is_useless = options_.serves && IsProxyCertificate(chain);
  ReportFault(FaultKind::kCertificateUnverifiable,
              is_useless
                  ? absl::FailedPreconditionError(
                        "set connect.ca_config on the servers, or cert_file and key_file here")
                  : absl::OkStatus());
}

void CertificateRenewal::Tick() {
  const MonotonicTime now = MonotonicTime::Now();
  if (options_.is_connected()) accepted_at_ = now;
  // After the clock was stepped back, the certificate may not be valid yet.
  const bool is_due =
      WallTime::Now() >= renew_at_ || WallTime::Now().date() < received_at_ - absl::Minutes(1);
  if (now < retry_at_) return;
  std::string authorities = StampOfAuthorities(options_.tls.source->settings());
  const uint64_t rejections = *options_.tls.source->rejections();
  const bool is_rejected = rejections != rejections_ && now - renewed_at_ >= rejection_pause_;
  if (!is_due && !is_rejected && authorities == authorities_ &&
      now - accepted_at_ < kRefusedAfter) {
    return;
  }
  std::vector<std::string> servers(servers_.begin(), servers_.end());
  if (servers.empty()) servers = options_.join;
  if (servers.empty()) return;
  // Agents begin at different servers.
  const size_t turn = std::hash<std::string>()(options_.node) + attempts_++;
  const absl::Status renewed = RenewAt(servers[turn % servers.size()]);
  if (absl::IsCancelled(renewed)) return;
  // Busy servers need more time, and not more handshakes.
  patience_ = renewed.ok() ? kConnectNear : std::min(2 * patience_, kConnectBusy);
  if (is_due || is_rejected || renewed.ok()) ReportFault(FaultKind::kCertificateNotIssued, renewed);
  if (renewed.ok()) {
    const bool is_repeated = is_rejected && now - renewed_at_ < 2 * kRejectionPauseMax;
    rejection_pause_ = is_repeated
                           ? std::clamp(2 * rejection_pause_, absl::Seconds(1), kRejectionPauseMax)
                           : absl::ZeroDuration();
    accepted_at_ = renewed_at_ = MonotonicTime::Now();
    authorities_ = std::move(authorities);
    rejections_ = *options_.tls.source->rejections();
  }
  backoff_ = renewed.ok() ? kRenewalTick : std::min(2 * backoff_, kRenewalBackoffMax);
  // A certificate is due at once when its issuer's is about to expire.
  retry_at_ = MonotonicTime::Now() + (renewed.ok() ? 4 * kRenewalTick : backoff_);
}

absl::Status CertificateRenewal::RenewAt(const std::string& address) {
  ASSIGN_OR_RETURN(const KeyPair keys, CreateKeyPair());
  peer::v1::CertificateRequest request;
  request.set_node(options_.node);
  request.set_token(options_.token());
  request.set_public_key(keys.public_key);
  request.mutable_dns_names()->Assign(options_.dns_names.begin(), options_.dns_names.end());
  request.mutable_ip_addresses()->Assign(options_.ip_addresses.begin(),
                                         options_.ip_addresses.end());
  // An expired certificate would end the handshake.
  ASSIGN_OR_RETURN(const auto credentials,
                   PeerChannelCredentials(options_.tls, {.shows_certificate = false}));
  const auto stub = peer::v1::Certificates::NewStub(MakePeerChannel(
      address, credentials, "certificate", {.connect_timeout = patience_, .uses_callbacks = false},
      options_.tls.gossip_keys));
  grpc::ClientContext context;
  context.set_deadline(std::chrono::system_clock::now() +
                       absl::ToChronoMilliseconds(kIssueTime + patience_));
  context.AddMetadata(kCertificateRequestKey, request.SerializeAsString());
  if (!calls_.Begin(&context)) return absl::CancelledError("the agent is stopping");
  peer::v1::CertificateResponse response;
  const absl::Status issued = net::FromGrpc(stub->Issue(&context, &response)->Finish());
  calls_.End(&context);
  if (!issued.ok()) {
    // A server that gives none and has verify_incoming ends the handshake.
    const bool may_be_off = absl::IsUnimplemented(issued) ||
                            absl::EndsWith(issued.message(), "certificate required") ||
                            absl::EndsWith(issued.message(), "Socket closed");
    return {issued.code(),
            absl::StrFormat("%s: %s%s", address,
                            absl::IsUnavailable(issued) ? net::LastCause(issued)
                                                        : std::string(issued.message()),
                            may_be_off ? "; the servers need auto_encrypt.allow_tls" : "")};
  }
  // One file, so that the certificate and its key change together.
  // TLS takes the certificate from the file. The wait ends in case the pool has no other thread.
  const auto stored = std::make_shared<std::promise<absl::Status>>();
  std::future<absl::Status> result = stored->get_future();
  StoreLater(options_.file, response.chain() + keys.private_key, FaultKind::kChangesNotStored,
             [stored](const absl::Status& status) { stored->set_value(status); });
  if (result.wait_for(absl::ToChronoSeconds(kRenewalBackoffMax)) != std::future_status::ready)
    return absl::DeadlineExceededError("timed out storing " + options_.file.path());
  RETURN_IF_ERROR(result.get());
  options_.tls.source->ReadAgain();
  Take(response.chain());
  PHAROS_LOG(kInfo, "agent.tls", "Received a certificate from a server: address=%s renewal=%s",
             address, absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", renew_at_, absl::UTCTimeZone()));
  return absl::OkStatus();
}

}  // namespace pharos::cluster
