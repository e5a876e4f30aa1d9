#include "dns/forward/shared_resolver.h"

#include <latch>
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

SharedResolver::SharedResolver(const ResolverOptions& options, bool has_own_thread)
    : own_loop_(has_own_thread ? std::make_unique<Loop>("resolver", Loop::Priority::kPreferred)
                               : nullptr),
      loop_(own_loop_.get()),
      files_(std::make_shared<Files>(options, LastNameservers())) {
  if (own_loop_ != nullptr) own_loop_->PostAndWait([this] { Begin(); });
}

void SharedResolver::Begin() {
  mailbox_ = std::make_shared<LoopMailbox>(*loop_);
  resolver_ = std::make_unique<UvResolver>(loop_->uv(), files_->expanded);
  timer_ = std::make_unique<LoopTimer>(loop_->uv());
  FollowFiles();
}

void SharedResolver::Close(std::function<void()> closed) {
  mailbox_->Close();
  timer_.reset();
  files_.reset();
  resolver_->Close(std::move(closed));
}

SharedResolver::~SharedResolver() {
  if (own_loop_ == nullptr) return;
  std::latch closed(1);
  own_loop_->Post([&] { Close([&] { closed.count_down(); }); });
  closed.wait();
  own_loop_->Stop([&] { resolver_.reset(); });
}

void SharedResolver::Run(const std::function<void(UvResolver&)>& work) {
  loop_->PostAndWait([&] { work(*resolver_); });
}

void SharedResolver::Reconfigure(const ResolverOptions& options) {
  LastNameservers last;
  Run([&](UvResolver&) { last = last_; });
  auto files = std::make_shared<Files>(options, std::move(last));
  Run([&](UvResolver& resolver) {
    files_ = std::move(files);
    resolver.Reconfigure(files_->expanded);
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
      if (has_changed) resolver_->Reconfigure(files->expanded);
      FollowFiles();
    });
  });
}

ResolverClient::ResolverClient(SharedResolver& shared, Loop& loop)
    : shared_(shared),
      hosts_(shared.loop_ == nullptr),
      mailbox_(std::make_shared<LoopMailbox>(loop)) {
  if (!hosts_) return;
  shared_.loop_ = &loop;
  shared_.Begin();
}

ResolverClient::~ResolverClient() {
  mailbox_->Close();
  if (hosts_) shared_.resolver_.reset();
}

void ResolverClient::Resolve(const UpstreamQuestion& question, MonotonicTime /*now*/, Done done) {
  Ask(question, std::move(done), false);
}

void ResolverClient::ResolveOptional(const UpstreamQuestion& question, MonotonicTime /*now*/,
                                     Done done) {
  Ask(question, std::move(done), true);
}

std::optional<UpstreamAnswer> ResolverClient::FindCached(const UpstreamQuestion& question) {
  UpstreamAnswer answer;
  if (closed_ || !cache().FindAtAnyAge(question, MonotonicTime::Now(), answer, cache_counters_)) {
    return std::nullopt;
  }
  return answer;
}

void ResolverClient::WantRenewal(const UpstreamQuestion& question) {
  UvResolver& resolver = *shared_.resolver_;
  if (hosts_) return resolver.WantRenewal(question);
  if (!closed_) shared_.loop_->Post([&resolver, question] { resolver.WantRenewal(question); });
}

void ResolverClient::Ask(const UpstreamQuestion& question, Done done, bool optional) {
  UpstreamAnswer answer;
  if (closed_) return done(answer);
  UvResolver& resolver = *shared_.resolver_;
  const MonotonicTime now = MonotonicTime::Now();
  const CacheResult found = resolver.shared_cache().Find(question, now, answer, cache_counters_);
  if (found == CacheResult::kPopular) WantRenewal(question);
  if (found != CacheResult::kMiss) return done(answer);
  if (hosts_) return resolver.AskUpstreams(question, now, std::move(done), optional);

  const uint64_t number = next_number_++;
  waiting_.emplace(number, std::move(done));
  const auto on_answer = [this, mailbox = mailbox_, number](const UpstreamAnswer& given) {
    // Copied once, as it is gone when this returns.
    LoopMailbox::Post(mailbox, [this, number, kept = std::make_shared<UpstreamAnswer>(given)] {
      OnAnswer(number, *kept);
    });
  };
  shared_.loop_->Post([&resolver, question, on_answer, optional] {
    if (optional)
      return resolver.ResolveOptional(question, MonotonicTime::InfinitePast(), on_answer);
    resolver.Resolve(question, MonotonicTime::InfinitePast(), on_answer);
  });
}

void ResolverClient::OnAnswer(uint64_t number, const UpstreamAnswer& answer) {
  const auto at = waiting_.find(number);
  if (at == waiting_.end()) return;
  const Done done = std::move(at->second);
  waiting_.erase(at);
  done(answer);
}

void ResolverClient::Close(std::function<void()> closed) {
  closed_ = true;
  mailbox_->Close();
  const absl::flat_hash_map<uint64_t, Done> waiting = std::exchange(waiting_, {});
  for (const auto& [number, done] : waiting) done(UpstreamAnswer());
  if (hosts_) return shared_.Close(std::move(closed));
  closed();
}

}  // namespace pharos::dns
