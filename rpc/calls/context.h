// What the gRPC services work with. All of it outlives them.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "acl/access_control.h"
#include "base/threads/loop_mailbox.h"
#include "cluster/catalog/catalog_access.h"
#include "cluster/parts/part_cache.h"
#include "http/server/guard.h"
#include "rpc/calls/call_memory.h"
#include "rpc/calls/catalogs.h"
#include "rpc/calls/cluster_contact.h"
#include "rpc/calls/counters.h"
#include "rpc/calls/service_name.h"
#include "rpc/calls/streams.h"
#include "rpc/calls/topic_hub.h"
#include "rpc/requests/registrar.h"

namespace pharos::rpc {

class TokenVerifier;

struct Context {
  cluster::CatalogAccess& catalog;
  cluster::PartCache& remote;
  Registrar& registrar;
  const acl::AccessControl* access;  // Who may do what; null: everybody everything.
  http::Guard guard;
  NameScope names;
  // Tells the catalog indexes of this process from those of another; not 0.
  uint64_t epoch = 0;
  const ClusterContact& contact;
  // To the thread `grpc`, where streams take their steps.
  std::shared_ptr<LoopMailbox> mailbox;
  TokenVerifier& tokens;
  CallMemory& memory;
  // Of that thread.
  TopicHub& hub;
  Streams& streams;
  RpcCounters& counters;
  // The agent is stopping: streams end, and what they hold stays.
  const std::atomic<bool>& stopping;
};

// The catalogs as they are now. For short use, like the guards that it holds.
class CurrentCatalogs {
 public:
  explicit CurrentCatalogs(const Context& context)
      : own_(context.catalog.published()),
        remote_(context.remote.published()),
        catalogs_(*own_, &*remote_) {}

  const Catalogs& operator*() const { return catalogs_; }
  const Catalogs* operator->() const { return &catalogs_; }

 private:
  const Published<registry::Snapshot>::ReadGuard own_;
  const Published<registry::RemoteCatalogs>::ReadGuard remote_;
  const Catalogs catalogs_;
};

// Calls `then` once the subjects are there, which are fetched one after the other: at once and on
// this thread where they are already, else on the thread `grpc`, and not at all when the server has
// ended by then.
void WhenThere(const Context& context, std::vector<Subject> subjects,
               cluster::CatalogAccess::StatusDone then);

}  // namespace pharos::rpc
