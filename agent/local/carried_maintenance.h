// The maintenance mode of one lease's instances, as its holder carries it from agent to agent
// (MaintenanceState in proto/discovery.proto). No I/O.
#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "agent/local/state.h"
#include "proto/discovery.pb.h"

namespace pharos::agent {

class CarriedMaintenance {
 public:
  static constexpr size_t kReasonBytesMax = 256;

  CarriedMaintenance() = default;
  // `resumed`: this agent still has the lease that `open` names.
  CarriedMaintenance(const discovery::v1::HoldOpen& open, bool resumed);

  bool is_fallback() const { return is_fallback_; }

  // `has_default_id`: as in Placement.

  // What the holder has brought for an instance that it registers: the reason for its maintenance,
  // or an empty string if an operator has ended that. Returns it only once.
  std::optional<std::string> Take(const discovery::v1::InstanceSpec& instance, bool has_default_id);
  // Whether the instance has its default ID at a fallback agent, and its holder has come from an
  // agent that reported no maintenance for it.
  bool HasArrivedWithout(const discovery::v1::InstanceSpec& instance) const;
  // Records the instance's maintenance at this agent. Returns whether that has changed the message.
  bool Update(const discovery::v1::InstanceSpec& instance, bool has_default_id,
              const LocalState& state);
  void Remove(const discovery::v1::InstanceSpec& instance, bool has_default_id);

  discovery::v1::MaintenanceState ToMessage(const std::string& lease_id) const;

 private:
  bool is_fallback_ = false;
  bool has_report_ = false;  // From another agent, until a drained instance is removed.
  // By InstanceMaintenance.id. An empty reason stays, because another agent may still remember the
  // maintenance. Without an entry that agent's memory decides, unless HasArrivedWithout is true.
  std::map<std::string, std::string> reasons_;
  std::set<std::string> not_taken_;
};

}  // namespace pharos::agent
