#include "dns/transport/read_poll.h"

#include <gtest/gtest.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <optional>
#include <utility>

#include "base/check.h"

namespace pharos::dns {
namespace {

class ReadPollTest : public testing::Test {
 protected:
  ReadPollTest() {
    CHECK(uv_loop_init(&loop_) == 0);
    poll_.emplace(&loop_, fd_, [this] { ++calls_; });
  }
  ~ReadPollTest() override {
    poll_.reset();
    uv_run(&loop_, UV_RUN_DEFAULT);
    CHECK(uv_loop_close(&loop_) == 0);
    close(fd_);
  }

  int CallsInOneTurn() {
    uv_run(&loop_, UV_RUN_NOWAIT);
    return std::exchange(calls_, 0);
  }

  const int fd_ = eventfd(0, EFD_CLOEXEC);
  uv_loop_t loop_{};
  std::optional<ReadPoll> poll_;
  int calls_ = 0;
};

TEST_F(ReadPollTest, CallsOnceInEachTurnWhileBusyAndThenOnlyForData) {
  EXPECT_EQ(CallsInOneTurn(), 0);
  poll_->SetBusy(true);
  EXPECT_EQ(CallsInOneTurn(), 1);
  poll_->SetBusy(false);
  EXPECT_EQ(CallsInOneTurn(), 0);
  EXPECT_EQ(uv_backend_timeout(&loop_), -1);
}

TEST_F(ReadPollTest, FindsDataThatCameWhileItWasBusy) {
  poll_->SetBusy(true);
  ASSERT_EQ(eventfd_write(fd_, 1), 0);
  EXPECT_EQ(CallsInOneTurn(), 1);
  poll_->SetBusy(false);
  EXPECT_EQ(CallsInOneTurn(), 1);
}

TEST_F(ReadPollTest, StaysClosed) {
  ASSERT_EQ(eventfd_write(fd_, 1), 0);
  poll_->SetBusy(true);
  poll_->Close();
  for (const bool busy : {true, false, true}) {
    poll_->SetBusy(busy);
    EXPECT_EQ(CallsInOneTurn(), 0);
  }
}

}  // namespace
}  // namespace pharos::dns
