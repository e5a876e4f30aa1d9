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
#include "acl/replication.h"
#include "base/log.h"
#include "base/trouble.h"
#include "cluster/compat/log_version.h"
#include "http/api/forward.h"
#include "http/server/access.h"

namespace pharos::agent {
namespace {

constexpr absl::Duration kInterval = absl::Seconds(1);
constexpr int kPauseAfterFailure = 5;
// As long as Consul's agents take a token for valid without asking (`acl.token_ttl`).
constexpr absl::Duration kLostAfter = absl::Seconds(30);
constexpr size_t kChangesAtOnce = 256;
constexpr int kOlderMax = 10;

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
  const std::string id = absl::AsciiStrToLower(path.substr(kToken.size() + 1));
  const acl::TokenRecord* const token = state.FindToken(id.substr(0, id.find('/')));
  return token == nullptr || !token->definition.local();
}

AclReplication::AclReplication(Loop& loop, cluster::CatalogAccess& catalog,
                               cluster::PartCache& remote, const acl::AccessControl& access,
                               const Clock& clock, Options options)
    : loop_(loop),
      catalog_(catalog),
      remote_(remote),
      access_(access),
      clock_(clock),
      options_(std::move(options)),
      last_contact_(clock.Monotonic()),
      mailbox_(std::make_shared<LoopMailbox>(loop)) {
  loop_.PostAndWait([this] {
    timer_ = std::make_unique<LoopTimer>(loop_.uv());
    timer_->Every(kInterval, [this] { Look(); });
  });
}

AclReplication::~AclReplication() {
  mailbox_->Close();
  loop_.PostAndWait([this] { timer_.reset(); });
}

AclReplication::Status AclReplication::status() const {
  const MutexLock lock(mutex_);
  return status_;
}

bool AclReplication::IsPrimaryLost() const {
  if (options_.tokens_stay) return false;
  const MutexLock lock(mutex_);
  return clock_.Monotonic() - last_contact_ > kLostAfter;
}

void AclReplication::Look() {
  MakeChanges();
  if (asking_ || pause_-- > 0) return;
  pause_ = 0;
  const std::string token = access_.own_token(acl::OwnToken::kReplication);
  if (token.empty()) {
    return Fail("no replication token is set; expected acl.tokens.replication with acl = \"read\"");
  }
  peer::v1::HttpRequest request;
  request.set_datacenter(options_.primary);
  request.set_method("GET");
  request.set_path(kAclCopyPath);
  const auto add = [](auto& pairs, const std::string& name, const std::string& value) {
    peer::v1::HttpPair& pair = *pairs.Add();
    pair.set_name(name);
    pair.set_value(value);
  };
  add(*request.mutable_parameters(), "index", absl::StrCat(index_));
  add(*request.mutable_parameters(), kAclCopyVersion, absl::StrCat(cluster::kLogVersion));
  add(*request.mutable_headers(), "x-consul-token", token);
  asking_ = true;
  remote_.Http(std::move(request), [this, mailbox = mailbox_](
                                       absl::StatusOr<peer::v1::HttpResponse> response) {
    LoopMailbox::Post(mailbox, [this, response = std::move(response)] { OnCopy(response); });
  });
}

void AclReplication::OnCopy(absl::StatusOr<peer::v1::HttpResponse> response) {
  asking_ = false;
  const absl::Status taken = response.ok() ? Take(*response) : response.status();
  if (!taken.ok()) {
    Fail(std::string(taken.message()));
    // An election there is soon over, and requests with new tokens wait for the copy.
    if (!response.ok() || response->status() >= 500) pause_ = 0;
    return;
  }
  ReportTrouble("agent.server", "ACL replication from the primary datacenter is failing",
                absl::OkStatus());
  {
    const MutexLock lock(mutex_);
    status_.running = true;
    status_.last_success = clock_.Now();
    last_contact_ = clock_.Monotonic();
  }
  MakeChanges();
}

absl::Status AclReplication::Take(const peer::v1::HttpResponse& response) {
  if (response.status() != 200) {
    return absl::UnavailableError(absl::StrFormat("%s returned status %d: %s", options_.primary,
                                                  response.status(), response.body()));
  }
  uint64_t index = 0;
  for (const peer::v1::HttpPair& header : response.headers()) {
    if (absl::EqualsIgnoreCase(header.name(), kAclIndexHeader) &&
        !absl::SimpleAtoi(header.value(), &index)) {
      return absl::InternalError("the primary datacenter returned no index");
    }
  }
  // Nothing has changed since, or this server has not heard of it yet. One that stays behind is
  // what the primary has become.
  if (index == index_) older_ = 0;
  if (index == index_ || (index < index_ && ++older_ < kOlderMax)) return absl::OkStatus();
  older_ = 0;
  if (index < index_) was_equal_ = false;
  catalog::v1::ImageChunk copy;
  if (!copy.ParseFromString(response.body())) {
    return absl::InternalError("cannot parse the response from the primary datacenter");
  }
  copy_ = std::move(copy);
  index_ = index;
  return absl::OkStatus();
}

void AclReplication::MakeChanges() {
  if (index_ == 0 || changing_ > 0) return;
  std::vector<acl::v1::Change> changes;
  uint64_t own_index = 0;
  {
    const Published<registry::Snapshot>::ReadGuard snapshot(catalog_.published());
    own_index = snapshot->acl().replicated_index();
    if (equal_ == std::pair(index_, own_index)) return;
    changes = acl::ChangesTo(snapshot->acl(), copy_);
  }
  if (changes.empty()) {
    equal_ = {index_, own_index};
    was_equal_ = true;
    const MutexLock lock(mutex_);
    status_.index = index_;
    return;
  }
  if (!catalog_.is_leader()) return;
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
               options_.primary);
  }
  if (was_equal_ && deletions > 0) {
    PHAROS_LOG(kInfo, "agent.server",
               "ACL replication deletes %d tokens, policies or roles, as %s did", deletions,
               options_.primary);
  }
}

void AclReplication::Fail(const std::string& why) {
  pause_ = kPauseAfterFailure;
  ReportTrouble("agent.server", "ACL replication from the primary datacenter is failing",
                absl::UnavailableError(why));
  const MutexLock lock(mutex_);
  status_.running = false;
  status_.last_error = clock_.Now();
  status_.error = why;
}

}  // namespace pharos::agent
