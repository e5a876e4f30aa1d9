#include "pharos/watcher.h"

#include <grpcpp/client_context.h>
#include <grpcpp/support/client_callback.h>

#include <condition_variable>
#include <functional>
#include <map>
#include <thread>
#include <tuple>
#include <utility>

#include "base/mutex.h"
#include "connection.h"
#include "proto/discovery.grpc.pb.h"

namespace pharos {
namespace {

namespace v1 = discovery::v1;

Health FromMessage(v1::Health health) {
  switch (health) {
    case v1::HEALTH_WARNING:
      return Health::kWarning;
    case v1::HEALTH_CRITICAL:
      return Health::kCritical;
    default:
      return Health::kPassing;
  }
}

Instance FromMessage(const v1::Instance& message) {
  Instance instance;
  instance.service = message.service();
  instance.id = message.id();
  instance.node = message.node();
  instance.datacenter = message.datacenter();
  instance.address = message.address();
  instance.port = static_cast<uint16_t>(message.port());
  instance.tags.assign(message.tags().begin(), message.tags().end());
  instance.meta.insert(message.meta().begin(), message.meta().end());
  instance.weight = message.weight();
  instance.region = message.locality().region();
  instance.zone = message.locality().zone();
  instance.health = FromMessage(message.health());
  return instance;
}

}  // namespace

class Watcher::Impl {
 public:
  Impl(const Agents& agents, std::string service, WatcherOptions options, Listener listener)
      : options_(std::move(options)),
        service_(std::move(service)),
        listener_(std::move(listener)),
        connection_(agents, v1::Discovery::service_full_name(), options_.backoff_min,
                    options_.backoff_max),
        thread_(client::StartThread([this] { Run(); })) {}

  ~Impl() {
    connection_.Stop();
    thread_.join();
  }

  bool is_here() const { return origin_.is_here(); }

  bool Wait(std::chrono::milliseconds timeout) {
    const MutexLock lock(mutex_);
    return changed_.wait_for(mutex_, timeout,
                             [this]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) { return known_; });
  }

  std::vector<Instance> instances() {
    const MutexLock lock(mutex_);
    std::vector<Instance> all;
    all.reserve(instances_.size());
    for (const auto& [key, instance] : instances_) all.push_back(instance);
    return all;
  }

  grpc::Status status() const { return connection_.status(); }

 private:
  v1::WatchRequest MakeRequest() const {
    v1::WatchRequest request;
    v1::Selector& selector = *request.mutable_selector();
    selector.set_service(service_);
    for (const std::string& tag : options_.tags) selector.add_tags(tag);
    selector.set_filter(options_.filter);
    selector.set_include(options_.only_passing ? v1::INCLUDE_PASSING : v1::INCLUDE_HEALTHY);
    selector.set_datacenter(options_.datacenter);
    request.set_report_agent_state(true);
    // Another agent has another epoch, and sends the full set.
    request.set_resume_index(index_);
    request.set_resume_epoch(epoch_);
    return request;
  }

  // A change may come in several parts, which count once all are there.
  void Take(v1::WatchResponse& response) {
    parts_.push_back(std::move(response));
    if (parts_.back().more()) return;
    index_ = parts_.back().index();
    epoch_ = parts_.back().epoch();
    {
      const MutexLock lock(mutex_);
      for (const v1::WatchResponse& part : parts_) Apply(part);
      known_ = true;
      connection_.Succeeded();
      changed_.notify_all();
    }
    parts_.clear();
    if (listener_ != nullptr) listener_(instances());
  }

  void Apply(const v1::WatchResponse& part) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    if (part.full()) instances_.clear();
    for (const v1::InstanceKey& key : part.removed()) instances_.erase({key.node(), key.id()});
    for (const v1::Instance& instance : part.changed()) {
      instances_[{instance.node(), instance.id()}] = FromMessage(instance);
    }
  }

  grpc::Status Follow(const std::shared_ptr<grpc::Channel>& channel, grpc::ClientContext& context) {
    const auto stub = v1::Discovery::NewStub(channel);
    const auto stream = stub->Watch(&context, MakeRequest());
    v1::WatchResponse response;
    while (stream->Read(&response)) {
      if (response.has_agent_state()) {
        const v1::AgentState& state = response.agent_state();
        connection_.Report(connection_.SetAgentState(state.cut_off(), state.reason()));
      } else {
        Take(response);
      }
    }
    parts_.clear();
    return stream->Finish();
  }

  // However a stream ends, what is known stays, and the next agent is asked.
  void Run() {
    do {
      connection_.Report(connection_.RunStream(std::bind_front(&Impl::Follow, this)));
    } while (connection_.Next());
  }

  const client::Origin origin_;
  const WatcherOptions options_;
  const std::string service_;
  const Listener listener_;
  client::Connection connection_;
  uint64_t index_ = 0;  // Of the thread, as are the next two.
  uint64_t epoch_ = 0;
  std::vector<v1::WatchResponse> parts_;  // Of a change whose last part is on its way.
  Mutex mutex_;
  std::condition_variable_any changed_;
  std::map<std::pair<std::string, std::string>, Instance> instances_
      ABSL_GUARDED_BY(mutex_);  // By node and id.
  bool known_ ABSL_GUARDED_BY(mutex_) = false;
  std::thread thread_;
};

Watcher::Watcher(const Agents& agents, std::string service, WatcherOptions options,
                 Listener listener)
    : impl_(std::make_unique<Impl>(agents, std::move(service), std::move(options),
                                   std::move(listener))) {}
Watcher::~Watcher() {
  if (!impl_->is_here()) std::ignore = impl_.release();
}
bool Watcher::Wait(std::chrono::milliseconds timeout) const {
  return impl_->is_here() && impl_->Wait(timeout);
}
std::vector<Instance> Watcher::instances() const {
  return impl_->is_here() ? impl_->instances() : std::vector<Instance>();
}
grpc::Status Watcher::status() const {
  return impl_->is_here() ? impl_->status() : client::InForkedChild();
}

}  // namespace pharos
