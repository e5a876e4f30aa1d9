#include "pharos/registration.h"

#include <grpcpp/client_context.h>
#include <grpcpp/support/client_callback.h>

#include <algorithm>
#include <condition_variable>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <thread>
#include <tuple>
#include <utility>

#include "agent_settings.h"
#include "base/mutex.h"
#include "connection.h"
#include "proto/container_id.h"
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
  message.set_id(instance.id);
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

const std::string& IdOf(const InstanceSpec& instance) {
  return instance.id.empty() ? instance.service : instance.id;
}

// In the keys of siblings, and in no valid ID. A sibling is an initial instance whose default ID
// went to a later one with another address or port.
constexpr char kSiblingMark = '\0';

bool IsSibling(const std::string& key) { return key.find(kSiblingMark) != std::string::npos; }

std::string LowerCase(std::string text) {
  for (char& c : text) {
    if (c >= 'A' && c <= 'Z') c = static_cast<char>(c - 'A' + 'a');
  }
  return text;
}

std::string EndpointOf(const InstanceSpec& instance) {
  return LowerCase(instance.address) + ":" + std::to_string(instance.port);
}

std::string SiblingKey(const InstanceSpec& instance) {
  return instance.service + kSiblingMark + EndpointOf(instance);
}

// The agent ends the stream at a message that is too large or that it cannot parse.
constexpr size_t kInstanceBytesMax = size_t{4} << 20;
constexpr size_t kOutputBytesMax = size_t{1} << 20;
constexpr size_t kRefusalsBytesMax = 4096;

grpc::Status CheckSendable(const v1::InstanceSpec& instance) {
  const std::string bytes = instance.SerializeAsString();
  if (bytes.size() > kInstanceBytesMax) {
    return {grpc::StatusCode::INVALID_ARGUMENT,
            "an instance has " + std::to_string(bytes.size()) + " bytes; expected at most 4 MiB"};
  }
  if (v1::InstanceSpec().ParseFromString(bytes)) return grpc::Status::OK;
  return {grpc::StatusCode::INVALID_ARGUMENT, "an instance on port " +
                                                  std::to_string(instance.port()) +
                                                  " has a field with binary data; expected UTF-8"};
}

// Whether one instance can be the reason that an agent refused `open`.
bool MayConcernOneInstance(grpc::StatusCode code) {
  return code == grpc::StatusCode::INVALID_ARGUMENT || code == grpc::StatusCode::ALREADY_EXISTS ||
         code == grpc::StatusCode::PERMISSION_DENIED ||
         code == grpc::StatusCode::RESOURCE_EXHAUSTED ||
         code == grpc::StatusCode::FAILED_PRECONDITION;
}

// The agent could not parse a report whose output is not UTF-8, and would end the stream.
std::string SendableOutput(std::string output) {
  output.resize(std::min(output.size(), kOutputBytesMax));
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
// For instances that the agent does not accept at present.
constexpr std::chrono::seconds kRetryInterval(1);

}  // namespace

class Registration::Impl {
 public:
  Impl(const Agents& agents, const std::vector<InstanceSpec>& instances,
       RegistrationOptions options)
      : options_(options),
        connection_(agents, v1::Registration::service_full_name(), options.backoff_min,
                    options.backoff_max),
        lease_ids_(connection_.size()) {
    final_ = client::ReadServiceAddress(stated_address_);
    std::map<std::string, std::string> last;
    for (const InstanceSpec& each : instances) last[LowerCase(IdOf(each))] = EndpointOf(each);
    for (const InstanceSpec& instance : instances) {
      const bool is_sibling =
          instance.id.empty() && EndpointOf(instance) != last[LowerCase(instance.service)];
      Entry& entry = entries_[is_sibling ? SiblingKey(instance) : IdOf(instance)];
      entry.accepted = entry.wanted = ToMessage(instance);
      if (final_.ok()) final_ = CheckSendable(entry.wanted);
    }
    thread_ = client::StartThread([this] { Run(); });
  }

  ~Impl() {
    {
      const MutexLock lock(mutex_);
      stopping_ = true;
      // DNS has the instances before the response to `open` arrives; the release then follows it.
      SendNext();
      changed_.wait_for(mutex_, options_.release_timeout,
                        [this]()
                            ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) { return stream_ == nullptr; });
    }
    connection_.Stop();
    thread_.join();
  }

  grpc::Status Wait(std::chrono::milliseconds timeout) {
    const MutexLock lock(mutex_);
    const uint64_t asked = asked_;
    const bool done =
        changed_.wait_for(mutex_, timeout, [&]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
          if (!final_.ok()) return true;
          if (done_ < asked) return false;
          const grpc::Status now = Status();
          return !refused_.ok() || now.ok() ||
                 now.error_code() == grpc::StatusCode::INVALID_ARGUMENT;
        });
    if (!final_.ok()) return final_;
    if (done) return refused_.ok() ? Status() : std::exchange(refused_, grpc::Status::OK);
    const grpc::Status why = Status();
    return {grpc::StatusCode::DEADLINE_EXCEEDED,
            why.ok() ? "the agent has not confirmed every change yet" : why.error_message()};
  }

  bool is_here() const { return origin_.is_here(); }

  void Set(const InstanceSpec& instance) {
    v1::InstanceSpec message = ToMessage(instance);
    const grpc::Status sendable = CheckSendable(message);
    const MutexLock lock(mutex_);
    if (!sendable.ok()) return Refuse(sendable);
    const bool is_sibling = instance.id.empty() && entries_.contains(SiblingKey(instance));
    const std::string key = is_sibling ? SiblingKey(instance) : IdOf(instance);
    Entry& entry = entries_[key];
    entry.wanted = std::move(message);
    entry.change = asked_ + 1;
    Ask(key);
  }

  void Remove(const std::string& id) {
    const MutexLock lock(mutex_);
    for (const std::string& key : KeysOf(id)) {
      entries_.erase(key);
      missing_.erase(key);
      Ask(key);
    }
  }

  void SetHealth(const std::string& id, Health health, const std::string& output) {
    const MutexLock lock(mutex_);
    for (const std::string& key : KeysOf(id)) {
      Entry& entry = entries_.at(key);
      entry.wanted.set_health(ToMessage(health));
      if (entry.accepted) entry.accepted->set_health(ToMessage(health));
      entry.output = SendableOutput(output);
      entry.report = asked_ + 1;
      entry.report_due = true;
      Ask(key);
    }
  }

  grpc::Status status() {
    const MutexLock lock(mutex_);
    return Status();
  }
  uint64_t index() {
    const MutexLock lock(mutex_);
    return index_;
  }

 private:
  struct Entry {
    v1::InstanceSpec wanted;
    // The last version that an agent accepted, or the constructor's. An agent takes `open` as a
    // whole or not at all, so only this version goes into it.
    std::optional<v1::InstanceSpec> accepted;
    uint64_t change = 0;  // The number of the Set that made `wanted`; 0 once that is answered.
    std::string output;
    uint64_t report = 0;  // The number of the SetHealth that gave `output`.
    bool report_due = false;
  };

  // One stream to one agent. gRPC's threads call; the thread below waits for the end.
  class Stream final : public grpc::ClientBidiReactor<v1::HoldRequest, v1::HoldResponse> {
   public:
    explicit Stream(Impl& impl) : impl_(impl) {}
    void OnReadDone(bool ok) override {
      const MutexLock lock(impl_.mutex_);
      if (!ok) {
        impl_.writable_ = false;  // With no read in flight, gRPC may free the call at any time.
        return;
      }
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
      status_ = status;
      impl_.open_ = impl_.writable_ = false;
      impl_.stream_ = nullptr;
      impl_.done_ = 0;  // Until an agent has all of it again.
      impl_.changed_.notify_all();
    }
    v1::HoldRequest request_;
    v1::HoldResponse response_;
    grpc::Status status_;

   private:
    Impl& impl_;
  };

  grpc::Status Status() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    if (!final_.ok()) return final_;
    grpc::Status status = connection_.status();
    if (open_ && !cut_off_ && !missing_.empty()) return missing_.begin()->second;
    if (open_ || !status.ok()) return status;
    return {grpc::StatusCode::UNAVAILABLE, "the stream has ended"};
  }

  // The keys of the instance with this ID, and of its siblings.
  std::vector<std::string> KeysOf(const std::string& id) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    std::vector<std::string> keys;
    for (auto at = entries_.lower_bound(id); at != entries_.end(); ++at) {
      if (at->first != id && !at->first.starts_with(id + kSiblingMark)) break;
      keys.push_back(at->first);
    }
    return keys;
  }

  void Enqueue(const std::string& id) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    if (queued_.insert(id).second) queue_.push_back(id);
  }

  void Ask(const std::string& id) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    ++asked_;
    if (stream_ != nullptr) Enqueue(id);  // Otherwise the next stream begins with it.
    SendNext();
  }

  // Sends what the agent is to know next, once it has answered what was sent before.
  void SendNext() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    if (!open_ || !writable_ || writing_) return;
    // NOLINTNEXTLINE(clang-analyzer-core.NullDereference): `open_` implies a stream.
    v1::HoldRequest& request = stream_->request_;
    request.Clear();
    if (stopping_) request.mutable_release();
    while (request.request_case() == v1::HoldRequest::REQUEST_NOT_SET) {
      if (queue_.empty()) return CaughtUp();
      sent_id_ = std::move(queue_.front());
      queue_.pop_front();
      queued_.erase(sent_id_);
      request = MakeRequest(sent_id_);
    }
    writable_ = false;
    writing_ = true;
    stream_->StartWrite(&request);
  }

  // The next step from what the agent holds of `id` to what is wanted; empty if there is none.
  v1::HoldRequest MakeRequest(const std::string& id) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    v1::HoldRequest request;
    const auto held = held_.find(id);
    const auto found = entries_.find(id);
    if (found == entries_.end()) {
      if (held == held_.end()) return request;
      request.mutable_deregister()->set_id(held->second);
      held_.erase(held);
      return request;
    }
    Entry& entry = found->second;
    if (entry.change != 0 || held == held_.end()) {
      sent_instance_ = entry.wanted;
      sent_change_ = entry.change;
      v1::InstanceSpec& instance = *request.mutable_register_()->mutable_instance();
      instance = ForAgent(id, entry.wanted);
      if (held != held_.end()) instance.set_id(held->second);
    } else if (std::exchange(entry.report_due, false)) {
      request.mutable_health()->set_id(held->second);
      request.mutable_health()->set_health(entry.wanted.health());
      request.mutable_health()->set_output(entry.output);
    }
    return request;
  }

  void CaughtUp() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    done_ = asked_;
    if (!HoldsNothing()) connection_.Succeeded();
    changed_.notify_all();
  }

  bool HoldsNothing() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    return held_.empty() && !missing_.empty();
  }

  void Take(const v1::HoldResponse& response) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    changed_.notify_all();
    if (response.has_agent_state()) {
      cut_off_ = response.agent_state().cut_off();
      const grpc::Status state =
          connection_.SetAgentState(cut_off_, response.agent_state().reason());
      if (cut_off_) unreported_.push_back(state);
      return;
    }
    if (response.has_maintenance()) {
      maintenance_ = response.maintenance();
      if (!maintenance_.node_address().empty()) home_address_ = maintenance_.node_address();
      return;
    }
    const v1::HoldRequest& request = stream_->request_;
    if (response.has_opened()) {
      lease_ids_[connection_.at()] = response.opened().lease_id();
      if (connection_.at() == 0) home_address_ = response.opened().node_address();
      if (sibling_address_.empty()) sibling_address_ = response.opened().node_address();
      index_ = response.opened().index();
      open_ = opened_ = was_held_ = true;
      if (!singly_) connection_.Succeeded();
    } else if (response.has_done()) {
      index_ = response.done().index();
      if (request.has_register_()) Accepted(request.register_().instance().id());
    } else if (response.has_error()) {
      const grpc::Status error(static_cast<grpc::StatusCode>(response.error().code()),
                               response.error().message(), response.error().details());
      // What was to be removed and is not there is as it was to be.
      if (request.has_register_()) {
        NotAccepted(error);
      } else if (!request.has_deregister() || error.error_code() != grpc::StatusCode::NOT_FOUND) {
        Refuse(error);
      }
    } else {
      return;  // A newer agent's notice, which answers no request.
    }
    writable_ = true;
    SendNext();
  }

  void Accepted(const std::string& id_at_agent) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    held_[sent_id_] = id_at_agent;
    missing_.erase(sent_id_);
    const auto found = entries_.find(sent_id_);
    if (found == entries_.end()) return;
    Entry& entry = found->second;
    if (entry.change == sent_change_) entry.change = 0;
    entry.accepted = entry.change == 0 ? entry.wanted : sent_instance_;
    if (entry.report < sent_change_) entry.output.clear();
    entry.report_due = entry.report > sent_change_;
    if (entry.report_due) Enqueue(sent_id_);
  }

  // A refused change is forgotten. What an agent had accepted before is retried.
  void NotAccepted(const grpc::Status& error) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    const bool retries = sent_change_ == 0 || error.error_code() == grpc::StatusCode::UNAVAILABLE;
    if (retries) {
      unreported_.push_back(error);
    } else {
      Refuse(error);
    }
    const auto found = entries_.find(sent_id_);
    if (found == entries_.end() || found->second.change != sent_change_) return;  // Superseded.
    if (retries) {
      missing_[sent_id_] = error;
      return;
    }
    Entry& entry = found->second;
    if (!entry.accepted || held_.contains(sent_id_)) missing_.erase(sent_id_);
    if (entry.accepted) {
      entry.wanted = *entry.accepted;
      entry.change = 0;
    } else {
      entries_.erase(found);
    }
    Enqueue(sent_id_);
  }

  // The next Wait returns the first refusal, with the messages of later ones.
  void Refuse(const grpc::Status& error) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    if (final_.ok()) unreported_.push_back(error);
    changed_.notify_all();
    if (refused_.ok()) {
      refused_ = error;
    } else if (refused_.error_message().size() < kRefusalsBytesMax) {
      refused_ = {refused_.error_code(), refused_.error_message() + "; " + error.error_message(),
                  refused_.error_details()};
    }
  }

  // To an agent, the default address and ID mean its own machine's instance. Another machine's
  // agent has to be told ours.
  v1::InstanceSpec ForAgent(const std::string& key, v1::InstanceSpec instance) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    if (instance.id().empty() && IsSibling(key)) {
      // Neither address is unique alone: containers share their host's, and other hosts reuse
      // theirs.
      const std::string address =
          instance.address().empty() ? sibling_address_ : instance.address();
      const bool adds_origin = !sibling_origin_.empty() && sibling_origin_ != address;
      instance.set_id(instance.service() + "@" + address + ":" + std::to_string(instance.port()) +
                      (adds_origin ? "@" + sibling_origin_ : ""));
    }
    if (instance.address().empty()) instance.set_address(own_address_);
    if (instance.id().empty()) {
      instance.set_id(instance.service() + (own_address_.empty() ? "" : "@" + own_address_));
    }
    return instance;
  }

  v1::HoldOpen MakeOpen() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    v1::HoldOpen open;
    const size_t agent = connection_.at();
    const auto grace = agent == 0 ? options_.grace : std::max(options_.grace, kGraceAbroad);
    // Resuming with no instances would remove them; a new lease takes them over without a gap.
    if (!singly_) open.set_lease_id(lease_ids_[agent]);
    open.set_ttl_ms(static_cast<uint32_t>(options_.ttl.count()));
    open.set_grace_ms(static_cast<uint32_t>(grace.count()));
    open.set_report_agent_state(true);
    open.set_fallback(agent != 0);
    *open.mutable_maintenance() = maintenance_;
    held_.clear();
    missing_.clear();
    queued_.clear();
    queue_.clear();
    for (auto& [id, entry] : entries_) {
      if (singly_ || (IsSibling(id) && sibling_address_.empty())) {
        missing_[id] = {grpc::StatusCode::UNAVAILABLE, "not all instances are registered yet"};
      } else if (entry.accepted) {
        held_[id] = (*open.add_instances() = ForAgent(id, *entry.accepted)).id();
      }
      entry.report_due = !entry.output.empty();
      Enqueue(id);
    }
    const auto change = [this](const std::string& id) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
      return entries_.at(id).change;
    };
    std::ranges::stable_sort(queue_, {}, change);
    return open;
  }

  void ReportErrors() ABSL_LOCKS_EXCLUDED(mutex_) {
    MutexLock lock(mutex_);
    const std::vector<grpc::Status> errors = std::exchange(unreported_, {});
    lock.Unlock();
    for (const grpc::Status& error : errors) connection_.Report(error);
  }

  grpc::Status Hold(const std::shared_ptr<grpc::Channel>& channel, grpc::ClientContext& context) {
    // As the agent of this machine has it, else as the way to the other one shows it.
    const bool at_home = connection_.at() == 0;
    const std::string seen = connection_.OwnAddress();
    const auto stub = v1::Registration::NewStub(channel);
    Stream stream(*this);
    MutexLock lock(mutex_);
    own_address_ = at_home ? "" : home_address_.empty() ? seen : home_address_;
    if (!stated_address_.empty()) own_address_ = stated_address_;
    if (home_address_.empty()) {
      sibling_address_ = own_address_;
      sibling_origin_ = own_address_.empty() ? seen : own_address_;
    }
    stream_ = &stream;
    cut_off_ = false;
    *stream.request_.mutable_open() = MakeOpen();
    v1::HoldOpen& open = *stream.request_.mutable_open();
    if (at_home || (home_address_.empty() && stated_address_.empty()))
      open.set_holder_address(seen);
    if (stated_address_.empty()) open.set_container_id(container_id_);
    if (at_home) {
      for (const std::string& address : client::MachineAddresses())
        open.add_machine_addresses(address);
    }
    stub->async()->Hold(&context, &stream);
    writing_ = true;
    stream.StartWrite(&stream.request_);
    stream.StartRead(&stream.response_);
    stream.StartCall();

    std::optional<grpc::Status> given_up;
    auto retry_at = std::chrono::steady_clock::now() + kRetryInterval;
    while (stream_ != nullptr) {
      if (!unreported_.empty()) {
        lock.Unlock();
        ReportErrors();
        lock.Lock();
      } else if (!given_up && done_ == asked_ && HoldsNothing() && connection_.size() > 1) {
        given_up = missing_.begin()->second;  // Another agent may accept them.
        context.TryCancel();
      } else if (std::chrono::steady_clock::now() >= retry_at) {
        retry_at = std::chrono::steady_clock::now() + kRetryInterval;
        for (const auto& [id, error] : missing_) Enqueue(id);
        SendNext();
      } else {
        changed_.wait_until(mutex_, retry_at);
      }
    }
    return given_up.value_or(stream.status_);
  }

  // Whether to offer the instances one at a time to the agent that has refused them together.
  bool ShouldSplit(grpc::StatusCode code) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    if (singly_ || opened_ || !MayConcernOneInstance(code)) return false;
    return entries_.size() > 1 || (entries_.size() == 1 && entries_.begin()->second.change != 0);
  }

  // Whether the agent would say the same again. Not of what it has held already: then it is another
  // agent, or something in between, that may be put right.
  bool IsFinal(grpc::StatusCode code) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    return code == grpc::StatusCode::ABORTED ||
           (code == grpc::StatusCode::INVALID_ARGUMENT && !was_held_);
  }

  void Run() {
    MutexLock lock(mutex_);
    if (!final_.ok()) unreported_.push_back(final_);
    while (!stopping_ && final_.ok()) {
      opened_ = false;
      lock.Unlock();
      const grpc::Status ended = connection_.RunStream(std::bind_front(&Impl::Hold, this));
      lock.Lock();
      if (stopping_) break;
      unreported_.push_back(ended);
      singly_ = ShouldSplit(ended.error_code());
      if (singly_) continue;
      if (IsFinal(ended.error_code())) {
        final_ = ended;
        break;
      }
      lock.Unlock();
      ReportErrors();
      connection_.Next();
      lock.Lock();
    }
    changed_.notify_all();
    lock.Unlock();
    ReportErrors();
  }

  const client::Origin origin_;
  const RegistrationOptions options_;
  const std::string container_id_ = ReadContainerId();
  client::Connection connection_;
  Mutex mutex_;
  std::condition_variable_any changed_;
  std::map<std::string, Entry> entries_ ABSL_GUARDED_BY(mutex_);  // By the program's ID.
  // Everything asked for is counted; done_ says up to which count the agent has answered.
  uint64_t asked_ ABSL_GUARDED_BY(mutex_) = 1, done_ ABSL_GUARDED_BY(mutex_) = 0;
  uint64_t index_ ABSL_GUARDED_BY(mutex_) = 0;
  std::vector<std::string> lease_ids_ ABSL_GUARDED_BY(mutex_);  // At each agent.
  std::string stated_address_ ABSL_GUARDED_BY(mutex_);          // From the environment.
  // What the first agent's instances without an address have.
  std::string home_address_ ABSL_GUARDED_BY(mutex_);
  // For the IDs of siblings: the default address, without which they wait, and the program's own.
  std::string sibling_address_ ABSL_GUARDED_BY(mutex_), sibling_origin_ ABSL_GUARDED_BY(mutex_);
  v1::MaintenanceState maintenance_ ABSL_GUARDED_BY(mutex_);  // The last report of any agent.
  bool was_held_ ABSL_GUARDED_BY(mutex_) = false;             // Any agent has opened a lease.
  bool stopping_ ABSL_GUARDED_BY(mutex_) = false;
  grpc::Status final_ ABSL_GUARDED_BY(mutex_), refused_ ABSL_GUARDED_BY(mutex_);
  std::vector<grpc::Status> unreported_ ABSL_GUARDED_BY(mutex_);  // For Agents::on_error.

  // Of the current stream.
  Stream* stream_ ABSL_GUARDED_BY(mutex_) = nullptr;
  std::string own_address_ ABSL_GUARDED_BY(mutex_);                  // Empty: the agent chooses.
  std::map<std::string, std::string> held_ ABSL_GUARDED_BY(mutex_);  // The agent's ID for each.
  std::map<std::string, grpc::Status> missing_ ABSL_GUARDED_BY(mutex_);  // To be retried, and why.
  std::deque<std::string> queue_ ABSL_GUARDED_BY(mutex_);  // IDs that may need a request.
  std::set<std::string> queued_ ABSL_GUARDED_BY(mutex_);   // The same.
  std::string sent_id_ ABSL_GUARDED_BY(mutex_);            // Of the request in flight.
  v1::InstanceSpec sent_instance_ ABSL_GUARDED_BY(mutex_);
  uint64_t sent_change_ ABSL_GUARDED_BY(mutex_) = 0;
  bool singly_ ABSL_GUARDED_BY(mutex_) = false;  // `open` names no instance.
  bool open_ ABSL_GUARDED_BY(mutex_) = false;    // The agent holds the lease.
  bool opened_ ABSL_GUARDED_BY(mutex_) = false;  // It does, or did.
  bool cut_off_ ABSL_GUARDED_BY(mutex_) = false;
  bool writable_ ABSL_GUARDED_BY(mutex_) = false;  // It has answered all that was sent.
  bool writing_ ABSL_GUARDED_BY(mutex_) = false;   // The answer may be there before that is known.
  std::thread thread_;
};

Registration::Registration(const Agents& agents, const std::vector<InstanceSpec>& instances,
                           RegistrationOptions options)
    : impl_(std::make_unique<Impl>(agents, instances, options)) {}
Registration::~Registration() {
  if (!impl_->is_here()) std::ignore = impl_.release();
}
grpc::Status Registration::Wait(std::chrono::milliseconds timeout) {
  return impl_->is_here() ? impl_->Wait(timeout) : client::InForkedChild();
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
bool Registration::held() const { return status().ok(); }
uint64_t Registration::index() const { return impl_->is_here() ? impl_->index() : 0; }
grpc::Status Registration::status() const {
  return impl_->is_here() ? impl_->status() : client::InForkedChild();
}

}  // namespace pharos
