// UDP towards recursors on a libuv loop. Each query leaves from a port of its own that the kernel
// picks at random, as long as there are no more than some hundred in a second. Beyond that queries
// share ports that keep changing: a port takes queries to one upstream for a second at most, and
// not many of them, then waits for the replies that are due and is closed. Who forges a reply still
// has to guess the port and the id of the one query it is for (RFC 5452 section 9.2), and has
// little time to find a port; a busy agent does not open and close a socket for each query. Queries
// that share ports are sent in batches: those of one turn of the loop leave from one port.
#pragma once

#include <sys/socket.h>
#include <uv.h>

#include <array>
#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/inlined_vector.h"
#include "absl/time/time.h"
#include "base/containers/untouched_vector.h"
#include "base/octets.h"
#include "base/random.h"
#include "base/sockets/ip_address.h"
#include "base/sockets/socket.h"
#include "base/threads/loop.h"
#include "base/threads/uv_handle.h"
#include "dns/forward/io/upstream_socket.h"
#include "dns/wire/types.h"

namespace pharos::dns {

// On its loop's thread, as everything here.
class UpstreamPorts {
 public:
  // That take queries to one upstream at a time; one more query takes any of them.
  static constexpr size_t kPortsMax = 256;
  // That one port takes in its life.
  static constexpr size_t kQueriesMax = 64;
  // For so long it takes them.
  static constexpr absl::Duration kAgeMax = absl::Seconds(1);
  // Some send more than we offer to take.
  static constexpr size_t kReplyOctetsMax = kMessageOctetsMax;

  // The ports of all threads, which share the descriptors and the machine's port range.
  struct Totals {
    std::atomic<size_t> open{0}, taking{0};
  };

  // All three are borrowed; what is left on the loop in the end frees itself. OnError may come for
  // many exchanges at once, as they share a port.
  UpstreamPorts(uv_loop_t* loop, UpstreamSocketOwner& owner, Totals& totals,
                absl::Duration age_max = kAgeMax);
  // Tells nobody.
  ~UpstreamPorts();
  UpstreamPorts(const UpstreamPorts&) = delete;
  UpstreamPorts& operator=(const UpstreamPorts&) = delete;

  // Sends the query of an exchange, a second time from the same port. False: the system would not
  // take it. A query in a batch that cannot be sent gets OnError later instead.
  bool Send(uint64_t exchange, const SocketAddress& upstream, Octets message);
  // Sends the batches. Called anyway before the loop next waits.
  void Flush();
  // No reply is waited for any more; one that comes is dropped.
  void Cancel(uint64_t exchange);
  // Closes all of them, whatever is under way. For good.
  void Close();

 private:
  static constexpr size_t kBatch = 16;
  // In place of kPortsMax, while unanswered queries could use up the file descriptors.
  static constexpr size_t kPortsWhenCrowded = 8;
  // A thread uses fewer than kPortsMax if the ports of all threads would exceed this.
  static constexpr size_t kTotalPortsMax = 4 * kPortsMax;
  // Batches read in one turn of the loop.
  static constexpr int kReadsMax = 8;
  // Ports tried for a query where others turn out to be broken: a new one never does.
  static constexpr size_t kTriesMax = kPortsMax + 1;

  struct Port;
  using PortRef = std::shared_ptr<Port>;
  struct Queued {
    size_t index = 0;  // Among the queries of the batch's port.
    absl::InlinedVector<uint8_t, 128> message;
  };
  // The ports that take queries to one upstream; null: opened when its turn comes.
  struct Taking {
    std::array<PortRef, kPortsMax> ports;
    size_t next = 0;  // Where the next is opened once the one there is old.
    // Not sent yet; all from `batch_port`, so there are at most kQueriesMax.
    std::vector<Queued> batch;
    PortRef batch_port;
  };
  struct Place {
    PortRef port;
    size_t index = 0;  // Among the queries of that port.
  };

  PortRef Open(const SocketAddress& upstream, size_t slot);
  // A port to the upstream that takes a query with this id; null: the system has none for us.
  PortRef Choose(Taking& taking, const SocketAddress& upstream, uint16_t id);
  // How many ports may take queries to one upstream now.
  size_t CountSlots() const;
  // Whether a new query has to share a port.
  bool IsBusy(const Taking& taking) const;
  // Records the query at the port, and returns its index there.
  size_t Assign(PortRef port, uint64_t exchange, uint16_t id);
  bool SendAlone(Taking& taking, uint64_t exchange, const SocketAddress& upstream, Octets message);
  void SendBatch(Taking& taking);
  // Gives the port up; what waits there is told later.
  void Break(const PortRef& port);
  enum class Sent : uint8_t {
    kYes,
    kNo,      // The system did not take this message.
    kBroken,  // The port has been given up; what waited there is told later.
  };
  Sent SendFrom(const PortRef& port, Octets message);
  void OnReadable(const PortRef& port, int status);
  void OnReply(const PortRef& port, MutableOctets message);
  // It takes no more queries; it is closed once it waits for no reply.
  void Retire(const PortRef& port);
  void StopTaking(Port& port);
  void ClosePort(Port& port);
  // All that it waits for ends.
  void Fail(const PortRef& port);
  // Calls Sweep later.
  void SweepAfter(absl::Duration delay);
  // Sees to those that are old, and to those that failed while something was sent.
  void Sweep();
  bool IsOld(const Port& port) const;
  bool MayTake(const PortRef& port, uint16_t id) const;

  uv_loop_t* loop_;
  UpstreamSocketOwner& owner_;
  Totals& totals_;
  size_t open_count_ = 0, taking_count_ = 0;  // This thread's part of them.
  const absl::Duration age_max_;
  const size_t crowded_at_;  // Open exchanges.
  SecureRandomBuffer random_;
  absl::flat_hash_map<SocketAddress, Taking> taking_;
  absl::flat_hash_map<uint64_t, Place> places_;  // By exchange.
  std::vector<PortRef> broken_;                  // Whose exchanges are to be told.
  std::vector<uint64_t> unsent_;                 // Exchanges of batches that are to be told so.
  UvHandle<uv_prepare_t> before_wait_;           // Runs while there are batches. Null: closed.
  std::optional<LoopTimer> sweep_;               // None: closed.
  bool sweeping_ = false;
  UntouchedVector<uint8_t> buffer_;
  std::array<iovec, kBatch> pieces_{};
  std::array<mmsghdr, kBatch> received_{};
};

}  // namespace pharos::dns
