// What a zone for other name servers contains, beyond what the configuration of answers decides.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "dns/wire/name.h"
#include "registry/records/types.h"

namespace pharos::dns {

struct TtlRange {
  uint32_t min_s = 0;
  // A secondary cannot choose another instance for the next client, so a failed one must leave
  // caches soon.
  uint32_t max_s = 5;

  uint32_t Clamp(uint32_t ttl_s) const { return std::clamp(ttl_s, min_s, max_s); }
};

// Unset fields are as in the agent's answers.
struct SoaFields {
  std::optional<Name> mname, rname;
  std::optional<uint32_t> refresh_s, retry_s, expire_s, minimum_s;
};

struct ZoneOptions {
  // An instance is published if either list matches it, or both are empty. In lower case; a final
  // `*` matches any rest.
  std::vector<std::string> services, tags;
  bool nodes = true;  // With a filter, only those with a published instance.
  bool node_meta = true;
  TtlRange ttls;

  // False for a part of another server's zone, which gets no delegation or wildcard.
  bool is_whole_zone = true;
  std::vector<Name> name_servers;  // Empty: the servers of the cluster.
  uint32_t name_server_ttl_s = 3600;
  SoaFields soa;

  bool has_filter() const { return !services.empty() || !tags.empty(); }
  // Whether all instances of the service are published, whatever their tags.
  bool PublishesName(std::string_view service) const;
  bool Publishes(const registry::Service& service) const;
};

}  // namespace pharos::dns
