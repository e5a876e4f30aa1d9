// What one DNS thread answers from: the configuration, the published catalogs and the time. A batch
// holds them steady.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/random.h"
#include "base/threads/loop_mailbox.h"
#include "base/threads/published.h"
#include "base/threads/rcu.h"
#include "dns/answer/answer.h"
#include "dns/transport/listener.h"
#include "registry/snapshot/freshness.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::dns {

// Where parts of catalogs come from.
struct RemoteSource {
  const Published<registry::RemoteCatalogs>* published = nullptr;  // Null: there are none.
  bool own = false;  // Of its own datacenter, too, the agent has no more than parts.
  // Has a part put into what is published; `done` is called on the worker's thread, once, in a
  // later turn: whether it is there.
  std::function<void(const NeededPart& part, std::function<void(bool there)> done)> want;
  // What `done` comes by; the worker closes it at its end.
  std::shared_ptr<LoopMailbox> mailbox;
};

// One thread. As a Clock it is read at most once per batch, and gives the current time outside one.
class AnswerSources final : public Clock {
 public:
  // `catalog` and `clock` are borrowed and outlive this.
  AnswerSources(const Published<registry::Snapshot>& catalog, const Clock& clock,
                std::shared_ptr<const AnswerConfig> config, uint64_t seed);
  ~AnswerSources() override;

  // Batches can nest: an answer that comes during one may let another connection's queries go on.
  void BeginBatch();
  void EndBatch();

  // In a batch. The context is valid until it ends.
  AnswerContext MakeContext(const ReplyPath& path) { return MakeContext(path, random_, nothing_); }
  AnswerContext MakeContext(const ReplyPath& path, Random& random,
                            const std::vector<ExternalAnswer>& external) {
    if (!remote_.own) return MakeWholeContext(path, random, external);
    return WithOwnParts(MakeWholeContext(path, random, external));
  }
  const registry::Snapshot& snapshot() const { return **guard_; }
  // The snapshot of those contexts: on an on-demand agent, the parts that it has fetched.
  const registry::Snapshot& context_snapshot() {
    return remote_.own ? MakeContext({}).snapshot : snapshot();
  }

  WallTime Now() const override {
    if (batch_depth_ == 0) return clock_.Now();
    if (!batch_time_) batch_time_ = clock_.Now();
    return *batch_time_;
  }
  MonotonicTime Monotonic() const override {
    if (batch_depth_ == 0) return clock_.Monotonic();
    if (!batch_monotonic_) batch_monotonic_ = clock_.Monotonic();
    return *batch_monotonic_;
  }
  const AnswerConfig& config() const { return *config_; }
  const std::shared_ptr<const AnswerConfig>& shared_config() const { return config_; }
  const RemoteSource& remote() const { return remote_; }
  Random& random() { return random_; }

  // Between batches; see WorkerSettings.
  void SetConfig(std::shared_ptr<const AnswerConfig> config);
  void SetCatalog(const Published<registry::Snapshot>& catalog) { catalog_ = &catalog; }
  void SetFreshness(const registry::SharedFreshness* freshness) { freshness_ = freshness; }
  void SetRights(const QuestionRights* rights) { rights_ = rights; }
  void SetPreparedChoices(PreparedChoiceCache& cache) { scratch_.prepared_choices = &cache; }
  void SetRemote(RemoteSource remote);

 private:
  AnswerContext MakeWholeContext(const ReplyPath& path, Random& random,
                                 const std::vector<ExternalAnswer>& external) {
    return {.config = *config_,
            .snapshot = **guard_,
            .transport = path.transport,
            .random = random,
            .scratch = scratch_,
            .external = external,
            .client = path.client.ip,
            .idle_timeout = path.idle_timeout,
            .cookies = &cookies_,
            .clock = this,
            .freshness = batch_freshness_,
            .others = others_ ? &*others_ : nullptr,
            .rights = rights_};
  }

  const Published<registry::Snapshot>* catalog_;  // Borrowed.
  const registry::SharedFreshness* freshness_ = nullptr;
  const QuestionRights* rights_ = nullptr;
  RemoteSource remote_;
  const Clock& clock_;
  std::shared_ptr<const AnswerConfig> config_;
  std::map<std::string, std::shared_ptr<const AnswerConfig>, std::less<>> other_configs_;
  CookieMaker cookies_;
  Random random_;
  AnswerScratch scratch_;
  const std::vector<ExternalAnswer> nothing_;

  // Of the current batch.
  int batch_depth_ = 0;
  registry::Freshness batch_freshness_ = registry::Freshness::kFresh;
  mutable std::optional<WallTime> batch_time_;
  mutable std::optional<MonotonicTime> batch_monotonic_;
  std::optional<Published<registry::Snapshot>::ReadGuard> guard_;
  std::optional<Published<registry::RemoteCatalogs>::ReadGuard> remote_guard_;
  std::optional<OtherDatacenters> others_;
  std::optional<RcuGuard> cache_guard_;  // For entries of the answer cache.
};

}  // namespace pharos::dns
