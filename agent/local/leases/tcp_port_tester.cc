#include "agent/local/leases/tcp_port_tester.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "agent/checks/endpoint.h"

namespace pharos::agent {
namespace {

constexpr absl::Duration kPortTimeout = absl::Milliseconds(1500);  // Allows for one lost SYN.
constexpr absl::Duration kPortPauseMin = absl::Milliseconds(200), kPortPauseMax = absl::Minutes(1);
constexpr absl::Duration kPortPausePerTest = absl::Milliseconds(5);  // Limits the rate of all.

}  // namespace

void TcpPortTester::Start(const std::string& name, Target target) {
  connections_.erase(name);
  const MonotonicTime now = MonotonicTime::Now();
  const PortTest rule(target.preferred);
  waiting_.Set(name, now, {std::move(target), rule, now});
  Arm();
}

void TcpPortTester::Arm() {
  if (waiting_.empty() || connections_.size() >= kConnectionsMax) return timer_.Cancel();
  const absl::Duration delay = waiting_.next_deadline() - MonotonicTime::Now();
  timer_.Once(std::max(delay, absl::Milliseconds(1)), [this] {
    const size_t room = kConnectionsMax - connections_.size();
    for (auto& [name, test] : waiting_.TakeDue(MonotonicTime::Now(), room)) {
      if (test.target.is_wanted()) Connect(name, std::move(test));
    }
    Arm();
  });
}

void TcpPortTester::Connect(const std::string& name, Test test) {
  using enum PortTest::Reply;
  const Endpoint endpoint{
      test.rule.side() == PortTest::Side::kHost ? test.target.host : test.target.own,
      test.target.port};
  Connection& connection = connections_[name];
  connection.test = std::move(test);
  if (endpoint.host.empty()) return OnReply(name, kNone);
  connection.timeout = std::make_unique<LoopTimer>(loop_.uv());
  connection.timeout->Once(kPortTimeout, [this, name] { OnReply(name, kNone); });
  connection.dialer =
      std::make_unique<net::Dialer>(loop_.uv(), [this, name](const absl::StatusOr<Socket>& socket) {
        if (socket.ok()) return OnReply(name, kAccepted);
        const bool is_refused =
            absl::EndsWith(socket.status().message(), net::ErrorText(UV_ECONNREFUSED));
        OnReply(name, is_refused ? kRefused : kNone);
      });
  connection.dialer->Start(endpoint.host, endpoint.port);
}

void TcpPortTester::OnReply(const std::string& name, PortTest::Reply reply) {
  const auto connection = connections_.extract(name);
  Test& test = connection.mapped().test;
  const PortTest::Next next = test.rule.OnReply(reply);
  const MonotonicTime now = MonotonicTime::Now();
  // The callback may start a test of the same name, which then replaces this one.
  const Target target = test.target;
  const PortTest::Side best = test.rule.best();
  if (next != PortTest::Next::kDecided) {
    absl::Duration pause = next == PortTest::Next::kAtOnce ? absl::ZeroDuration() : kPortPauseMin;
    // A program may need minutes to start, and one that serves only UDP never accepts.
    if (next == PortTest::Next::kLater) {
      pause = std::max((now - test.start) / 20,
                       kPortPausePerTest * static_cast<int64_t>(waiting_.size()));
      pause = std::clamp(pause, kPortPauseMin, kPortPauseMax);
    }
    waiting_.Set(name, now + pause, std::move(test));
  }
  if (target.is_wanted()) target.on_reply(next, best);
  Arm();
}

}  // namespace pharos::agent
