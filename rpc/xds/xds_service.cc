#include "rpc/xds/xds_service.h"

#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_format.h"
#include "registry/snapshot/topic.h"
#include "rpc/calls/access.h"
#include "rpc/calls/response_builder.h"
#include "rpc/calls/sending_stream.h"
#include "rpc/requests/errors.h"

namespace pharos::rpc {
namespace {

// The bootstrap file of gRPC's xDS clients has no setting for call metadata, but has one for this.
std::string TokenOfNode(const ::envoy::config::core::v3::Node& node) {
  const auto& fields = node.metadata().fields();
  const auto found = fields.find(std::string(kTokenKey));
  return found == fields.end() ? "" : found->second.string_value();
}

// One ADS stream: one response waits for the client at most, the next is made when it is taken.
template <typename Session>
class XdsStream final : public SendingStream<XdsReactor> {
 public:
  XdsStream(const Context& context, XdsResources& resources, XdsLog& log,
            ::grpc::CallbackServerContext* call)
      : Base(context, call, context.counters.xds_streams),
        token_(TokenOf(*call)),
        log_(log),
        shared_resources_(resources) {}

  void OnReadDone(bool ok) override {
    this->Post([this, ok](Base&) {
      if (this->finished()) return;
      if (!ok) return this->End(absl::OkStatus());
      this->context().memory.template Receive<Request>(
          this->memory().client(), TakeRequest(&read_), CallMemory::Arrival::kMessage,
          [this,
           weak = this->weak_from_this()](const absl::StatusOr<std::shared_ptr<Request>>& request) {
            if (const auto self = weak.lock()) OnReceived(request);
          });
    });
  }

 private:
  using Base = SendingStream<XdsReactor>;
  using Request = typename Session::Request;

  void Opened() override { this->StartRead(&read_); }

  void OnReceived(const absl::StatusOr<std::shared_ptr<Request>>& request) {
    if (this->finished()) return;
    if (!request.ok()) return this->End(request.status());
    request_ = *request;
    if (this->caller() == nullptr) return TakeFirst();
    Take();
  }

  // Only the first request is sure to have the node.
  void TakeFirst() {
    node_id_ = Excerpt(request_->node().id());
    this->Authorize(token_.empty() ? TokenOfNode(request_->node()) : token_,
                    [this](const absl::Status& known) {
                      if (!known.ok()) {
                        Warn(absl::StrFormat("Refused an xDS client's token: error=\"%s\"",
                                             std::string(known.message())));
                        return this->End(known);
                      }
                      if (!this->access()->everything())
                        own_resources_.emplace(this->context().names, this->caller());
                      Take();
                    });
  }

  void Take() {
    XdsRefusal refusal;
    const absl::Status taken = session_.Take(*std::exchange(request_, nullptr), refusal);
    LogProblems();
    if (!refusal.type_url.empty()) Refused(refusal);
    if (!taken.ok()) {
      ++this->context().counters.invalid;
      return this->End(taken);
    }
    if (!CountMemory()) return;
    FollowServices();
    SendNext();
    if (!this->finished()) this->StartRead(&read_);
  }

  // False if there is no room. The stream has then ended.
  bool CountMemory() {
    const absl::Status room =
        this->memory().Resize(kCallBytes + session_.bytes() + this->TargetBytes());
    if (!room.ok()) this->End(room);
    return room.ok();
  }

  void OnTargetsChanged(const std::string& name) override {
    session_.Touch({name});
    SendNext();
  }

  void Warn(const std::string& message) {
    log_.Warn(absl::StrFormat("%s node=\"%s\"", message, node_id_), MonotonicTime::Now());
  }

  void LogProblems() {
    for (const std::string& problem : session_.TakeProblems()) Warn(problem);
  }

  void Refused(const XdsRefusal& refusal) {
    ++this->context().counters.xds_nacks;
    Warn(absl::StrFormat("An xDS client rejected an update: type=%s error=%s",
                         Excerpt(refusal.type_url), Excerpt(refusal.message)));
  }

  // Waits for changes of the services whose endpoints are wanted.
  void FollowServices() {
    std::set<std::string> names = session_.EndpointNames();
    if (names == names_) return;
    for (const std::string& name : names_) {
      if (!names.contains(name)) this->FollowTargets(name, {});
    }
    names_by_topic_.clear();
    std::vector<Subject> subjects;
    for (const std::string& name : names) {
      const std::optional<ServiceName> parsed = ParseServiceName(name, this->context().names);
      if (!parsed) continue;
      for (Subject& subject : parsed->Subjects()) {
        names_by_topic_[subject.topic].push_back(name);
        subjects.push_back(std::move(subject));
      }
      if (subjects.back().is_remote() && !names_.contains(name))
        WarnIfUnreachable(name, subjects.back());
    }
    names_ = std::move(names);
    this->Follow(subjects, [this](const std::set<registry::Topic>& changed) {
      std::set<std::string> touched;
      for (const auto& [topic, its_names] : names_by_topic_) {
        if (changed.contains(topic)) touched.insert(its_names.begin(), its_names.end());
      }
      session_.Touch(touched);
      SendNext();
    });
  }

  // Nothing is sent for such a name, so that a client keeps the endpoints that it has.
  void WarnIfUnreachable(const std::string& name, const Subject& subject) {
    WhenThere(
        this->context(), {subject},
        [this, weak = this->weak_from_this(), name](const absl::Status& there) {
          const auto self = weak.lock();
          if (self == nullptr || there.ok() || absl::IsNotFound(there)) return;
          Warn(absl::StrFormat("An xDS client is waiting for endpoints: name=\"%s\" error=\"%s\"",
                               Excerpt(name), std::string(there.message())));
        });
  }

  void SendNext() override {
    if (this->may_send() && !waits_for_memory_)
      SendWithin(this->context().memory.NewShare(this->memory().client()));
  }

  void SendWithin(const SharedShare& share) {
    size_t needed_bytes = 0;
    bool fits = true;
    const auto has_room = [&](size_t bytes) {
      needed_bytes += 2 * bytes;  // In the response, and encoded.
      fits = needed_bytes <= share->bytes() || share->TryResize(needed_bytes);
      return fits;
    };
    bool has_targets = false;
    const auto is_ready = [&](const std::string& name, const SteeringInputs& inputs) {
      has_targets |= !inputs.subjects.empty();
      return this->FollowTargets(name, inputs);
    };
    XdsResources& resources = own_resources_ ? *own_resources_ : shared_resources_;
    const std::optional<typename Session::Response> next =
        session_.Next(resources, *CurrentCatalogs(this->context()), has_room, is_ready);
    resources.DropUncached();
    LogProblems();
    if (has_targets && !CountMemory()) return;
    if (next) {
      ++this->context().counters.sent;
      return this->Send(Encode(*next, share));
    }
    if (fits) return;
    share->ForceResize(0);
    waits_for_memory_ = true;
    this->context().memory.Wait(
        this->memory().client(), needed_bytes, 0,
        [this, weak = this->weak_from_this()](const absl::StatusOr<SharedShare>& granted) {
          const auto self = weak.lock();
          if (self == nullptr) return;
          if (!granted.ok()) return this->End(granted.status());
          waits_for_memory_ = false;
          if (this->may_send()) SendWithin(*granted);
        });
  }

  const std::string token_;
  XdsLog& log_;
  XdsResources& shared_resources_;
  std::optional<XdsResources> own_resources_;  // Of a caller who may not see everything.
  Session session_;
  std::string node_id_;
  std::set<std::string> names_;  // Whose endpoints are wanted.
  std::map<registry::Topic, std::vector<std::string>> names_by_topic_;
  ::grpc::ByteBuffer read_;
  std::shared_ptr<Request> request_;  // Until it is taken.
  bool waits_for_memory_ = false;
};

}  // namespace

XdsReactor* XdsService::StreamAggregatedResources(::grpc::CallbackServerContext* call) {
  return SendingStream<XdsReactor>::Start<XdsStream<SotwSession>>(context_, resources_, log_, call);
}

XdsReactor* XdsService::DeltaAggregatedResources(::grpc::CallbackServerContext* call) {
  return SendingStream<XdsReactor>::Start<XdsStream<DeltaSession>>(context_, resources_, log_,
                                                                   call);
}

}  // namespace pharos::rpc
