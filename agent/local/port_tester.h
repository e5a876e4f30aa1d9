// Makes the connections of each PortTest until it has a result. On the control loop.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "agent/checks/stream.h"
#include "agent/local/placement.h"
#include "base/deadline_queue.h"
#include "base/loop.h"

namespace pharos::agent {

class PortTester {
 public:
  static constexpr size_t kConnectionsMax = 32;

  struct Target {
    std::string host, own;  // IP addresses. An empty one counts as silent.
    uint16_t port = 0;
    PortTest::Side preferred = PortTest::Side::kHost;
    std::function<bool()> is_wanted;  // Asked before each connection; false ends the test.
    std::function<void(PortTest::Side)> done;
  };

  explicit PortTester(Loop& loop) : loop_(loop), timer_(loop.uv()) {}

  // Starts in a later turn of the loop. Replaces the test of that name.
  void Start(const std::string& name, Target target);

 private:
  struct Test {
    Target target;
    PortTest rule{PortTest::Side::kHost};
    MonotonicTime start;
  };
  struct Connection {
    Test test;
    std::unique_ptr<LoopTimer> timeout;
    std::unique_ptr<Stream> stream;
  };

  void Arm();
  void Connect(const std::string& name, Test test);
  void OnReply(const std::string& name, PortTest::Reply reply);

  Loop& loop_;
  LoopTimer timer_;
  TlsClient no_tls_{{}};
  DeadlineQueue<std::string, Test> waiting_;
  std::map<std::string, Connection> connections_;
};

}  // namespace pharos::agent
