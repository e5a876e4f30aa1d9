#include "cluster/compat/log_version.h"

#include <algorithm>
#include <string>
#include <string_view>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "registry/acl_state.h"

namespace pharos::cluster {
namespace {

using catalog::v1::Command;

bool IsLongTag(const std::string& tag) { return tag.size() > kOlderTagBytesMax; }

bool IsNew(const catalog::v1::Service& service) {
  return !service.proxy().empty() || service.ports_size() > 0 ||
         std::ranges::any_of(service.tags(), IsLongTag);
}

bool IsNew(const acl::v1::Grants& grants) {
  return std::ranges::any_of(grants.policies(), [](const std::string& link) {
    return link == acl::kReadOnlyPolicyId || absl::StrContains(link, '/');
  });
}

bool IsNew(const acl::v1::Change& change) {
  const acl::v1::Token& token = change.set_token().token();
  return IsAboutAuthMethods(change) || change.set_token().login() || !token.auth_method().empty() ||
         token.expires_utc_offset_s() != 0 || IsNew(token.grants()) ||
         IsNew(change.set_role().role().grants()) ||
         absl::StrContains(change.set_policy().policy().name(), '/');
}

void DropDetails(catalog::v1::IngressGateway& gateway) {
  gateway.clear_tls_enabled();
  gateway.clear_meta();
}

void DropDetails(catalog::v1::PreparedQuery& query) {
  if (!query.service().failover().as_targets()) return;
  query.mutable_service()->mutable_failover()->clear_as_targets();
}

void DropDetails(acl::v1::Token& token) {
  token.clear_auth_method();
  token.clear_expires_utc_offset_s();
}

void DropDetails(log::v1::Autopilot& autopilot) {
  autopilot.clear_redundancy_zone_tag();
  autopilot.clear_disable_upgrade_migration();
  autopilot.clear_upgrade_version_tag();
}

void Rewrite(catalog::v1::Service& service) {
  service.clear_proxy();
  service.clear_ports();
  auto& tags = *service.mutable_tags();
  tags.erase(std::remove_if(tags.begin(), tags.end(), IsLongTag), tags.end());
}

std::string OlderPolicyName(const std::string& name) {
  return absl::StrContains(name, '/') ? absl::BytesToHexString(acl::DigestOf(name)) : name;
}

// Returns whether they link to the read-only policy.
bool Rewrite(acl::v1::Grants& grants) {
  constexpr std::string_view kByName = acl::kByName;
  for (std::string& link : *grants.mutable_policies()) {
    if (!link.starts_with(kByName)) continue;
    const std::string name = link.substr(kByName.size());
    link = name == acl::kReadOnlyPolicyName ? std::string(acl::kReadOnlyPolicyId)
                                            : acl::kByName + OlderPolicyName(name);
  }
  return std::ranges::count(grants.policies(), acl::kReadOnlyPolicyId) > 0;
}

// Returns whether the command needs the read-only policy.
bool Rewrite(Command& command) {
  DropNewDetails(command);
  bool links = false;
  if (command.has_batch()) {
    for (Command& single : *command.mutable_batch()->mutable_commands()) links |= Rewrite(single);
  } else if (command.has_register_()) {
    for (auto& service : *command.mutable_register_()->mutable_services()) Rewrite(service);
  } else if (command.acl().has_set_policy()) {
    acl::v1::Policy& policy = *command.mutable_acl()->mutable_set_policy()->mutable_policy();
    policy.set_name(OlderPolicyName(policy.name()));
  } else if (command.acl().has_set_role()) {
    links = Rewrite(*command.mutable_acl()->mutable_set_role()->mutable_role()->mutable_grants());
  } else if (command.acl().has_set_token()) {
    links = Rewrite(*command.mutable_acl()->mutable_set_token()->mutable_token()->mutable_grants());
  }
  return links;
}

// Fails without harm where the policy exists.
Command CreateReadOnlyPolicy(int64_t time_unix_ms) {
  Command command;
  command.set_time_unix_ms(time_unix_ms);
  acl::v1::SetPolicy& change = *command.mutable_acl()->mutable_set_policy();
  change.set_create(true);
  *change.mutable_policy() = acl::State().FindPolicy(acl::kReadOnlyPolicyId)->definition;
  Rewrite(command);
  return command;
}

template <typename Commands>
void RemoveAccessControl(Commands& commands) {
  for (int i = commands.size() - 1; i >= 0; --i) {
    if (commands[i].has_acl()) {
      commands.DeleteSubrange(i, 1);
    } else if (commands[i].has_batch()) {
      RemoveAccessControl(*commands[i].mutable_batch()->mutable_commands());
    }
  }
}

}  // namespace

bool IsAboutAuthMethods(const acl::v1::Change& change) {
  return change.has_set_auth_method() || change.has_delete_auth_method() ||
         change.has_set_binding_rule() || change.has_delete_binding_rule();
}

uint32_t LogVersionOf(const Command& command) {
  const auto new_if = [](bool is_new) { return is_new ? kLoginsLogVersion : 1; };
  switch (command.change_case()) {
    case Command::kRegister:
      return new_if(std::ranges::any_of(command.register_().services(),
                                        [](const auto& service) { return IsNew(service); }));
    case Command::kSetPreparedQuery:
      return new_if(command.set_prepared_query().query().service().failover().as_targets());
    case Command::kSetIngressGateway:
      return new_if(command.set_ingress_gateway().tls_enabled() ||
                    command.set_ingress_gateway().meta_size() > 0);
    case Command::kAcl:
      return IsNew(command.acl()) ? kLoginsLogVersion : kAclLogVersion;
    default:
      break;
  }
  uint32_t version = 1;
  for (const Command& single : command.batch().commands()) {
    version = std::max(version, LogVersionOf(single));
  }
  return version;
}

uint32_t LogVersionOf(const log::v1::Entry& entry) {
  const log::v1::Autopilot& autopilot = entry.set_autopilot().autopilot();
  if (!autopilot.redundancy_zone_tag().empty() || autopilot.disable_upgrade_migration() ||
      !autopilot.upgrade_version_tag().empty()) {
    return kLoginsLogVersion;
  }
  uint32_t version = 1;
  for (const Command& command : entry.commands()) {
    version = std::max(version, LogVersionOf(command));
  }
  for (const kv::v1::Request& request : entry.requests()) {
    version = std::max(version, LogVersionOf(request));
  }
  return version;
}

uint32_t LogVersionOf(const kv::v1::Request& request) {
  if (request.has_set_internal()) return kInternalEntriesLogVersion;
  if (request.has_raise_index() || request.create_session().updates_checks()) {
    return kRaisedIndexLogVersion;
  }
  const bool is_new = std::ranges::any_of(request.transaction().operations(), [](const auto& each) {
    return std::ranges::any_of(each.record().services(),
                               [](const auto& one) { return IsNew(one); });
  });
  return is_new ? kLoginsLogVersion : kKeysLogVersion;
}

absl::Status CheckReads(const peer::v1::Server& server, uint32_t log_version) {
  if (log_version <= 1 || server.log_version() >= log_version) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrFormat(
      "Server \"%s\" runs a version of Pharos that cannot read this change, or has not reported "
      "its version yet. Upgrade all servers first; nothing was changed",
      server.name()));
}

void DropNewDetails(Command& command) {
  if (command.has_batch()) {
    for (Command& single : *command.mutable_batch()->mutable_commands()) DropNewDetails(single);
  } else if (command.has_register_()) {
    for (auto& service : *command.mutable_register_()->mutable_services()) service.clear_proxy();
  } else if (command.has_set_prepared_query()) {
    DropDetails(*command.mutable_set_prepared_query()->mutable_query());
  } else if (command.has_set_ingress_gateway()) {
    DropDetails(*command.mutable_set_ingress_gateway());
  } else if (command.acl().has_set_token() && !command.acl().set_token().login()) {
    DropDetails(*command.mutable_acl()->mutable_set_token()->mutable_token());
  }
}

void RewriteForOlder(Command& command) { Rewrite(command); }

void DropNewDetails(log::v1::Entry& entry) {
  if (entry.has_set_autopilot()) DropDetails(*entry.mutable_set_autopilot()->mutable_autopilot());
}

void RewriteForOlder(log::v1::Entry& entry, uint32_t log_version) {
  DropNewDetails(entry);
  auto& commands = *entry.mutable_commands();
  if (log_version < kAclLogVersion) RemoveAccessControl(commands);
  bool links = false;
  for (Command& command : commands) links |= Rewrite(command);
  if (!links) return;
  // The time of the first command is part of the entry's fingerprint.
  commands.Add(CreateReadOnlyPolicy(commands[0].time_unix_ms()));
  std::rotate(commands.pointer_begin(), commands.pointer_end() - 1, commands.pointer_end());
}

void RewriteForOlder(catalog::v1::ImageChunk& chunk) {
  for (catalog::v1::ImageRecord& record : *chunk.mutable_records()) {
    if (record.has_node()) {
      for (auto& each : *record.mutable_node()->mutable_services()) {
        Rewrite(*each.mutable_service());
      }
    } else if (record.has_query()) {
      DropDetails(*record.mutable_query()->mutable_query());
    } else if (record.has_gateway()) {
      DropDetails(*record.mutable_gateway()->mutable_gateway());
    } else if (record.acl().has_token()) {
      DropDetails(*record.mutable_acl()->mutable_token());
    } else if (record.acl().has_policy()) {
      acl::v1::Policy& policy = *record.mutable_acl()->mutable_policy();
      policy.set_name(OlderPolicyName(policy.name()));
    }
  }
}

absl::StatusOr<std::string> RewriteImageBlock(std::string_view block, bool is_first,
                                              uint32_t log_version) {
  const auto size = static_cast<int>(block.size());
  if (is_first) {
    log::v1::ImageInfo info;
    if (!info.ParseFromArray(block.data(), size)) {
      return absl::DataLossError("corrupt catalog header");
    }
    info.clear_log_version();
    DropDetails(*info.mutable_autopilot());
    return info.SerializeAsString();
  }
  catalog::v1::ImageChunk chunk;
  if (!chunk.ParseFromArray(block.data(), size))
    return absl::DataLossError("corrupt catalog chunk");
  RewriteForOlder(chunk);
  auto& records = *chunk.mutable_records();
  for (int i = records.size() - 1; i >= 0 && log_version < kAclLogVersion; --i) {
    if (records[i].has_acl()) records.DeleteSubrange(i, 1);
  }
  return chunk.SerializeAsString();
}

}  // namespace pharos::cluster
