// Someone who watches a part of a catalog (registry/snapshot/remote_catalogs.h) for as long as this
// exists.
#pragma once

namespace pharos::cluster {

class PartWatcher {
 public:
  virtual ~PartWatcher() = default;
};

}  // namespace pharos::cluster
