#include "cluster/members/node_contacts.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/str_format.h"
#include "base/text/text.h"
#include "cluster/gossip/serf.h"
#include "cluster/members/node_claims.h"
#include "registry/records/records.h"

namespace pharos::cluster {

uint64_t NodeKey(std::string_view name, std::string_view id, std::string_view address) {
  return StableHash(registry::LowerCase(absl::StrFormat("%s %s %s", id, address, name)));
}

void CorrectSerfHealth(const registry::Snapshot& catalog,
                       const std::function<std::vector<uint64_t>()>& contact_keys,
                       catalog::v1::Command& command) {
  if (command.has_batch()) {
    auto& commands = *command.mutable_batch()->mutable_commands();
    for (catalog::v1::Command& each : commands) CorrectSerfHealth(catalog, contact_keys, each);
  }
  if (!command.has_register_()) return;
  const catalog::v1::Node& node = command.register_().node();
  for (catalog::v1::HealthCheck& check : *command.mutable_register_()->mutable_checks()) {
    if (check.id() != kSerfHealth) continue;
    const registry::NodeEntry* const entry = catalog.FindNode(registry::LowerCase(node.name()));
    const registry::HealthCheck* const before = entry == nullptr ? nullptr : FindSerfHealth(*entry);
    if (before != nullptr && before->status == registry::Health::kPassing) return;
    const std::optional<Contact> contact = FindContact(
        NodeKey(node.name(), node.id(), node.address()),
        [keys = contact_keys()](uint64_t key) { return std::ranges::count(keys, key) > 0; });
    if (!contact || contact == Contact::kMember) return;
    check.set_status(catalog::v1::HEALTH_STATUS_CRITICAL);
    check.set_output(contact == Contact::kWrongKey ? kWrongKeyOutput : kUnreachableOutput);
  }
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
