#include "bench/load/replay.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <poll.h>
#include <sys/socket.h>

#include <array>
#include <set>
#include <sstream>
#include <string>
#include <thread>

#include "absl/strings/str_cat.h"
#include "base/sockets/socket.h"

namespace pharos::load {
namespace {

// `a.` A, with RD.
constexpr char kQuery[] = "00000100000100000000000001610000010001";

absl::StatusOr<std::vector<Group>> Read(const std::string& text) {
  std::istringstream input(text);
  return ReadGroups(input);
}

TEST(ReadGroups, NamesTheLineThatIsWrong) {
  const std::string query = kQuery;
  for (const std::string& line :
       {std::string("zz"), query.substr(0, 30), query + ":0", query + ":0:x",
        absl::StrCat(query, " ", query, " ", query), std::string()}) {
    EXPECT_THAT(std::string(Read(absl::StrCat(query, "\n", line, "\n")).status().message()),
                testing::StartsWith("line 2 is"))
        << line;
  }
}

TEST(Replay, SendsEachGroupFromTheNextPortAndChecksTheReplies) {
  const Socket server =
      *OpenListeningSocket(Transport::kUdp, {IpAddress::V4({127, 0, 0, 1})}, false);
  constexpr size_t kQueries = 9;
  std::vector<uint16_t> sources;
  std::thread echo([&] {
    pollfd readable{server.fd(), POLLIN, 0};
    while (sources.size() < kQueries && poll(&readable, 1, 30'000) == 1) {
      std::array<uint8_t, 512> message{};
      sockaddr_storage from{};
      socklen_t size = sizeof from;
      const ssize_t bytes = recvfrom(server.fd(), message.data(), message.size(), 0,
                                     reinterpret_cast<sockaddr*>(&from), &size);
      message[2] |= 0x80;
      sendto(server.fd(), message.data(), static_cast<size_t>(bytes), 0,
             reinterpret_cast<sockaddr*>(&from), size);
      sources.push_back(SocketAddress::FromSockaddr(from).port);
    }
  });
  Options options;
  options.server = BoundAddress(server);
  options.sockets = 6;
  options.window = 1;
  options.count = kQueries;
  options.timeout = options.duration = absl::Seconds(30);
  const std::string query = kQuery;
  const absl::StatusOr<Outcome> outcome =
      Replay(options, *Read(query + " " + query + ":0:0\n" + query + ":3:0\n"));
  echo.join();
  ASSERT_TRUE(outcome.ok()) << outcome.status();
  EXPECT_EQ(outcome->answered, kQueries);
  EXPECT_EQ(outcome->wrong_rcode, 3U) << "the echo says NOERROR where NXDOMAIN is expected";
  ASSERT_EQ(sources.size(), kQueries);
  EXPECT_EQ(sources[0], sources[1]) << "a pair shares its port";
  EXPECT_EQ(std::set(sources.begin(), sources.end()).size(), 6U);
}

}  // namespace
}  // namespace pharos::load
