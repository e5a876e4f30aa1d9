// The clients that wait for the answer to one question, each until its own deadline.
#pragma once

#include <algorithm>
#include <utility>

#include "absl/container/inlined_vector.h"
#include "dns/forward/exchange.h"

namespace pharos::dns {

// Clients that wait for one question. One more gets a stale answer or SERVFAIL at once.
inline constexpr size_t kWaitersMax = 1024;

class WaitingClients {
 public:
  struct Client {
    Resolver::Done done;
    MonotonicTime deadline;
    bool only_if_up = false;  // It does not wait while all upstreams are down.
  };

  bool empty() const { return clients_.empty(); }
  bool full() const { return clients_.size() >= kWaitersMax; }
  void Add(Client&& client) { clients_.push_back(std::move(client)); }
  // That of the client that came first. There must be one.
  MonotonicTime next_deadline() const { return clients_.front().deadline; }

  // Gives the answer to all of them.
  void Answer(UpstreamAnswer&& answer, ForwarderOutput& out) {
    if (empty()) return;
    ForwarderOutput::Waiters& waiters = out.deliveries.emplace_back(std::move(answer)).waiters;
    for (Client& client : clients_) waiters.push_back(std::move(client.done));
    clients_.clear();
  }

  // Removes those that cannot wait any longer.
  ForwarderOutput::Waiters TakeImpatient(MonotonicTime now, bool any_up) {
    ForwarderOutput::Waiters taken;
    if (empty() || (any_up && now < next_deadline())) return taken;
    const auto end = std::remove_if(clients_.begin(), clients_.end(), [&](Client& client) {
      if (now < client.deadline && (any_up || !client.only_if_up)) return false;
      taken.push_back(std::move(client.done));
      return true;
    });
    clients_.erase(end, clients_.end());
    return taken;
  }

 private:
  absl::InlinedVector<Client, 1> clients_;
};

}  // namespace pharos::dns
