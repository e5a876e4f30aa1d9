// Log entries as they come from a disk or another server: whatever they are, applying them must not
// break the state machine, and what it then has must go through an image unchanged.
#include <cstddef>
#include <cstdint>
#include <string>

#include "base/check.h"
#include "cluster/raft/state/state_machine.h"

using pharos::cluster::DecodeEntry;
using pharos::cluster::StateMachine;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const auto entry = DecodeEntry({data, size});
  if (!entry.ok()) return 0;
  StateMachine machine("dc1");
  if (!machine.Apply(2, *entry).ok()) return 0;
  machine.Publish();
  machine.PublishKeys();
  std::string image = pharos::ReadAll(machine.TakeImage(1, 0)).value();
  StateMachine other("dc1");
  CHECK(other.Restore(pharos::AsOctets(image)).ok());
  other.Publish();
  CHECK(other.last_index() == machine.last_index());
  CHECK(other.keys().keys.bytes() == machine.keys().keys.bytes());
  CHECK(other.keys().locks.size() == machine.keys().locks.size());
  return 0;
}
