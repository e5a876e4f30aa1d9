#include "pharos/registration.h"

#include <grpcpp/client_context.h>
#include <grpcpp/support/client_callback.h>

#include <algorithm>
#include <condition_variable>
#include <deque>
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

v1::Health ToMessage(Health health) {
  switch (health) {
    case Health::kWarning:
      return v1::HEALTH_WARNING;
    case Health::kCritical:
      return v1::HEALTH_CRITICAL;
    case Health::kPassing:
      break;
  }
  return v1::HEALTH_PASSING;
}

v1::InstanceSpec ToMessage(const InstanceSpec& instance) {
  v1::InstanceSpec message;
  message.set_id(instance.id.empty() ? instance.service : instance.id);
  message.set_service(instance.service);
  message.set_port(instance.port);
  message.set_address(instance.address);
  for (const std::string& tag : instance.tags) message.add_tags(tag);
  for (const auto& [key, value] : instance.meta) (*message.mutable_meta())[key] = value;
  message.mutable_weights()->set_passing(instance.weight);
  message.mutable_weights()->set_warning(instance.warning_weight);
  if (!instance.region.empty() || !instance.zone.empty()) {
    message.mutable_locality()->set_region(instance.region);
    message.mutable_locality()->set_zone(instance.zone);
  }
  message.set_health(ToMessage(instance.health));
  return message;
}

// The agent could not parse a report whose output is not UTF-8, and would end the stream.
std::string SendableOutput(std::string output) {
  v1::HoldHealth report;
  report.set_output(output);
  if (v1::HoldHealth().ParseFromString(report.SerializeAsString())) return output;
  const auto is_not_ascii = [](unsigned char byte) { return byte > 0x7f; };
  std::replace_if(output.begin(), output.end(), is_not_ascii, '?');
  return output;
}

// At another machine's agent: what is held there is still named while this program returns to its
// own agent.
constexpr std::chrono::milliseconds kGraceAbroad(1000);
// How often it looks whether its own agent is back, and for how long it does not after that one
// would not have it.
constexpr std::chrono::milliseconds kLookHome(200);
constexpr std::chrono::seconds kRefusedAtHome(5);

grpc::Status InForkedChild() {
  return grpc::Status(grpc::StatusCode::FAILED_PRECONDITION,
                      "this process was forked from the one that registered; use the registration "
                      "in that process, or register after the fork");
}

}  // namespace

class Registration::Impl {
 public:
  Impl(const Agents& agents, const std::vector<InstanceSpec>& instances,
       RegistrationOptions options)
      : options_(options), connection_(agents, options.backoff_min, options.backoff_max) {
    for (const InstanceSpec& instance : instances) {
      v1::InstanceSpec message = ToMessage(instance);
      const std::string id = message.id();
      wanted_[id] = std::move(message);
    }
    lease_ids_.resize(connection_.size());
    asked_ = 1;
    thread_ = client::StartThread([this] { Run(); });
  }

  ~Impl() {
    {
      const MutexLock lock(mutex_);
      stopping_ = true;
      changed_.notify_all();
      if (open_) {
        SendNext();
      } else if (context_ != nullptr) {
        context_->TryCancel();
      }
      changed_.wait_for(mutex_, options_.release_timeout,
                        [this]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) { return ended_; });
      if (context_ != nullptr) context_->TryCancel();
    }
    thread_.join();
  }

  grpc::Status Wait(std::chrono::milliseconds timeout) {
    const MutexLock lock(mutex_);
    const uint64_t asked = asked_;
    const bool done =
        changed_.wait_for(mutex_, timeout, [&]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
          return done_ >= asked || !final_.ok() || ended_;
        });
    if (!final_.ok()) return final_;
    if (done) return std::exchange(refused_, grpc::Status::OK);
    return grpc::Status(grpc::StatusCode::DEADLINE_EXCEEDED,
                        last_.ok() ? "no agent has responded yet" : last_.error_message());
  }

  bool is_here() const { return origin_.is_here(); }

  void Set(const InstanceSpec& instance) {
    const MutexLock lock(mutex_);
    v1::InstanceSpec message = ToMessage(instance);
    const std::string id = message.id();
    wanted_[id] = std::move(message);
    outputs_.erase(id);
    Ask(id, Change::kSet);
  }

  void Remove(const std::string& id) {
    const MutexLock lock(mutex_);
    if (wanted_.erase(id) == 0) return;
    outputs_.erase(id);
    Ask(id, Change::kRemove);
  }

  void SetHealth(const std::string& id, Health health, const std::string& output) {
    const MutexLock lock(mutex_);
    const auto found = wanted_.find(id);
    if (found == wanted_.end()) return;
    found->second.set_health(ToMessage(health));
    outputs_[id] = SendableOutput(output);
    Ask(id, Change::kHealth);
  }

  bool held() {
    const MutexLock lock(mutex_);
    return open_;
  }
  uint64_t index() {
    const MutexLock lock(mutex_);
    return index_;
  }

 private:
  // What is to be told of an instance; what comes later tells more.
  enum class Change { kHealth, kSet, kRemove };

  // One stream to one agent. gRPC's threads call; the thread below waits for the end.
  class Stream final : public grpc::ClientBidiReactor<v1::HoldRequest, v1::HoldResponse> {
   public:
    explicit Stream(Impl& impl) : impl_(impl) {}
    void OnReadDone(bool ok) override {
      const MutexLock lock(impl_.mutex_);
      if (!ok) return;
      impl_.Take(response_);
      StartRead(&response_);
    }
    void OnWriteDone(bool ok) override {
      const MutexLock lock(impl_.mutex_);
      impl_.writing_ = false;
      if (!ok) impl_.writable_ = false;
      impl_.SendNext();
    }
    void OnDone(const grpc::Status& status) override {
      const MutexLock lock(impl_.mutex_);
      impl_.last_ = status;
      impl_.open_ = impl_.writable_ = false;
      impl_.stream_ = nullptr;
      impl_.done_ = 0;  // Until an agent has all of it again.
      impl_.changed_.notify_all();
    }
    v1::HoldRequest request_;
    v1::HoldResponse response_;

   private:
    Impl& impl_;
  };

  void Ask(const std::string& id, Change what) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    ++asked_;
    const auto [found, is_new] = pending_.try_emplace(id, what);
    if (is_new) {
      order_.push_back(id);
    } else {
      found->second = what == Change::kHealth ? std::max(found->second, what) : what;
    }
    SendNext();
  }

  // Sends what the agent is to know next, once it has answered what was sent before.
  void SendNext() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    if (stream_ == nullptr || !open_ || !writable_ || writing_) return;
    v1::HoldRequest& request = stream_->request_;
    request.Clear();
    if (stopping_) {
      request.mutable_release();
    } else if (!order_.empty()) {
      const std::string id = order_.front();
      order_.pop_front();
      const auto found = pending_.find(id);
      switch (found->second) {
        case Change::kSet:
          sent_instance_ = wanted_[id];
          *request.mutable_register_()->mutable_instance() = WithAddress(sent_instance_);
          break;
        case Change::kHealth:
          request.mutable_health()->set_id(id);
          request.mutable_health()->set_health(wanted_[id].health());
          request.mutable_health()->set_output(outputs_[id]);
          break;
        case Change::kRemove:
          request.mutable_deregister()->set_id(id);
          break;
      }
      pending_.erase(found);
    } else {
      return;
    }
    writable_ = false;
    writing_ = true;
    sent_ = asked_;
    stream_->StartWrite(&request);
  }

  void Take(const v1::HoldResponse& response) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    const v1::HoldRequest& request = stream_->request_;
    if (response.has_opened()) {
      lease_ids_[connection_.at()] = response.opened().lease_id();
      if (connection_.at() == 0) home_address_ = response.opened().node_address();
      index_ = response.opened().index();
      open_ = true;
      connected_ = was_held_ = true;
    } else if (response.has_done()) {
      index_ = response.done().index();
      if (request.has_register_()) accepted_[sent_instance_.id()] = sent_instance_;
      if (request.has_deregister()) accepted_.erase(request.deregister().id());
    } else if (!request.has_deregister()) {
      // What was to be removed and is not there is as it was to be.
      refused_ = grpc::Status(static_cast<grpc::StatusCode>(response.error().code()),
                              response.error().message(), response.error().details());
      if (request.has_register_()) ForgetRefused(sent_instance_.id());
    }
    writable_ = true;
    // What is still pending was asked for after this.
    if (order_.empty()) done_ = sent_;
    SendNext();
    changed_.notify_all();
  }

  // The next `open` names all that is wanted and is taken as a whole: what was refused would take
  // the rest with it.
  void ForgetRefused(const std::string& id) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    const auto pending = pending_.find(id);
    if (pending != pending_.end()) {
      if (pending->second != Change::kHealth) return;  // Something newer is asked for.
      pending_.erase(pending);
      std::erase(order_, id);
    }
    const auto accepted = accepted_.find(id);
    if (accepted == accepted_.end()) {
      wanted_.erase(id);
    } else {
      wanted_[id] = accepted->second;
    }
  }

  // To an agent, no address means its own machine. Another machine's has to be told ours.
  v1::InstanceSpec WithAddress(v1::InstanceSpec instance) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    if (instance.address().empty() && connection_.at() != 0) instance.set_address(own_address_);
    return instance;
  }

  void Begin(Stream& stream, grpc::ClientContext& context) {
    // As the agent of this machine has it, else as the way to the other one shows it.
    const std::string seen = connection_.at() == 0 ? "" : connection_.OwnAddress();
    const MutexLock lock(mutex_);
    own_address_ = home_address_.empty() ? seen : home_address_;
    stream_ = &stream;
    context_ = &context;
    // It tells all there is to tell.
    pending_.clear();
    order_.clear();
    sent_ = asked_;
    v1::HoldOpen& open = *stream.request_.mutable_open();
    const auto grace =
        connection_.at() == 0 ? options_.grace : std::max(options_.grace, kGraceAbroad);
    open.set_lease_id(lease_ids_[connection_.at()]);
    open.set_ttl_ms(static_cast<uint32_t>(options_.ttl.count()));
    open.set_grace_ms(static_cast<uint32_t>(grace.count()));
    for (const auto& [id, instance] : wanted_) *open.add_instances() = WithAddress(instance);
    accepted_ = wanted_;
    connected_ = false;
    const auto stub = v1::Registration::NewStub(connection_.channel());
    stub->async()->Hold(&context, &stream);
    writing_ = true;
    stream.StartWrite(&stream.request_);
    stream.StartRead(&stream.response_);
    stream.StartCall();
  }

  // Until the stream has ended. One to another machine's agent is ended, too, when the own agent is
  // back: then it returns true.
  bool WaitForEnd() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    const auto ended = [this]()
                           ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) { return stream_ == nullptr; };
    bool returns = false;
    while (connection_.at() != 0 && !returns && !changed_.wait_for(mutex_, kLookHome, ended)) {
      const bool may_look = std::chrono::steady_clock::now() >= look_home_from_;
      if (stopping_ || !open_ || !may_look || !connection_.FirstIsBack()) continue;
      returns = true;
      context_->TryCancel();
    }
    changed_.wait(mutex_, ended);
    return returns;
  }

  // Whether the agent would say the same again. Not of what it has held already: then it is another
  // agent, or something in between, that may be put right.
  bool IsFinal(grpc::StatusCode code) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    return code == grpc::StatusCode::ABORTED ||
           (code == grpc::StatusCode::INVALID_ARGUMENT && !was_held_);
  }

  void Run() {
    while (true) {
      Stream stream(*this);
      grpc::ClientContext context;
      {
        const MutexLock lock(mutex_);
        if (stopping_ || !final_.ok()) break;
      }
      Begin(stream, context);
      const MutexLock lock(mutex_);
      const bool returns = WaitForEnd();
      context_ = nullptr;
      if (IsFinal(last_.error_code())) final_ = last_;
      if (stopping_ || !final_.ok()) break;
      if (connected_) connection_.Succeeded();
      if (returned_ && !connected_) {
        look_home_from_ = std::chrono::steady_clock::now() + kRefusedAtHome;
      }
      returned_ = returns;
      if (returns) {
        connection_.ReturnToFirst();
        continue;
      }
      changed_.wait_for(mutex_, connection_.Failed(),
                        [this]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) { return stopping_; });
    }
    const MutexLock lock(mutex_);
    ended_ = true;
    changed_.notify_all();
  }

  const client::Origin origin_;
  const RegistrationOptions options_;
  client::Connection connection_;  // Changed by the thread, between two streams.
  Mutex mutex_;
  std::condition_variable_any changed_;
  std::map<std::string, v1::InstanceSpec> wanted_ ABSL_GUARDED_BY(mutex_);
  std::map<std::string, std::string> outputs_ ABSL_GUARDED_BY(mutex_);
  std::map<std::string, Change> pending_ ABSL_GUARDED_BY(mutex_);
  std::deque<std::string> order_ ABSL_GUARDED_BY(mutex_);  // Ids in pending_, oldest first.
  // Everything asked for is counted; sent_ and done_ say up to which count the agent was told, and
  // has done so.
  uint64_t asked_ ABSL_GUARDED_BY(mutex_) = 0, sent_ ABSL_GUARDED_BY(mutex_) = 0,
                  done_ ABSL_GUARDED_BY(mutex_) = 0;
  uint64_t index_ ABSL_GUARDED_BY(mutex_) = 0;
  std::vector<std::string> lease_ids_ ABSL_GUARDED_BY(mutex_);  // At each agent.
  std::map<std::string, v1::InstanceSpec> accepted_
      ABSL_GUARDED_BY(mutex_);  // As the agent has them, or was asked to.
  v1::InstanceSpec sent_instance_ ABSL_GUARDED_BY(mutex_);  // Being registered.
  std::string home_address_
      ABSL_GUARDED_BY(mutex_);  // What the first agent's instances without an address have.
  std::string own_address_ ABSL_GUARDED_BY(mutex_);   // What they are to have at another agent.
  Stream* stream_ ABSL_GUARDED_BY(mutex_) = nullptr;  // Open now.
  grpc::ClientContext* context_ ABSL_GUARDED_BY(mutex_) = nullptr;  // Its own.
  bool open_ ABSL_GUARDED_BY(mutex_) = false;       // The agent holds the instances.
  bool writable_ ABSL_GUARDED_BY(mutex_) = false;   // It has answered all that was sent.
  bool writing_ ABSL_GUARDED_BY(mutex_) = false;    // The answer may be there before that is known.
  bool connected_ ABSL_GUARDED_BY(mutex_) = false;  // The last stream got as far as that.
  bool was_held_ ABSL_GUARDED_BY(mutex_) = false;   // Any did.
  bool returned_ ABSL_GUARDED_BY(mutex_) =
      false;  // The stream is one to the own agent, which was back.
  std::chrono::steady_clock::time_point look_home_from_ ABSL_GUARDED_BY(mutex_);
  bool stopping_ ABSL_GUARDED_BY(mutex_) = false;
  bool ended_ ABSL_GUARDED_BY(mutex_) = false;
  grpc::Status last_ ABSL_GUARDED_BY(mutex_), final_ ABSL_GUARDED_BY(mutex_),
      refused_ ABSL_GUARDED_BY(mutex_);
  std::thread thread_;
};

Registration::Registration(const Agents& agents, const std::vector<InstanceSpec>& instances,
                           RegistrationOptions options)
    : impl_(std::make_unique<Impl>(agents, instances, options)) {}
Registration::~Registration() {
  if (!impl_->is_here()) std::ignore = impl_.release();
}
grpc::Status Registration::Wait(std::chrono::milliseconds timeout) {
  return impl_->is_here() ? impl_->Wait(timeout) : InForkedChild();
}
void Registration::Set(const InstanceSpec& instance) {
  if (impl_->is_here()) impl_->Set(instance);
}
void Registration::Remove(const std::string& id) {
  if (impl_->is_here()) impl_->Remove(id);
}
void Registration::SetHealth(const std::string& id, Health health, const std::string& output) {
  if (impl_->is_here()) impl_->SetHealth(id, health, output);
}
bool Registration::held() const { return impl_->is_here() && impl_->held(); }
uint64_t Registration::index() const { return impl_->is_here() ? impl_->index() : 0; }

}  // namespace pharos
