// Builds one command that makes the catalog have some of this agent's records as they are now. It
// leaves out what ACLs would refuse, as the servers accept a command whole or not at all.
#pragma once

#include <set>
#include <string>

#include "agent/local/state/registration_tokens.h"
#include "agent/local/state/state.h"
#include "proto/catalog.pb.h"
#include "registry/records/node_entry.h"

namespace pharos::agent {

class SyncRequest {
 public:
  // All is borrowed. `entry` is the node in the catalog at this agent, or null.
  SyncRequest(const catalog::v1::Register& node, const LocalState& state,
              const registry::NodeEntry* entry, RegistrationTokens::Review& review)
      : node_(node), state_(state), entry_(entry), review_(review) {}

  // Registers the record, or removes it if the agent does not have it. A service brings its checks,
  // and a check brings its service if the catalog lacks that.
  void Add(const RecordKey& key);

  // The records that the command writes, and those that ACLs keep out of it.
  const std::set<RecordKey>& written() const { return written_; }
  const std::set<RecordKey>& denied() const { return denied_; }
  // The size of the checks that came without their service.
  size_t check_bytes() const { return check_bytes_; }
  // Whether it does more than remove.
  bool registers() const { return registers_; }
  // Call it once, and only if something is written.
  catalog::v1::Command Finish();

 private:
  void AddService(const RecordKey& key);
  void AddCheck(const RecordKey& key);
  void Write(catalog::v1::HealthCheck check);
  void Remove(const RecordKey& key);
  // Notes the verdict on a record, and returns it.
  bool Note(const RecordKey& key, bool is_allowed);

  const catalog::v1::Register& node_;
  const LocalState& state_;
  const registry::NodeEntry* const entry_;
  RegistrationTokens::Review& review_;
  std::set<RecordKey> written_, denied_;
  catalog::v1::Command removals_;
  catalog::v1::Register change_;
  size_t check_bytes_ = 0;
  bool registers_ = false;
};

}  // namespace pharos::agent
