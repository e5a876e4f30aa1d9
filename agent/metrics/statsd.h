// Pushes metrics to a StatsD or DogStatsD collector over UDP.
#pragma once

#include <uv.h>

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "agent/metrics/families.h"
#include "config/config.h"
#include "net/host_lookup.h"

namespace pharos::agent {

// What happened between two readings, as datagrams that need no fragmentation.
std::vector<std::string> StatsdDatagrams(const Families& before, const Families& now,
                                         const StatsdTarget& target);

// On the loop's thread.
class StatsdSender {
 public:
  StatsdSender(uv_loop_t* loop, StatsdTarget target) : loop_(loop), target_(std::move(target)) {}

  // Looks the host up each time, as a collector may move. Nothing is queued.
  void Push(const Families& before, const Families& now);
  uint64_t failures() const { return failures_; }

 private:
  void Send(const HostAddresses& found, const std::vector<std::string>& datagrams);
  void Fail(const std::string& why);

  uv_loop_t* const loop_;
  const StatsdTarget target_;
  std::unique_ptr<HostLookup> lookup_;
  uint64_t failures_ = 0;
  bool is_failing_ = false;
};

}  // namespace pharos::agent
