// The connections and the timer for dns::ZoneUpdater, and its messages in the log.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/threads/loop.h"
#include "config/config.h"
#include "dns/forward/io/upstream_socket.h"
#include "dns/transfer/zone_problem.h"
#include "dns/transfer/zone_updater.h"

namespace pharos::agent {

// On the loop's thread. Call Stop there, and destroy this after the loop has ended.
class UpdateSender final : public dns::UpstreamSocketOwner {
 public:
  // Borrows the first two. `may_write`: whether this server is the one that writes now. Calls
  // `on_event` after anything that may have changed updater().
  UpdateSender(uv_loop_t* loop, const Clock& clock, ZoneUpdateConfig config, std::string datacenter,
               std::function<bool()> may_write, std::function<void()> on_event);

  void Change(const dns::ZoneChange& change);
  void Stop();

  const dns::ZoneUpdater& updater() const { return updater_; }
  std::vector<dns::ZoneProblem> Problems() const;

 private:
  void SendNext();
  void Fail(std::string why);
  void LogChanges();

  void OnMessage(uint64_t exchange, const SocketAddress& source, MutableOctets message) override;
  void OnError(uint64_t exchange) override;
  MutableOctets ReadBuffer() override { return read_buffer_; }

  uv_loop_t* const loop_;
  const Clock& clock_;
  const ZoneUpdateConfig config_;
  const std::string datacenter_;
  const std::function<bool()> may_write_;
  const std::function<void()> on_event_;
  dns::ZoneUpdater updater_;
  bool is_writer_ = false;
  std::string logged_failure_, logged_owner_;
  uint64_t logged_refusals_ = 0;
  MonotonicTime refusal_logged_ = MonotonicTime::InfinitePast();
  std::unique_ptr<LoopTimer> timer_;
  dns::UpstreamSocket::Owned exchange_;
  uint64_t exchange_id_ = 0;
  std::vector<uint8_t> read_buffer_ = std::vector<uint8_t>(size_t{64} * 1024);
};

}  // namespace pharos::agent
