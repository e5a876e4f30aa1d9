#include "cli/client/agent_faults.h"

#include <algorithm>

namespace pharos::agent {

Faults FaultsOf(const nlohmann::json& self) {
  using nlohmann::json;
  Faults faults;
  const json causes = self.is_object() ? self.value("/Stats/troubles"_json_pointer, json::object())
                                       : json::object();
  for (const auto& [title, cause] : causes.items()) {
    const auto path = "/Faults"_json_pointer / title;
    const json fault = self.contains(path) ? self[path] : json::object();
    const auto type = std::ranges::find(FaultTypes(), fault.value("Code", ""), &FaultType::code);
    faults[type == FaultTypes().end() ? Fault(FaultKind::kUnknown, title)
                                      : Fault(type->kind, fault.value("Subject", ""))] = cause;
  }
  return faults;
}

std::set<std::string> CauseCodesOf(const nlohmann::json& self) {
  std::set<std::string> codes;
  if (!self.contains("CauseCodes")) return codes;
  for (const auto& each : self["CauseCodes"].items()) codes.insert(each.key());
  return codes;
}

}  // namespace pharos::agent
