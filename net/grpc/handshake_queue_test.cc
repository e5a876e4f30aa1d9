#include "net/grpc/handshake_queue.h"

#include <gtest/gtest.h>
#include <sys/socket.h>

#include <array>
#include <utility>
#include <vector>

namespace pharos::net {
namespace {

class HandshakeQueueTest : public testing::Test {
 protected:
  // Clients are numbered from 0.
  void Connect(size_t count, bool speaks) {
    for (size_t i = 0; i < count; ++i) {
      std::array<int, 2> ends{};
      ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM, 0, ends.data()), 0);
      queue_.Add(Socket(ends[0]), [this, number = clients_.size()](Socket served) {
        started_.push_back(number);
        served_.push_back(std::move(served));
      });
      clients_.emplace_back(ends[1]);
      ASSERT_TRUE(!speaks || send(ends[1], "x", 1, 0) == 1);
    }
  }

  static constexpr size_t kRunning = HandshakeQueue::kRunningMax;
  HandshakeQueue queue_;
  std::vector<Socket> clients_, served_;
  std::vector<size_t> started_;
};

TEST_F(HandshakeQueueTest, StartsTheNewestWhenTheServerHasReadAnother) {
  Connect(kRunning, true);
  queue_.Advance(0);
  Connect(3, true);
  queue_.Advance(HandshakeQueue::kRunMinMs);
  EXPECT_EQ(started_.size(), kRunning);
  char byte = 0;
  ASSERT_EQ(recv(served_[0].fd(), &byte, 1, 0), 1);
  queue_.Advance(HandshakeQueue::kRunMinMs);
  EXPECT_EQ(started_.back(), kRunning + 2);
  EXPECT_EQ(queue_.waiting(), 2);
  queue_.Advance(HandshakeQueue::kRunMaxMs);
  EXPECT_EQ(queue_.waiting(), 0);
}

TEST_F(HandshakeQueueTest, SilentClientsDelayOthersOnlyBriefly) {
  Connect(kRunning, false);
  queue_.Advance(0);
  Connect(1, true);
  queue_.Advance(HandshakeQueue::kRunMinMs - 1);
  EXPECT_EQ(queue_.waiting(), 1);
  queue_.Advance(HandshakeQueue::kRunMinMs);
  EXPECT_EQ(started_.back(), kRunning);
}

TEST_F(HandshakeQueueTest, SpendsNothingOnClientsThatHaveGone) {
  Connect(kRunning + 3, true);
  clients_.front() = Socket();
  clients_.back() = Socket();
  queue_.Advance(0);
  EXPECT_EQ(started_.front(), kRunning + 1);
  EXPECT_EQ(queue_.waiting(), 1);
}

}  // namespace
}  // namespace pharos::net
