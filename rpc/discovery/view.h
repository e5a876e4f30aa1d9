// A set that watchers follow (the instances of a service, or the services), with the last changes
// of it. However many follow it, each change and the full set are encoded once.
#pragma once

#include <grpcpp/support/byte_buffer.h>

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/memory/memory_budget.h"
#include "http/server/access.h"
#include "proto/discovery.pb.h"
#include "registry/snapshot/snapshot.h"
#include "registry/snapshot/topic.h"
#include "rpc/calls/instances.h"
#include "rpc/calls/response_builder.h"
#include "rpc/discovery/seen_instances.h"
#include "rpc/discovery/steered_selection.h"

namespace pharos::rpc {

// On the thread `grpc`.
class View {
 public:
  // Changes that are kept for those who are behind.
  static constexpr size_t kChangesMax = 256;
  static constexpr size_t kChangesOctetsMax = size_t{1} << 20;
  // Of one message of the full set; clients take 4 MiB unless told otherwise.
  static constexpr size_t kPartOctetsMax = size_t{1} << 20;

  explicit View(uint64_t epoch) : epoch_(epoch) {}
  virtual ~View() = default;

  // What a change must concern to change the set. All are of one datacenter.
  virtual std::vector<Subject> Subjects() const = 0;
  // What else the set is made from now, if its name is steered. Here and below, the catalogs must
  // have the first of Subjects().
  virtual SteeringInputs FindInputs(const Catalogs& /*catalogs*/) { return {}; }
  // Unavailable if, at the last Refresh, the set was empty because a target could not be reached.
  virtual absl::Status status() const { return absl::OkStatus(); }

  // Those who share a view have the same permissions in its datacenter, but maybe not in those
  // that FindInputs has led to. This counts the latter.
  virtual size_t other_datacenter_count() const { return 0; }
  // Null if the caller has the view's permissions in all of these. Otherwise a new view of the same
  // selection with the caller's, whose fingerprints are appended to `key`.
  virtual std::unique_ptr<View> ForkIfUnlike(ReadAccess& /*caller*/, const Catalogs& /*catalogs*/,
                                             std::string& /*key*/) {
    return nullptr;
  }

  // Brings the view up to the catalogs; `topics` are those of what was published since it last was,
  // null when they are not known. Returns whether a new version was made. Its step is stored as a
  // cache in `budget`. If the caches are full, it is the only step, and counts for `client`.
  bool Refresh(const Catalogs& catalogs, const std::set<registry::Topic>* topics,
               MemoryBudget& budget = MemoryBudget::Shared(), const std::string& client = "");
  // Drops a step that counts for a client. Call it once watchers have had time to take it.
  void Trim();
  // Forgets the set and its history. The next Refresh makes version 1.
  void Reset();
  // About how much memory it holds, without messages.
  size_t bytes() const { return versions_.capacity() * sizeof(PositionVersion) + SeenBytes(); }

  // Counts the changes of the set, from 1; 0 before the first Refresh.
  uint64_t version() const { return version_; }
  // The step from a version to the next; null where it is not kept any more.
  const ::grpc::ByteBuffer* StepFrom(uint64_t version) const;
  // The version that a client has who was told `position`; nullopt unless the view itself has seen
  // the set there, and still has the steps since.
  std::optional<uint64_t> VersionAt(SetPosition position) const;
  // One message, or several that belong together. Shared by the watchers that are being sent it.
  using Parts = std::shared_ptr<const std::vector<::grpc::ByteBuffer>>;
  // The whole set at this version, while anybody holds it; else null.
  Parts full() const { return full_.lock(); }
  // Encodes it from the catalogs of the last Refresh, which had no `topics`. Null if it does not
  // fit in `share`; `needed_bytes` then says how much it takes.
  Parts EncodeFull(const Catalogs& catalogs, std::shared_ptr<MemoryShare> share,
                   size_t& needed_bytes);
  // Whether a Refresh without `topics` is cheap enough to be done for each new watcher.
  virtual bool RefreshesCheaply() const = 0;
  // Nothing has changed: for a client that resumes.
  ::grpc::ByteBuffer Unchanged() const;

 protected:
  using AddFields = std::function<void(ResponseBuilder&)>;
  // Finds what changed, and returns what encodes it; null where nothing did. That borrows from the
  // catalogs. Sets `position` to that of the set's last change.
  virtual AddFields Update(const Catalogs& catalogs, const std::set<registry::Topic>* topics,
                           SetPosition& position) = 0;
  virtual void AddAll(const Catalogs& catalogs, ResponseBuilder& builder) = 0;
  virtual void ForgetSeen() = 0;
  virtual size_t SeenBytes() const = 0;
  uint64_t epoch() const { return epoch_; }

 private:
  struct Step {
    uint64_t version;  // That it leads to.
    ::grpc::ByteBuffer message;
  };
  struct PositionVersion {
    SetPosition position;
    // 0 if the index has had several, as after changes that a cut-off agent made only locally.
    uint64_t version;
  };

  // The fields that WatchResponse and WatchServicesResponse have in common.
  discovery::v1::WatchResponse Position() const;
  void AddStep(const AddFields& changes, MemoryBudget& budget, const std::string& client);
  void DropSteps();
  void NoteIndex();

  const uint64_t epoch_;
  uint64_t version_ = 0;
  SetPosition position_;
  std::vector<PositionVersion> versions_;  // Of the recent indexes, the oldest first.
  std::deque<Step> steps_;
  size_t steps_octets_ = 0;
  bool has_client_step_ = false;
  std::weak_ptr<const std::vector<::grpc::ByteBuffer>> full_;
};

class InstancesView final : public View {
 public:
  // `table` is borrowed.
  InstancesView(uint64_t epoch, InstanceQuery query, SeenInstances& table, ReadAccess caller)
      : View(epoch), query_(std::move(query)), table_(table), access_(std::move(caller)) {}
  ~InstancesView() override { ForgetSeen(); }
  InstancesView(const InstancesView&) = delete;
  InstancesView& operator=(const InstancesView&) = delete;

  std::vector<Subject> Subjects() const override;
  SteeringInputs FindInputs(const Catalogs& catalogs) override;
  absl::Status status() const override { return status_; }
  size_t other_datacenter_count() const override { return other_datacenters_.size(); }
  std::unique_ptr<View> ForkIfUnlike(ReadAccess& caller, const Catalogs& catalogs,
                                     std::string& key) override;
  bool RefreshesCheaply() const override { return true; }

 protected:
  AddFields Update(const Catalogs& catalogs, const std::set<registry::Topic>* topics,
                   SetPosition& position) override;
  void AddAll(const Catalogs& catalogs, ResponseBuilder& builder) override;
  void ForgetSeen() override;
  size_t SeenBytes() const override;

 private:
  struct Changes {
    bool empty() const { return changed.empty() && removed.empty(); }
    void AddRemoved(ResponseBuilder& builder) const;

    std::vector<ListedInstance> changed;
    std::vector<std::pair<std::string, std::string>> removed;  // Node and ID.
  };

  const registry::Snapshot& SnapshotIn(const Catalogs& catalogs) const;
  // Remembers the instances, and returns how they differ from those before.
  Changes Replace(const std::vector<ListedInstance>& instances, uint64_t latest_index);

  const InstanceQuery query_;
  SeenInstances& table_;
  ReadAccess access_;
  std::set<std::string> other_datacenters_;  // As in Subject.
  bool is_steered_ = false;                  // At the last Refresh.
  absl::Status status_;
  std::vector<SeenInstances::Id> seen_;  // In the order of FindInstances.
};

class ServicesView final : public View {
 public:
  // `access` is that of all who follow it.
  ServicesView(uint64_t epoch, std::string lower_prefix, std::shared_ptr<http::Access> access)
      : View(epoch), lower_prefix_(std::move(lower_prefix)), access_(std::move(access)) {}
  std::vector<Subject> Subjects() const override;
  bool RefreshesCheaply() const override { return false; }

 protected:
  AddFields Update(const Catalogs& catalogs, const std::set<registry::Topic>* topics,
                   SetPosition& position) override;
  void AddAll(const Catalogs& catalogs, ResponseBuilder& builder) override;
  void ForgetSeen() override;
  size_t SeenBytes() const override { return seen_bytes_; }

 private:
  struct Changes {
    std::vector<const registry::ServiceEntry*> changed;
    std::vector<std::string> removed;
  };
  void UpdateOne(const std::string& name, const registry::ServiceEntry* service, Changes& changes);

  const std::string lower_prefix_;
  const std::shared_ptr<http::Access> access_;
  std::map<std::string, size_t> seen_;  // The hash of each service's summary.
  size_t seen_bytes_ = 0;
};

}  // namespace pharos::rpc
