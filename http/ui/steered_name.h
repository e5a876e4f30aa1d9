// Whether a service's name resolves. With a resolver or a splitter, its own instances do not tell.
#pragma once

#include <functional>
#include <string>

#include "http/ui/in_dns.h"
#include "http/ui/rows.h"
#include "registry/steering/steering.h"

namespace pharos::http {

enum class Resolution : uint8_t {
  kNone,
  kHere,
  kElsewhere,  // Only targets in other datacenters can answer, and those are not looked at.
};

struct SteeredName {
  // Whether one of the targets has this instance of the service, whatever its health.
  bool Has(const registry::ServiceEntry& service, const registry::Instance& instance) const;

  Resolution resolution = Resolution::kNone;
  registry::Steering steering;
};

// Selects the instances that a question treats as absent. Null: none.
using IsGone = std::function<bool(const registry::Instance&)>;

bool IsSteered(const RowSource& source, const SeenService& service);
// Whether the name is steered, and DNS can query it.
bool HasSteeredAnswer(const RowSource& source, const std::string& lower_name);
// The result borrows the name.
SteeredName ResolveSteered(const RowSource& source, const std::string& lower_name,
                           const IsGone& is_gone = nullptr);
Resolution ResolutionOf(const RowSource& source, const SeenService& service, const InDns& in_dns);

}  // namespace pharos::http
