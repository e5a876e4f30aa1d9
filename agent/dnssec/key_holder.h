// A signing agent's part in DNSSEC: it asks the servers for a grant, stores it in data_dir, and
// hands its keys to DNS. An agent that does not sign asks for nothing.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "acl/access_control.h"
#include "agent/dnssec/key_exchange.h"
#include "agent/dnssec/key_keeper.h"
#include "base/clock.h"
#include "base/storage/data_file.h"
#include "base/threads/loop.h"
#include "base/threads/loop_mailbox.h"
#include "config/config.h"
#include "dns/dnssec/signing_keys.h"
#include "proto/dnssec.pb.h"

namespace pharos::agent {

// All calls on another thread than the loop's.
class KeyHolder {
 public:
  // What is borrowed outlives the holder.
  struct Parts {
    Loop& loop;
    KeyKeeper* keeper;  // Null on a client agent, which asks `remote`.
    cluster::PartCache& remote;
    const acl::AccessControl& access;
    const Clock& clock;
    bool serves_dns;
    // Called on the loop with each change. Null keys: the agent does not sign.
    std::function<void(std::shared_ptr<const dns::SigningKeys>)> use;
  };
  // Calls `use` with the stored keys, and not again before Start.
  KeyHolder(const Config& config, Parts parts);
  ~KeyHolder();
  KeyHolder(const KeyHolder&) = delete;
  KeyHolder& operator=(const KeyHolder&) = delete;

  void Start();
  void Reload(const Config& config);

 private:
  bool signs() const { return !signer_.zones().empty(); }
  void Load();
  void Configure(const Config& config);
  void Publish();
  void Ask();
  void OnResponse(const absl::StatusOr<dnssec::v1::GrantResponse>& response);
  // Reports the outcome of a request. `server_unix_s` is 0 if the server did not say.
  void Report(const absl::Status& status, int64_t server_unix_s);
  // Calls `then` on the loop once the first attempt has ended.
  void Store(const std::function<void()>& then);
  // Whether the grant has signatures for all of the agent's zones.
  bool CoversZones() const;

  const Parts parts_;
  const std::string datacenter_;
  const DataFile file_;
  const std::shared_ptr<LoopMailbox> mailbox_;
  // Of the loop.
  dnssec::v1::Signer signer_;     // What the configuration says.
  dnssec::v1::Grant grant_;       // Its generation is 0 if there is none.
  bool is_stored_ = true;         // `grant_` is stored, or queued for that.
  bool may_be_recorded_ = false;  // The servers may count this agent as a signer.
  uint64_t requests_ = 0;         // Only the response to the last one counts.
  std::function<void()> cancel_;
  LastingFault cannot_sign_, cannot_renew_, refuses_, clock_differs_, clock_is_wrong_;
  std::unique_ptr<LoopTimer> timer_;
};

}  // namespace pharos::agent
