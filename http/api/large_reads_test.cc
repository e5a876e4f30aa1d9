#include "http/api/large_reads.h"

#include <gtest/gtest.h>

#include <future>

#include "cluster/catalog/server_catalog.h"
#include "http/testing/test_exchange.h"

namespace pharos::http {
namespace {

// The reads of two HTTP threads. Long ones are held in the pool until Release.
class LargeReadsTest : public testing::Test {
 protected:
  static constexpr size_t kLong = size_t{64} << 20;

  LargeReadsTest() {
    const auto results = std::make_shared<SharedResults>();
    for (auto& reads : reads_) reads = std::make_unique<LargeReads>(loop_, results);
  }
  ~LargeReadsTest() override {
    loop_.Stop([this] { reads_ = {}; });
  }

  std::shared_ptr<TestExchange> Ask(const std::string& key, size_t cost = kLong, int thread = 0) {
    auto exchange = std::make_shared<TestExchange>();
    loop_.PostAndWait([&] { Run(exchange, key, cost, thread); });
    return exchange;
  }
  void Run(const std::shared_ptr<Exchange>& exchange, const std::string& key, size_t cost,
           int thread) {
    const uint64_t version = keeps_changing_ ? ++version_ : version_.load();
    reads_[thread]->Run(
        {.exchange = exchange,
         .key = key,
         .version = {version, 0},
         .cost = cost,
         .make =
             [=, this, released = released_] {
               if (cost == kLong) released.wait();
               ++made_;
               return ReadResult{JsonResponse(key + std::to_string(version)), false, version, {}};
             },
         .done = [exchange](const ReadResult& result) { exchange->Respond(result.response); },
         .retry = [=, this] { Run(exchange, key, cost, thread); }});
  }
  void Release() { release_.set_value(); }
  // Waits for the response.
  std::shared_ptr<const Body> BodyOf(const std::shared_ptr<TestExchange>& exchange) {
    const auto body = std::make_shared<std::promise<std::shared_ptr<const Body>>>();
    auto result = body->get_future();
    loop_.PostAndWait([&] {
      if (!exchange->responses.empty()) return body->set_value(exchange->responses[0].body);
      exchange->on_response = [body](const Response& response) { body->set_value(response.body); };
    });
    return result.get();
  }

  std::atomic<uint64_t> version_ = 1;
  std::atomic<bool> keeps_changing_ = false;
  std::atomic<int> made_ = 0;
  std::promise<void> release_;
  std::shared_future<void> released_ = release_.get_future();
  Loop loop_{"http-test"};
  std::array<std::unique_ptr<LargeReads>, 2> reads_;
};

TEST_F(LargeReadsTest, AShortReadDoesNotWaitForALongOne) {
  const auto held = Ask("all");
  EXPECT_EQ(BodyOf(Ask("web", kLargeReadBytes))->plain(), "web1");
  Release();
  EXPECT_EQ(BodyOf(held)->plain(), "all1");
}

TEST_F(LargeReadsTest, ThreadsShareABodyForAsLongAsItIsInUse) {
  {
    const auto first = Ask("all"), second = Ask("all"), third = Ask("all", kLong, 1);
    Release();
    EXPECT_EQ(BodyOf(first), BodyOf(second));
    EXPECT_EQ(BodyOf(first), BodyOf(third));
    EXPECT_EQ(BodyOf(first), BodyOf(Ask("all")));
    EXPECT_EQ(made_, 1);
  }
  EXPECT_EQ(BodyOf(Ask("all"))->plain(), "all1");
  EXPECT_EQ(made_, 2);
}

TEST_F(LargeReadsTest, LaterReadsShareAVersionThatIsNewerThanTheirArrival) {
  const auto first = Ask("all");
  keeps_changing_ = true;
  const auto second = Ask("all"), third = Ask("all"), fourth = Ask("all");
  Release();
  EXPECT_EQ(BodyOf(first)->plain(), "all1");
  for (const auto& later : {second, third, fourth}) EXPECT_EQ(BodyOf(later)->plain(), "all5");
  EXPECT_EQ(made_, 2);
}

TEST_F(LargeReadsTest, AnUnsharedReadWithoutAResultStartsOver) {
  for (const size_t cost : {size_t{1}, kLargeReadBytes}) {
    const auto exchange = std::make_shared<TestExchange>();
    const auto retry = [&] {
      reads_[0]->Respond(exchange, cost, [] { return JsonResponse("loaded"); });
    };
    const auto while_loading = [] { return std::nullopt; };
    loop_.PostAndWait([&] { reads_[0]->Respond(exchange, cost, while_loading, retry); });
    EXPECT_EQ(BodyOf(exchange)->plain(), "loaded");
  }
}

TEST_F(LargeReadsTest, OthersGetTheResponseOfAClientThatHasLeft) {
  const auto first = Ask("all"), second = Ask("all");
  loop_.PostAndWait([&] { first->Leave(); });
  Release();
  EXPECT_EQ(BodyOf(second)->plain(), "all1");
}

TEST_F(LargeReadsTest, DiscardsAResultIfThePermissionsChangedMeanwhile) {
  const RealClock clock;
  const acl::AccessControl control({});
  cluster::ServerCatalog catalog("dc1", clock);
  const auto first = std::make_shared<TestExchange>();
  first->SetAccess(std::make_shared<Access>(control, clock, "", Access::Lookup{}));
  loop_.PostAndWait([&] {
    Run(first, "all", kLong, 0);
    EXPECT_TRUE(first->access()
                    ->Refresh(*Published<registry::Snapshot>::ReadGuard(catalog.published()))
                    .ok());
  });
  const auto second = Ask("all");
  Release();
  EXPECT_EQ(BodyOf(first), BodyOf(second));
  EXPECT_EQ(made_, 2);
}

}  // namespace
}  // namespace pharos::http
