#include "agent/local/state/registration_tokens.h"

#include <utility>

#include "absl/strings/str_format.h"
#include "agent/local/state/registration.h"
#include "base/log/fault.h"
#include "base/log/log.h"
#include "registry/records/records.h"

namespace pharos::agent {

void RegistrationTokens::Note(const std::string& service_id, const std::string& token) {
  has_changed_ |= refusals_.contains(RecordKey::Service(service_id));
  if (token.empty()) {
    noted_.erase(service_id);
  } else {
    noted_[service_id] = token;
  }
  // A lease's token is not stored, so after a restart its instance is here before its token.
  Remember(RecordKey::Service(service_id));
}

std::string RegistrationTokens::TokenOf(const LocalService& service) const {
  if (!service.definition.token.empty()) return service.definition.token;
  const auto noted = noted_.find(service.definition.id);
  if (noted != noted_.end()) return noted->second;
  return access_->own_token(service.source == Source::kConfig
                                ? acl::OwnToken::kConfigFileServiceRegistration
                                : acl::OwnToken::kDefault);
}

void RegistrationTokens::Use(const std::string& token) {
  has_changed_ |= used_.insert(token).second;
}

void RegistrationTokens::Remember(const RecordKey& key) {
  if (!is_enabled() || is_server_) return;
  std::string service_id = key.id;
  if (key.kind == RecordKey::Kind::kCheck) {
    const LocalCheck* const check = state_.FindCheckLike(key.id);
    if (check == nullptr) return;
    if (!check->definition.token.empty()) Use(check->definition.token);
    service_id = registry::LowerCase(check->definition.service_id);
  }
  const auto spellings = state_.service_spellings.find(service_id);
  if (spellings == state_.service_spellings.end()) return;
  for (const std::string& id : spellings->second) Use(TokenOf(*state_.FindService(id)));
}

void RegistrationTokens::RememberAll() {
  if (!is_enabled() || is_server_) return;
  const bool starts_over = used_.size() > used_max_;
  if (starts_over) used_.clear();
  for (const auto& [id, service] : state_.services) Use(TokenOf(service));
  for (const auto& [id, check] : state_.checks) {
    if (!check.definition.token.empty()) Use(check.definition.token);
  }
  if (starts_over) used_max_ = used_.size() + kSpareTokens;
}

bool RegistrationTokens::Refresh(const registry::Snapshot& catalog) {
  if (access_ == nullptr) return false;
  const uint64_t version = access_->version();
  const bool has_new_access = std::exchange(access_version_, version) != version;
  if (has_new_access || used_.size() > used_max_) RememberAll();
  const bool has_new_acls =
      std::exchange(acl_index_, catalog.acl().index()) != catalog.acl().index();
  return std::exchange(has_changed_, false) || has_new_access || has_new_acls;
}

cluster::CatalogAccess::Author RegistrationTokens::MakeAuthor() const {
  // What a server does for its own node it has looked at itself (Review).
  if (!is_enabled() || is_server_) return std::nullopt;
  acl::v1::Author author;
  const auto add = [&author](const std::string& token) {
    author.add_secrets(token.empty() ? std::string(acl::kAnonymousSecret) : token);
  };
  const std::string own = access_->own_token(acl::OwnToken::kAgent);
  add(own);
  for (const std::string& token : used_) {
    if (token != own) add(token);
  }
  return author;
}

std::string RegistrationTokens::WhyRefused(const std::string& service_id) const {
  const auto found = refusals_.find(RecordKey::Service(service_id));
  return found == refusals_.end() ? "" : found->second;
}

std::string RegistrationTokens::DescribeRefusals() const {
  const auto first = refusals_.upper_bound(RecordKey::Node());
  if (first != refusals_.end()) {
    const auto more = std::distance(first, refusals_.end()) - 1;
    const auto& [key, why] = *first;
    const bool is_check = key.kind == RecordKey::Kind::kCheck;
    const auto spellings = state_.service_spellings.find(key.id);
    const bool is_local = !is_check && spellings != state_.service_spellings.end();
    return absl::StrFormat("%s \"%s\" is not synced to the catalog: %s%s",
                           is_check ? "check" : "service",
                           is_local ? spellings->second.back() : key.id, why,
                           more == 0 ? "" : absl::StrFormat("; %d more rejected", more));
  }
  if (refusals_.empty() || state_.ChecksOf("").empty()) return {};
  return "this agent cannot report its node checks: " + refusals_.begin()->second;
}

RegistrationTokens::Review::Review(RegistrationTokens& tokens, const registry::Snapshot& catalog,
                                   const std::string& node, WallTime now)
    : tokens_(tokens),
      catalog_(catalog),
      node_(node),
      entry_(catalog.FindNode(registry::LowerCase(node))),
      now_(now),
      author_(tokens.MakeAuthor()) {
  tokens_.Forget(RecordKey::Node());
  if (!author_) return;
  for (const std::string& secret : author_->secrets()) {
    const acl::AccessControl::Result holder = tokens_.access_->Resolve(catalog, secret, now);
    if (holder.ok()) holders_.push_back(*holder);
    lacks_token_ |= absl::IsUnavailable(holder.status());
  }
  const std::string missing =
      CheckToken(tokens_.access_->own_token(acl::OwnToken::kAgent), acl::Resource::kNode, node);
  owns_node_ = missing.empty();
  // Before the tokens have arrived, none seems to exist.
  if (catalog.acl().index() != 0) Note(RecordKey::Node(), missing);
}

std::string RegistrationTokens::Review::CheckToken(const std::string& token, acl::Resource resource,
                                                   const std::string& name) const {
  const acl::AccessControl::Result holder = tokens_.access_->Resolve(catalog_, token, now_);
  if (absl::IsUnavailable(holder.status())) return "its token has not reached this agent yet";
  if (!holder.ok()) return "its token does not exist";
  if ((*holder)->May(resource, acl::Level::kWrite, name)) return {};
  return absl::StrFormat(
      "%s lacks permission '%s:write' on \"%s\"",
      token.empty() ? "it has no token, and the anonymous token"
                    : absl::StrFormat("its token (AccessorID %s)", (*holder)->accessor_id()),
      acl::ResourceWord(resource), name);
}

std::string RegistrationTokens::Review::CheckAuthor(const catalog::v1::Command& command) const {
  if (!author_ || lacks_token_) return {};
  if (holders_.empty()) return "none of this agent's tokens exists";
  return std::string(acl::CheckRights(catalog_, holders_, command).message());
}

catalog::v1::Command RegistrationTokens::Review::MakeRegister() const {
  catalog::v1::Command command;
  command.mutable_register_()->mutable_node()->set_name(node_);
  command.mutable_register_()->set_skip_node_update(true);
  return command;
}

bool RegistrationTokens::Review::Note(const RecordKey& key, const std::string& missing) {
  tokens_.Forget(key);
  if (!missing.empty()) tokens_.refusals_[key] = missing;
  return missing.empty();
}

bool RegistrationTokens::Review::MayRegister(const LocalService& service,
                                             const catalog::v1::Service& record) {
  const RecordKey key = RecordKey::Service(record.id());
  const std::string before = tokens_.WhyRefused(record.id());
  tokens_.Forget(key);
  if (!tokens_.is_enabled()) return true;
  // On a server, what the catalog has goes on after its token has ended.
  const registry::Service* const there = acl::FindService(entry_, record.id());
  if (tokens_.is_server_ && there != nullptr && there->id == record.id()) return true;
  const std::string token = tokens_.TokenOf(service);
  std::string missing;
  for (const std::string& name :
       acl::ServicesWrittenBy(catalog_, record.name(), record.proxy_destination())) {
    if (missing.empty()) missing = CheckToken(token, acl::Resource::kService, name);
  }
  if (missing.empty() && author_) {
    catalog::v1::Command command = MakeRegister();
    *command.mutable_register_()->add_services() = record;
    missing = CheckAuthor(command);
  }
  if (missing.empty()) return true;
  const acl::State& acls = catalog_.acl();
  if (acls.index() == 0 && !tokens_.access_->HasAllTokens(acls)) return false;  // Not known yet.
  Note(key, missing);
  if (missing == before) return false;
  const acl::AccessControl::Result holder = tokens_.access_->Resolve(catalog_, token, now_);
  PHAROS_LOG(kWarn, "agent", "Service registration blocked by ACLs: service=%s accessorID=%s: %s",
             record.id(), holder.ok() ? (*holder)->accessor_id() : "", missing);
  return false;
}

bool RegistrationTokens::Review::MayRegister(const catalog::v1::HealthCheck& check) {
  const RecordKey key = RecordKey::Check(check.id());
  tokens_.Forget(key);
  if (!author_ || check.service_id().empty()) return owns_node_;
  catalog::v1::Command command = MakeRegister();
  *command.mutable_register_()->add_checks() = check;
  return Note(key, CheckAuthor(command));
}

bool RegistrationTokens::Review::MayRemove(const RecordKey& key,
                                           const catalog::v1::Command& removal) {
  const std::string missing = CheckAuthor(removal);
  // Without node:write, the servers also refuse to remove what is not there. That is no fault.
  Note(key, IsInCatalog(entry_, key) ? missing : "");
  return missing.empty();
}

void RegistrationTokens::Review::ReportLapsedToken() {
  absl::Status lapsed;
  // A server keeps its services when it stops, and a lease ends with its token.
  if (author_ && !lacks_token_ && catalog_.acl().index() != 0) {
    for (const auto& [id, service] : tokens_.state_.services) {
      if (service.source == Source::kLease || acl::FindService(entry_, id) == nullptr) continue;
      const std::string missing =
          CheckToken(tokens_.TokenOf(service), acl::Resource::kService, service.definition.name);
      if (missing.empty()) continue;
      lapsed = absl::PermissionDeniedError(absl::StrFormat("service \"%s\": %s", id, missing));
      break;
    }
  }
  if (std::exchange(tokens_.has_lapsed_token_, !lapsed.ok()) || !lapsed.ok())
    ReportFault(FaultKind::kServiceTokenLapsed, lapsed);
}

}  // namespace pharos::agent
