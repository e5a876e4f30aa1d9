#include "config/build_acl.h"

#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/str_format.h"

namespace pharos::agent {
namespace {

// The later of two spellings counts, whichever file it stands in.
void ReadEither(const Settings& settings, std::string_view old_path, std::string_view path,
                std::string& target) {
  settings.Read(old_path, target);
  settings.Read(path, target);
}

void BuildPolicies(const Settings& settings, AclConfig& acl) {
  std::string policy = "allow", down = "extend-cache";
  ReadEither(settings, "acl_default_policy", "acl.default_policy", policy);
  ReadEither(settings, "acl_down_policy", "acl.down_policy", down);
  absl::AsciiStrToLower(&policy);
  absl::AsciiStrToLower(&down);
  acl.deny = policy == "deny";
  if (!acl.deny && policy != "allow") {
    settings.Problem(
        "acl.default_policy",
        absl::StrFormat("acl.default_policy is \"%s\"; expected \"allow\" or \"deny\"", policy));
  }
  if (down == "deny") acl.down = DownPolicy::kDeny;
  if (down == "allow") acl.down = DownPolicy::kAllow;
  if (acl.down == DownPolicy::kAsKnown && down != "extend-cache" && down != "async-cache") {
    settings.Problem("acl.down_policy",
                     absl::StrFormat("acl.down_policy is \"%s\"; expected \"allow\", \"deny\", "
                                     "\"extend-cache\" or \"async-cache\"",
                                     down));
  }
}

}  // namespace

void BuildAcl(const Settings& settings, Config& config, BuildNotes& notes) {
  AclConfig& acl = config.acl;
  std::string datacenter;
  settings.Read("acl_datacenter", datacenter);
  acl.enabled = !datacenter.empty();
  if (!datacenter.empty() && config.primary_datacenter == config.datacenter) {
    config.primary_datacenter = absl::AsciiStrToLower(datacenter);
  }
  settings.Read("acl.enabled", acl.enabled);
  BuildPolicies(settings, acl);
  settings.Read("acl.enable_token_persistence", acl.keep_tokens);
  ReadEither(settings, "acl_token", "acl.tokens.default", acl.default_token);
  ReadEither(settings, "acl_agent_token", "acl.tokens.agent", acl.agent_token);
  ReadEither(settings, "acl_agent_master_token", "acl.tokens.agent_master",
             acl.agent_recovery_token);
  settings.Read("acl.tokens.agent_recovery", acl.agent_recovery_token);
  ReadEither(settings, "acl_replication_token", "acl.tokens.replication", acl.replication_token);
  settings.Read("acl.tokens.dns", acl.dns_token);
  settings.Read("acl.tokens.config_file_service_registration", acl.file_registration_token);
  ReadEither(settings, "acl_master_token", "acl.tokens.master", acl.initial_management_token);
  settings.Read("acl.tokens.initial_management", acl.initial_management_token);
  if (acl.deny && !acl.enabled) {
    notes.warnings.push_back(settings.Located(
        "acl.default_policy",
        "acl.default_policy is \"deny\" and has no effect: acl.enabled is not true, so anyone who "
        "can reach this agent has full read and write access unless its servers enable ACLs"));
  }
}

bool ReadTokensStay(const Value& tree) {
  const SourceNames names;
  Problems problems(names);
  const Settings settings(tree, names, problems);
  bool stay = false;
  settings.Read("enable_acl_replication", stay);
  settings.Read("acl.enable_token_replication", stay);
  return stay;
}

}  // namespace pharos::agent
