// Registers services by HTTP at a fixed rate and says how many were taken, as JSON. Usage:
//
//   registrations IP:PORT RATE CONNECTIONS SECONDS
//
// Each registration is a PUT that changes the catalog (another port for one of 500 services), sent
// when it is due by a connection that has nothing under way, as the hosts of a fleet would. It
// looks every millisecond for what is due and what was answered, and sleeps in between, so that it
// takes little from who else is on its core. The exit status is 0 when all were taken.
#include <fcntl.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cstdio>
#include <deque>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_format.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "base/check.h"
#include "base/sockets/ip_address.h"
#include "base/sockets/socket.h"

namespace pharos {
namespace {

constexpr int kServices = 500;
constexpr absl::Duration kTick = absl::Milliseconds(1);
constexpr absl::Duration kLastAnswersMax = absl::Seconds(5);

struct Options {
  SocketAddress server;
  double rate = 0;
  int connections = 0;
  double seconds = 0;
};

Socket Connect(const SocketAddress& server) {
  sockaddr_storage to;
  const socklen_t to_octets = server.ToSockaddr(to);
  Socket socket(::socket(to.ss_family, SOCK_STREAM, 0));
  CHECK(connect(socket.fd(), reinterpret_cast<const sockaddr*>(&to), to_octets) == 0);
  const int on = 1;
  CHECK(setsockopt(socket.fd(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) == 0);
  CHECK(fcntl(socket.fd(), F_SETFL, O_NONBLOCK) == 0);
  return socket;
}

std::string MakeRequest(uint64_t number) {
  const uint64_t service = number % kServices;
  const std::string body = absl::StrFormat(
      R"({"Node":"churn-%d","Address":"10.9.0.1","Service":{"Service":"churn-%d","Port":%d}})",
      service, service, 1024 + number % 60'000);
  return absl::StrFormat(
      "PUT /v1/catalog/register HTTP/1.1\r\nHost: agent\r\nContent-Length: %d\r\n\r\n%s",
      body.size(), body);
}

class Registrar {
 public:
  explicit Registrar(const Options& options) : options_(options), epoll_(epoll_create1(0)) {
    CHECK(epoll_.fd() >= 0);
    connections_.resize(static_cast<size_t>(options.connections));
    for (size_t i = 0; i < connections_.size(); ++i) {
      connections_[i] = Connect(options.server);
      epoll_event event{.events = EPOLLIN, .data = {.u64 = i}};
      CHECK(epoll_ctl(epoll_.fd(), EPOLL_CTL_ADD, connections_[i].fd(), &event) == 0);
      idle_.push_back(i);
    }
  }

  // Whether all were taken.
  bool Run() {
    const absl::Time begin = absl::Now();
    const absl::Time end = begin + absl::Seconds(options_.seconds);
    for (absl::Time now = begin; now < end; now = Tick()) {
      const double due = absl::ToDoubleSeconds(now - begin) * options_.rate;
      while (!idle_.empty() && static_cast<double>(sent_) < due) Send();
    }
    while (idle_.size() < connections_.size() && Tick() < end + kLastAnswersMax) {
    }
    absl::PrintF(
        "{\"registered\": %d, \"refused\": %d, \"unanswered\": %d, \"per_second\": %.0f}\n", taken_,
        refused_, sent_ - taken_ - refused_, static_cast<double>(taken_) / options_.seconds);
    return taken_ == sent_;
  }

 private:
  void Send() {
    const std::string request = MakeRequest(sent_++);
    const int fd = connections_[idle_.front()].fd();
    idle_.pop_front();
    CHECK(send(fd, request.data(), request.size(), MSG_NOSIGNAL) ==
          static_cast<ssize_t>(request.size()));
  }

  // Sleeps, takes the answers that came, and returns the time. An answer comes in one piece, as it
  // is short.
  absl::Time Tick() {
    absl::SleepFor(kTick);
    std::array<epoll_event, 256> events;
    const int count = epoll_wait(epoll_.fd(), events.data(), static_cast<int>(events.size()), 0);
    for (int i = 0; i < count; ++i) {
      const size_t at = events[static_cast<size_t>(i)].data.u64;
      std::array<char, 4096> answer;
      const ssize_t octets = recv(connections_[at].fd(), answer.data(), answer.size(), 0);
      CHECK(octets > 0);
      const std::string_view text(answer.data(), static_cast<size_t>(octets));
      if (text.starts_with("HTTP/1.1 200 ")) {
        ++taken_;
      } else if (refused_++ == 0) {
        absl::FPrintF(stderr, "registrations: the first that was refused: %s\n", std::string(text));
      }
      idle_.push_back(at);
    }
    return absl::Now();
  }

  const Options options_;
  Socket epoll_;
  std::vector<Socket> connections_;
  std::deque<size_t> idle_;  // Of connections_; which waits longest is first.
  uint64_t sent_ = 0;
  uint64_t taken_ = 0;
  uint64_t refused_ = 0;
};

int Main(int argc, char** argv) {
  Options options;
  const auto server = ParseSocketAddress(argc == 5 ? argv[1] : "", 0);
  if (!server.ok() || !absl::SimpleAtod(argv[2], &options.rate) || options.rate <= 0 ||
      !absl::SimpleAtoi(argv[3], &options.connections) || options.connections < 1 ||
      !absl::SimpleAtod(argv[4], &options.seconds)) {
    std::fputs("expected: registrations IP:PORT RATE CONNECTIONS SECONDS\n", stderr);
    return 2;
  }
  options.server = *server;
  return Registrar(options).Run() ? 0 : 1;
}

}  // namespace
}  // namespace pharos

int main(int argc, char** argv) { return pharos::Main(argc, argv); }
