#include "http/ui/steered_name.h"

#include <algorithm>

#include "registry/steering/steered_instances.h"

namespace pharos::http {

bool SteeredName::Has(const registry::ServiceEntry& service,
                      const registry::Instance& instance) const {
  return std::ranges::any_of(steering.targets, [&](const registry::SteeredTarget& target) {
    return target.instances == &service &&
           (target.subset == nullptr || target.subset->Has(instance));
  });
}

bool IsSteered(const RowSource& source, const SeenService& service) {
  return source.snapshot.entries().Steers(service.entry().name);
}

bool HasSteeredAnswer(const RowSource& source, const std::string& lower_name) {
  return source.snapshot.entries().Steers(lower_name) && registry::IsOneLabel(lower_name);
}

SteeredName ResolveSteered(const RowSource& source, const std::string& lower_name,
                           const IsGone& is_gone) {
  const auto may_read = [&source](std::string_view, const std::string& name) {
    return (source.viewer == nullptr || source.viewer->SeesService(name)) &&
           (source.questions == nullptr ||
            source.questions->May(acl::Resource::kService, acl::Level::kRead, name));
  };
  const auto accepts = [&](std::string_view, const registry::Instance& instance) {
    return (source.viewer == nullptr || source.viewer->Sees(instance)) &&
           WhyHiddenFromDns(instance, source.questions).empty() && !(is_gone && is_gone(instance));
  };
  const registry::SteeringView view{.own = source.snapshot,
                                    .include = source.config.only_passing
                                                   ? registry::Include::kPassing
                                                   : registry::Include::kHealthy,
                                    .may_read = may_read,
                                    .accepts = accepts};
  const std::string& datacenter = source.snapshot.datacenter();
  SteeredName name{
      .steering =
          registry::ListSteered({.datacenter = datacenter, .service = lower_name}, view).steering};
  const auto is_remote = [&](const auto& target) { return target.datacenter != datacenter; };
  if (!name.steering.shares.empty() ||
      (source.config.panic_percent > 0 && name.steering.FindHeaviestUndrained())) {
    name.resolution = Resolution::kHere;
  } else if (std::ranges::any_of(name.steering.targets, is_remote)) {
    name.resolution = Resolution::kElsewhere;
  }
  return name;
}

Resolution ResolutionOf(const RowSource& source, const SeenService& service, const InDns& in_dns) {
  const std::string& name = service.entry().name;
  if (HasSteeredAnswer(source, name)) return ResolveSteered(source, name).resolution;
  return in_dns.count() > 0 ? Resolution::kHere : Resolution::kNone;
}

}  // namespace pharos::http
