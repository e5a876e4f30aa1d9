// Whether a service's name resolves. With a resolver or a splitter, its own instances do not tell.
#pragma once

#include "http/ui/in_dns.h"
#include "http/ui/rows.h"

namespace pharos::http {

enum class Resolution : uint8_t {
  kNone,
  kHere,
  kElsewhere,  // Only targets in other datacenters can answer, and those are not looked at.
};

bool IsSteered(const RowSource& source, const SeenService& service);
Resolution ResolutionOf(const RowSource& source, const SeenService& service, const InDns& in_dns);

}  // namespace pharos::http
