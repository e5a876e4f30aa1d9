#include "dns/forward/io/shared_resolver.h"

#include <gtest/gtest.h>
#include <poll.h>

#include <atomic>
#include <future>
#include <latch>
#include <memory>
#include <optional>
#include <vector>

#include "base/check.h"
#include "base/sockets/socket.h"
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
  // The number of records. Returns once the forwarder has the question.
  std::future<size_t> Ask(std::string_view name) {
    const auto records = std::make_shared<std::promise<size_t>>();
    Ask(dns::Ask(name), [this, records](const UpstreamAnswer& answer) {
      EXPECT_TRUE(loop_.IsCurrentThread());
      records->set_value(answer.answer.size());
    });
    const auto handled = std::make_shared<std::promise<void>>();
    Ask(dns::Ask("localhost."), [handled](const UpstreamAnswer&) { handled->set_value(); });
    handled->get_future().wait();
    return records->get_future();
  }
  void WaitForTimers() {
    std::latch fired(1);
    std::optional<LoopTimer> timer;
    // The second fires in a later iteration, so the loop has run all its handles.
    loop_.Post([&] {
      timer.emplace(loop_.uv()).Once(absl::Milliseconds(1), [&] {
        timer->Once(absl::Milliseconds(1), [&] { fired.count_down(); });
      });
    });
    fired.wait();
    loop_.PostAndWait([&] { timer.reset(); });
  }

 private:
  Loop loop_{"asker"};
  std::unique_ptr<ResolverClient> client_;
};

TEST(SharedResolver, AnswersAllWhoAsk) {
  for (const auto& [threads, has_own_thread] : {std::pair{1, false}, {3, true}, {3, false}}) {
    SharedResolver shared({}, static_cast<size_t>(threads), has_own_thread);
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
    SharedResolver shared(options, 1, threads > 1);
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

// Two DNS threads, and a recursor that the test plays.
class SharedResolverThreads : public testing::Test {
 protected:
  struct Datagram {
    std::vector<uint8_t> message = std::vector<uint8_t>(512);
    sockaddr_storage from{};
  };

  // The next query for the name; others are dropped.
  Datagram Receive(std::string_view name) {
    while (true) {
      pollfd readable{.fd = socket_.fd(), .events = POLLIN, .revents = 0};
      CHECK(poll(&readable, 1, 60'000) == 1);
      Datagram query;
      socklen_t length = sizeof query.from;
      query.message.resize(
          static_cast<size_t>(recvfrom(socket_.fd(), query.message.data(), query.message.size(), 0,
                                       reinterpret_cast<sockaddr*>(&query.from), &length)));
      Name qname;
      CHECK(qname.ReadUncompressed(Octets(query.message).subspan(kHeaderOctets)));
      if (qname == Ask(name).qname) return query;
    }
  }
  void Reply(const Datagram& query, const std::string& name) {
    const auto reply = MakeReply(query.message, {.answer = {name + " 0 IN A 192.0.2.1"}});
    sendto(socket_.fd(), reply.data(), reply.size(), 0,
           reinterpret_cast<const sockaddr*>(&query.from), sizeof query.from);
  }
  ResolverOptions MakeOptions() const {
    ResolverOptions options;
    options.upstreams = {{.address = BoundAddress(socket_)}};
    options.upstream_timeout = options.deadline = absl::Minutes(1);
    return options;
  }

  Socket socket_ = *OpenListeningSocket(Transport::kUdp, {IpAddress::V4({127, 0, 0, 1}), 0}, false);
  SharedResolver shared_{MakeOptions(), 2, true};
  Asker first_{shared_}, second_{shared_};
};

TEST_F(SharedResolverThreads, OneReplyAnswersBothWhileTheResolversThreadIsBusy) {
  shared_.Run([this](UvResolver&) {
    std::future<size_t> first = first_.Ask("a.example."), second = second_.Ask("a.example.");
    Reply(Receive("a.example."), "a.example.");
    EXPECT_EQ(first.get(), 1u);
    EXPECT_EQ(second.get(), 1u);
  });
}

TEST_F(SharedResolverThreads, AThreadKeepsRunningDuringAFlushAndAsksAfterwards) {
  const auto records = std::make_shared<std::promise<size_t>>();
  shared_.forwarder().Use([&](Forwarder&) {
    first_.Ask(Ask("a.example."), [records](const UpstreamAnswer& answer) {
      records->set_value(answer.answer.size());
    });
    first_.WaitForTimers();
  });
  Reply(Receive("a.example."), "a.example.");
  EXPECT_EQ(records->get_future().get(), 1u);
}

TEST_F(SharedResolverThreads, AnotherThreadsTimerRetransmitsFromTheSamePort) {
  first_.Ask("a.example.");
  std::future<size_t> second = second_.Ask("b.example.");
  const Datagram query = Receive("b.example."), again = Receive("b.example.");
  EXPECT_EQ(SocketAddress::FromSockaddr(again.from), SocketAddress::FromSockaddr(query.from));
  Reply(again, "b.example.");
  EXPECT_EQ(second.get(), 1u);
}

}  // namespace
}  // namespace pharos::dns
