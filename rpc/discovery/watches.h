// Who follows which view, and streams that do.
#pragma once

#include <grpcpp/support/server_callback.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "registry/snapshot/topic.h"
#include "rpc/calls/context.h"
#include "rpc/calls/target_watch.h"
#include "rpc/discovery/view.h"

namespace pharos::rpc {

class WatchStream;

// On the thread `grpc`.
class Watches {
 public:
  // What a view without watchers is kept for, so that whoever comes back can resume.
  static constexpr uint64_t kLingerNs = 60'000'000'000;

  explicit Watches(const Context& context) : context_(context) {}
  ~Watches();
  Watches(const Watches&) = delete;
  Watches& operator=(const Watches&) = delete;

  // Lets the stream follow the view of the key, which `make` makes where there is none. It is sent
  // what it lacks, once what that is made from is there. ResourceExhausted when there is no memory
  // for a new view.
  absl::Status Follow(WatchStream& stream, const std::string& key,
                      const std::function<std::unique_ptr<View>()>& make, SetPosition resume);
  void Leave(WatchStream& stream);
  // The stream can take a message: sends the next, if it lacks any.
  void SendNext(WatchStream& stream);
  // About once a second: drops views that nobody came back to, and messages that were kept for
  // further watchers. While memory is short, it drops all views without watchers.
  void Sweep(uint64_t now_ns);

  SeenInstances& seen() { return seen_; }

 private:
  friend class WatchStream;
  struct Followed {
    Followed(CallMemory& calls, const std::string& client) : memory(calls, client) {}

    std::string key;
    std::unique_ptr<View> view;
    std::unique_ptr<TargetWatch> targets;  // Null unless the view has inputs.
    WatchMemory memory;      // It counts for the client that first asked for the view.
    size_t fixed_bytes = 0;  // What does not depend on the set.
    View::Parts full;        // Kept for further watchers, until the next sweep.
    Subject subject;         // The first of the view's.
    uint64_t wake_id = 0;
    uint64_t deserted_ns = 0;  // Since when it has no watcher.
    // By connection: a client then reads its messages together, instead of waking up for each.
    std::set<std::pair<size_t, WatchStream*>> streams;
  };

  void Begin(WatchStream& stream, SetPosition resume);
  // Moves the stream to another view if its permissions in a target's datacenter differ from those
  // of this one. Returns whether it has left.
  bool MoveIfUnlike(WatchStream& stream, const Catalogs& catalogs);
  void SendFull(WatchStream& stream, SharedShare granted);
  void OnChange(Followed& followed, const std::set<registry::Topic>& topics);
  // False while a target is being fetched; OnChange follows then. False also if there is no memory
  // for the new set; its streams have then ended. Streams may move to other views.
  bool Refresh(Followed& followed, const Catalogs& catalogs,
               const std::set<registry::Topic>* topics);
  // False while a target is being fetched.
  bool FollowTargets(Followed& followed, const Catalogs& catalogs);
  // Refreshes the stream's view. False if the stream cannot be sent that set now.
  bool RefreshFor(WatchStream& stream, const Catalogs& catalogs);
  // A copy, because a stream that ends leaves the set.
  static std::vector<WatchStream*> BegunStreams(const Followed& followed);

  const Context& context_;
  SeenInstances seen_;
  absl::flat_hash_map<std::string, std::unique_ptr<Followed>> views_;
};

// One Watch or WatchServices stream, whose messages the view makes. Takes its steps on the thread
// `grpc`; owns itself until gRPC is done with it.
class WatchStream final : public ::grpc::ServerWriteReactor<::grpc::ByteBuffer>,
                          public Stream,
                          public std::enable_shared_from_this<WatchStream> {
 public:
  using Begin = std::function<absl::Status(WatchStream&, ReadAccess&)>;
  // `begin` is called on the thread `grpc` once the token is verified, and makes it follow a view;
  // an error ends the stream. `request_bytes` is the memory that it needs for the request.
  static WatchStream* Start(const Context& context, Watches& watches,
                            ::grpc::CallbackServerContext* call, size_t request_bytes, Begin begin);

  WatchStream(const Context& context, Watches& watches, ::grpc::CallbackServerContext* call);

  void OnWriteDone(bool ok) override;
  void OnCancel() override;
  void OnDone() override;

  void Stop() override;
  void CheckProgress(uint64_t now_ns) override;
  const http::Access* access() const override { return caller_ ? caller_->own().get() : nullptr; }
  bool IsRemoteAccessCurrent(const registry::Snapshot& catalog) override {
    return !caller_ || caller_->IsRemoteCurrent(catalog);
  }
  void OnAccessChanged(const absl::Status& why) override { End(why); }

  void ReportState() override { watches_.SendNext(*this); }

  // Only for Watch, whose responses can carry the agent's state.
  void SetReportsState(bool reports) { reports_state_ = reports; }

 private:
  friend class Watches;
  template <typename Step>
  void Post(Step step);
  void OnAdmitted(const absl::Status& room, const std::string& token, const Begin& begin);
  void Send(const ::grpc::ByteBuffer& message);
  void Send(View::Parts parts);
  void SendStateIfChanged();
  void End(const absl::Status& status);

  const Context& context_;
  Watches& watches_;
  ::grpc::CallbackServerContext* call_;
  const size_t connection_;  // A hash of the client's address.
  StreamCount count_;
  WatchMemory memory_;
  std::shared_ptr<WatchStream> self_;
  std::optional<ReadAccess> caller_;
  Watches::Followed* followed_ = nullptr;
  uint64_t version_ = 0;        // That the client has, or is being sent; 0: none.
  ::grpc::ByteBuffer message_;  // Being sent.
  View::Parts parts_;           // Of the full set that is being sent.
  size_t next_part_ = 0;
  discovery::v1::AgentState reported_;
  bool reports_state_ = false;
  bool begun_ = false;
  bool has_set_ = false;  // It has been sent a first response.
  bool waits_for_memory_ = false;
  bool sending_ = false;
  bool finished_ = false;
  uint64_t sending_since_ns_ = 0;
};

}  // namespace pharos::rpc
