// Queries over UDP for one thread: a socket of its own under the thread's loop, read and written in
// batches by recvmmsg and sendmmsg, which is what the kernel does cheapest.
#pragma once

#include <sys/socket.h>
#include <uv.h>

#include <array>
#include <cstdint>
#include <vector>

#include "absl/time/time.h"
#include "base/containers/untouched_vector.h"
#include "base/counter.h"
#include "base/sockets/ip_address.h"
#include "base/sockets/socket.h"
#include "base/threads/uv_handle.h"
#include "dns/transport/backlog.h"
#include "dns/transport/listener.h"
#include "dns/transport/overload.h"
#include "dns/transport/read_poll.h"
#include "dns/transport/reply_batch.h"

namespace pharos::dns {

// One thread writes, any thread reads.
struct UdpCounters {
  Counter received;
  Counter too_short;  // Without a whole header: dropped unread.
  SendCounters replies;
  Counter batches;
  Counter shed;  // Waited too long before they were taken: dropped unread.
  // Never came to us, as the socket's queue was full. Written by who reads the counters.
  Counter kernel_dropped;
};

class UdpListener : public SocketListener {
 public:
  static constexpr size_t kBatch = ReplyBatch::kMax;
  // Batches in one turn of the loop, so that TCP and timers get theirs under full load.
  static constexpr int kBatchesPerTurn = 8;
  // After so many queries it is likely that more have come meanwhile, and to look for them at once
  // is cheaper than to ask the loop.
  static constexpr int kBusyMin = 4;
  // A larger datagram is no query anybody means; it is cut, and then malformed.
  static constexpr size_t kRequestOctetsMax = 4096;

  // Takes a bound socket. On the loop's thread, as everything else here; `handler` is borrowed.
  UdpListener(uv_loop_t* loop, Socket socket, QueryHandler& handler);
  // Reading has ended when Close returns; libuv lets go of the handle in a later turn of the loop.
  ~UdpListener() override;

  void Send(const ReplyPath& path, Octets message) override;
  SocketAddress LocalAddress() const override { return bound_; }
  Transport transport() const override { return Transport::kUdp; }
  int descriptor() const override { return socket_.fd(); }
  bool Drain() override;
  void ReportCounters(const CounterReader& reader) override;

 private:
  struct Request {
    std::array<uint8_t, kRequestOctetsMax> octets;
    sockaddr_storage from;
    ControlData control;
  };
  void OnReadable();
  // What the kernel counts of the socket's memory (SK_MEMINFO_...); 0 where it does not say.
  uint32_t ReadMemory(int index) const;
  // Whether datagrams come with the time of their arrival from now on.
  void StampArrivals(bool on);
  // Makes the `i`-th header ready for the next datagram.
  void PrepareToReceive(size_t i);
  int ReceiveBatch();
  void HandleBatch(int count);
  bool ShouldShed(absl::Time arrived, absl::Time now) const;
  void SendAtOnce(const ReplyPath& path, Octets message);

  // Where a reply goes that was not ready when its query was handled.
  struct Late {
    sockaddr_storage to;
    ControlData control;
  };

  // Runs before the loop next waits, while there are late replies in the batch.
  UvHandle<uv_prepare_t> before_wait_;
  Socket socket_;
  ReadPoll poll_;
  QueryHandler& handler_;
  const SocketAddress bound_;
  const bool wildcard_;
  const absl::Time opened_;
  size_t queue_bytes_max_ = 0;
  Backlog backlog_;
  Overload overload_;
  bool stamping_ = false;
  uint64_t turn_began_ms_ = 0;  // By the loop's clock.
  UntouchedVector<Request> requests_;
  std::array<iovec, kBatch> vectors_{};
  std::array<mmsghdr, kBatch> received_{};
  std::array<Octets, kBatch> messages_;  // Of the batch that is being handled.
  size_t used_ = kBatch;                 // Headers of received_ that the kernel wrote into.
  UdpCounters counters_;
  ReplyBatch replies_;
  bool handling_ = false;  // The batch is that of queries being handled.
  std::vector<Late> late_;
  size_t late_next_ = 0;
};

}  // namespace pharos::dns
