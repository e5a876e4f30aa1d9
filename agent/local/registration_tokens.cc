#include "agent/local/registration_tokens.h"

#include <algorithm>
#include <functional>
#include <optional>

#include "base/log.h"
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

void RegistrationTokens::LeaveOutRefused(const std::string& node_name,
                                         catalog::v1::Command& command) const {
  if (access_ == nullptr || !access_->enabled()) return;
  if (command.has_batch()) {
    for (catalog::v1::Command& single : *command.mutable_batch()->mutable_commands()) {
      LeaveOutRefused(node_name, single);
    }
  }
  if (!command.has_register_()) return;
  catalog::v1::Register& change = *command.mutable_register_();
  const Published<registry::Snapshot>::ReadGuard snapshot(catalog_.published());
  const registry::NodeEntry* const entry = snapshot->FindNode(registry::LowerCase(node_name));
  const absl::Time now = clock_.Now();
  const auto may = [&](const std::string& token, acl::Resource resource, const std::string& name) {
    const acl::AccessControl::Result holder = access_->Resolve(*snapshot, token, now);
    return holder.ok() && (*holder)->May(resource, acl::Level::kWrite, name);
  };
  const bool owns_node =
      is_server_ || may(access_->own_token(acl::OwnToken::kAgent), acl::Resource::kNode, node_name);
  // Who registers services needs no right to the node; the leader knows that it is there.
  if (!owns_node && entry != nullptr) change.set_skip_node_update(true);

  std::set<std::string> refused;
  const auto refuse = [&](const std::string& id, const std::string& token) {
    const acl::AccessControl::Result holder = access_->Resolve(*snapshot, token, now);
    PHAROS_LOG(kWarn, "agent", "Service registration blocked by ACLs: service=%s accessorID=%s", id,
               holder.ok() ? (*holder)->accessor_id() : "");
    refused.insert(id);
  };
  // What the catalog has already goes on with the right to the node: so that a token which is gone
  // leaves nothing behind.
  const auto is_there = [&](const std::string& id) {
    return entry != nullptr &&
           std::any_of(entry->services.begin(), entry->services.end(),
                       [&id](const auto& service) { return service->id == id; });
  };
  for (const catalog::v1::Service& service : change.services()) {
    const LocalService* const local = state_.FindService(service.id());
    if (local == nullptr) continue;  // Of the node itself.
    const std::string token = TokenOf(*local);
    const bool allowed = std::ranges::all_of(
        acl::ServicesWrittenBy(*snapshot, service.name(), service.proxy_destination()),
        [&](const std::string& name) { return may(token, acl::Resource::kService, name); });
    if (!allowed && !(is_server_ && is_there(service.id()))) refuse(service.id(), token);
  }
  auto& services = *change.mutable_services();
  services.erase(std::remove_if(services.begin(), services.end(),
                                [&](const auto& each) { return refused.contains(each.id()); }),
                 services.end());
  const auto may_report = [&](const catalog::v1::HealthCheck& check) {
    const std::string& id = check.service_id();
    if (id.empty()) return owns_node;
    const auto has_its_id = [&check](const auto& known) { return known->id == check.id(); };
    if (owns_node && is_there(id) &&
        std::any_of(entry->checks.begin(), entry->checks.end(), has_its_id))
      return true;
    // Of a service that never came in, nothing can be said.
    return !refused.contains(id) &&
           (is_there(id) || std::any_of(services.begin(), services.end(),
                                        [&id](const auto& service) { return service.id() == id; }));
  };
  auto& checks = *change.mutable_checks();
  checks.erase(std::remove_if(checks.begin(), checks.end(), std::not_fn(may_report)), checks.end());
}

}  // namespace pharos::agent
