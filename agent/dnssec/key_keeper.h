// A server's part in DNSSEC. Every server issues grants and records who has them. The leader of the
// primary datacenter makes the keys when the first signer appears, unless someone has keys already,
// and rolls them over; the leaders of other datacenters copy them.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "acl/access_control.h"
#include "agent/dnssec/key_exchange.h"
#include "agent/dnssec/key_records.h"
#include "base/clock.h"
#include "base/threads/loop.h"
#include "base/threads/loop_mailbox.h"
#include "cluster/catalog/catalog_access.h"
#include "config/config.h"

namespace pharos::agent {

// Any thread but the loop's creates and destroys it; any thread may call it. Callbacks run on the
// loop's thread, and are dropped when it is destroyed. Errors include those of a proposal.
class KeyKeeper {
 public:
  template <typename T>
  using Done = std::function<void(absl::StatusOr<T>)>;
  using StatusDone = std::function<void(absl::Status)>;

  // What is borrowed outlives this.
  KeyKeeper(Loop& loop, const Config& config, cluster::CatalogAccess& catalog,
            cluster::PartCache& remote, const acl::AccessControl& access, const Clock& clock);
  ~KeyKeeper();
  KeyKeeper(const KeyKeeper&) = delete;
  KeyKeeper& operator=(const KeyKeeper&) = delete;

  void Reload(const Config& config);

  // Unavailable until there are keys. A KeyRefusal if the signer would not accept them.
  void Grant(dnssec::v1::GrantRequest request, Done<dnssec::v1::GrantResponse> done);
  // For the leader of another datacenter. The keys are empty if it has them, or there are none.
  void Copy(dnssec::v1::Datacenter asker, Done<dnssec::v1::Keys> done);
  // Aborted if the keys are not in a state for it, or this is not the primary datacenter.
  void Rotate(Rotation rotation, StatusDone done);
  // Makes all who refuse the keys accept them, and makes keys if there are none. Aborted if nobody
  // refuses, or this is not the primary datacenter.
  void Confirm(StatusDone done);
  // Without a leader, this is what the server last knew.
  void Describe(std::function<void(const KeyOverview&)> done);

 private:
  bool is_primary() const { return datacenter_ == access_.primary_datacenter(); }
  absl::Status CheckIsPrimary() const;
  // Calls `then` on the loop once the store is as new as the leader's.
  void WhenCurrent(StatusDone then);
  KeyOverview ReadOverview() const;
  absl::StatusOr<dnssec::v1::Keys> MakeKeys() const;
  void Write(std::string entry, std::string value, uint64_t index, StatusDone done);
  // Writes a record unless it is stored already. An empty value deletes it.
  void Record(const std::string& entry, std::string value, StatusDone done);
  void GrantNow(const dnssec::v1::GrantRequest& request, Done<dnssec::v1::GrantResponse> done);

  // The leader's steps. Each ends by calling Finish.
  void Look();
  void Maintain(const KeyOverview& overview);
  void CopyFromPrimary(const KeyOverview& overview);
  void StoreKeys(const dnssec::v1::Keys& keys, const KeyOverview& before, StatusDone done);
  void Finish(const absl::Status& status);

  Loop& loop_;
  cluster::CatalogAccess& catalog_;
  cluster::PartCache& remote_;
  const acl::AccessControl& access_;
  const Clock& clock_;
  const std::string datacenter_;  // In lower case.
  const std::shared_ptr<LoopMailbox> mailbox_;
  // Of the loop.
  absl::Duration validity_;
  bool is_busy_ = false;
  LastingFault trouble_, dispute_;
  std::unique_ptr<LoopTimer> timer_;
};

}  // namespace pharos::agent
