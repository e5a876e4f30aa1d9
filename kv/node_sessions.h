// The sessions of one node, by the checks that they depend on. It borrows each session's ID, so a
// session must be removed before it is freed.
#pragma once

#include <map>
#include <set>
#include <string>
#include <string_view>

#include "proto/kv.pb.h"
#include "registry/records/node_entry.h"

namespace pharos::kv {

class NodeSessions {
 public:
  using Ids = std::set<std::string_view>;

  void Add(const v1::Session& session);
  void Remove(const v1::Session& session);
  bool empty() const { return all_.empty(); }

  // Those with a check that is missing or critical; all if `node` is null.
  Ids FindAtRisk(const registry::NodeEntry* node) const;
  // The highest ID of those with this name that update checks; empty if there is none.
  std::string_view LastUpdater(const std::string& name) const;

 private:
  Ids all_;
  std::map<std::string, Ids> by_check_;
  std::map<std::string, Ids> updaters_by_name_;
};

}  // namespace pharos::kv
