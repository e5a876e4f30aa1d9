#include "net/grpc/open_connections.h"

#include <gtest/gtest.h>
#include <sys/socket.h>

#include <vector>

namespace pharos::net {
namespace {

Socket UnconnectedSocket() { return Socket(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)); }

TEST(OpenConnections, CountsEachClientsSocketsUntilTheyAreClosed) {
  absl::StatusOr<OpenConnections> connections = OpenConnections::Create();
  ASSERT_TRUE(connections.ok()) << connections.status();
  const IpAddress first = *IpAddress::Parse("192.0.2.1"), second = *IpAddress::Parse("192.0.2.2");
  std::vector<Socket> sockets;
  // Their list takes several reads.
  for (int i = 0; i < 500; ++i) {
    ASSERT_TRUE(
        connections->Add(sockets.emplace_back(UnconnectedSocket()), i < 3 ? first : second));
  }
  connections->RemoveClosed();
  EXPECT_EQ(connections->count(), 500);
  EXPECT_EQ(connections->count(first), 3);
  sockets.resize(2);
  connections->RemoveClosed();
  EXPECT_EQ(connections->count(), 2);
  EXPECT_EQ(connections->count(first), 2);
  EXPECT_EQ(connections->count(second), 0);
}

TEST(OpenConnections, DoesNotCountAnotherSocketWithTheSameDescriptor) {
  absl::StatusOr<OpenConnections> connections = OpenConnections::Create();
  ASSERT_TRUE(connections.ok()) << connections.status();
  ASSERT_TRUE(connections->Add(UnconnectedSocket(), {}));
  const Socket other = UnconnectedSocket();
  connections->RemoveClosed();
  EXPECT_EQ(connections->count(), 0);
}

}  // namespace
}  // namespace pharos::net
