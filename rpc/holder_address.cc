#include "rpc/holder_address.h"

#include "absl/strings/match.h"
#include "registry/records.h"
#include "rpc/validate.h"

namespace pharos::rpc {

std::string IdAtAddress(const std::string& service, const std::string& address) {
  return service + "@" + address;
}

std::string IdAtPort(const std::string& service, const std::string& address, uint32_t port) {
  return IdAtAddress(service, address) + ":" + std::to_string(port);
}

void ApplyHolderAddress(const std::string& address, const std::map<std::string, std::string>& held,
                        discovery::v1::HoldRequest& request) {
  const auto is_held = [&](const std::string& id) {
    return held.contains(registry::LowerCase(id));
  };
  const auto translate = [&](const std::string& id) {
    return !is_held(id) && is_held(IdAtAddress(id, address)) ? IdAtAddress(id, address) : id;
  };
  const auto set_defaults = [&](discovery::v1::InstanceSpec& instance) {
    const std::string id = IdOf(instance);
    if (absl::EqualsIgnoreCase(id, instance.service())) {
      const bool is_new_default = instance.address().empty() && !is_held(id);
      instance.set_id(is_new_default ? IdAtAddress(instance.service(), address) : translate(id));
    }
    if (instance.address().empty()) instance.set_address(address);
  };
  if (request.has_open()) {
    for (auto& instance : *request.mutable_open()->mutable_instances()) set_defaults(instance);
  } else if (request.register_().has_instance()) {
    set_defaults(*request.mutable_register_()->mutable_instance());
  } else if (request.has_deregister()) {
    request.mutable_deregister()->set_id(translate(request.deregister().id()));
  } else if (request.has_health()) {
    request.mutable_health()->set_id(translate(request.health().id()));
  }
}

}  // namespace pharos::rpc
