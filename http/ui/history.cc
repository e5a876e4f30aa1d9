#include "http/ui/history.h"

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "absl/hash/hash.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "http/json/shapes.h"
#include "http/ui/in_dns.h"
#include "registry/records/records.h"

namespace pharos::http {
namespace {

using registry::HealthCheck;
using registry::NodeEntry;
using registry::Service;

constexpr std::string_view kSerfHealth = "serfHealth";

std::string AddressOf(const Service& service) {
  const std::string_view address = service.address;
  return absl::StrCat(absl::string_view(address.data(), address.size()), ":", service.port);
}

// What a registration says differently from the one before; nothing where it says the same.
void Differences(const Service& before, const Service& after, std::vector<std::string>& from,
                 std::vector<std::string>& to) {
  const auto note = [&](const std::string& what, const std::string& old, const std::string& now) {
    if (old == now) return;
    from.push_back(absl::StrCat(what, " ", old.empty() ? "none" : old));
    to.push_back(absl::StrCat(what, " ", now.empty() ? "none" : now));
  };
  const auto value = [](const Service& service, const std::string& key) {
    for (const auto& [name, text] : service.meta) {
      if (name == key) return text;
    }
    return std::string();
  };
  for (const auto& [key, text] : after.meta) note(key, value(before, key), text);
  for (const auto& [key, text] : before.meta) {
    if (value(after, key).empty()) note(key, text, "");
  }
  note("tags", absl::StrJoin(before.tags, ","), absl::StrJoin(after.tags, ","));
  note("address", AddressOf(before), AddressOf(after));
}

size_t BytesOf(const Change& change) {
  return sizeof change + change.name.capacity() + change.service.capacity() +
         change.node.capacity() + change.from.capacity() + change.to.capacity() +
         change.detail.capacity() + change.instances.capacity() * sizeof change.instances[0];
}

// Of the service with this ID, or of the node if that is empty.
const HealthCheck* WorstOwnCheck(const NodeEntry& node, std::string_view service_id) {
  std::vector<const HealthCheck*> checks;
  for (const HealthCheck* check : node.ChecksOf(service_id)) checks.push_back(check);
  return WorstOf(checks);
}

Change::What WhatOf(registry::Health health) {
  if (health == registry::Health::kPassing) return Change::What::kPassing;
  return health == registry::Health::kWarning ? Change::What::kWarning : Change::What::kCritical;
}

}  // namespace

std::string_view WordOf(Change::What what) {
  switch (what) {
    case Change::What::kRegistered:
      return "registered";
    case Change::What::kChanged:
      return "changed";
    case Change::What::kDeregistered:
      return "deregistered";
    case Change::What::kCritical:
      return "critical";
    case Change::What::kWarning:
      return "warning";
    case Change::What::kPassing:
      return "passing";
    case Change::What::kMaintenance:
      return "maintenance";
    case Change::What::kMaintenanceEnded:
      break;
  }
  return "maintenance-ended";
}

void History::Compare(const registry::Snapshot& before, const registry::Snapshot& after,
                      absl::Time now) {
  // The first catalog of all is what there was before, as is what a log repeats after a start.
  if (before.index() == 0 || after.changed_unix_s() < absl::ToUnixSeconds(started_)) return;
  now_ = now;
  index_ = after.index();
  std::map<std::string, std::pair<const NodeEntry*, const NodeEntry*>> by_name;
  after.ForEachChangedNode(
      before, [&](const std::string& name, const NodeEntry* old, const NodeEntry* next) {
        by_name.try_emplace(name, old, next);
      });
  for (const auto& [name, entries] : by_name) {
    const auto [old, next] = entries;
    if (old != nullptr && next != nullptr) {
      CompareNode(*old, *next);
      continue;
    }
    const NodeEntry& entry = old == nullptr ? *next : *old;
    NoteAllOf(entry);
    for (const auto& check : entry.checks) {
      if (check->status != registry::Health::kPassing) Note(Of::kCheck, name, check->id);
    }
    Change change = OfNode(entry);
    change.what = old == nullptr ? Change::What::kRegistered : Change::What::kDeregistered;
    if (!entry.services.empty()) {
      change.detail = absl::StrFormat("with %d instance%s", entry.services.size(),
                                      entry.services.size() == 1 ? "" : "s");
    }
    Add(std::move(change));
    if (old == nullptr) AddUnhealthyInstances(entry);
  }
  for (const auto& [name, tag] : std::exchange(touched_, {})) NoteOutages(before, after, name, tag);
  if (times_ms_.size() > kTimesMax) Forget();
}

Change History::OfNode(const NodeEntry& node) {
  Change change{.kind = Change::Kind::kNode,
                .name = node.node->name,
                .node = node.node->name,
                .state = StateOf(WorstOwnCheck(node, "")),
                .node_labels = Share({{}, node.node->meta})};
  change.instances.reserve(node.services.size());
  for (const auto& service : node.services) change.instances.push_back(Describe(node, *service));
  return change;
}

Change History::OfInstance(const NodeEntry& node, const Service& service) {
  return {.name = service.id.str(),
          .service = service.name.str(),
          .node = node.node->name,
          .state = StateOf(WorstOf(ChecksOf(node, service))),
          .instances = {Describe(node, service)},
          .node_labels = Share({{}, node.node->meta})};
}

std::shared_ptr<const Change::Instance> History::Describe(const NodeEntry& node,
                                                          const Service& service) {
  Change::Instance instance{
      .id = service.id.str(),
      .service = service.name.str(),
      .address = (service.address.empty() ? node.node->address.str() : "") + AddressOf(service),
      .labels = Share({service.tags.get(), service.meta})};
  const size_t bytes = instance.id.size() + instance.service.size() + instance.address.size();
  return instances_.Share(std::move(instance), bytes);
}

std::shared_ptr<const Change::Labels> History::Share(Change::Labels labels) {
  size_t bytes = 0;
  for (const std::string& tag : labels.tags) bytes += sizeof(std::string) + tag.size();
  for (const auto& pair : labels.meta)
    bytes += sizeof pair + pair.first.size() + pair.second.size();
  return labels_.Share(std::move(labels), bytes);
}

void History::AddUnhealthyInstances(const NodeEntry& node) {
  for (const auto& service : node.services) {
    const HealthCheck* const worst = WorstOwnCheck(node, service->id);
    if (worst == nullptr) continue;
    Change change = OfInstance(node, *service);
    change.detail = CauseOf(*worst);
    Add(std::move(change));
  }
}

void History::CompareNode(const NodeEntry& before, const NodeEntry& after) {
  CompareServices(before, after);
  CompareChecks(before, after);
}

void History::CompareServices(const NodeEntry& before, const NodeEntry& after) {
  const std::string& node = after.node->name;
  registry::ForEachChanged(
      before.services, after.services, [&](const Service* old, const Service* next) {
        const Service& service = next == nullptr ? *old : *next;
        if (old != nullptr) Touch(*old);
        if (next != nullptr) Touch(*next);
        // NOLINTNEXTLINE(clang-analyzer-core.NonNullParamChecker): `old` or `next` is set.
        Change change = OfInstance(after, service);
        if (old != nullptr && next != nullptr) {
          std::vector<std::string> from, to;
          Differences(*old, *next, from, to);
          if (to.empty()) return;
          change.what = Change::What::kChanged;
          change.from = absl::StrJoin(from, ", ");
          change.to = absl::StrJoin(to, ", ");
          change.instances.push_back(Describe(before, *old));
        } else {
          change.what = old == nullptr ? Change::What::kRegistered : Change::What::kDeregistered;
          const HealthCheck* const worst = WorstOf(ChecksOf(after, service));
          if (next != nullptr && worst != nullptr) change.detail = CauseOf(*worst);
          Note(Of::kInstance, node, service.id);
          Note(Of::kService, service.name, "");
        }
        Add(std::move(change));
      });
}

void History::CompareChecks(const NodeEntry& before, const NodeEntry& after) {
  registry::ForEachChanged(before.checks, after.checks,
                           [&](const HealthCheck* old, const HealthCheck* next) {
                             if (old != nullptr && next != nullptr && old->status == next->status)
                               return;
                             NoteCheck(before, after, old, next);
                           });
}

void History::NoteCheck(const NodeEntry& old_node, const NodeEntry& node, const HealthCheck* before,
                        const HealthCheck* after) {
  // NOLINTNEXTLINE(clang-analyzer-core.NullDereference): one of the two is set.
  const HealthCheck& check = after == nullptr ? *before : *after;
  const std::string& name = node.node->name;
  Note(Of::kCheck, name, check.id);
  const Service* service = nullptr;
  if (check.service_id.empty()) {
    NoteAllOf(node);
  } else {
    Note(Of::kInstance, name, check.service_id.get());
    Note(Of::kService, check.service_name.get(), "");
    const auto* const found = node.FindService(check.service_id.get());
    if (found != nullptr) Touch(**found);
    // A check that comes or goes with its instance is part of that change.
    if (found == nullptr || old_node.FindService(check.service_id.get()) == nullptr) return;
    service = found->get();
  }
  const auto status_of = [](const HealthCheck* each) {
    return each == nullptr ? registry::Health::kPassing : each->status;
  };
  if (status_of(before) == status_of(after)) return;
  Change change = service == nullptr ? OfNode(node) : OfInstance(node, *service);
  if (IsMaintenance(check)) {
    change.what = after == nullptr ? Change::What::kMaintenanceEnded : Change::What::kMaintenance;
    change.detail = check.notes;
    return Add(std::move(change));
  }
  change.what = WhatOf(status_of(after));
  change.from = before == nullptr ? "none" : HealthName(before->status);
  change.to = after == nullptr ? "none" : HealthName(after->status);
  change.detail = after == nullptr ? "the check was removed" : CauseOf(*after);
  if (check.service_id.empty() && check.id != kSerfHealth) {
    change.detail =
        absl::StrCat("check \"", check.id, change.detail.empty() ? "\"" : "\": ", change.detail);
  }
  Add(std::move(change));
}

void History::NoteAllOf(const NodeEntry& node) {
  for (const auto& service : node.services) {
    Note(Of::kInstance, node.node->name, service->id);
    Note(Of::kService, service->name, "");
    Touch(*service);
  }
}

void History::Touch(const Service& service) {
  const std::string name = registry::LowerCase(service.name);
  touched_.emplace(name, "");
  for (const std::string& tag : service.tags) touched_.emplace(name, registry::LowerCase(tag));
}

void History::Add(Change change) {
  change.sequence = ++sequence_;
  change.time = now_;
  change.index = index_;
  if (change.what == Change::What::kDeregistered) change.state.reset();
  ++counts_[static_cast<size_t>(change.what)];
  changes_bytes_ += BytesOf(changes_.emplace_back(std::move(change)));
  while (!changes_.empty() && (changes_.size() > kChangesMax || bytes() > kBytesMax ||
                               !share_.TryResize(bytes() - std::min(bytes(), kBytesMin)))) {
    kept_since_ = changes_.front().time;
    changes_bytes_ -= BytesOf(changes_.front());
    --counts_[static_cast<size_t>(changes_.front().what)];
    changes_.pop_front();
  }
}

namespace {

uint64_t KeyOf(uint8_t of, std::string_view first, std::string_view second) {
  return absl::HashOf(of, registry::LowerCase(first), registry::LowerCase(second));
}

}  // namespace

void History::Note(Of of, std::string_view first, std::string_view second) {
  times_ms_[KeyOf(static_cast<uint8_t>(of), first, second)] = absl::ToUnixMillis(now_);
}

void History::NoteOutages(const registry::Snapshot& before, const registry::Snapshot& after,
                          const std::string& name, const std::string& tag) {
  // A scheduler may remove the last instance before it starts the next.
  constexpr absl::Duration kLongestGap = absl::Minutes(10);
  const auto find = [&](const registry::Snapshot& snapshot) -> const registry::Selection* {
    const registry::ServiceEntry* const entry = snapshot.FindService(name);
    if (entry == nullptr) return nullptr;
    const registry::RecordSet* const records = tag.empty() ? &entry->all : entry->FindTag(tag);
    return records == nullptr ? nullptr : &records->everyone;
  };
  const registry::Selection *const old = find(before), *const next = find(after);
  const bool returns =
      tag.empty() && now_ - Find(Of::kGone, name, "").value_or(absl::InfinitePast()) < kLongestGap;
  const auto follow = [&](Of of, auto is_bad) {
    if (next == nullptr ? !tag.empty() : !is_bad(*next)) {
      times_ms_.erase(KeyOf(static_cast<uint8_t>(of), name, tag));
    } else if (old == nullptr ? !returns : !is_bad(*old)) {
      Note(of, name, tag);
    }
  };
  using registry::Selection;
  follow(Of::kNoneHealthy, [](const Selection& all) { return all.healthy_count() == 0; });
  follow(Of::kNonePassing, [](const Selection& all) { return all.passing_count() == 0; });
  if (!tag.empty()) return;
  follow(Of::kDegraded, [](const Selection& all) { return all.passing_count() < all.size(); });
  if (next == nullptr) Note(Of::kGone, name, "");
}

std::optional<absl::Time> History::OutageSince(std::string_view name, std::string_view tag,
                                               bool only_passing) const {
  return Find(only_passing ? Of::kNonePassing : Of::kNoneHealthy, name, tag);
}

std::optional<absl::Time> History::DegradedSince(std::string_view name) const {
  return Find(Of::kDegraded, name, "");
}

std::optional<absl::Time> History::Find(Of of, std::string_view first,
                                        std::string_view second) const {
  const auto found = times_ms_.find(KeyOf(static_cast<uint8_t>(of), first, second));
  if (found == times_ms_.end()) return std::nullopt;
  return absl::FromUnixMillis(found->second);
}

std::optional<absl::Time> History::ServiceSince(std::string_view name) const {
  return Find(Of::kService, name, "");
}

std::optional<absl::Time> History::InstanceSince(std::string_view node, std::string_view id) const {
  return Find(Of::kInstance, node, id);
}

std::optional<absl::Time> History::CheckSince(std::string_view node, std::string_view id) const {
  return Find(Of::kCheck, node, id);
}

void History::Forget() {
  std::vector<int64_t> times;
  times.reserve(times_ms_.size());
  for (const auto& [key, time_ms] : times_ms_) times.push_back(time_ms);
  const auto middle = times.begin() + static_cast<std::ptrdiff_t>(times.size() / 2);
  std::nth_element(times.begin(), middle, times.end());
  const int64_t oldest_ms = *middle;
  absl::erase_if(times_ms_, [oldest_ms](const auto& entry) { return entry.second <= oldest_ms; });
}

}  // namespace pharos::http
