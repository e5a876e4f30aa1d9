#include "dns/transfer/zone_options.h"

#include "registry/records/records.h"

namespace pharos::dns {
namespace {

bool MatchesAny(const std::vector<std::string>& patterns, std::string_view text) {
  const std::string lower = registry::LowerCase(text);
  return std::ranges::any_of(patterns, [&lower](std::string_view pattern) {
    if (!pattern.ends_with('*')) return lower == pattern;
    return lower.starts_with(pattern.substr(0, pattern.size() - 1));
  });
}

}  // namespace

bool ZoneOptions::PublishesName(std::string_view service) const {
  return !has_filter() || MatchesAny(services, service);
}

bool ZoneOptions::Publishes(const registry::Service& service) const {
  return PublishesName(service.name) ||
         std::any_of(service.tags.begin(), service.tags.end(),
                     [this](std::string_view tag) { return MatchesAny(tags, tag); });
}

}  // namespace pharos::dns
