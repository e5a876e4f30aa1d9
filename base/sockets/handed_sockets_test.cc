#include "base/sockets/handed_sockets.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/socket.h>

#include <array>
#include <cstdlib>
#include <string>

namespace pharos {
namespace {

TEST(HandedSockets, KeepWhatCameWhileNobodyListened) {
  absl::StatusOr<Socket> first =
      OpenListeningSocket(Transport::kUdp, {*IpAddress::Parse("127.0.0.1")}, true);
  ASSERT_TRUE(first.ok()) << first.status();
  const SocketAddress address = BoundAddress(*first);
  HandedSockets handed;
  handed.Add(first->fd());
  *first = Socket();
  const Socket client(socket(AF_INET, SOCK_DGRAM, 0));
  sockaddr_storage to{};
  const socklen_t size = address.ToSockaddr(to);
  ASSERT_EQ(sendto(client.fd(), "?", 1, 0, reinterpret_cast<const sockaddr*>(&to), size), 1);

  EXPECT_FALSE(handed.Take(Transport::kTcp, address).has_value());
  const std::optional<Socket> second = handed.Take(Transport::kUdp, address);
  ASSERT_TRUE(second.has_value());
  std::array<char, 8> octets{};
  EXPECT_EQ(recv(second->fd(), octets.data(), octets.size(), 0), 1);
  EXPECT_FALSE(handed.Has(Transport::kUdp, address)) << "each is given once";
}

TEST(HandedSockets, TakeNoDescriptorThatIsNone) {
  setenv("PHAROS_SOCKETS", "0,1,x,,99999", 1);
  HandedSockets::FromEnvironment();
  EXPECT_EQ(std::getenv("PHAROS_SOCKETS"), nullptr);
  EXPECT_GE(fcntl(1, F_GETFD), 0) << "standard output stays";
}

}  // namespace
}  // namespace pharos
