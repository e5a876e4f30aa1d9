// What the streams that send the newest state have in common: they take their steps on the thread
// `grpc`, own themselves until gRPC is done with them, and have one message on its way at most. A
// client that does not read misses states, and none waits for it.
#pragma once

#include <grpcpp/support/server_callback.h>
#include <uv.h>

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "registry/snapshot/topic.h"
#include "rpc/calls/context.h"
#include "rpc/calls/target_watch.h"
#include "rpc/calls/token_verifier.h"
#include "rpc/requests/errors.h"

namespace pharos::rpc {

// `Reactor` is gRPC's, with Finish and a StartWrite that takes bytes.
template <typename Reactor>
class SendingStream : public Reactor,
                      public Stream,
                      public std::enable_shared_from_this<SendingStream<Reactor>> {
 public:
  // Hands the stream to gRPC, and has it begin on its thread.
  template <typename Derived, typename... Arguments>
  static Derived* Start(const Context& context, Arguments&&... arguments) {
    const auto derived = std::make_shared<Derived>(context, std::forward<Arguments>(arguments)...);
    const std::shared_ptr<SendingStream> stream = derived;
    stream->self_ = stream;
    stream->Post([](SendingStream& self) { self.context_.streams.Add(&self); });
    stream->memory_.Admit(stream, stream->RequestSize(),
                          [&self = *stream](const absl::Status& room) {
                            self.Post([room](SendingStream& admitted) { admitted.Begin(room); });
                          });
    return derived.get();
  }

  void OnWriteDone(bool ok) override {
    Post([ok](SendingStream& self) {
      self.sending_ = false;
      self.message_.Clear();
      if (self.finished_) return self.Finish(self.end_);
      if (!ok) return self.End(absl::CancelledError("client disconnected"));
      self.SendNext();
    });
  }
  void OnCancel() override {
    Post([](SendingStream& self) { self.End(absl::CancelledError("client disconnected")); });
  }
  void OnDone() override {
    std::shared_ptr<SendingStream> self = std::move(self_);
    LoopMailbox::Post(context_.mailbox,
                      [self = std::move(self)] { self->context_.streams.Remove(self.get()); });
  }
  void Stop() override {
    End(absl::UnavailableError("the agent is shutting down; retry or use another agent"));
  }
  const http::Access* access() const override { return caller_ ? caller_->own().get() : nullptr; }
  bool IsRemoteAccessCurrent(const registry::Snapshot& catalog) override {
    return !caller_ || caller_->IsRemoteCurrent(catalog);
  }
  void OnAccessChanged(const absl::Status& why) override { End(why); }
  void CheckProgress(uint64_t now_ns) override {
    if (!sending_ || now_ns - sending_since_ns_ < Streams::kStallNs) return;
    ++context_.counters.stalled;
    call_->TryCancel();
  }

 protected:
  // `open` counts the streams of this kind.
  SendingStream(const Context& context, ::grpc::CallbackServerContext* call,
                std::atomic<uint64_t>& open)
      : context_(context),
        call_(call),
        count_(open),
        memory_(context.memory, ClientOf(call->peer())) {}

  // Everything below is for the thread `grpc`, but Post, which is how to get there.
  template <typename Step>
  void Post(Step step) {
    LoopMailbox::Post(context_.mailbox,
                      [self = this->shared_from_this(), step = std::move(step)] { step(*self); });
  }
  // The memory of the request that came with the call (RequestBytes). On gRPC's thread.
  virtual size_t RequestSize() const { return 0; }
  // It may begin: the agent is not stopping, and there is memory for it.
  virtual void Opened() {}
  // Sends what is newest, if that is not under way or known; see may_send().
  virtual void SendNext() = 0;

  bool may_send() const { return !finished_ && !sending_ && !lacks_; }
  bool finished() const { return finished_; }
  const Context& context() const { return context_; }
  WatchMemory& memory() { return memory_; }
  // Verifies the token, and calls `then` unless the stream has ended by then. On success, caller()
  // is set.
  void Authorize(const std::string& token, std::function<void(const absl::Status&)> then) {
    context_.tokens.Verify(token, [weak = this->weak_from_this(), then = std::move(then)](
                                      const absl::StatusOr<SharedAccess>& access) {
      const auto self = weak.lock();
      if (self == nullptr || self->finished_) return;
      if (access.ok()) self->caller_.emplace(self->context_.access, *access);
      then(access.status());
    });
  }
  ReadAccess* caller() { return caller_ ? &*caller_ : nullptr; }
  void Send(const ::grpc::ByteBuffer& message) {
    sending_ = true;
    sending_since_ns_ = uv_hrtime();
    message_ = message;
    this->StartWrite(&message_);
  }
  // SendNext is to be thought of, too, when one of these subjects changes; in place of earlier
  // ones. It is called, too, once those of the agent's own datacenter are there; until then nothing
  // is to be sent. Another datacenter holds nothing up.
  void Follow(const std::vector<Subject>& subjects, TopicHub::Wake wake) {
    const uint64_t before = wake_id_;
    std::vector<registry::Topic> topics;
    for (const Subject& subject : subjects) {
      if (!subject.is_remote()) topics.push_back(subject.topic);
    }
    wake_id_ = context_.hub.Add(subjects, std::move(wake));
    context_.hub.Remove(before);
    lacks_ = true;
    // It may be there only when the stream, or its server, has ended.
    context_.catalog.Fetch(topics, [mailbox = context_.mailbox, weak = this->weak_from_this(),
                                    id = wake_id_](const absl::Status& status) {
      LoopMailbox::Post(mailbox, [weak, id, status] {
        const auto stream = weak.lock();
        if (stream == nullptr || stream->finished_ || stream->wake_id_ != id) return;
        if (!status.ok()) return stream->End(status);
        stream->lacks_ = false;
        stream->SendNext();
      });
    });
  }
  // As TargetWatch::Follow, for one of the stream's names. Empty inputs end that.
  bool FollowTargets(const std::string& name, const SteeringInputs& inputs) {
    if (inputs.subjects.empty()) {
      targets_.erase(name);
      return true;
    }
    const auto changed = [this, name] { OnTargetsChanged(name); };
    return targets_.try_emplace(name, context_, changed).first->second.Follow(inputs);
  }
  virtual void OnTargetsChanged(const std::string& /*name*/) { SendNext(); }
  size_t TargetBytes() const {
    size_t bytes = 0;
    for (const auto& [name, watch] : targets_) bytes += watch.bytes();
    return bytes;
  }
  void End(const absl::Status& status) {
    if (finished_) return;
    finished_ = true;
    context_.hub.Remove(wake_id_);
    targets_.clear();
    end_ = ToGrpcStatus(status);
    // gRPC forbids Finish while a write is in flight.
    if (!sending_) this->Finish(end_);
  }

 private:
  void Begin(const absl::Status& room) {
    if (finished_) return;
    if (context_.stopping) return Stop();
    if (!room.ok()) {
      ++context_.counters.refused_streams;
      return End(room);
    }
    Opened();
  }

  const Context& context_;
  ::grpc::CallbackServerContext* call_;
  StreamCount count_;
  WatchMemory memory_;
  ::grpc::ByteBuffer message_;  // Being sent.
  std::shared_ptr<SendingStream> self_;
  std::optional<ReadAccess> caller_;
  ::grpc::Status end_;  // Once finished.
  uint64_t wake_id_ = 0;
  std::map<std::string, TargetWatch> targets_;  // By name.
  bool sending_ = false, finished_ = false, lacks_ = false;
  uint64_t sending_since_ns_ = 0;
};

}  // namespace pharos::rpc
