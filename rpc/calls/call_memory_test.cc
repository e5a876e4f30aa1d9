#include "rpc/calls/call_memory.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <future>
#include <list>
#include <memory>
#include <string>

#include "proto/discovery.pb.h"
#include "rpc/calls/response_builder.h"
#include "rpc/requests/errors.h"

namespace pharos::rpc {
namespace {

class CallMemoryTest : public testing::Test {
 protected:
  using Request = discovery::v1::HoldRequest;

  ~CallMemoryTest() override {
    loop_.Stop([this] { mailbox_->Close(); });
  }

  std::future<absl::Status> Receive(const ::grpc::ByteBuffer& bytes) {
    const auto status = std::make_shared<std::promise<absl::Status>>();
    memory_.Receive<Request>("client", bytes, CallMemory::Arrival::kCall,
                             [status](const auto& parsed) { status->set_value(parsed.status()); });
    return status->get_future();
  }
  static ::grpc::ByteBuffer Report(size_t output_bytes) {
    Request request;
    request.mutable_health()->set_output(std::string(output_bytes, 'o'));
    request.set_request_number(7);
    return Encode(request);
  }
  std::unique_ptr<MemoryShare> FillLargePart() {
    auto share = std::make_unique<MemoryShare>("client", budget_);
    share->ForceResize(budget_.LargestShare());
    return share;
  }

  MemoryBudget budget_{
      {.left_bytes = [] { return 0; }, .bytes_min = 12 << 20, .wait = absl::Milliseconds(300)}};
  Loop loop_{"test"};
  const std::shared_ptr<LoopMailbox> mailbox_ = std::make_shared<LoopMailbox>(loop_);
  CallMemory memory_{mailbox_, budget_};
};

TEST_F(CallMemoryTest, OnlyLargeRequestsWaitForLargeWork) {
  std::unique_ptr<MemoryShare> other = FillLargePart();
  EXPECT_EQ(Receive(Report(64'000)).get(), absl::OkStatus());
  const absl::Status refusal = Receive(Report(500'000)).get();
  EXPECT_TRUE(absl::IsResourceExhausted(refusal));
  EXPECT_TRUE(HasRetry(refusal));
  std::future<absl::Status> waiting = Receive(Report(500'000));
  other.reset();
  EXPECT_EQ(waiting.get(), absl::OkStatus());
}

TEST_F(CallMemoryTest, ARequestCountsAsLargeAsItIsWhenParsed) {
  Request request;
  for (int i = 0; i < 30'000; ++i) request.mutable_open()->add_instances();
  const ::grpc::ByteBuffer bytes = Encode(request);
  ASSERT_LT(bytes.Length(), 64'000U);
  EXPECT_GE(RequestBytes(*Request::descriptor(), bytes).value(), request.SpaceUsedLong());
  const absl::Status refusal = Receive(bytes).get();
  EXPECT_THAT(std::string(refusal.message()), testing::HasSubstr("a retry cannot succeed"));
  EXPECT_FALSE(HasRetry(refusal));
}

TEST_F(CallMemoryTest, MalformedRequestsAreInvalid) {
  for (const std::string text :
       {"\x12\x7f", "\x12\x02\x0a\x05", "\x08", "\x0f", "\x12\x03\x0a\x01\xff"}) {
    const ::grpc::Slice slice(text);
    EXPECT_TRUE(absl::IsInvalidArgument(Receive({&slice, 1}).get()));
  }
  EXPECT_TRUE(absl::IsInvalidArgument(Receive({}).get()));
  EXPECT_EQ(Receive(Encode(Request())).get(), absl::OkStatus());
  EXPECT_EQ(ReadIntegerField(Report(1000), Request::kRequestNumberFieldNumber), 7U);
}

TEST_F(CallMemoryTest, WatchesLeaveTheReserveToOthers) {
  std::list<WatchMemory> watches;
  while (watches.emplace_back(memory_, "client").Resize(kCallBytes).ok())
    ASSERT_LT(watches.size(), 1000U);
  EXPECT_EQ(watches.size() - 1, budget_.LargestShare() / kCallBytes);
  EXPECT_EQ(budget_.Read().used_bytes[static_cast<size_t>(MemoryPart::kReserve)], 0U);
  EXPECT_TRUE(WatchMemory(memory_, "another client").Resize(1 << 20).ok());
}

TEST_F(CallMemoryTest, LargeRequestsDoNotEndAWatchThatGrows) {
  const std::unique_ptr<MemoryShare> other = FillLargePart();
  WatchMemory watch(memory_, "client");
  EXPECT_TRUE(watch.Resize(1 << 20).ok());
  EXPECT_FALSE(watch.Resize(budget_.LargestShare() + 1).ok());
}

}  // namespace
}  // namespace pharos::rpc
