// Where a recursor's CNAME chain ends when it has no records of the type asked for.
#pragma once

#include <optional>

#include "absl/functional/function_ref.h"
#include "dns/forward/upstreams/resolver.h"
#include "dns/wire/name.h"

namespace pharos::dns {

struct AliasEnd {
  Name name;
  // The recursor says that nothing is there. One that does not follow aliases says nothing of it.
  bool was_looked_for = false;
  bool is_nxdomain = false;
};

// nullopt: the answer has no such chain, or the client follows aliases itself.
std::optional<AliasEnd> FindAliasEnd(const UpstreamQuestion& question,
                                     const UpstreamAnswer& answer);

// Drops the records or the denial from the first CNAME target on for which `is_elsewhere` is true,
// so that the target's own servers are asked about it.
void CutAlias(const UpstreamQuestion& question, UpstreamAnswer& answer,
              absl::FunctionRef<bool(const Name& target)> is_elsewhere);

}  // namespace pharos::dns
