#include "http/ui/in_dns.h"

#include <algorithm>

#include "dns/answer/answer_limits.h"

namespace pharos::http {

InDns::InDns(const dns::AnswerConfig& config, const SeenService& service,
             const acl::Authorizer* questions)
    : service_(service),
      questions_(questions),
      is_label_(registry::IsOneLabel(service.entry().name)),
      include_(is_label_ ? dns::IncludeFor(config, service.entry().all)
                         : registry::Include::kHealthy) {
  const registry::Selection& everyone = service.entry().all.everyone;
  const registry::Selection& srv = service.entry().all.srv;
  const size_t included = everyone.Count(include_);
  // Who has no address has no SRV record, which only those with one target share.
  const bool all_seen =
      service.registered() == everyone.size() && is_label_ && questions == nullptr;
  if (all_seen && !srv.merged() && srv.Count(include_) == included) {
    count_ = included;
    first_to_look_at_ = included;
    return;
  }
  count_ = 0;
  service.ForEach([this](const registry::Instance& instance) { count_ += Has(instance) ? 1 : 0; });
  first_to_look_at_ = 0;
}

bool InDns::Has(const registry::Instance& instance) const {
  return WhyHidden(instance).empty() && registry::IsIncluded(instance, include_);
}

std::string_view InDns::WhyHidden(const registry::Instance& instance) const {
  return is_label_ ? WhyHiddenFromDns(instance, questions_) : std::string_view();
}

std::string_view WhyHiddenFromDns(const registry::Instance& instance,
                                  const acl::Authorizer* questions) {
  if (instance.srv_target == registry::SrvTarget::kNone)
    return "The address is not an IP address or host name. Register it without a port or URL "
           "scheme";
  if (questions == nullptr || acl::Sees(*questions, instance)) return {};
  return "The agent's DNS token (acl.tokens.dns, or default) cannot read the service or its node";
}

}  // namespace pharos::http
