// Parts of datacenters' catalogs, asked for when they are first needed and told from then on
// whenever they change, until nobody has used them for a while. Keeps them while the datacenter
// cannot be reached. Of other datacenters every agent has no more than that; of its own, one that
// was set up so (`own`). Runs on its own loop, `remote`. Start reading at Want.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "base/clock.h"
#include "base/lifecycle/timeout_factor.h"
#include "base/mutex.h"
#include "base/subscription.h"
#include "base/threads/loop.h"
#include "base/threads/loop_mailbox.h"
#include "base/threads/published.h"
#include "cluster/parts/part_links.h"
#include "cluster/parts/part_relay.h"
#include "cluster/parts/part_saver.h"
#include "cluster/paths/path_finder.h"
#include "cluster/paths/server_connections.h"
#include "cluster/peer/byte_limits.h"
#include "cluster/peer/peer_channel.h"
#include "cluster/peer/peer_tls.h"
#include "cluster/relay/http_relay.h"
#include "proto/peer.pb.h"
#include "registry/copies/partial_catalog.h"
#include "registry/snapshot/remote_catalogs.h"
#include "registry/snapshot/topic.h"

namespace pharos::cluster {

class DnsCatalog;

struct PartCacheOptions {
  std::string datacenter;  // This agent's own.
  PeerTls tls;
  bool translate = false;  // `translate_wan_addrs`
  absl::Duration max_stale = absl::InfiniteDuration();
  absl::Duration idle = absl::Minutes(10);  // Parts that were not used for so long are let go.
  absl::Duration wait = absl::Seconds(2) * TimeoutFactor();  // For the first word of a part.
  // Whether other datacenters are connected to before anybody asks for them.
  bool connect_early = false;
  // For so long after the start there may be datacenters that were not heard of yet.
  absl::Duration settle = absl::ZeroDuration();
  // So many parts, and so many octets of them, are kept; beyond, those that were used longest ago
  // are let go, but for those that somebody watches. The same happens at the limit of the memory
  // budget for caches, and when a server has no room for another part.
  size_t parts_max = 4096;
  size_t octets_max = size_t{64} << 20;
  // Of its own datacenter, too, the agent has no more than parts; these ones at all times.
  bool own = false;
  std::vector<registry::Topic> own_always;
  // On a server: its PartsRequest.viewer, which may change. Called on the cache's loop.
  std::function<std::string()> viewer;
  DnsCatalog* dns = nullptr;               // With `own`. Borrowed; may be null.
  std::string data_dir;                    // Where parts are kept; empty: nowhere.
  absl::Duration hold = absl::Seconds(7);  // As in RelaySetup.
};

struct PartCacheCounters {
  std::atomic<uint64_t> parts{0}, part_octets{0}, wanted{0}, refused{0}, failed{0};
  std::atomic<uint64_t> idle{0}, evicted{0};
  std::atomic<uint64_t> messages{0}, octets{0}, http{0}, http_bytes{0};
  std::atomic<uint64_t> kept{0}, keep_failures{0};
};

class PartCache {
 public:
  // How often those who watch what is stale are told how old it is.
  static constexpr uint64_t kTellAgeMs = 30'000;

  // `paths` and `clock` are borrowed. What was kept on disk is there from the beginning.
  static absl::StatusOr<std::unique_ptr<PartCache>> Start(PartCacheOptions options,
                                                          PathFinder& paths, const Clock& clock);
  // Answers all that waits with Unavailable, and stores the parts.
  void Stop();
  ~PartCache() { Stop(); }

  // Any thread, as all below.
  const Published<registry::RemoteCatalogs>& published() const { return published_; }
  const PartCacheCounters& counters() const { return counters_; }
  // Whether all datacenters that there are have been heard of. Ask before listing them.
  bool is_complete() const { return complete_.load(std::memory_order_acquire); }
  // Calls `listener` on the cache's loop when that, or the list of datacenters, has changed.
  Subscription OnDatacenters(std::function<void()> listener) {
    return datacenters_changed_.Add(std::move(listener));
  }
  int64_t now_ns() const { return clock_.Monotonic().nanos(); }
  PathFinder& paths() { return paths_; }

  // Servers of the datacenter that could not be reached when they were last tried, by IP:PORT, and
  // why; empty once one was.
  std::map<std::string, std::string> Unreached(const std::string& datacenter) const;

  // Has a part (registry/snapshot/remote_catalogs.h) in what is published, and calls `done` on the
  // cache's loop once it is, or why it is not: NotFound for a datacenter that is not known,
  // Unavailable for one that cannot be reached within `wait`, and at once for as long as it stays
  // so; ResourceExhausted when all that is kept is watched.
  using Done = std::function<void(const absl::Status&)>;
  void Want(const std::string& datacenter, const registry::Topic& topic, const Done& done);

  // Keeps a part, and calls `ready` whenever it has changed. That is on the cache's loop, also
  // after the watcher has ended.
  std::unique_ptr<PartWatcher> Watch(const std::string& datacenter, const registry::Topic& topic,
                                     std::function<void()> ready);
  // The same for passing it on to another agent.
  std::unique_ptr<PartReader> Relay(const std::string& datacenter, const registry::Topic& topic,
                                    std::shared_ptr<PartAudience> audience, uint64_t id);

  // With `own`: what is there of the own datacenter, as a catalog; how far that may be believed;
  // who is told, on the cache's loop, of each publication of it; and a change that is seen in it
  // before a server says so.
  const Published<registry::Snapshot>& own_published() const { return own_published_; }
  const registry::SharedFreshness& own_freshness() const { return own_freshness_; }
  // Whether a stored part of this agent's own datacenter still waits for its first response. The
  // datacenter is fresh as soon as one part has it. Any thread.
  bool is_catching_up() const { return is_catching_up_; }
  using Observer = std::function<void(const registry::Changes&)>;
  Subscription Subscribe(Observer observer) { return own_changes_.Add(std::move(observer)); }
  // Calls `listener` on the cache's loop whenever a server has told of what is always there
  // after nobody did.
  Subscription OnCaughtUp(std::function<void()> listener) {
    return caught_up_.Add(std::move(listener));
  }
  void ApplyLocally(catalog::v1::Command command);
  // Calls `then` on any thread, once earlier local changes and responses are published.
  void AfterLocalChanges(const std::function<void()>& then);

  // Has a request answered there. `done` on any thread; errors as those of Want. What is returned
  // gives the request up, on any thread and at any time; null: there is nothing to give up.
  using HttpDone = SharedHttpRelay::Done;
  std::function<void()> Http(peer::v1::HttpRequest request, HttpDone done, Hold hold = {}) {
    return http_.Send(std::move(request), std::move(done), hold);
  }
  const RelaySetup& relay_setup() const { return http_.setup(); }

 private:
  struct Waiter {
    Done done;
    uint64_t deadline_ms;
  };
  // By PartUse::used_ns as last seen. Readers only raise that, so eviction corrects it lazily.
  using UseOrder = std::multimap<int64_t, PartLinks::Key>;
  // On the thread, but for what says otherwise.
  struct Part {
    bool is_current() const { return stream != 0 && heard_ms > 0 && !stale; }

    UseOrder::iterator in_use_order;
    std::shared_ptr<registry::PartUse> use = std::make_shared<registry::PartUse>();
    bool there = false;   // In the catalog.
    uint64_t stream = 0;  // Its subscription in `links_`; 0: there is none.
    // The catalog differs from what that subscription has sent, so changes do not apply to it.
    bool needs_whole = false;
    uint32_t refusals = 0;     // For lack of room at the server, since the last update.
    Path path;                 // Of the present stream, or the last one.
    uint64_t opened_ms = 0;    // When that began.
    uint64_t patience_ms = 0;  // That it gets before another path is tried.
    uint64_t retry_ms = 0;
    std::vector<Waiter> waiters;
    std::optional<registry::Freshness> counted;  // In Datacenter::counts.
    bool always = false;
    // Nobody says that it is as it was: since when, how old it was by then, and when who watches it
    // was told.
    bool stale = false;
    uint64_t since_ms = 0;  // 0: somebody does.
    int64_t age_ms = 0;
    uint64_t told_ms = 0;
    uint64_t heard_ms = 0;  // 0: the present stream has said nothing yet.
    uint64_t lost_ms = 0;   // When a wait for it last ended because its datacenter was lost.
  };
  using Parts = std::map<registry::Topic, Part>;
  struct Datacenter {
    // As the servers have it, which is what is passed on and stored.
    std::unique_ptr<registry::PartialCatalog> catalog;
    std::shared_ptr<const registry::Snapshot> original;
    std::shared_ptr<PartFeed> feed;
    std::unique_ptr<registry::PartialCatalog> translated;  // Null without translation.
    std::shared_ptr<const registry::Snapshot> snapshot;    // What this agent answers from.
    std::shared_ptr<const registry::PartUses> uses;
    Parts parts;
    size_t octets = 0;                                            // In `part_octets_`.
    registry::Freshness freshness = registry::Freshness::kFresh;  // Of its newest part.
    uint64_t heard_ms = 0;                                        // When it last said anything.
    // Somebody has waited for it in vain, and it has said nothing since.
    bool lost = false;
    uint64_t fresh_ms = 0;                      // When it last sent an update that was not stale.
    std::map<registry::Freshness, int> counts;  // Of the parts that are there; none is 0.
    bool is_current = false;                    // All parts are, so none has a deadline.

    // Changes `counts`, and derives `freshness` from them.
    void Count(registry::Freshness of_part, int change);
  };

  PartCache(PartCacheOptions options, PathFinder& paths, const Clock& clock);

  void LoadKept();
  void TakeKept(const peer::v1::KeptPart& kept);
  std::vector<PartSaver::Part> ListParts() const;
  static int64_t AgeMs(const Part& part, uint64_t now);
  void Tick();
  // Notes which datacenters there are; true if that has changed.
  bool UpdateKnown();
  // Parts that somebody watches and that are not there, as there was no room or no path for them.
  void AddWatched();
  bool IsComplete() const;
  Part* FindOrAdd(const std::string& datacenter, const registry::Topic& topic, absl::Status& why);
  Part& Add(const std::string& datacenter, const registry::Topic& topic);
  void Take(const std::string& datacenter, const registry::Topic& topic, Datacenter& of, Part& part,
            const peer::v1::PartUpdate& update);
  // After a change of its catalogs.
  void MakeSnapshots(const std::string& datacenter, Datacenter& of);
  Parts::iterator LetGo(const std::string& datacenter, Datacenter& of, Parts::iterator part);
  // The part that was used longest ago, of those that nobody needs and that `may_go`; false: there
  // is none.
  using MayGo = std::function<bool(const std::string& datacenter, const Part&)>;
  bool LetOldestGo(const MayGo& may_go = nullptr);
  // Evicts parts until the rest is no larger than the memory budget.
  void EvictIfShortOfMemory();
  // Lets parts go until one more has room; false: those that are left are needed.
  bool MakeRoom();
  void Open(const std::string& datacenter, const registry::Topic& topic, Part& part);
  void OpenBy(const Path& path, const std::string& datacenter, const registry::Topic& topic,
              Part& part);
  // Goes over to another path where the present one tells nothing, or nothing new; and from a
  // neighbour's back to an own one.
  void FindBetterPath(const std::string& datacenter, const registry::Topic& topic, Part& part);
  // Answers those who have waited for long enough, and all once the datacenter is lost.
  void ExpireWaiters(const std::string& datacenter, Datacenter& of);
  void ConnectEarly();
  void Close(Part& part) { links_.Unsubscribe(std::exchange(part.stream, 0)); }
  void OnUpdate(const PartLinks::Key& key, const peer::v1::PartUpdate& update);
  void OnEnded(const PartLinks::Key& key, const absl::Status& why, PartLinks::Lack lack);
  // Gives up another part at the server that has refused this one; false: there is none.
  bool MakeRoomAtServer(const PartLinks::Key& key, PartLinks::Lack lack);
  void TellStanding(const registry::Topic& topic, Datacenter& of, Part& part);
  // Of the part, and with it of its datacenter.
  void SetFreshness(const std::string& datacenter, const registry::Topic& topic, Datacenter& of,
                    Part& part);
  void Publish();
  void PublishOwn(Datacenter& of);
  void SetUnreached(const std::string& datacenter, const Path& path, const absl::Status& why);

  const PartCacheOptions options_;
  PathFinder& paths_;
  const Clock& clock_;
  PartCacheCounters counters_;
  ServerConnections servers_;
  PeerCalls calls_;
  mutable Mutex mutex_;
  std::map<std::string, std::map<std::string, std::string>> unreached_ ABSL_GUARDED_BY(mutex_);
  PartRelay relay_;

  Published<registry::RemoteCatalogs> published_;
  Published<registry::Snapshot> own_published_;
  uint64_t cluster_changes_ = 0;                                   // Of `paths_`, at the last tick.
  std::string viewer_ = options_.viewer ? options_.viewer() : "";  // At the last tick.
  registry::SharedFreshness own_freshness_{registry::Freshness::kFresh};
  std::atomic<bool> is_catching_up_ = false;
  Signal<const registry::Changes&> own_changes_;
  Signal<> caught_up_, datacenters_changed_;
  std::map<std::string, Datacenter> datacenters_;
  UseOrder use_order_;
  size_t part_count_ = 0, part_octets_ = 0;
  bool closing_ = false;
  // Datacenters, the nearest first, and since when nobody has told of them; 0: somebody does.
  std::vector<std::pair<std::string, uint64_t>> known_;
  std::atomic<bool> complete_{false};
  uint64_t adopted_ms_ = 0;
  const uint64_t started_ms_;
  std::unique_ptr<LoopTimer> ticker_;
  Loop loop_{"remote"};
  const std::shared_ptr<LoopMailbox> mailbox_ = std::make_shared<LoopMailbox>(loop_);
  PartSaver saver_{{options_.data_dir, options_.max_stale, clock_, mailbox_,
                    [this] { return ListParts(); }, counters_.kept, counters_.keep_failures}};
  SharedHttpRelay http_{loop_,
                        {paths_, servers_, options_.tls, options_.datacenter, options_.hold,
                         counters_.http, counters_.http_bytes}};
  PartLinks links_;
  Subscription following_paths_;
  bool stopped_ = false;
};

}  // namespace pharos::cluster
