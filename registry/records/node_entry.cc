#include "registry/records/node_entry.h"

#include <string>
#include <utility>
#include <vector>

namespace pharos::registry {
namespace {

// Where the record with this ID is or belongs. The element is null if it does not exist.
template <typename Record>
auto PointOfId(const PersistentList<Ref<const Record>>& list, std::string_view id) {
  auto point = list.PartitionPoint(
      [id](const Ref<const Record>& record) { return LessIgnoringCase(record->id, id); });
  if (point.element != nullptr && LessIgnoringCase(id, (*point.element)->id)) {
    point.element = nullptr;
  }
  return point;
}

size_t PositionByService(const PersistentList<const HealthCheck*>& list, const HealthCheck& check) {
  const auto is_before = [&check](const HealthCheck* each) {
    const int order = CompareIgnoringCase(each->service_id, check.service_id);
    return order != 0 ? order < 0 : LessIgnoringCase(each->id, check.id);
  };
  return list.PartitionPoint(is_before).position;
}

}  // namespace

const Ref<const Service>* NodeEntry::FindService(std::string_view id) const {
  return PointOfId(services, id).element;
}

const Ref<const HealthCheck>* NodeEntry::FindCheck(std::string_view id) const {
  return PointOfId(checks, id).element;
}

NodeEntry::Checks NodeEntry::ChecksOf(std::string_view service_id) const {
  const auto first_not_below = [&](int bound) {
    const auto is_before = [&](const HealthCheck* check) {
      return CompareIgnoringCase(check->service_id, service_id) < bound;
    };
    return checks_by_service.From(checks_by_service.PartitionPoint(is_before).position);
  };
  return {first_not_below(0), first_not_below(1)};
}

void NodeEntry::SetService(Ref<const Service> service) {
  const auto at = PointOfId(services, service->id);
  if (at.element == nullptr) {
    services.Insert(at.position, std::move(service));
  } else if (*at.element != service) {
    services.Replace(at.position, std::move(service));
  }
}

void NodeEntry::SetCheck(Ref<const HealthCheck> check) {
  const auto at = PointOfId(checks, check->id);
  if (at.element != nullptr) {
    if (*at.element == check) return;
    checks_by_service.Erase(PositionByService(checks_by_service, **at.element));
  }
  checks_by_service.Insert(PositionByService(checks_by_service, *check), check.get());
  if (at.element == nullptr) {
    checks.Insert(at.position, std::move(check));
  } else {
    checks.Replace(at.position, std::move(check));
  }
}

void NodeEntry::RemoveService(std::string_view id) {
  std::vector<std::string> check_ids;
  for (const HealthCheck* check : ChecksOf(id)) check_ids.push_back(check->id);
  for (const std::string& check_id : check_ids) RemoveCheck(check_id);
  const auto at = PointOfId(services, id);
  if (at.element != nullptr) services.Erase(at.position);
}

void NodeEntry::RemoveCheck(std::string_view id) {
  const auto at = PointOfId(checks, id);
  if (at.element == nullptr) return;
  checks_by_service.Erase(PositionByService(checks_by_service, **at.element));
  checks.Erase(at.position);
}

}  // namespace pharos::registry
