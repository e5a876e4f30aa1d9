#include "dns/answer_sources.h"

#include <utility>

namespace pharos::dns {

AnswerSources::AnswerSources(const Published<registry::Snapshot>& catalog, const Clock& clock,
                             std::shared_ptr<const AnswerConfig> config, uint64_t seed)
    : catalog_(&catalog),
      clock_(clock),
      config_(std::move(config)),
      cookies_(config_->cookies),
      random_(seed) {}

AnswerSources::~AnswerSources() { SetRemote({}); }

void AnswerSources::SetRemote(RemoteSource remote) {
  if (remote_.mailbox != nullptr && remote_.mailbox != remote.mailbox) remote_.mailbox->Close();
  remote_ = std::move(remote);
}

void AnswerSources::BeginBatch() {
  if (batch_depth_++ > 0) return;
  batch_time_.reset();
  batch_monotonic_.reset();
  // Before the snapshot: a catalog is published first and declared fresh afterwards, so the other
  // order could present an empty or partial snapshot as fresh.
  batch_freshness_ = freshness_ == nullptr ? registry::Freshness::kFresh
                                           : freshness_->load(std::memory_order_acquire);
  // Also before it: the snapshot has a part before that is listed here.
  if (remote_.published != nullptr) {
    remote_guard_.emplace(*remote_.published);
    others_.emplace(OtherDatacenters{**remote_guard_, other_configs_});
  }
  guard_.emplace(*catalog_);
  if (config_->recursion_available) cache_guard_.emplace();
}

void AnswerSources::EndBatch() {
  if (--batch_depth_ > 0) return;
  cache_guard_.reset();
  guard_.reset();
  others_.reset();
  remote_guard_.reset();
}

void AnswerSources::SetConfig(std::shared_ptr<const AnswerConfig> config) {
  config_ = std::move(config);
  cookies_ = CookieMaker(config_->cookies);
  other_configs_.clear();
}

}  // namespace pharos::dns
