// The sockets and the timer for dns::Secondaries.
#pragma once

#include <uv.h>

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "base/clock.h"
#include "base/sockets/ip_address.h"
#include "base/threads/loop.h"
#include "dns/transfer/secondaries.h"

namespace pharos::agent {

// The address to send NOTIFY from: secondaries accept it only from one that they transfer from.
// `routed` is what the kernel would choose. The unspecified address leaves the choice to it.
IpAddress ChooseNotifySource(const IpAddress& secondary, const std::vector<IpAddress>& listening,
                             const std::optional<IpAddress>& routed);

// On the loop's thread.
class NotifySender {
 public:
  // Borrows the first three. `listening` is where DNS is answered. Calls `on_event` after anything
  // that may have changed the state of `secondaries`.
  NotifySender(uv_loop_t* loop, const Clock& clock, dns::Secondaries& secondaries,
               std::vector<SocketAddress> listening, std::function<void()> on_event);
  ~NotifySender();
  NotifySender(const NotifySender&) = delete;
  NotifySender& operator=(const NotifySender&) = delete;

  // Sends what is due, and the rest when it is.
  void SendDue();

 private:
  class Datagrams;

  Datagrams& DatagramsTo(const SocketAddress& to);

  uv_loop_t* const loop_;
  const Clock& clock_;
  dns::Secondaries& secondaries_;
  const std::vector<SocketAddress> listening_;
  const std::function<void()> on_event_;
  LoopTimer timer_;
  std::map<IpAddress, std::unique_ptr<Datagrams>> datagrams_;  // By source address.
};

}  // namespace pharos::agent
