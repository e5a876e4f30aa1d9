// Translates between the names that one Hold stream has for its instances, and their IDs at this
// agent. No I/O.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "proto/discovery.pb.h"
#include "rpc/requests/default_id.h"

namespace pharos::rpc {

// What the registrar needs to know about an instance besides its InstanceSpec.
struct InstanceFacts {
  ChosenId names;
  bool is_address_guessed = false;  // It is HolderPlace's `own` or `host`, and may be corrected.
  bool is_first = false;            // The stream has not held it before.
  // What the holder has brought from another agent. Only with `is_first`.
  std::optional<discovery::v1::InstanceMaintenance> maintenance = {};
};
using FactsByKey = std::map<std::string, InstanceFacts>;  // By ID in lower case.

class HolderNames {
 public:
  explicit HolderNames(HolderPlace place = {}) : place_(std::move(place)) {}

  const HolderPlace& place() const { return place_; }

  // Replaces the holder's names by IDs, and sets default addresses. While an instance is held, it
  // keeps its ID. OnAnswer must follow each request.
  FactsByKey Translate(discovery::v1::HoldRequest& request);
  void OnAnswer(bool has_succeeded);

  // The default address in HoldOpened.
  void OnOpened(const std::string& address) { told_.set_node_address(address); }
  // `state` has the IDs of this agent, in lower case.
  void OnReport(discovery::v1::MaintenanceState state);
  // The last report with the holder's names, if that is news to the holder.
  std::optional<discovery::v1::MaintenanceState> TakeReport();

 private:
  struct Held {
    std::string name, service;  // The name is in lower case.
    ChosenId chosen;
    bool is_default = false;  // The name is SERVICE or SERVICE@ADDRESS, which differs by agent.
  };

  // Null if the stream holds nothing under this name or ID.
  const Held* Find(const std::string& name) const;
  void Add(discovery::v1::InstanceSpec& instance, FactsByKey& facts);
  void Remove(const std::string& key);
  // InstanceMaintenance.id, which is the same at every agent.
  std::string CarriedName(const Held& held) const;
  void TakeMaintenance(const discovery::v1::HoldOpen& open);

  HolderPlace place_;
  std::map<std::string, Held> held_;          // By ID in lower case, which is the key.
  std::map<std::string, std::string> keys_;   // By name.
  std::map<std::string, int> default_names_;  // Their number, by service in lower case.
  // For instances that have yet to be registered here, by carried name.
  std::map<std::string, discovery::v1::InstanceMaintenance> brought_;

  // Of the request that is being answered: keys, and the names in `brought_` that it has used.
  std::vector<std::string> added_, removed_, taken_;

  std::optional<discovery::v1::MaintenanceState> report_;
  discovery::v1::MaintenanceState told_;
  bool may_have_news_ = false, must_tell_ = false;
};

}  // namespace pharos::rpc
