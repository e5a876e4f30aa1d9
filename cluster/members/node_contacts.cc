#include "cluster/members/node_contacts.h"

#include <utility>

#include "absl/strings/str_format.h"
#include "base/text.h"
#include "cluster/gossip/serf.h"
#include "registry/records.h"

namespace pharos::cluster {

uint64_t NodeKey(std::string_view name, std::string_view id, std::string_view address) {
  return StableHash(registry::LowerCase(absl::StrFormat("%s %s %s", id, address, name)));
}

bool NodeContacts::TakeReportTurn(uint64_t leader, MonotonicTime now) {
  if (std::exchange(leader_, leader) != leader) {
    leader_since_ = report_at_ = now;
    has_changed_ = true;
    Publish({});
  }
  if (leader == 0 || now < report_at_) return false;
  report_at_ = now + kReportInterval;
  return true;
}

void NodeContacts::OnReport(const peer::v1::ContactReport& report, MonotonicTime now) {
  for (const uint64_t key : report.nodes()) {
    if (heard_.size() < gossip::Serf::kMembersMax)
      has_changed_ |= heard_.insert_or_assign(key, now).second;
  }
}

void NodeContacts::Update(Contacts::ServerIds servers, MonotonicTime now) {
  has_changed_ |= absl::erase_if(heard_, [now](const auto& each) {
                    return now - each.second > kRememberedFor;
                  }) > 0;
  Contacts next;
  next.is_complete = servers.size() <= 1 || now - leader_since_ >= 2 * kReportInterval;
  next.servers = std::move(servers);
  const std::shared_ptr<const Contacts> last = contacts();
  if (!std::exchange(has_changed_, false) && next.is_complete == last->is_complete &&
      next.servers == last->servers)
    return;
  for (const auto& [key, time] : heard_) next.nodes.insert(key);
  Publish(std::move(next));
}

void NodeContacts::Publish(Contacts contacts) {
  const MutexLock lock(mutex_);
  contacts_ = std::make_shared<const Contacts>(std::move(contacts));
}

std::shared_ptr<const Contacts> NodeContacts::contacts() const {
  const MutexLock lock(mutex_);
  return contacts_;
}

}  // namespace pharos::cluster
