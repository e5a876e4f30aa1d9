// The HTTP API of one thread: its routes, and the requests that wait on it.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/json/json_writer.h"
#include "base/random.h"
#include "base/threads/loop.h"
#include "base/threads/loop_mailbox.h"
#include "cluster/catalog/catalog_access.h"
#include "cluster/relay/http_relay.h"
#include "http/api/cache_marks.h"
#include "http/api/failed_logins.h"
#include "http/api/key_options.h"
#include "http/api/near.h"
#include "http/api/open_requests.h"
#include "http/api/read_options.h"
#include "http/api/service_query_counts.h"
#include "http/api/watchers.h"
#include "http/server/router.h"
#include "proto/catalog.pb.h"
#include "proto/peer.pb.h"
#include "registry/snapshot/topic.h"

namespace pharos::cluster {
class PartCache;
}

namespace pharos::http {

class KeyWatchers;

// What an agent can answer by itself.
enum class Answers {
  kAll,       // It is a server.
  kCatalog,   // All but what only servers do.
  kOwnState,  // What is about the agent: it has no more than parts of the catalog.
};

// What every thread's API shares; all of it outlives them.
struct ApiContext {
  cluster::CatalogAccess& catalog;
  const Clock& clock;
  ReadDefaults defaults;
  RouterOptions router;
  CacheMarks& cache_marks;
  std::string node_name;  // This agent's, in lower case.
  // Who may do what; null: everybody everything.
  const acl::AccessControl* access = nullptr;
  // Requests come from other agents, which have said what token they go by.
  bool forwarded = false;
  Answers answers = Answers::kAll;
  // Any thread: all datacenters that are known, the nearest first.
  std::function<std::vector<std::string>()> datacenters;
  // Has a request answered by another agent, of the datacenter that it says; null: by nobody. What
  // it returns is called when the client has gone; maybe null.
  std::function<std::function<void()>(peer::v1::HttpRequest,
                                      std::function<void(absl::StatusOr<peer::v1::HttpResponse>)>)>
      forward;
  // What `forward` does first: it may change the datacenter and the token. Any thread.
  std::function<cluster::Hold(peer::v1::HttpRequest&)> prepare_forward = nullptr;
  // Parts of other datacenters' catalogs; null: there are none.
  cluster::PartCache* remote = nullptr;
  // Any thread: where nodes are in the network; null: nobody knows.
  std::function<std::shared_ptr<const Coordinates>()> coordinates = [] { return nullptr; };
  KeyOptions keys = {};
  std::string spool_directory = {};  // For snapshots, as for Blob::Spool.
  std::shared_ptr<SharedResults> results = std::make_shared<SharedResults>();

  // From the node that `near` names, `_agent` being this agent's.
  Distances DistancesFrom(const std::string& near) const;
};

class Api : public ThreadHandler {
 public:
  // Has no routes yet; they are added to router().
  Api(Loop& loop, const ApiContext& context);
  ~Api() override;

  // By another agent, where one is to answer.
  void Handle(std::shared_ptr<Exchange> exchange) override;
  absl::Status CheckLargeRequest(const Request& head) override;
  std::optional<Response> RefuseBody(const Request& head, size_t body_bytes) override;

  Loop& loop() { return loop_; }
  Router& router() { return router_; }
  Watchers& watchers() { return watchers_; }
  LargeReads& large_reads() { return *large_reads_; }
  KeyWatchers* key_watchers() { return key_watchers_.get(); }  // Null on a client agent.
  const ApiContext& context() const { return context_; }
  // Whether it may read what is about this agent itself.
  bool SeesThisAgent(const Access& access) const;
  // On the API's thread, for requests to come.
  void SetReadDefaults(ReadDefaults defaults) { context_.defaults = std::move(defaults); }
  // For work that other threads have for this one; closed when the API ends.
  const std::shared_ptr<LoopMailbox>& mailbox() const { return mailbox_; }

  // The request as another agent gets it, with the token that it goes by.
  peer::v1::HttpRequest MakeForwarded(const Request& request, const std::string& datacenter) const;

  // A writer in the style that the request (or the agent) wants.
  JsonWriter MakeJson(const Request& request) const;
  // The same for a result that clients can make large. It draws on the memory budget, and goes to
  // JsonResponse(JsonWriter&).
  JsonWriter MakeLargeJson(Exchange& exchange) const;
  // Proposes the command, and answers when it is done: as given, or the error.
  void Propose(const std::shared_ptr<Exchange>& exchange, catalog::v1::Command command,
               Response done);
  Random& random() { return random_; }
  // Which services reads asked for.
  ServiceQueryCounts& service_queries() { return service_queries_; }

  // Calls `then` on this thread after `delay`, unless the client has left by then.
  uint64_t After(const std::shared_ptr<Exchange>& exchange, absl::Duration delay,
                 std::function<void()> then);
  // Calls it now, if it still waits. `id` is what After returned.
  void EndDelay(uint64_t id);
  // Calls `then` on this thread with the state of the cluster.
  void WithStatus(std::function<void(cluster::ConsensusStatus)> then,
                  cluster::CatalogAccess::View view = cluster::CatalogAccess::View::kOwn);
  // Calls `then` on this thread once the catalog has what the read wants to know of the topics
  // (registry/snapshot/topic.h), and is as new as it wants, maybe at once; else answers with the
  // error.
  void WhenReadable(const std::shared_ptr<Exchange>& exchange, const ReadOptions& options,
                    const std::vector<Topic>& topics, std::function<void()> then);

  // Adds a route for reads of the catalog: `make` says what one request reads, by its options and
  // its argument.
  using MakeReading = std::function<absl::StatusOr<Reading>(
      const Request& request, const ReadOptions& options, const std::string& argument)>;
  void AddRead(const std::string& path, Right right, MakeReading make);
  // Adds a route whose handler uses CatalogAccess::admin(). An agent without one sends the request
  // to a server (http/api/forward.h) or refuses it.
  using AdminHandler = void (*)(Api&, const std::shared_ptr<Exchange>&);
  void AddAdmin(Method method, const std::string& path, Right right, AdminHandler handler);

 private:
  // The request's token, or this agent's default token. Only with ACLs on.
  std::string SecretOf(const Request& request) const;
  void RespondOnceTokenIsKnown(const std::shared_ptr<Exchange>& exchange, const Response& login,
                               const std::string& id, absl::Duration delay);
  // False, and answered, if parsing the body would take more memory than one client may have.
  static bool AdmitParsing(Exchange& exchange);
  bool MustCatchUpFor(const Request& request) const;
  bool ReadsHiddenQueryToken(const Request& request) const;
  void Route(const std::shared_ptr<Exchange>& exchange);
  void RouteNow(const std::shared_ptr<Exchange>& exchange);
  void Forward(const std::shared_ptr<Exchange>& exchange, const std::string& datacenter);
  void OnRelayed(const std::shared_ptr<Exchange>& exchange, bool is_own, bool translate,
                 cluster::RelayedResponse response);
  // As Router::Gate.
  bool Admit(const std::shared_ptr<Exchange>& exchange, const Right& right);
  // Counts a request with an invalid token. Returns `why`, or that there were too many.
  absl::Status CountInvalidToken(const Request& request, absl::Status why);
  // Whether an agent that has parts of the catalog answers from them: it keeps the services that it
  // is asked for, as a cache would.
  bool IsKeptHere(const Request& request, const std::string& datacenter) const;
  // Of a catalog that is readable: at once, or when there is more than the client has.
  void Answer(const std::shared_ptr<Exchange>& exchange, const ReadOptions& options,
              const Reading& reading);

  Loop& loop_;
  ApiContext context_;
  std::shared_ptr<LoopMailbox> mailbox_;
  Random random_;
  ServiceQueryCounts service_queries_;
  FailedLogins failed_logins_;
  Router router_;
  std::unique_ptr<LargeReads> large_reads_;
  Watchers watchers_;
  std::unique_ptr<KeyWatchers> key_watchers_;
  std::unique_ptr<cluster::HttpRelay> relay_;  // Null until a request is forwarded.
  WaitList delays_;
  absl::flat_hash_map<uint64_t, std::function<void()>> delayed_;  // By the ID in delays_.
  std::unique_ptr<OpenRequests> open_;                            // Null where ACLs cannot be on.
};

inline constexpr const char* kSnapshotPath = "/v1/snapshot";

}  // namespace pharos::http
