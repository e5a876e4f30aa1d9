// The servers that this one has heard of, whether or not they are members of the Raft
// configuration.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "cluster/raft/engine/raft_engine.h"
#include "proto/peer.pb.h"

namespace pharos::cluster {

// The address that the Raft configuration has for a server: its name, node ID and network address.
// The Raft ID is appended, because libraft refuses two members with the same address.
std::string EncodeServerAddress(const peer::v1::Server& server);
peer::v1::Server DecodeServerAddress(uint64_t raft_id, const std::string& address);

// A running server that is not a member.
struct Candidate {
  peer::v1::Server server;
  absl::Duration last_contact;
};

class KnownServers {
 public:
  static constexpr size_t kServersMax = 256;

  explicit KnownServers(const peer::v1::Server& self) { SetSelf(self); }

  void SetSelf(const peer::v1::Server& self);
  // `alive`: the server itself has just said this. Otherwise another one has.
  void Learn(const peer::v1::Server& server, bool alive, uint64_t now_ms);
  // A server that was removed is not a candidate until it is heard from again.
  void SetMembers(const std::vector<RaftServer>& configuration);
  // So that its address is no longer contacted.
  void Forget(uint64_t raft_id) { known_.erase(raft_id); }

  // Null if there is none.
  const peer::v1::Server* Find(uint64_t raft_id) const;
  std::vector<peer::v1::Server> All() const;
  std::vector<peer::v1::Server> AllButObservers() const;
  std::vector<Candidate> Candidates(uint64_t now_ms) const { return Outsiders(now_ms, false); }
  // The servers that would be candidates if they ran a later release.
  std::vector<Candidate> TooOld(uint64_t now_ms) const { return Outsiders(now_ms, true); }

 private:
  struct Known {
    peer::v1::Server server;
    uint64_t alive_ms = 0;  // 0: not heard from since the start, or since its removal.
  };

  std::vector<Candidate> Outsiders(uint64_t now_ms, bool too_old) const;

  uint64_t self_ = 0;
  std::map<uint64_t, Known> known_;
  std::set<uint64_t> members_;
};

}  // namespace pharos::cluster
