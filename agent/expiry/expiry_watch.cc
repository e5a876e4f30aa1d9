#include "agent/expiry/expiry_watch.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/strip.h"
#include "base/log/fault.h"
#include "base/storage/store_later.h"
#include "dns/dnssec/signing_keys.h"
#include "net/tls/tls_context.h"
#include "registry/records/records.h"

namespace pharos::agent {
namespace {

// A new token may still be on its way from the primary datacenter, or to an on-demand agent.
constexpr absl::Duration kTokenArrivesWithin = absl::Seconds(5);

constexpr std::pair<acl::OwnToken, const char*> kWatchedTokens[] = {
    {acl::OwnToken::kDefault, "acl.tokens.default"},
    {acl::OwnToken::kAgent, "acl.tokens.agent"},
    {acl::OwnToken::kDns, "acl.tokens.dns"},
    {acl::OwnToken::kReplication, "acl.tokens.replication"},
    {acl::OwnToken::kConfigFileServiceRegistration, "acl.tokens.config_file_service_registration"}};

bool NamesFiles(const PortTls& port) {
  return port.files.has_certificate() || port.files.has_authorities();
}

Fault FaultOf(const Credential& credential, bool is_valid) {
  using enum FaultKind;
  if (credential.kind == Credential::Kind::kReviewerToken)
    return {is_valid ? kReviewerTokenExpires : kReviewerTokenInvalid, credential.name};
  if (credential.kind == Credential::Kind::kDnssecKeys)
    return is_valid ? kSigningKeysExpire : kSigningKeysInvalid;
  if (credential.kind == Credential::Kind::kToken)
    return {is_valid ? kTokenExpires : kTokenInvalid, credential.name};
  const char* const what =
      credential.kind == Credential::Kind::kAuthority ? "the CA" : "the certificate";
  return {is_valid ? kCertificateExpires : kCertificateInvalid,
          credential.file.empty()
              ? absl::StrCat(what, " in ", credential.name)
              : absl::StrFormat("%s in %s (%s)", what, credential.file, credential.name)};
}

std::string AdviceFor(const Credential& credential) {
  switch (credential.kind) {
    case Credential::Kind::kCertificate:
      return "peers reject invalid certificates, so replace it";
    case Credential::Kind::kAuthority:
      return "all that it has signed ends with it, so replace the CA";
    case Credential::Kind::kToken:
      return "give this agent a new one";
    case Credential::Kind::kDnssecKeys:
      return "validating resolvers get no answers without it, and only a server can renew it";
    case Credential::Kind::kReviewerToken:
      break;
  }
  return "logins fail without it, so update the method with a new token that lasts longer";
}

}  // namespace

ExpiryWatch::ExpiryWatch(Loop& loop, const Config& config,
                         const Published<registry::Snapshot>& catalog,
                         const acl::AccessControl& access, const Clock& clock,
                         ReadAnswerConfig answers)
    : loop_(loop),
      catalog_(catalog),
      access_(access),
      clock_(clock),
      answers_(std::move(answers)),
      is_server_(!IsClient(config)),
      signing_authority_(ValidityOfChain(config.cluster.auto_encrypt.root_cert, clock.Now())),
      files_(ReadFiles({.ports = TlsInUse(config)}, clock.Now())),
      repeated_at_(clock.Monotonic()) {
  loop_.PostAndWait([this] {
    timer_ = std::make_unique<LoopTimer>(loop_.uv());
    Look();
  });
}

ExpiryWatch::~ExpiryWatch() {
  mailbox_->Close();
  loop_.PostAndWait([this] { timer_.reset(); });
}

void ExpiryWatch::Reload(const Config& config) {
  const auto files = ReadFiles({.ports = TlsInUse(config)}, clock_.Now());
  loop_.PostAndWait([&] {
    files_ = files;
    Look();
  });
}

void ExpiryWatch::Look() {
  timer_->AtNextSecond([this] { Look(); });
  const WallTime now = clock_.Now();
  credentials_.clear();
  Faults faults;
  ReadFilesLater(now);
  AddCertificates();
  AddDnssecKeys();
  if (access_.enabled())
    AddTokens(Published<registry::Snapshot>::ReadGuard(catalog_)->acl(), now, faults);
  for (const Credential& credential : credentials_) {
    const ExpiryVerdict verdict = JudgeExpiry(credential, now);
    if (verdict.text.empty()) continue;
    faults[FaultOf(credential, verdict.is_valid)] =
        absl::StrCat("it ", verdict.text, "; ", AdviceFor(credential));
  }
  Report(std::move(faults));
}

std::shared_ptr<const ExpiryWatch::Files> ExpiryWatch::ReadFiles(Files files, absl::Time now) {
  // Which certificate of a file counts also depends on the time.
  std::string stamp = absl::StrCat(absl::ToUnixSeconds(now) / 60);
  for (const PortTls& port : files.ports) {
    if (NamesFiles(port)) stamp += StampOfTlsFiles(port.files);
  }
  if (stamp != files.stamp) files.certificates = ReadCertificateFiles(files.ports, now);
  files.stamp = std::move(stamp);
  return std::make_shared<const Files>(std::move(files));
}

void ExpiryWatch::ReadFilesLater(absl::Time now) {
  const auto port = std::ranges::find_if(files_->ports, NamesFiles);
  if (port == files_->ports.end()) return;
  const auto read = [this, mailbox = mailbox_, before = files_, now] {
    LoopMailbox::Post(mailbox, [this, before, after = ReadFiles(*before, now)] {
      if (files_ != before || after->stamp == before->stamp) return;
      files_ = after;
      Look();
    });
  };
  const TlsSettings& tls = port->files;
  ReadLater(tls.has_certificate() ? tls.cert_file
            : tls.ca_file.empty() ? tls.ca_path
                                  : tls.ca_file,
            read);
}

void ExpiryWatch::AddCertificates() {
  credentials_ = files_->certificates;
  if (!signing_authority_) return;
  credentials_.push_back({Credential::Kind::kAuthority, "connect.ca_config.root_cert", "",
                          *signing_authority_, NoticeFor(*signing_authority_)});
}

void ExpiryWatch::AddDnssecKeys() {
  const std::shared_ptr<const dns::AnswerConfig> answers = answers_();
  if (answers == nullptr || answers->dnssec == nullptr || !answers->dnssec->zone_key) return;
  const Validity validity = {answers->dnssec->inception, answers->dnssec->expires};
  credentials_.push_back({Credential::Kind::kDnssecKeys, "", "", validity,
                          NoticeFor({answers->dnssec->issued, validity.end})});
}

void ExpiryWatch::AddTokens(const acl::State& state, absl::Time now, Faults& faults) {
  if (std::exchange(acl_index_, state.index()) != state.index())
    reviewer_tokens_ = ReviewerTokensOf(state);
  credentials_.insert(credentials_.end(), reviewer_tokens_.begin(), reviewer_tokens_.end());
  const std::string default_secret = access_.own_token(acl::OwnToken::kDefault);
  const bool replicates = is_server_ && access_.is_secondary();
  for (const auto& [which, key] : kWatchedTokens) {
    const std::string secret = access_.own_token(which);
    const bool is_replication = which == acl::OwnToken::kReplication;
    const bool is_default_again =
        which != acl::OwnToken::kDefault && !is_replication && secret == default_secret;
    if (secret.empty() || is_default_again || (is_replication && !replicates)) continue;
    const std::string digest = acl::DigestOf(secret);
    Credential credential = {Credential::Kind::kToken, key, "", {}, {}};
    SeenToken& seen = seen_tokens_[which];
    if (const acl::TokenRecord* const token = state.FindTokenByDigest(digest)) {
      const acl::v1::Token& definition = token->definition;
      seen.missing.clear();
      if (definition.expires_unix_ms() == 0) continue;
      seen = {digest, {.end = absl::FromUnixMillis(definition.expires_unix_ms())}};
      credential.notice =
          NoticeFor({absl::FromUnixMillis(definition.created_unix_ms()), seen.validity.end});
    } else if (seen.digest != digest || now < seen.validity.end) {
      // A server writes its own node without a token. Replication reports its own failures.
      const bool is_needed = !is_replication && !(is_server_ && which == acl::OwnToken::kAgent);
      if (seen.missing != digest && access_.HasAllTokens(state)) {
        seen.missing = digest;
        seen.missing_since = clock_.Monotonic();
      }
      if (is_needed && seen.missing == digest &&
          clock_.Monotonic() - seen.missing_since >= kTokenArrivesWithin) {
        faults[FaultOf(credential, false)] =
            "it has expired, was deleted or has not been created; " + AdviceFor(credential);
      }
      continue;
    }
    credential.validity = seen.validity;
    credentials_.push_back(std::move(credential));
  }
}

void ExpiryWatch::Report(Faults faults) {
  const bool repeats = clock_.Monotonic() - repeated_at_ >= absl::Hours(24);
  if (repeats) repeated_at_ = clock_.Monotonic();
  for (const auto& [fault, cause] : reported_) {
    if (faults.contains(fault)) continue;
    const bool is_still_faulty = std::ranges::any_of(
        faults,
        [&subject = fault.subject](const auto& each) { return each.first.subject == subject; });
    is_still_faulty ? ForgetFault(fault) : ReportFault(fault, absl::OkStatus());
  }
  for (const auto& [fault, cause] : faults) {
    if (repeats) ForgetFault(fault);
    ReportFault(fault, absl::FailedPreconditionError(cause));
  }
  reported_ = std::move(faults);
}

}  // namespace pharos::agent
