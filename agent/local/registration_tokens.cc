#include "agent/local/registration_tokens.h"

#include <algorithm>
#include <functional>
#include <optional>

#include "absl/strings/str_format.h"
#include "base/log.h"
#include "base/times.h"
#include "registry/records.h"

namespace pharos::agent {

void RegistrationTokens::Note(const std::string& service_id, const std::string& token) {
  if (token.empty()) {
    noted_.erase(service_id);
  } else {
    noted_[service_id] = token;
  }
}

std::string RegistrationTokens::TokenOf(const LocalService& service) const {
  if (!service.definition.token.empty()) return service.definition.token;
  const auto noted = noted_.find(service.definition.id);
  if (noted != noted_.end()) return noted->second;
  return access_->own_token(service.source == Source::kConfig
                                ? acl::OwnToken::kConfigFileServiceRegistration
                                : acl::OwnToken::kDefault);
}

std::string RegistrationTokens::TokenOf(const LocalCheck& check) const {
  if (!check.definition.token.empty()) return check.definition.token;
  const LocalService* const service = state_.FindService(check.definition.service_id);
  return service == nullptr ? access_->own_token(acl::OwnToken::kAgent) : TokenOf(*service);
}

cluster::CatalogAccess::Author RegistrationTokens::MakeAuthor() {
  // What a server does for its own node it has looked at itself (LeaveOutRefused).
  if (access_ == nullptr || !access_->enabled() || is_server_) return std::nullopt;
  if (used_.size() > kTokensMax) used_.clear();
  for (const auto& [id, service] : state_.services) used_.insert(TokenOf(service));
  for (const auto& [id, check] : state_.checks) used_.insert(TokenOf(check));
  acl::v1::Author author;
  const std::string own = access_->own_token(acl::OwnToken::kAgent);
  if (!own.empty()) author.add_secrets(own);
  for (const std::string& token : used_) {
    if (!token.empty() && token != own) author.add_secrets(token);
  }
  return author;
}

std::string RegistrationTokens::WhyRefused(const std::string& service_id) const {
  const auto found = refusals_.find(service_id);
  return found == refusals_.end() ? "" : found->second;
}

std::string RegistrationTokens::DescribeRefusals() const {
  const auto first = refusals_.upper_bound("");
  if (first != refusals_.end()) {
    const auto more = std::distance(first, refusals_.end()) - 1;
    return absl::StrFormat("service \"%s\" is not synced to the catalog: %s%s", first->first,
                           first->second,
                           more == 0 ? "" : absl::StrFormat("; %d more rejected", more));
  }
  if (refusals_.empty() || state_.ChecksOf("").empty()) return {};
  return "this agent cannot report its node checks: " + refusals_.begin()->second;
}

void RegistrationTokens::LeaveOutRefused(const std::string& node_name,
                                         catalog::v1::Command& command) {
  if (access_ == nullptr || !access_->enabled()) return refusals_.clear();
  if (command.has_batch()) {
    for (catalog::v1::Command& single : *command.mutable_batch()->mutable_commands()) {
      LeaveOutRefused(node_name, single);
    }
  }
  if (!command.has_register_()) return;
  catalog::v1::Register& change = *command.mutable_register_();
  const Published<registry::Snapshot>::ReadGuard snapshot(catalog_.published());
  const registry::NodeEntry* const entry = snapshot->FindNode(registry::LowerCase(node_name));
  const WallTime now = clock_.Now();
  // Empty if nothing is.
  const auto what_is_missing = [&](const std::string& token, acl::Resource resource,
                                   const std::string& name) -> std::string {
    const acl::AccessControl::Result holder = access_->Resolve(*snapshot, token, now);
    if (absl::IsUnavailable(holder.status())) return "its token has not reached this agent yet";
    if (!holder.ok()) return "its token does not exist";
    if ((*holder)->May(resource, acl::Level::kWrite, name)) return {};
    return absl::StrFormat(
        "%s lacks permission '%s:write' on \"%s\"",
        token.empty() ? "it has no token, and the anonymous token"
                      : absl::StrFormat("its token (AccessorID %s)", (*holder)->accessor_id()),
        acl::ResourceWord(resource), name);
  };
  const std::string missing_for_node =
      is_server_ ? ""
                 : what_is_missing(access_->own_token(acl::OwnToken::kAgent), acl::Resource::kNode,
                                   node_name);
  const bool owns_node = missing_for_node.empty();
  // Before the tokens have arrived, none seems to exist.
  const bool knows_tokens = snapshot->acl().index() != 0;
  if (owns_node || !knows_tokens) {
    refusals_.erase("");
  } else {
    refusals_[""] = missing_for_node;
  }
  // Who registers services needs no right to the node; the leader knows that it is there.
  if (!owns_node && entry != nullptr) change.set_skip_node_update(true);

  std::set<std::string> refused;
  const auto refuse = [&](const std::string& id, const std::string& token, const std::string& why) {
    refused.insert(id);
    if (!knows_tokens && !token.empty()) return;
    refusals_[id] = why;
    const acl::AccessControl::Result holder = access_->Resolve(*snapshot, token, now);
    PHAROS_LOG(kWarn, "agent", "Service registration blocked by ACLs: service=%s accessorID=%s: %s",
               id, holder.ok() ? (*holder)->accessor_id() : "", why);
  };
  // What the catalog has already goes on with the right to the node: so that a token which is gone
  // leaves nothing behind.
  const auto is_there = [&](const std::string& id) {
    const registry::Service* const there = acl::FindService(entry, id);
    return there != nullptr && there->id == id;
  };
  for (const catalog::v1::Service& service : change.services()) {
    const LocalService* const local = state_.FindService(service.id());
    if (local == nullptr) continue;  // Of the node itself.
    const std::string token = TokenOf(*local);
    std::string missing;
    for (const std::string& name :
         acl::ServicesWrittenBy(*snapshot, service.name(), service.proxy_destination())) {
      if (missing.empty()) missing = what_is_missing(token, acl::Resource::kService, name);
    }
    refusals_.erase(service.id());
    if (missing.empty() || (is_server_ && is_there(service.id()))) continue;
    refuse(service.id(), token, missing);
  }
  auto& services = *change.mutable_services();
  services.erase(std::remove_if(services.begin(), services.end(),
                                [&](const auto& each) { return refused.contains(each.id()); }),
                 services.end());
  const auto may_report = [&](const catalog::v1::HealthCheck& check) {
    const std::string& id = check.service_id();
    if (id.empty()) return owns_node;
    const registry::HealthCheck* const known = acl::FindCheck(entry, check.id());
    if (owns_node && is_there(id) && known != nullptr && known->id == check.id()) return true;
    // Of a service that never came in, nothing can be said.
    return !refused.contains(id) &&
           (is_there(id) || std::any_of(services.begin(), services.end(),
                                        [&id](const auto& service) { return service.id() == id; }));
  };
  auto& checks = *change.mutable_checks();
  checks.erase(std::remove_if(checks.begin(), checks.end(), std::not_fn(may_report)), checks.end());
}

}  // namespace pharos::agent
