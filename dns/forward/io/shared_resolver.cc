#include "dns/forward/io/shared_resolver.h"

#include <future>
#include <optional>
#include <utility>

namespace pharos::dns {

// The options, with the servers that their files name.
struct SharedResolver::Files {
  Files(ResolverOptions options, LastNameservers named)
      : given(std::move(options)), last(std::move(named)) {
    Update();
  }

  // Waits for the disk. Returns whether the files have changed.
  bool Update() {
    const std::string now = FilesFingerprint(given.upstreams, given.forward_zones);
    if (std::exchange(fingerprint, now) == now) return false;
    expanded = given;
    expanded.upstreams = ExpandFiles(given.upstreams, given.is_own, last);
    for (ForwardZone& zone : expanded.forward_zones) {
      if (zone.upstreams.empty()) continue;
      zone.upstreams = ExpandFiles(zone.upstreams, given.is_own, last);
      zone.awaits_file = zone.upstreams.empty();
    }
    return true;
  }

  const ResolverOptions given;
  LastNameservers last;
  ResolverOptions expanded;
  std::optional<std::string> fingerprint;  // Empty if the options name no file.
};

SharedResolver::SharedResolver(const ResolverOptions& options, size_t threads, bool has_own_thread)
    : own_loop_(has_own_thread ? std::make_unique<Loop>("resolver", Loop::Priority::kPreferred)
                               : nullptr),
      loop_(own_loop_.get()),
      files_(std::make_shared<Files>(options, LastNameservers())),
      forwarder_(files_->expanded, threads + 1) {
  if (own_loop_ != nullptr) own_loop_->PostAndWait([this] { Begin(); });
}

SharedForwarder& SharedResolver::Attach(Loop& loop) {
  if (loop_ == nullptr) {
    loop_ = &loop;
    Begin();
  }
  return forwarder_;
}

void SharedResolver::Begin() {
  mailbox_ = std::make_shared<LoopMailbox>(*loop_);
  resolver_ = std::make_unique<UvResolver>(loop_->uv(), forwarder_, mailbox_);
  resolver_->connections().SetTls(files_->expanded.tls);
  timer_ = std::make_unique<LoopTimer>(loop_->uv());
  FollowFiles();
}

void SharedResolver::Configure() {
  forwarder_.Use([this](Forwarder& forwarder) { forwarder.Configure(files_->expanded); });
  resolver_->connections().SetTls(files_->expanded.tls);
}

void SharedResolver::Close(std::function<void()> closed) {
  timer_.reset();
  files_.reset();
  resolver_->Close(std::move(closed));
}

SharedResolver::~SharedResolver() {
  if (own_loop_ == nullptr) return;
  std::promise<void> closed;
  own_loop_->Post([&] { Close([&] { closed.set_value(); }); });
  closed.get_future().wait();
  own_loop_->Stop([&] { resolver_.reset(); });
}

void SharedResolver::Run(const std::function<void(UvResolver&)>& work) {
  loop_->PostAndWait([&] { work(*resolver_); });
}

void SharedResolver::Reconfigure(const ResolverOptions& options) {
  LastNameservers last;
  Run([&](UvResolver&) { last = last_; });
  auto files = std::make_shared<Files>(options, std::move(last));
  Run([&](UvResolver&) {
    files_ = std::move(files);
    Configure();
    FollowFiles();
  });
}

void SharedResolver::FollowFiles() {
  last_ = files_->last;
  if (files_->fingerprint == "") return timer_->Cancel();
  timer_->Once(kFileInterval, [this] { CheckFiles(); });
}

void SharedResolver::CheckFiles() {
  file_checks_.Post([this, files = files_] {
    LoopMailbox::Post(mailbox_, [this, files, has_changed = files->Update()] {
      if (files != files_) return;
      if (has_changed) Configure();
      FollowFiles();
    });
  });
}

ResolverClient::ResolverClient(SharedResolver& shared, Loop& loop)
    : UvResolver(loop.uv(), shared.Attach(loop), std::make_shared<LoopMailbox>(loop)),
      hosted_(shared.loop_ == &loop ? &shared : nullptr) {}

ResolverClient::~ResolverClient() {
  if (hosted_ != nullptr) hosted_->resolver_.reset();
}

void ResolverClient::Close(std::function<void()> closed) {
  if (hosted_ == nullptr) return UvResolver::Close(std::move(closed));
  UvResolver::Close([this, closed = std::move(closed)] { hosted_->Close(closed); });
}

}  // namespace pharos::dns
