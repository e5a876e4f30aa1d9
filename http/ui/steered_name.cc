#include "http/ui/steered_name.h"

#include <algorithm>

#include "registry/steered_instances.h"

namespace pharos::http {

bool IsSteered(const RowSource& source, const SeenService& service) {
  return source.snapshot.entries().Steers(service.entry().name);
}

Resolution ResolutionOf(const RowSource& source, const SeenService& service, const InDns& in_dns) {
  if (in_dns.is_api_only() || !IsSteered(source, service))
    return in_dns.count() > 0 ? Resolution::kHere : Resolution::kNone;
  const auto may_read = [&source](std::string_view, const std::string& name) {
    return (source.viewer == nullptr || source.viewer->SeesService(name)) &&
           (source.questions == nullptr ||
            source.questions->May(acl::Resource::kService, acl::Level::kRead, name));
  };
  const auto accepts = [&](std::string_view, const registry::Instance& instance) {
    return service.Sees(instance) && in_dns.WhyHidden(instance).empty();
  };
  const registry::SteeredInstances steered = registry::ListSteered(
      {.datacenter = source.snapshot.datacenter(), .service = service.entry().name},
      {.own = source.snapshot,
       .include =
           source.config.only_passing ? registry::Include::kPassing : registry::Include::kHealthy,
       .may_read = may_read,
       .accepts = accepts});
  const registry::Steering& steering = steered.steering;
  if (!steering.shares.empty() ||
      (source.config.panic_percent > 0 && steering.FindHeaviestUndrained()))
    return Resolution::kHere;
  const bool has_remote = std::ranges::any_of(steering.targets, [&source](const auto& target) {
    return target.datacenter != source.snapshot.datacenter();
  });
  return has_remote ? Resolution::kElsewhere : Resolution::kNone;
}

}  // namespace pharos::http
