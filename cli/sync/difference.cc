#include "cli/sync/difference.h"

#include <tuple>
#include <utility>

#include "absl/hash/hash.h"
#include "absl/strings/str_format.h"
#include "base/text/utf8.h"
#include "cli/sync/json_fields.h"

namespace pharos::agent::k8s {
namespace {

constexpr char kCheckSuffix[] = "/kubernetes-readiness";

template <typename... Values>
uint64_t HashAll(const Values&... values) {
  return absl::Hash<std::tuple<const Values&...>>()(std::tie(values...));
}

// A fingerprint is a sum, so it does not depend on which pairs the instances share.
uint64_t HashMeta(const std::map<std::string, std::string>& meta) {
  uint64_t sum = 0;
  for (const auto& [key, value] : meta) sum += HashAll(key, value);
  return sum;
}

uint64_t HashShared(const Registration& shared) {
  return HashAll(shared.name, shared.tags, shared.weight) + HashMeta(shared.meta);
}

uint64_t HashInstance(const Instance& instance) {
  uint64_t hash = HashAll(instance.address, instance.port);
  for (const Port& port : instance.named_ports) hash = HashAll(hash, port.name, port.port);
  return hash + HashMeta(instance.meta);
}

Record ReadRecord(const Json& service) {
  Registration shared;
  shared.name = Text(service, "Service");
  for (const Json& tag : Items(service, "Tags")) shared.tags.push_back(tag.get<std::string>());
  for (const auto& [key, value] : Members(service, "Meta")) {
    shared.meta[key] = value.get<std::string>();
  }
  shared.weight = Number(Field(service, "Weights"), "Passing");
  Instance instance;
  instance.address = Text(service, "Address");
  instance.port = Number(service, "Port");
  for (const Json& port : Items(service, "Ports")) {
    instance.named_ports.push_back({.name = Text(port, "Name"), .port = Number(port, "Port")});
  }
  return {.name = shared.name, .fingerprint = HashShared(shared) + HashInstance(instance)};
}

void ReadReadiness(const Json& check, NodeContents& contents) {
  const std::string id = Text(check, "ServiceID"), status = Text(check, "Status");
  const auto records = contents.services.find(ServiceKeyOf(id));
  if (Text(check, "CheckID") != id + kCheckSuffix || records == contents.services.end()) return;
  const auto record = records->second.find(id);
  if (record == records->second.end()) return;
  record->second.readiness = Readiness::kOther;
  if (status == "passing") record->second.readiness = Readiness::kPassing;
  if (status == "critical") record->second.readiness = Readiness::kCritical;
}

Json ServiceJson(const std::string& id, const Registration& shared, const Instance& instance) {
  Json service;
  service["ID"] = id;
  service["Service"] = shared.name;
  service["Address"] = instance.address;
  service["Port"] = instance.port;
  service["Tags"] = shared.tags;
  service["Meta"] = shared.meta;
  for (const auto& [key, value] : instance.meta) service["Meta"][key] = value;
  service["Weights"]["Passing"] = shared.weight;
  service["Weights"]["Warning"] = 1;
  for (const Port& port : instance.named_ports) {
    const bool is_default = &port == instance.named_ports.data();
    service["Ports"].push_back({{"Name", port.name}, {"Port", port.port}, {"Default", is_default}});
  }
  return service;
}

Json CheckJson(const std::string& id, Readiness readiness, const std::string& node) {
  const bool is_ready = readiness == Readiness::kPassing;
  Json check;
  check["Node"] = node;
  check["CheckID"] = id + kCheckSuffix;
  check["ServiceID"] = id;
  check["Name"] = "Kubernetes Readiness Check";
  check["Type"] = "kubernetes-readiness";
  check["Status"] = is_ready ? "passing" : "critical";
  check["Output"] = is_ready ? "Ready in Kubernetes" : "Not ready in Kubernetes";
  return check;
}

std::string Operation(const std::string& target, const char* verb, Json record,
                      const std::string& node) {
  Json operation;
  operation[target]["Verb"] = verb;
  if (target == "Service") operation[target]["Node"] = node;
  operation[target][target] = std::move(record);
  return operation.dump(-1, ' ', false, Json::error_handler_t::replace);
}

}  // namespace

absl::StatusOr<NodeContents> ParseNodeContents(std::string_view services, std::string_view checks) {
  try {
    NodeContents contents;
    const Json node = ParseEach(services, "Services", [&](const Json& service) {
      const std::string id = Text(service, "ID");
      if (Text(Field(service, "Meta"), kSourceKey) == kSourceValue) {
        contents.services[ServiceKeyOf(id)][id] = ReadRecord(service);
      } else {
        contents.has_foreign = true;
      }
    });
    const Json rest =
        ParseEach(checks, "", [&](const Json& check) { ReadReadiness(check, contents); });
    if (node.contains("Services") && rest.is_array()) return contents;
    return absl::DataLossError("the agent did not list the node's services and checks");
  } catch (const Json::exception& error) {
    return absl::DataLossError(
        absl::StrFormat("malformed response from the agent: %s", ToUtf8(error.what(), 300)));
  }
}

std::vector<Change> Difference(const Registration& wanted, const Records& registered) {
  std::vector<Change> changes;
  const uint64_t shared = HashShared(wanted);
  for (const auto& [id, instance] : wanted.instances) {
    const Record after = {wanted.name, shared + HashInstance(instance), instance.readiness};
    const auto before = registered.find(id);
    if (before == registered.end()) {
      changes.push_back({id, std::nullopt, after});
    } else if (before->second != after) {
      changes.push_back({id, before->second, after});
    }
  }
  for (const auto& [id, before] : registered) {
    if (!wanted.instances.contains(id)) changes.push_back({id, before, std::nullopt});
  }
  return changes;
}

std::vector<std::string> OperationsFor(const Change& change, const Registration& wanted,
                                       const std::string& node) {
  const std::string& id = change.id;
  const Record before = change.before.value_or(Record());
  if (!change.after) {
    return {Operation("Service", "delete", {{"ID", id}, {"Service", before.name}}, node)};
  }
  std::vector<std::string> operations;
  if (!change.before || before.fingerprint != change.after->fingerprint) {
    operations.push_back(
        Operation("Service", "set", ServiceJson(id, wanted, wanted.instances.at(id)), node));
  }
  if (const Readiness readiness = change.after->readiness; readiness != before.readiness) {
    operations.push_back(Operation("Check", readiness == Readiness::kNoCheck ? "delete" : "set",
                                   CheckJson(id, readiness, node), node));
  }
  return operations;
}

}  // namespace pharos::agent::k8s
