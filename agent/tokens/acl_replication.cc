#include "agent/tokens/acl_replication.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/strip.h"
#include "acl/replication.h"
#include "base/log/fault.h"
#include "base/log/log.h"
#include "cluster/catalog/key_access.h"
#include "cluster/compat/log_version.h"
#include "cluster/follow/catalog_service.h"
#include "http/api/forward.h"
#include "http/server/access.h"

namespace pharos::agent {
namespace {

constexpr absl::Duration kInterval = absl::Seconds(1);
constexpr int kPauseAfterFailure = 5;
// As long as Consul's agents take a token for valid without asking (`acl.token_ttl`).
constexpr absl::Duration kLostAfter = absl::Seconds(30);
constexpr size_t kChangesAtOnce = 256;

// Whether a token's body has `"Local": true`, however that is written.
bool SaysLocal(const std::string& body) {
  const nlohmann::json json = nlohmann::json::parse(body, nullptr, false);
  if (!json.is_object()) return false;
  for (const auto& [key, value] : json.items()) {
    if (absl::EqualsIgnoreCase(key, "local")) return value.is_boolean() && value.get<bool>();
  }
  return false;
}

const acl::TokenRecord* FindTokenOf(const peer::v1::HttpRequest& request, const acl::State& state) {
  peer::v1::HttpRequest head;
  *head.mutable_parameters() = request.parameters();
  *head.mutable_headers() = request.headers();
  return state.FindTokenByDigest(acl::DigestOf(http::TokenOf(http::FromMessage(std::move(head)))));
}

// Empty unless the path begins with /v1/acl/token/ID.
std::string TokenIdIn(absl::string_view path) {
  if (!absl::ConsumePrefix(&path, "/v1/acl/token/")) return "";
  return absl::AsciiStrToLower(path.substr(0, path.find('/')));
}

// Empty if it is absent.
std::string HeaderOfCopy(const peer::v1::HttpResponse& response, absl::string_view name) {
  for (const peer::v1::HttpPair& header : response.headers()) {
    if (absl::EqualsIgnoreCase(header.name(), name)) return header.value();
  }
  return "";
}

// Empty unless the change deletes something.
std::string DescribeDeletion(const acl::State& state, const acl::v1::Change& change) {
  if (const acl::PolicyRecord* const policy = state.FindPolicy(change.delete_policy().id())) {
    return absl::StrFormat("policy \"%s\"", policy->definition.name());
  }
  if (const acl::RoleRecord* const role = state.FindRole(change.delete_role().id())) {
    return absl::StrFormat("role \"%s\"", role->definition.name());
  }
  if (const acl::TokenRecord* const token = state.FindToken(change.delete_token().id())) {
    return absl::StrFormat("token %s (\"%s\")", token->definition.accessor_id(),
                           absl::CHexEscape(token->definition.description()));
  }
  return "";
}

}  // namespace

void RemoveLocalToken(const acl::State& state, peer::v1::HttpRequest& request) {
  const acl::TokenRecord* const token = FindTokenOf(request, state);
  if (token == nullptr || !token->definition.local()) return;
  for (peer::v1::HttpPair& parameter : *request.mutable_parameters()) {
    if (parameter.name() == "token") parameter.clear_value();
  }
  for (peer::v1::HttpPair& header : *request.mutable_headers()) {
    if (header.name() == "x-consul-token" || header.name() == "authorization") header.clear_value();
  }
}

bool IsForPrimary(const peer::v1::HttpRequest& request, const acl::State& state) {
  constexpr std::string_view kPath = "/v1/acl/", kToken = "/v1/acl/token";
  const std::string& path = request.path();
  if (request.method() == "GET" || !path.starts_with(kPath)) return false;
  // Each datacenter has its own auth methods.
  if (path == "/v1/acl/login" || path.starts_with("/v1/acl/auth-method") ||
      path.starts_with("/v1/acl/binding-rule")) {
    return false;
  }
  if (path == "/v1/acl/logout") {
    const acl::TokenRecord* const own = FindTokenOf(request, state);
    return own != nullptr && !own->definition.local();
  }
  if (!path.starts_with(kToken)) return true;
  // Tokens that are marked as local belong to the datacenter that they were made in.
  if (path.size() <= kToken.size() + 1) return !SaysLocal(request.body());
  const acl::TokenRecord* const token = state.FindToken(TokenIdIn(path));
  return token == nullptr || !token->definition.local();
}

bool NamesUnknownToken(const peer::v1::HttpRequest& request, const acl::State& state) {
  const std::string id = TokenIdIn(request.path());
  return !id.empty() && state.FindToken(id) == nullptr;
}

AclReplication::AclReplication(cluster::CatalogAccess& catalog, cluster::PartCache& remote,
                               const acl::AccessControl& access, const Clock& clock,
                               Options options)
    : catalog_(catalog),
      remote_(remote),
      access_(access),
      clock_(clock),
      options_(options),
      last_contact_(clock.Monotonic()) {
  settings_ = access_.OnPolicy([this] { StartIfSecondary(); });
  StartIfSecondary();
}

AclReplication::~AclReplication() {
  settings_.End();
  if (!loop_) return;
  mailbox_->Close();
  loop_->Stop([this] { timer_.reset(); });
}

// A server's primary never changes once it knows one.
void AclReplication::StartIfSecondary() {
  if (!is_active()) return;
  std::call_once(started_, [this] {
    {
      const MutexLock lock(mutex_);
      last_contact_ = clock_.Monotonic();
    }
    primary_ = access_.primary_datacenter();
    mailbox_ = std::make_shared<LoopMailbox>(loop_.emplace("acl-replication"));
    loop_->PostAndWait([this] {
      timer_ = std::make_unique<LoopTimer>(loop_->uv());
      timer_->Every(kInterval, [this] { Look(); });
    });
  });
}

AclReplication::Status AclReplication::status() const {
  const MutexLock lock(mutex_);
  return status_;
}

bool AclReplication::IsPrimaryLost() const {
  if (options_.tokens_stay || !is_active()) return false;
  const MutexLock lock(mutex_);
  return clock_.Monotonic() - last_contact_ > kLostAfter;
}

void AclReplication::Look() {
  if (!is_active()) return;
  MakeChanges();
  if (asking_ || pause_-- > 0) return;
  pause_ = 0;
  const std::string token = access_.own_token(acl::OwnToken::kReplication);
  if (!token.empty()) return Ask(token);
  Fail("no replication token is set; expected acl.tokens.replication with acl = \"read\"");
  pause_ = 0;
  AskForRevocations();
}

void AclReplication::AskForRevocations() {
  LoadHeld();
  if (held_.datacenter == primary_ && catalog_.is_leader()) Ask("");
}

void AclReplication::Ask(const std::string& token) {
  const bool has_token = !token.empty();
  peer::v1::HttpRequest request;
  request.set_datacenter(primary_);
  request.set_method("GET");
  request.set_path(has_token ? cluster::kAclCopyPath : cluster::kAclRevocationsPath);
  const auto add = [](auto& pairs, const std::string& name, const std::string& value) {
    peer::v1::HttpPair& pair = *pairs.Add();
    pair.set_name(name);
    pair.set_value(value);
  };
  add(*request.mutable_parameters(), "index", absl::StrCat(needs_whole_copy_ ? 0 : offered_.index));
  add(*request.mutable_parameters(), kAclCopyCluster, offered_.cluster_id);
  asked_held_ = held_.datacenter == primary_ ? held_.index : 0;
  add(*request.mutable_parameters(), kAclCopyHeld, absl::StrCat(asked_held_));
  add(*request.mutable_parameters(), kAclCopyVersion, absl::StrCat(cluster::kLogVersion));
  add(*request.mutable_headers(), "x-consul-token", token);
  asking_ = true;
  remote_.Http(std::move(request), [this, has_token, mailbox = mailbox_](
                                       absl::StatusOr<peer::v1::HttpResponse> response) {
    LoopMailbox::Post(mailbox, [this, has_token, response = std::move(response)] {
      OnCopy(response, has_token);
    });
  });
}

void AclReplication::OnCopy(absl::StatusOr<peer::v1::HttpResponse> response, bool has_token) {
  asking_ = false;
  const absl::Status taken = response.ok() ? Take(*response) : response.status();
  if (!taken.ok()) {
    const bool is_refused = response.ok() && response->status() / 100 == 4;
    needs_whole_copy_ = needs_whole_copy_ || !is_refused;
    if (!has_token) return;
    Fail(std::string(taken.message()));
    if (is_refused) return AskForRevocations();
    // An election there is soon over, and requests with new tokens wait for the copy.
    if (!response.ok() || response->status() >= 500) pause_ = 0;
    return;
  }
  if (!has_token) return DeleteRevokedTokens();
  ReportFault(FaultKind::kAclReplication, absl::OkStatus());
  LoadHeld();
  // A server catches up to `asked_held_` before it answers.
  if (offered_.index < held_.index && offered_.datacenter == held_.datacenter &&
      asked_held_ != held_.index)
    return;
  const bool may_replace =
      MayReplaceAcls(held_, Published<registry::Snapshot>::ReadGuard(catalog_.published())->acl(),
                     offered_, copy_);
  may_replace ? Accept() : Refuse();
  MakeChanges();
}

absl::Status AclReplication::Take(const peer::v1::HttpResponse& response) {
  if (response.status() != 200) {
    return absl::UnavailableError(
        absl::StrFormat("%s returned status %d: %s", primary_, response.status(), response.body()));
  }
  AclSource source;
  source.datacenter = primary_;
  source.cluster_id = HeaderOfCopy(response, kAclClusterHeader);
  if (source.cluster_id.empty())
    return absl::UnavailableError("the primary datacenter returned no cluster ID");
  if (!absl::SimpleAtoi(HeaderOfCopy(response, kAclIndexHeader), &source.index)) {
    return absl::InternalError("the primary datacenter returned no index");
  }
  if (!absl::SimpleAtoi(HeaderOfCopy(response, kAclConfirmedHeader), &source.confirmed_unix_ms)) {
    source.confirmed_unix_ms = 0;
  }
  source.digest = offered_.digest;
  if (source.index != offered_.index || !response.body().empty()) {
    catalog::v1::ImageChunk copy;
    if (!copy.ParseFromString(response.body())) {
      return absl::InternalError("cannot parse the response from the primary datacenter");
    }
    copy_ = std::move(copy);
    source.digest = absl::BytesToHexString(acl::DigestOf(response.body()));
    equal_ = {0, 0};
  }
  needs_whole_copy_ = source.confirmed_unix_ms != offered_.confirmed_unix_ms;
  offered_ = std::move(source);
  return absl::OkStatus();
}

void AclReplication::Accept() {
  if (offered_.index < held_.index || offered_.cluster_id != held_.cluster_id) was_equal_ = false;
  held_ = offered_;
  ReportFault(FaultKind::kAclsRefused, absl::OkStatus());
  const MutexLock lock(mutex_);
  status_.running = true;
  status_.last_success = clock_.Now();
  last_contact_ = clock_.Monotonic();
}

void AclReplication::Refuse() {
  const std::string why = absl::StrFormat(
      "%s is now another cluster, so the copy here is kept. Restore a snapshot there, or run "
      "`pharos acl confirm` there to replace the copy",
      primary_);
  ReportFault(FaultKind::kAclsRefused, absl::FailedPreconditionError(why));
  const MutexLock lock(mutex_);
  status_.running = false;
  status_.last_error = clock_.Now();
  status_.error = why;
}

void AclReplication::LoadHeld() {
  const Published<kv::Store>::ReadGuard store(catalog_.keys()->published());
  const kv::Entry* const entry = store->internal.Find(kAclSourceEntry);
  stored_index_ = entry == nullptr ? 0 : entry->modify_index();
  const std::string text(entry == nullptr ? "" : entry->value());
  if (std::exchange(stored_, text) == text || text.empty()) return;
  // What this server wrote may be older than what it has accepted since.
  if (std::exchange(written_, "") == text) return;
  held_ = ParseAclSource(text);
}

void AclReplication::StoreHeld() {
  std::string text = SerializeAclSource(held_);
  if (storing_ || text == stored_) return;
  kv::v1::Request request;
  request.mutable_set_internal()->set_key(kAclSourceEntry);
  request.mutable_set_internal()->set_value(text);
  request.mutable_set_internal()->set_index(stored_index_);
  written_ = std::move(text);
  storing_ = true;
  catalog_.keys()->Submit(std::move(request),
                          [this, mailbox = mailbox_](const absl::StatusOr<kv::v1::Result>&) {
                            LoopMailbox::Post(mailbox, [this] { storing_ = false; });
                          });
}

void AclReplication::MakeChanges() {
  // A new leader may not have applied its predecessor's last entry of `held_` yet.
  const bool is_current_leader =
      catalog_.is_leader() && catalog_.IsReadable(cluster::ReadMode::kDefault);
  LoadHeld();
  const uint64_t index = offered_.index;
  if (index == 0 || changing_ > 0 || offered_.digest != held_.digest) return;
  std::vector<acl::v1::Change> changes;
  uint64_t own_index = 0;
  {
    const Published<registry::Snapshot>::ReadGuard snapshot(catalog_.published());
    own_index = snapshot->acl().replicated_index();
    if (equal_ != std::pair(index, own_index)) changes = acl::ChangesTo(snapshot->acl(), copy_);
  }
  if (changes.empty()) {
    equal_ = {index, own_index};
    was_equal_ = true;
    if (is_current_leader) StoreHeld();
    const MutexLock lock(mutex_);
    status_.index = index;
    return;
  }
  if (is_current_leader) Propose(std::move(changes));
}

void AclReplication::DeleteRevokedTokens() {
  // Only the token can accept a copy from a rebuilt or restored primary.
  const bool continues_held = offered_.cluster_id == held_.cluster_id &&
                              offered_.confirmed_unix_ms == held_.confirmed_unix_ms &&
                              offered_.index >= held_.index;
  if (!continues_held || revoked_index_ == offered_.index || changing_ > 0) return;
  std::vector<acl::v1::Change> changes;
  {
    const Published<registry::Snapshot>::ReadGuard snapshot(catalog_.published());
    changes = acl::ChangesTo(snapshot->acl(), copy_);
    // A token with a secret was created in this datacenter.
    std::erase_if(changes, [&snapshot](const acl::v1::Change& change) {
      const acl::TokenRecord* const token = snapshot->acl().FindToken(change.delete_token().id());
      return token == nullptr || !token->definition.secret().empty();
    });
  }
  if (changes.empty()) revoked_index_ = offered_.index;
  Propose(std::move(changes));
}

void AclReplication::Propose(std::vector<acl::v1::Change> changes) {
  changes.resize(std::min(changes.size(), kChangesAtOnce));
  LogDeletions(changes);
  changing_ = static_cast<int>(changes.size());
  for (acl::v1::Change& change : changes) {
    catalog::v1::Command command;
    *command.mutable_acl() = std::move(change);
    catalog_.Propose(std::move(command),
                     [this, mailbox = mailbox_](const absl::StatusOr<uint64_t>& outcome) {
                       LoopMailbox::Post(mailbox, [this, status = outcome.status()] {
                         --changing_;
                         if (!status.ok()) Fail(std::string(status.message()));
                       });
                     });
  }
}

// Until this datacenter has matched the primary once, what it loses may have been its own.
void AclReplication::LogDeletions(const std::vector<acl::v1::Change>& changes) const {
  const Published<registry::Snapshot>::ReadGuard snapshot(catalog_.published());
  int deletions = 0;
  for (const acl::v1::Change& change : changes) {
    const std::string what = DescribeDeletion(snapshot->acl(), change);
    if (what.empty()) continue;
    ++deletions;
    if (was_equal_) continue;
    PHAROS_LOG(kWarn, "agent.server",
               "ACL replication deletes %s: the primary datacenter %s does not have it", what,
               primary_);
  }
  if (was_equal_ && deletions > 0) {
    PHAROS_LOG(kInfo, "agent.server",
               "ACL replication deletes %d tokens, policies or roles, as %s did", deletions,
               primary_);
  }
}

void AclReplication::Fail(const std::string& why) {
  pause_ = kPauseAfterFailure;
  ReportFault(FaultKind::kAclReplication, absl::UnavailableError(why));
  const MutexLock lock(mutex_);
  status_.running = false;
  status_.last_error = clock_.Now();
  status_.error = why;
}

}  // namespace pharos::agent
