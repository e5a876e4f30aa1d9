// Whom an instance of a service is shown to: one rule for DNS and for what explains it.
#pragma once

#include "acl/authorizer.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::acl {

// It takes the right to read both its node and its service.
inline bool Sees(const Authorizer& viewer, const registry::Instance& instance) {
  return viewer.May(Resource::kNode, Level::kRead, instance.node->name) &&
         viewer.May(Resource::kService, Level::kRead, instance.service->name.str());
}

inline bool SeesAll(const Authorizer& authorizer) {
  return authorizer.MayAll(Resource::kNode, Level::kRead) &&
         authorizer.MayAll(Resource::kService, Level::kRead);
}

}  // namespace pharos::acl
