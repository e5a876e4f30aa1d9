#include "agent/open_settings.h"

#include "base/log/fault.h"

namespace pharos::agent {

Subscription ReportOpenSettings(const Config& config, const acl::AccessControl& access,
                                bool is_gossip_encrypted) {
  if (!config.server) return Subscription();
  const bool omits_policy = config.acl.enabled && !config.acl.states_policy;
  const bool is_guarded = config.ports.server <= 0 || config.bind_addr.IsLoopback() ||
                          (is_gossip_encrypted && config.gossip.verify_incoming) ||
                          config.cluster.verify_incoming;
  const auto report = [&access, omits_policy, is_guarded] {
    ReportFault(FaultKind::kAclsAllowByDefault,
                omits_policy && access.policy() == acl::Policy::kAllow
                    ? absl::FailedPreconditionError(
                          "acl.default_policy is not set. Set it to \"deny\" on all servers, or to "
                          "\"allow\" if you mean that")
                    : absl::OkStatus());
    ReportFault(FaultKind::kAclsWithoutPeerGuard,
                access.enabled() && !is_guarded
                    ? absl::FailedPreconditionError(
                          "any machine that reaches this server can join as a server, and read all "
                          "tokens. Set encrypt, and verify_incoming with certificates")
                    : absl::OkStatus());
  };
  Subscription on_policy = access.OnPolicy(report);
  report();
  return on_policy;
}

}  // namespace pharos::agent
