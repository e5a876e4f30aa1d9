#include "rpc/discovery/watches.h"

#include <grpcpp/server_context.h>
#include <uv.h>

#include <optional>
#include <utility>

#include "absl/strings/str_format.h"
#include "base/status_macros.h"
#include "rpc/calls/token_verifier.h"
#include "rpc/requests/errors.h"

namespace pharos::rpc {

using registry::Snapshot;

namespace {

constexpr size_t kViewBytes = 2048;

}  // namespace

Watches::~Watches() {
  for (const auto& [key, followed] : views_) context_.hub.Remove(followed->wake_id);
}

absl::Status Watches::Follow(WatchStream& stream, const std::string& key,
                             const std::function<std::unique_ptr<View>()>& make,
                             SetPosition resume) {
  auto found = views_.find(key);
  if (found == views_.end()) {
    auto followed = std::make_unique<Followed>(context_.memory, stream.memory_.client());
    followed->key = key;
    // The view's query has two more copies of what is in the key.
    followed->fixed_bytes = kViewBytes + 4 * key.size();
    RETURN_IF_ERROR(followed->memory.Resize(followed->fixed_bytes));
    followed->view = make();
    followed->subject = followed->view->Subjects().front();
    // Told of changes before it reads, so that none is missed.
    followed->wake_id =
        context_.hub.Add(followed->view->Subjects(),
                         [this, at = followed.get()](const std::set<registry::Topic>& topics) {
                           OnChange(*at, topics);
                         });
    found = views_.emplace(key, std::move(followed)).first;
    ++context_.counters.views;
  }
  Followed& followed = *found->second;
  followed.streams.emplace(stream.connection_, &stream);
  stream.followed_ = &followed;
  WhenThere(context_, followed.view->Subjects(),
            [weak = stream.weak_from_this(), resume](const absl::Status& there) {
              const auto self = weak.lock();
              if (self == nullptr || self->finished_) return;
              if (!there.ok()) return self->End(there);
              self->watches_.Begin(*self, resume);
            });
  return absl::OkStatus();
}

void Watches::Begin(WatchStream& stream, SetPosition resume) {
  stream.begun_ = true;
  if (MoveIfUnlike(stream, *CurrentCatalogs(context_))) return;
  if (resume.index != 0) {
    Followed& followed = *stream.followed_;
    const View& view = *followed.view;
    const CurrentCatalogs catalogs(context_);
    const absl::StatusOr<const Snapshot*> snapshot = catalogs->Find(followed.subject);
    if (!snapshot.ok()) return stream.End(snapshot.status());
    const bool refreshes = view.version() == 0 || view.RefreshesCheaply();
    if (refreshes && !RefreshFor(stream, *catalogs)) return;
    stream.version_ = view.VersionAt(resume).value_or(0);
    if (stream.version_ == view.version()) return stream.Send(view.Unchanged());
  }
  SendNext(stream);
}

void Watches::Leave(WatchStream& stream) {
  if (stream.followed_ == nullptr) return;
  stream.followed_->streams.erase({stream.connection_, &stream});
  if (stream.followed_->streams.empty()) stream.followed_->deserted_ns = uv_hrtime();
  stream.followed_ = nullptr;
}

void Watches::SendNext(WatchStream& stream) {
  if (stream.followed_ == nullptr || stream.sending_ || stream.waits_for_memory_ || !stream.begun_)
    return;
  const View& view = *stream.followed_->view;
  if (stream.version_ != 0) {
    if (stream.version_ == view.version()) return stream.SendStateIfChanged();
    if (const ::grpc::ByteBuffer* step = view.StepFrom(stream.version_)) {
      ++stream.version_;
      return stream.Send(*step);
    }
  }
  SendFull(stream, nullptr);
}

void Watches::SendFull(WatchStream& stream, SharedShare granted) {
  if (!stream.begun_) return;  // It has moved to another view while it waited for memory.
  Followed& followed = *stream.followed_;
  View& view = *followed.view;
  size_t needed_bytes = 0;
  View::Parts parts = view.full();
  {
    const CurrentCatalogs catalogs(context_);
    const absl::StatusOr<const Snapshot*> snapshot = catalogs->Find(followed.subject);
    if (!snapshot.ok()) return stream.End(snapshot.status());
    if (parts == nullptr || view.RefreshesCheaply()) {
      if (!RefreshFor(stream, *catalogs)) return;
      parts = view.full();
    }
    if (parts == nullptr) {
      if (granted == nullptr) granted = context_.memory.NewShare(stream.memory_.client());
      parts = view.EncodeFull(*catalogs, std::move(granted), needed_bytes);
    }
  }
  if (parts != nullptr) {
    if (followed.streams.size() > 1) followed.full = parts;
    ++(stream.version_ == 0 ? context_.counters.encoded : context_.counters.caught_up);
    stream.version_ = view.version();
    return stream.Send(std::move(parts));
  }
  stream.waits_for_memory_ = true;
  context_.memory.Wait(stream.memory_.client(), needed_bytes, 0,
                       [weak = stream.weak_from_this()](const absl::StatusOr<SharedShare>& share) {
                         const auto self = weak.lock();
                         if (self == nullptr || self->finished_) return;
                         if (!share.ok()) return self->End(share.status());
                         self->waits_for_memory_ = false;
                         self->watches_.SendFull(*self, *share);
                       });
}

std::vector<WatchStream*> Watches::BegunStreams(const Followed& followed) {
  std::vector<WatchStream*> begun;
  for (const auto& [connection, stream] : followed.streams) {
    if (stream->begun_) begun.push_back(stream);
  }
  return begun;
}

bool Watches::MoveIfUnlike(WatchStream& stream, const Catalogs& catalogs) {
  View& view = *stream.followed_->view;
  if (view.other_datacenter_count() == 0) return false;
  std::string key = stream.followed_->key;
  std::unique_ptr<View> fork = view.ForkIfUnlike(*stream.caller_, catalogs, key);
  if (fork == nullptr) return false;
  Leave(stream);
  stream.begun_ = false;
  stream.version_ = 0;
  const absl::Status following = Follow(stream, key, [&fork] { return std::move(fork); }, {});
  if (!following.ok()) stream.End(following);
  return true;
}

bool Watches::FollowTargets(Followed& followed, const Catalogs& catalogs) {
  View& view = *followed.view;
  const size_t datacenter_count = view.other_datacenter_count();
  const SteeringInputs inputs = view.FindInputs(catalogs);
  if (view.other_datacenter_count() != datacenter_count) {
    for (WatchStream* stream : BegunStreams(followed)) MoveIfUnlike(*stream, catalogs);
  }
  if (inputs.subjects.empty() && inputs.missing.empty()) {
    followed.targets.reset();
    return true;
  }
  if (followed.targets == nullptr) {
    followed.targets =
        std::make_unique<TargetWatch>(context_, [this, &followed] { OnChange(followed, {}); });
  }
  return followed.targets->Follow(inputs);
}

bool Watches::RefreshFor(WatchStream& stream, const Catalogs& catalogs) {
  Followed& followed = *stream.followed_;
  if (!Refresh(followed, catalogs, nullptr) || stream.followed_ != &followed) return false;
  // A client that has just connected keeps what it knows, and may try another agent.
  if (!stream.has_set_ && !followed.view->status().ok()) stream.End(followed.view->status());
  return !stream.finished_;
}

bool Watches::Refresh(Followed& followed, const Catalogs& catalogs,
                      const std::set<registry::Topic>* topics) {
  View& view = *followed.view;
  if (!FollowTargets(followed, catalogs)) return false;
  if (view.Refresh(catalogs, topics, context_.memory.budget(), followed.memory.client())) {
    followed.full.reset();
    if (topics != nullptr) ++context_.counters.encoded;
  }
  const absl::Status room = followed.memory.Resize(
      followed.fixed_bytes + view.bytes() + (followed.targets ? followed.targets->bytes() : 0));
  if (room.ok()) return true;
  view.Reset();
  followed.full.reset();
  for (WatchStream* stream : BegunStreams(followed)) stream->End(room);
  return false;
}

void Watches::OnChange(Followed& followed, const std::set<registry::Topic>& topics) {
  absl::Status found;
  {
    const CurrentCatalogs catalogs(context_);
    const absl::StatusOr<const Snapshot*> snapshot = catalogs->Find(followed.subject);
    found = snapshot.status();
    if (found.ok() && !Refresh(followed, *catalogs, &topics)) return;
  }
  for (WatchStream* stream : BegunStreams(followed))
    found.ok() ? SendNext(*stream) : stream->End(found);
}

void Watches::Sweep(uint64_t now_ns) {
  for (auto at = views_.begin(); at != views_.end();) {
    Followed& followed = *at->second;
    followed.full.reset();
    followed.view->Trim();
    if (followed.streams.empty() &&
        (context_.memory.is_short() || now_ns - followed.deserted_ns > kLingerNs)) {
      context_.hub.Remove(followed.wake_id);
      views_.erase(at++);
      --context_.counters.views;
    } else {
      ++at;
    }
  }
}

WatchStream* WatchStream::Start(const Context& context, Watches& watches,
                                ::grpc::CallbackServerContext* call, size_t request_bytes,
                                Begin begin) {
  const auto stream = std::make_shared<WatchStream>(context, watches, call);
  stream->self_ = stream;
  stream->Post([](WatchStream& self) { self.context_.streams.Add(&self); });
  stream->memory_.Admit(stream, request_bytes,
                        [&self = *stream, begin = std::move(begin),
                         token = TokenOf(*call)](const absl::Status& room) {
                          self.Post([room, token, begin](WatchStream& admitted) {
                            admitted.OnAdmitted(room, token, begin);
                          });
                        });
  return stream.get();
}

void WatchStream::OnAdmitted(const absl::Status& room, const std::string& token,
                             const Begin& begin) {
  if (finished_) return;
  if (context_.stopping) return Stop();
  if (!room.ok()) {
    ++context_.counters.refused_streams;
    return End(room);
  }
  context_.tokens.Verify(
      token, [begin, weak = weak_from_this()](const absl::StatusOr<SharedAccess>& access) {
        const auto verified = weak.lock();
        if (verified == nullptr || verified->finished_) return;
        if (!access.ok()) return verified->End(access.status());
        const absl::Status begun =
            begin(*verified, verified->caller_.emplace(verified->context_.access, *access));
        if (!begun.ok()) verified->End(begun);
      });
}

WatchStream::WatchStream(const Context& context, Watches& watches,
                         ::grpc::CallbackServerContext* call)
    : context_(context),
      watches_(watches),
      call_(call),
      connection_(std::hash<std::string>()(call->peer())),
      count_(context.counters.watch_streams),
      memory_(context.memory, ClientOf(call->peer())) {}

template <typename Step>
void WatchStream::Post(Step step) {
  LoopMailbox::Post(context_.mailbox,
                    [self = shared_from_this(), step = std::move(step)] { step(*self); });
}

void WatchStream::Send(const ::grpc::ByteBuffer& message) {
  sending_ = has_set_ = true;
  sending_since_ns_ = uv_hrtime();
  message_ = message;  // Shares the octets.
  ++context_.counters.sent;
  StartWrite(&message_);
}

// Each part shares its octets with all who are sent the same.
void WatchStream::Send(View::Parts parts) {
  parts_ = std::move(parts);
  next_part_ = 1;
  Send(parts_->front());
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
  if (const absl::Status targets = followed_->view->status(); !targets.ok()) {
    state.set_datacenter_unreachable(true);
    if (!state.cut_off()) state.set_reason(std::string(targets.message()));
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
    self.message_.Clear();
    if (self.finished_) return;
    if (!ok) return self.End(absl::CancelledError("client disconnected"));
    if (self.parts_ != nullptr && self.next_part_ < self.parts_->size())
      return self.Send((*self.parts_)[self.next_part_++]);
    self.parts_.reset();
    self.watches_.SendNext(self);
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
