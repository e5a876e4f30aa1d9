#include "base/sockets/acceptor.h"

#include <gtest/gtest.h>
#include <sys/socket.h>

#include <optional>
#include <utility>

#include "base/check.h"
#include "base/log/fault.h"

namespace pharos {
namespace {

class AcceptorTest : public testing::Test {
 protected:
  AcceptorTest() {
    CHECK(uv_loop_init(&loop_) == 0);
    // A socket keeps only a port that it has asked for.
    address_ = BoundAddress(Open(*ParseSocketAddress("127.0.0.1", 0)));
    Socket socket = Open(address_);
    CHECK(StartListening(socket, "test", 8).ok());
    acceptor_.emplace(&loop_, std::move(socket), "test", 8,
                      [this](Socket /*connection*/, const auto& /*peer*/) { ++accepted_; });
  }
  ~AcceptorTest() override {
    acceptor_.reset();
    uv_run(&loop_, UV_RUN_DEFAULT);
    CHECK(uv_loop_close(&loop_) == 0);
  }

  static Socket Open(const SocketAddress& address) {
    return *OpenListeningSocket(Transport::kTcp, address, false);
  }

  void ExpectAccepts() {
    const Socket client(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
    sockaddr_storage to;
    const socklen_t size = address_.ToSockaddr(to);
    ASSERT_EQ(connect(client.fd(), reinterpret_cast<const sockaddr*>(&to), size), 0);
    while (accepted_ == 0) uv_run(&loop_, UV_RUN_ONCE);
    EXPECT_EQ(std::exchange(accepted_, 0), 1);
  }

  static bool HasFault() { return CurrentFaults().contains({FaultKind::kCannotListen, "test"}); }

  uv_loop_t loop_{};
  SocketAddress address_;
  std::optional<Acceptor> acceptor_;
  int accepted_ = 0;
};

TEST_F(AcceptorTest, ListensAgainAfterAShutdown) {
  ExpectAccepts();
  ASSERT_EQ(shutdown(acceptor_->fd(), SHUT_RDWR), 0);
  uv_run(&loop_, UV_RUN_ONCE);
  ExpectAccepts();
  EXPECT_FALSE(HasFault());
}

TEST_F(AcceptorTest, ReportsAFaultWhileAnotherSocketHasThePort) {
  ASSERT_EQ(shutdown(acceptor_->fd(), SHUT_RDWR), 0);
  {
    const Socket other = Open(address_);
    ASSERT_TRUE(StartListening(other, "other", 8).ok());
    uv_run(&loop_, UV_RUN_ONCE);
    EXPECT_TRUE(HasFault());
  }
  while (HasFault()) uv_run(&loop_, UV_RUN_ONCE);
  ExpectAccepts();
}

}  // namespace
}  // namespace pharos
