#include "rpc/watches.h"

#include <grpcpp/server_context.h>
#include <uv.h>

#include <optional>
#include <utility>

#include "absl/strings/str_format.h"
#include "rpc/errors.h"
#include "rpc/token_verifier.h"

namespace pharos::rpc {

using registry::Snapshot;

Watches::~Watches() {
  for (const auto& [key, followed] : views_) context_.hub.Remove(followed->wake_id);
}

absl::Status Watches::Follow(WatchStream& stream, const std::string& key,
                             const std::function<std::unique_ptr<View>()>& make,
                             uint64_t resume_index) {
  auto found = views_.find(key);
  if (found == views_.end()) {
    if (views_.size() >= kViewsMax) {
      return WithRetry(absl::ResourceExhaustedError(
                           "too many distinct watches on this agent; try another agent"),
                       absl::Seconds(60));
    }
    auto followed = std::make_unique<Followed>();
    followed->view = make();
    followed->subject = followed->view->Subjects().front();
    // Told of changes before it reads, so that none is missed.
    followed->wake_id =
        context_.hub.Add(followed->view->Subjects(),
                         [this, at = followed.get()](const std::set<registry::Topic>& topics) {
                           Refresh(*at, topics);
                         });
    found = views_.emplace(key, std::move(followed)).first;
    ++context_.counters.views;
  }
  Followed& followed = *found->second;
  followed.streams.emplace(stream.connection_, &stream);
  stream.followed_ = &followed;
  WhenThere(context_, followed.view->Subjects(),
            [weak = stream.weak_from_this(), resume_index](const absl::Status& there) {
              const auto self = weak.lock();
              if (self == nullptr || self->finished_) return;
              if (!there.ok()) return self->End(there);
              self->watches_.Begin(*self, resume_index);
            });
  return absl::OkStatus();
}

void Watches::Begin(WatchStream& stream, uint64_t resume_index) {
  stream.begun_ = true;
  View& view = *stream.followed_->view;
  const CurrentCatalogs catalogs(context_);
  const absl::StatusOr<const Snapshot*> snapshot = catalogs->Find(stream.followed_->subject);
  if (!snapshot.ok()) return stream.End(snapshot.status());
  if (view.version() == 0 || view.FullIsRead()) view.Refresh(**snapshot, nullptr);
  const std::optional<uint64_t> has =
      resume_index == 0 ? std::nullopt : view.VersionAt(resume_index);
  if (!has) {
    stream.version_ = view.version();
    ++context_.counters.encoded;
    stream.Send(view.Full(**snapshot));
  } else if (*has == view.version()) {
    stream.version_ = *has;
    stream.Send(view.Unchanged());
  } else {
    stream.version_ = *has;
    SendNext(stream);
  }
}

void Watches::Leave(WatchStream& stream) {
  if (stream.followed_ == nullptr) return;
  stream.followed_->streams.erase({stream.connection_, &stream});
  if (stream.followed_->streams.empty()) stream.followed_->deserted_ns = uv_hrtime();
  stream.followed_ = nullptr;
}

void Watches::SendNext(WatchStream& stream) {
  if (stream.followed_ == nullptr || stream.sending_ || !stream.begun_) return;
  View& view = *stream.followed_->view;
  if (stream.version_ == view.version()) return stream.SendStateIfChanged();
  if (const ::grpc::ByteBuffer* step = view.StepFrom(stream.version_)) {
    ++stream.version_;
    return stream.Send(*step);
  }
  const CurrentCatalogs catalogs(context_);
  const absl::StatusOr<const Snapshot*> snapshot = catalogs->Find(stream.followed_->subject);
  if (!snapshot.ok()) return stream.End(snapshot.status());
  if (view.FullIsRead()) view.Refresh(**snapshot, nullptr);
  stream.version_ = view.version();
  ++context_.counters.caught_up;
  stream.Send(view.Full(**snapshot));
}

void Watches::Refresh(Followed& followed, const std::set<registry::Topic>& topics) {
  absl::Status found;
  {
    const CurrentCatalogs catalogs(context_);
    const absl::StatusOr<const Snapshot*> snapshot = catalogs->Find(followed.subject);
    found = snapshot.status();
    if (found.ok() && followed.view->Refresh(**snapshot, &topics)) ++context_.counters.encoded;
  }
  // A stream that ends leaves the set.
  for (auto at = followed.streams.begin(); at != followed.streams.end();) {
    WatchStream* const stream = (at++)->second;
    if (found.ok()) {
      SendNext(*stream);
    } else if (stream->begun_) {
      stream->End(found);
    }
  }
}

void Watches::Sweep(uint64_t now_ns) {
  for (auto at = views_.begin(); at != views_.end();) {
    const Followed& followed = *at->second;
    if (followed.streams.empty() && now_ns - followed.deserted_ns > kLingerNs) {
      context_.hub.Remove(followed.wake_id);
      views_.erase(at++);
      --context_.counters.views;
    } else {
      ++at;
    }
  }
}

WatchStream* WatchStream::Start(const Context& context, Watches& watches,
                                ::grpc::CallbackServerContext* call, Begin begin) {
  const auto stream = std::make_shared<WatchStream>(context, watches, call);
  stream->self_ = stream;
  stream->Post([begin = std::move(begin), token = TokenOf(*call)](WatchStream& self) {
    self.context_.streams.Add(&self);
    if (self.finished_) return;
    if (self.context_.stopping) return self.Stop();
    if (self.count_.too_many()) {
      return self.End(WithRetry(absl::ResourceExhaustedError("too many open streams on this agent"),
                                absl::Seconds(1)));
    }
    self.context_.tokens.Verify(
        token, [begin, weak = self.weak_from_this()](const absl::StatusOr<SharedAccess>& access) {
          const auto verified = weak.lock();
          if (verified == nullptr || verified->finished_) return;
          if (!access.ok()) return verified->End(access.status());
          const absl::Status begun =
              begin(*verified, verified->caller_.emplace(verified->context_.access, *access));
          if (!begun.ok()) verified->End(begun);
        });
  });
  return stream.get();
}

WatchStream::WatchStream(const Context& context, Watches& watches,
                         ::grpc::CallbackServerContext* call)
    : context_(context),
      watches_(watches),
      call_(call),
      connection_(std::hash<std::string>()(call->peer())),
      count_(context.counters, context.counters.watch_streams) {}

template <typename Step>
void WatchStream::Post(Step step) {
  LoopMailbox::Post(context_.mailbox,
                    [self = shared_from_this(), step = std::move(step)] { step(*self); });
}

void WatchStream::Send(const ::grpc::ByteBuffer& message) {
  sending_ = true;
  sending_since_ns_ = uv_hrtime();
  message_ = message;  // Shares the octets.
  ++context_.counters.sent;
  StartWrite(&message_);
}

// Each part shares its octets with all who are sent the same.
void WatchStream::Send(const std::vector<::grpc::ByteBuffer>& parts) {
  parts_.assign(parts.begin() + 1, parts.end());
  Send(parts.front());
}

void WatchStream::SendStateIfChanged() {
  if (!reports_state_) return;
  discovery::v1::AgentState state = context_.contact.ForWatchers();
  const Subject& subject = followed_->subject;
  if (subject.is_remote() && CurrentCatalogs(context_)->IsUnreachable(subject)) {
    state.set_datacenter_unreachable(true);
    if (!state.cut_off()) {
      state.set_reason(
          absl::StrFormat("the agent cannot reach datacenter \"%s\"", Excerpt(subject.datacenter)));
    }
  }
  if (!Differ(state, reported_)) return;
  reported_ = std::move(state);
  discovery::v1::WatchResponse report;
  *report.mutable_agent_state() = reported_;
  Send(Encode(report));
}

void WatchStream::OnWriteDone(bool ok) {
  Post([ok](WatchStream& self) {
    self.sending_ = false;
    if (self.finished_) return;
    if (!ok) return self.End(absl::CancelledError("client disconnected"));
    if (self.parts_.empty()) return self.watches_.SendNext(self);
    const ::grpc::ByteBuffer next = self.parts_.front();
    self.parts_.pop_front();
    self.Send(next);
  });
}

void WatchStream::OnCancel() {
  Post([](WatchStream& self) { self.End(absl::CancelledError("client disconnected")); });
}

void WatchStream::OnDone() {
  std::shared_ptr<WatchStream> self = std::move(self_);
  LoopMailbox::Post(context_.mailbox,
                    [self = std::move(self)] { self->context_.streams.Remove(self.get()); });
}

void WatchStream::Stop() {
  End(absl::UnavailableError("the agent is shutting down; retry or use another agent"));
}

void WatchStream::CheckProgress(uint64_t now_ns) {
  if (finished_ || !sending_ || now_ns - sending_since_ns_ < Streams::kStallNs) return;
  ++context_.counters.stalled;
  // Nothing more can be said to a client that does not read.
  call_->TryCancel();
}

void WatchStream::End(const absl::Status& status) {
  if (finished_) return;
  finished_ = true;
  watches_.Leave(*this);
  Finish(ToGrpcStatus(status));
}

}  // namespace pharos::rpc
