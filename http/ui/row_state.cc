#include "http/ui/row_state.h"

#include "registry/records/check_output.h"

namespace pharos::http {

std::string_view NameOf(RowState state) {
  switch (state) {
    case RowState::kCritical:
      return "critical";
    case RowState::kMaintenance:
      return "maintenance";
    case RowState::kWarning:
      return "warning";
    case RowState::kPassing:
      break;
  }
  return "passing";
}

const registry::HealthCheck* WorstOf(const std::vector<const registry::HealthCheck*>& checks) {
  const auto rank = [](const registry::HealthCheck& check) {
    if (check.status == registry::Health::kPassing) return 0;
    if (check.status == registry::Health::kWarning) return 1;
    return IsMaintenance(check) ? 3 : 2;
  };
  const registry::HealthCheck* worst = nullptr;
  for (const registry::HealthCheck* check : checks) {
    if (rank(*check) > (worst == nullptr ? 0 : rank(*worst))) worst = check;
  }
  return worst;
}

RowState StateOf(const registry::HealthCheck* worst) {
  if (worst == nullptr) return RowState::kPassing;
  if (worst->status == registry::Health::kWarning) return RowState::kWarning;
  return IsMaintenance(*worst) ? RowState::kMaintenance : RowState::kCritical;
}

std::string CauseOf(const registry::HealthCheck& check) {
  return IsMaintenance(check) ? check.notes.get() : registry::CauseOf(check.output.get());
}

}  // namespace pharos::http
