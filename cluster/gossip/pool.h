// A pool on the network: Serf with its sockets, its clock and its files. Start reading here for how
// a node takes part.
#pragma once

#include <uv.h>

#include <atomic>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/check.h"
#include "base/memory/memory_budget.h"
#include "base/sockets/acceptor.h"
#include "base/sockets/cidr.h"
#include "base/sockets/socket.h"
#include "base/storage/data_file.h"
#include "base/threads/loop.h"
#include "base/threads/loop_mailbox.h"
#include "base/threads/uv_handle.h"
#include "base/threads/work_queue.h"
#include "base/times.h"
#include "cluster/gossip/line_limit.h"
#include "cluster/gossip/serf.h"
#include "cluster/gossip/snapshot_file.h"
#include "cluster/gossip/stream_socket.h"
#include "cluster/gossip/wire/stream.h"
#include "net/host_lookup.h"

namespace pharos::gossip {

struct PoolOptions {
  std::string log_component = "agent.serf.lan";
  SocketAddress bind;       // Port 0: the kernel picks one.
  SocketAddress advertise;  // Port 0: the bound one.
  // Its address, keyring and overhead are set by the pool.
  SerfOptions serf;
  std::vector<Cidr> allowed;  // Whose nodes may be here; empty: everybody's.
  std::string encrypt_key;    // Base64; empty: none but those of the file.
  DataFile removed_keys_file;
  DataFile keyring_file;  // By default, keys are kept in memory.
  bool verify_incoming = true, verify_outgoing = true;
  DataFile snapshot_file;  // By default, nothing is remembered.
  bool rejoin_after_leave = false;
  uint16_t default_port = 8301;  // Of addresses to join without one.
  // Addresses as Join takes them, or what `discover` knows. `start_join` is tried once,
  // `retry_join` until it works.
  std::vector<std::string> start_join, retry_join;
  // Finds what an entry of these lists stands for: itself, unless it is to be looked up. Called in
  // the work pool, where it may block as long as `wanted` says that somebody waits.
  using Discover = std::function<absl::StatusOr<std::vector<std::string>>(
      const std::string& given, const std::function<bool()>& wanted)>;
  Discover discover;  // Empty: there are addresses only.
  absl::Duration retry_interval = absl::Seconds(30);
  int retry_max = 0;  // 0: for ever.
  // Whether those that this node needs are missing. While they are, `retry_join` is repeated after
  // it has worked: it may have led to others who seek, or name new machines by now.
  std::function<bool(const Serf&)> lacks_members = [](const Serf&) { return false; };
  // Without addresses to join, the remembered members are this node's only way back. It then
  // remembers the needed ones even if they fail, and after a start it tries the remembered ones
  // until a needed one is alive and none is lacking, at most for the reconnect timeout.
  std::function<bool(const Member&)> is_needed = [](const Member&) { return true; };

  bool has_join_addresses() const { return !start_join.empty() || !retry_join.empty(); }
  RejoinAfter rejoin_after() const {
    if (rejoin_after_leave) return RejoinAfter::kAnyLeave;
    return has_join_addresses() ? RejoinAfter::kNoLeave : RejoinAfter::kStop;
  }
};

enum class JoinReason : uint8_t { kOwn, kConfiguration, kCommand };

// The addresses that one attempt to join has led to, and whether each answered.
using JoinedAddresses = std::vector<std::pair<SocketAddress, bool>>;

// Called on the thread `gossip`.
struct PoolEvents {
  std::function<void(const MemberEvent&)> member = [](const MemberEvent&) {};
  std::function<void(const UserEvent&)> user_event = [](const UserEvent&) {};
  // There is no way on: the name is another node's, or no retry_join works.
  std::function<void(const absl::Status&)> failed = [](const absl::Status&) {};
  // After each attempt to join, except for JoinReason::kOwn.
  std::function<void(const Serf&, JoinReason, const JoinedAddresses&)> joined = nullptr;
};

struct PoolCounters {
  uint64_t packets_in = 0, packets_out = 0, octets_in = 0, octets_out = 0;
  uint64_t packets_refused = 0;  // Not encrypted as they should be, or with another label.
  uint64_t packets_unsent = 0;   // That the kernel did not take.
  uint64_t streams_in = 0, streams_out = 0, streams_refused = 0;
  uint64_t stream_octets_in = 0, stream_octets_out = 0;
  absl::Duration lag;  // How late the last turn of the loop was.
};

// Whatever is not said to be for any thread is on the thread of the loop.
class Pool {
 public:
  // Streams that are served at once; further ones are closed.
  static constexpr size_t kStreamsMax = 128;
  // What waits for names to resolve.
  static constexpr size_t kJoinAddressesMax = 1024;

  // From another thread than the loop's. Opens the sockets and joins in the background. The error
  // says what address cannot be listened on, or what file not be read.
  static absl::StatusOr<std::unique_ptr<Pool>> Start(Loop& loop, PoolOptions options,
                                                     PoolEvents events);
  // From another thread than the loop's: closes without leaving.
  ~Pool();

  // Any thread.
  Loop& loop() { return loop_; }
  SocketAddress address() const { return address_; }
  const PoolOptions& options() const { return options_; }

  // Joins the pools of the nodes at each of the addresses: an IP address or a host name, each with
  // or without a port and, before a slash, the name of the node. `done` gets how many nodes were
  // joined, and what went wrong with the others, by address.
  using JoinDone = std::function<void(int joined, std::map<std::string, absl::Status> errors)>;
  void Join(std::vector<std::string> addresses, JoinDone done,
            JoinReason reason = JoinReason::kOwn);
  // Tells the others, unless the tag has that value already.
  void SetTag(const std::string& name, const std::string& value);
  // Leaves the pool in good order; `done` once that is done.
  void Leave(LeaveReason reason, std::function<void()> done);
  // Calls that change Serf's state; what comes of them goes out at once.
  void Run(const std::function<void(Serf& serf, MonotonicTime now)>& work);

  const Serf& serf() const {
    CHECK(loop_.IsOwner());
    return *serf_;
  }
  const Keyring& keyring() const { return keyring_; }
  const PoolCounters& counters() const { return counters_; }
  // Why nobody of retry_join was joined last; empty once somebody was.
  std::string join_error() const { return std::string(join_error_.message()); }
  // Whether that member's response could not be decrypted, or it closed the connection instead of
  // responding. It does either if the gossip keys differ.
  bool was_join_rejected() const {
    return absl::IsUnauthenticated(join_error_) || absl::IsOutOfRange(join_error_);
  }
  // Whether this needed member has answered Serf::TestAddress, also before a restart with the same
  // address.
  bool was_reached_by(const std::string& name) const { return reached_by_.contains(name); }
  // Whether the stored address was reached, but no member is known that did so, as in the data of
  // format 7.
  bool was_reached_by_unknown() const;
  // Whether a response could recently not be decrypted.
  bool has_met_other_key() const { return !other_keys_.empty(); }
  // Whether somebody is known who may be in the pool, and nobody was joined yet.
  bool seeks_others() const;
  // Tries those of retry_join at once, if nobody else is in the pool or it lacks members.
  void JoinAgain();

 private:
  struct JoinJob;

  Pool(Loop& loop, PoolOptions options, PoolEvents events);
  absl::Status Open();
  absl::Status OpenSockets();
  void StartSerf();
  void CloseAll();

  void OnReadable();
  void ReadPackets();
  void ReadPacket(const SocketAddress& from, Octets datagram, MonotonicTime now);
  void OnTimer();
  void ReportFaults(MonotonicTime now);
  // Sends what is to be sent, tells what is to be told, and sets the timer anew.
  void Flush();
  void SendPacket(const gossip::SendPacket& packet);
  void OpenStream(const Dial& dial);
  void AcceptStream(Socket accepted);
  // Counts further bytes of a stream's message or answer, and closes the largest incoming streams
  // until all fit in memory. False if this one was closed.
  bool HoldForStream(uint64_t id, size_t bytes);
  void AnswerStream(uint64_t id, StreamReader& reader, absl::StatusOr<Octets> octets);
  void CloseStream(uint64_t id);
  void HandleEvents(SerfOutputs& outputs);
  void NoteReachedBy(const std::string& name);
  void LogMember(const MemberEvent& event);
  void LogNotes(const std::vector<Note>& notes);
  void LogHeldBack();
  // One line for what is refused, at most every few seconds.
  void LogRefused(std::string_view what, const SocketAddress& from, const absl::Status& why);
  void FlushSnapshot();
  bool IsAllowed(const SocketAddress& from) const;
  Nonce NewNonce();

  // Joins those of the configuration, which alone may have entries that are looked up.
  void JoinListed(const std::vector<std::string>& entries, JoinDone done,
                  JoinReason reason = JoinReason::kConfiguration);
  // Looks the entry up, and goes on with Resolve for each address that it stands for.
  void Find(const std::shared_ptr<JoinJob>& job, const std::string& given);
  void Resolve(const std::shared_ptr<JoinJob>& job, const std::string& address);
  void JoinResolved(const std::shared_ptr<JoinJob>& job, const std::string& given,
                    const std::vector<SocketAddress>& addresses);
  void FinishAddress(const std::shared_ptr<JoinJob>& job);
  void StartJoins();
  void RetryJoin();
  void JoinWhileLacking(absl::Duration wait);
  // Now that somebody was joined with it.
  void KeepKeyring();
  // `wait` is the pause before the next round, if one is needed.
  void StartRejoinRound(absl::Duration wait);
  void Rejoin(std::vector<std::pair<std::string, std::string>> candidates, absl::Duration wait);
  bool NeedsRejoin() const;
  // Whether the keyring has overridden `encrypt_key` ever since the start.
  void ReportIgnoredKey();

  Loop& loop_;
  PoolOptions options_;
  PoolEvents events_;
  SocketAddress address_;
  Keyring keyring_;
  bool keyring_kept_ = false;
  bool ignores_configured_key_ = false;
  const MonotonicTime started_at_ = MonotonicTime::Now();
  MonotonicTime snapshot_flushed_at_;
  int join_attempt_ = 0;  // To join those of retry_join.
  bool joining_ = false;  // It is under way.
  bool seeking_ = false;  // None of those who were known at the start was joined yet.
  absl::Status join_error_;
  Security security_;
  std::unique_ptr<SnapshotFile> snapshot_;
  std::unique_ptr<Serf> serf_;
  std::set<std::string> reached_by_;
  PoolCounters counters_;

  Socket udp_;
  UvHandle<uv_poll_t> udp_poll_;
  std::optional<Acceptor> acceptor_;
  std::unique_ptr<LoopTimer> timer_, retry_timer_;
  MonotonicTime timer_at_ = MonotonicTime::InfiniteFuture();
  struct Stream {
    std::unique_ptr<StreamSocket> socket;
    std::unique_ptr<StreamReader> reader;
    bool incoming = false;
    uint64_t dial = 0;
    size_t octets = 0;  // Of an incoming one: received, and to be sent.
  };
  uint64_t next_stream_ = 1;
  size_t incoming_ = 0, incoming_octets_ = 0;
  MemoryShare incoming_share_{"gossip"};
  std::map<uint64_t, Stream> streams_;
  // Exchanges that join, and what waits for their end.
  std::map<uint64_t, std::function<void(const absl::Status&)>> joins_;
  std::vector<std::function<void()>> leave_done_;
  bool left_ = false;
  const std::shared_ptr<LoopMailbox> mailbox_ = std::make_shared<LoopMailbox>(loop_);
  // False once this is closed.
  std::atomic<bool> alive_ = true;
  std::map<std::string, WorkQueue> discoveries_;    // By entry. They use `alive_` and `options_`.
  std::list<std::unique_ptr<HostLookup>> lookups_;  // Of names to join.

  // Addresses whose last response could not be decrypted, and when.
  std::map<std::string, MonotonicTime> other_keys_;
  MonotonicTime reported_at_ = MonotonicTime::InfinitePast();
  MonotonicTime refused_logged_ = MonotonicTime::InfinitePast();
  uint64_t refused_since_ = 0;
  LineLimit lines_;
};

}  // namespace pharos::gossip
