// Makes the connections of each PortTest until it has a result. On the control loop.
#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "agent/local/leases/placement.h"
#include "base/threads/deadline_timer.h"
#include "base/threads/loop.h"
#include "net/dialer.h"

namespace pharos::agent {

class TcpPortTester final : public PortTester {
 public:
  static constexpr size_t kConnectionsMax = 32;

  explicit TcpPortTester(Loop& loop) : loop_(loop), timer_(loop.uv()), waits_(loop.uv()) {}

  void Start(const std::string& name, Target target) override;
  void After(absl::Duration delay, std::function<void()> then) override {
    waits_.Add(delay, std::move(then));
  }

 private:
  struct Test {
    Target target;
    PortTest rule;
    MonotonicTime start;
  };
  struct Connection {
    Test test;
    std::unique_ptr<LoopTimer> timeout;
    std::unique_ptr<net::Dialer> dialer;
  };

  void Arm();
  void Connect(const std::string& name, Test test);
  void OnReply(const std::string& name, PortTest::Reply reply);

  Loop& loop_;
  LoopTimer timer_;
  TimedWaits waits_;
  DeadlineQueue<std::string, Test> waiting_;
  std::map<std::string, Connection> connections_;
};

}  // namespace pharos::agent
