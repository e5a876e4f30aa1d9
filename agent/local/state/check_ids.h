// The ids of a node's checks, which are one set to the catalog, whatever service a check is of. So
// that no service loses its check to another, the later of two gets an id of its own.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "agent/local/state/state.h"
#include "config/definition.h"
#include "proto/catalog.pb.h"

namespace pharos::agent {

// `ID:SERVICE`, for where the check's id is another's.
std::string SeparateCheckId(const CheckDefinition& check);

// The id that the check can have: its own, or the separate one where the check of another service
// (or of the node) has that, or had it before. `owner_of` says which service's check has an id,
// without regard to case; null: nobody's.
std::string FreeCheckId(const CheckDefinition& check,
                        const std::function<const std::string*(const std::string&)>& owner_of);

// A set of them that is built up.
class CheckIds {
 public:
  void Take(const std::string& id, const std::string& service_id);
  // Gives the check an id that is free and takes it; another one than it had is said in the log.
  void KeepApart(CheckDefinition& check);

 private:
  std::map<std::string, std::string> owners_;  // Ids in lower case, and the services'.
};

void LogKeptApart(const CheckDefinition& check, const std::string& id);

// InvalidArgument for an id that a path of the HTTP API could not name: one with control
// characters.
absl::Status ValidateId(std::string_view what, std::string_view id);

// InvalidArgument with both names: `check` has the id of the one that is there.
absl::Status IdTaken(const LocalCheck& there, const CheckDefinition& check);

// InvalidArgument where the check has the id of another service's.
absl::Status CheckOwner(const LocalState& state, const CheckDefinition& check);

// Validates a service that was requested, and gives each of its checks an id that is free.
absl::Status TakeCheckIds(const LocalState& state, const catalog::v1::Node& node,
                          ServiceDefinition& service);

}  // namespace pharos::agent
