#include "dns/forward/shared_resolver.h"

#include <gtest/gtest.h>

#include <atomic>
#include <latch>
#include <memory>
#include <vector>

#include "base/socket.h"
#include "dns/testing/upstream_test_message.h"

namespace pharos::dns {
namespace {

// A DNS thread, as far as resolving is concerned.
class Asker {
 public:
  explicit Asker(SharedResolver& shared) {
    loop_.PostAndWait([&] { client_ = std::make_unique<ResolverClient>(shared, loop_); });
  }
  ~Asker() {
    std::latch closed(1);
    loop_.Post([&] { client_->Close([&] { closed.count_down(); }); });
    closed.wait();
    loop_.PostAndWait([&] { client_.reset(); });
  }
  // `done` is called on the asker's thread.
  void Ask(const UpstreamQuestion& question, Resolver::Done done) {
    loop_.PostAndWait(
        [&] { client_->Resolve(question, MonotonicTime::InfinitePast(), std::move(done)); });
  }

 private:
  Loop loop_{"asker"};
  std::unique_ptr<ResolverClient> client_;
};

TEST(SharedResolver, AnswersAllWhoAsk) {
  for (const auto& [threads, has_own_thread] : {std::pair{1, false}, {3, true}, {3, false}}) {
    SharedResolver shared({}, has_own_thread);
    std::vector<std::unique_ptr<Asker>> askers;
    std::latch answered(threads);
    std::atomic<int> good{0};
    for (int i = 0; i < threads; ++i) {
      askers.push_back(std::make_unique<Asker>(shared));
      askers.back()->Ask(dns::Ask("localhost."), [&](const UpstreamAnswer& answer) {
        good += answer.answer.size() == 1 ? 1 : 0;
        answered.count_down();
      });
    }
    answered.wait();
    EXPECT_EQ(good, threads);
    while (!askers.empty()) askers.pop_back();
  }
}

TEST(SharedResolver, WhoWaitsGetsServFailAtTheEnd) {
  // Bound, and nobody reads from it.
  const absl::StatusOr<Socket> silent =
      OpenListeningSocket(Transport::kUdp, {IpAddress::V4({127, 0, 0, 1}), 0}, false);
  ASSERT_TRUE(silent.ok());
  for (const int threads : {1, 2}) {
    ResolverOptions options;
    options.upstreams = {{.address = BoundAddress(*silent)}};
    SharedResolver shared(options, threads > 1);
    int calls = 0;
    {
      Asker asker(shared);
      asker.Ask(dns::Ask("www.example."), [&calls](const UpstreamAnswer& answer) {
        EXPECT_EQ(answer.rcode, Rcode::kServFail);
        ++calls;
      });
    }
    EXPECT_EQ(calls, 1) << threads;
  }
}

}  // namespace
}  // namespace pharos::dns
