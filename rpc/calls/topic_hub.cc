#include "rpc/calls/topic_hub.h"

#include <utility>

namespace pharos::rpc {

TopicHub::TopicHub(Loop& loop, std::shared_ptr<LoopMailbox> mailbox,
                   cluster::CatalogAccess& catalog, cluster::PartCache& remote, Streams& streams)
    : mailbox_(std::move(mailbox)),
      catalog_(catalog),
      remote_(remote),
      streams_(streams),
      feed_(loop, catalog, [this](const std::set<registry::Topic>& topics) { OnChange(topics); }) {}

uint64_t TopicHub::Add(const std::vector<Subject>& subjects, Wake wake) {
  const uint64_t id = ++last_id_;
  Waiter waiter;
  waiter.wake = std::move(wake);
  for (const Subject& subject : subjects) {
    if (!subject.is_remote()) {
      if (by_topic_[subject.topic].insert(id).second) waiter.topics.push_back(subject.topic);
      continue;
    }
    waiter.remote_topics.insert(subject.topic);
    waiter.remote_watchers.push_back(remote_.Watch(
        subject.datacenter, subject.topic, [this, mailbox = mailbox_, id, topic = subject.topic] {
          LoopMailbox::Post(mailbox, [this, id, topic] { Notify(id, {topic}); });
        }));
  }
  feed_.Want(true);
  waiter.held = catalog_.KeepFetched(waiter.topics);
  waiters_.emplace(id, std::move(waiter));
  return id;
}

void TopicHub::Remove(uint64_t id) {
  const auto found = waiters_.find(id);
  if (found == waiters_.end()) return;
  for (const registry::Topic& topic : found->second.topics) {
    const auto ids = by_topic_.find(topic);
    ids->second.erase(id);
    if (ids->second.empty()) by_topic_.erase(ids);
  }
  waiters_.erase(found);
  if (waiters_.empty()) feed_.Want(false);
}

void TopicHub::OnChange(const std::set<registry::Topic>& topics) {
  std::set<uint64_t> ids;
  for (const registry::Topic& topic : topics) {
    const auto found = by_topic_.find(topic);
    if (found != by_topic_.end()) ids.insert(found->second.begin(), found->second.end());
  }
  for (const uint64_t id : ids) Notify(id, topics);
}

void TopicHub::Notify(uint64_t id, const std::set<registry::Topic>& topics) {
  streams_.CheckAccessIfChanged(*Published<registry::Snapshot>::ReadGuard(catalog_.published()));
  const auto found = waiters_.find(id);
  if (found == waiters_.end()) return;
  const Wake wake = found->second.wake;  // It may remove itself.
  wake(topics);
}

void TopicHub::CheckDatacenters() {
  {
    const Published<registry::RemoteCatalogs>::ReadGuard remote(remote_.published());
    std::set<std::string> datacenters(remote->nearest.begin(), remote->nearest.end());
    if (datacenters == datacenters_ && remote->complete == knows_all_datacenters_) return;
    datacenters_ = std::move(datacenters);
    knows_all_datacenters_ = remote->complete;
  }
  std::vector<std::pair<uint64_t, std::set<registry::Topic>>> affected;
  for (const auto& [id, waiter] : waiters_) {
    if (!waiter.remote_topics.empty()) affected.emplace_back(id, waiter.remote_topics);
  }
  for (const auto& [id, topics] : affected) Notify(id, topics);
}

}  // namespace pharos::rpc
