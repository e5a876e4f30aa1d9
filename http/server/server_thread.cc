#include "http/server/server_thread.h"

#include <fcntl.h>

#include <algorithm>
#include <functional>
#include <utility>

#include "absl/strings/str_format.h"
#include "base/check.h"
#include "base/status_macros.h"
#include "base/threads/uv_handle.h"
#include "base/times.h"

namespace pharos::http {
namespace {

constexpr int kBacklog = 1024;
constexpr size_t kReadBufferOctets = size_t{64} * 1024;
constexpr absl::Duration kSweepMin = absl::Milliseconds(10);
constexpr absl::Duration kSweepMax = absl::Seconds(1);
constexpr char kClientHasTooMany[] =
    "Your IP is issuing too many concurrent connections, please rate limit your calls; the limit "
    "per address is limits.http_max_conns_per_client";
constexpr char kServerHasTooMany[] =
    "Connection limit reached; try again later or use another agent";

// Often enough that no limit is overrun by much.
absl::Duration SweepInterval(const ServerOptions& options) {
  const absl::Duration shortest =
      std::min({options.handshake_timeout, options.head_timeout, options.body_timeout,
                options.idle_timeout, options.write_timeout});
  return std::clamp(shortest / 4, kSweepMin, kSweepMax);
}

}  // namespace

ConnectionCounts::Verdict ConnectionCounts::Add(const IpAddress* client) {
  const MutexLock lock(mutex_);
  if (connections_max_ > 0 && open_ >= connections_max_) return Verdict::kServerFull;
  if (client != nullptr) {
    int& open = by_client_[*client];
    if (per_client_max_ > 0 && open >= per_client_max_) return Verdict::kClientFull;
    ++open;
  }
  ++open_;
  return Verdict::kAccepted;
}

void ConnectionCounts::Remove(const IpAddress* client) {
  const MutexLock lock(mutex_);
  --open_;
  if (client == nullptr) return;
  const auto found = by_client_.find(*client);
  if (--found->second == 0) by_client_.erase(found);
}

bool ConnectionCounts::IsNearLimit(const IpAddress& client) {
  const MutexLock lock(mutex_);
  const auto found = by_client_.find(client);
  return per_client_max_ > 0 && found != by_client_.end() &&
         found->second > per_client_max_ - per_client_max_ / 4;
}

void ConnectionCounts::SetPerClientMax(int max) {
  const MutexLock lock(mutex_);
  per_client_max_ = max;
}

// Deleted by libuv's close callback.
ServerThread::ServerThread(Loop& loop, const ServerOptions& options, ConnectionCounts& counts,
                           std::unique_ptr<ThreadHandler> handler)
    : loop_(loop),
      options_(options),
      counts_(counts),
      handler_(std::move(handler)),
      sweep_(loop.uv()),
      read_buffer_(kReadBufferOctets, '\0') {}

ServerThread::~ServerThread() {
  mailbox_->Close();
  acceptors_.clear();
  socket_files_.clear();
  std::vector<Connection*> open;
  for (const auto& [id, connection] : connections_) open.push_back(connection);
  for (Connection* connection : open) connection->Close();
  handler_.reset();  // Last: closing a connection tells it that a waiting request is gone.
}

absl::Status ServerThread::Listen(Socket socket, bool tls) {
  const std::string name = "tcp " + BoundAddress(socket).ToString();
  return StartAccepting(std::move(socket), name, tls);
}

absl::Status ServerThread::ListenUnix(const std::string& path, bool tls) {
  const std::string name = "unix socket " + path;
  uv_pipe_t* const file = socket_files_.emplace_back().Init(this, uv_pipe_init, loop_.uv(), 0);
  uv_os_fd_t fd = -1;
  int error = uv_pipe_bind(file, path.c_str());
  if (error == 0) error = uv_fileno(reinterpret_cast<uv_handle_t*>(file), &fd);
  if (error == 0) return StartAccepting(Socket(fcntl(fd, F_DUPFD_CLOEXEC, 0)), name, tls);
  return absl::UnavailableError(
      absl::StrFormat("cannot listen on %s: %s", name, uv_strerror(error)));
}

absl::Status ServerThread::StartAccepting(Socket socket, const std::string& name, bool tls) {
  RETURN_IF_ERROR(StartListening(socket, name, kBacklog));
  acceptors_.emplace_back(loop_.uv(), std::move(socket), name, kBacklog,
                          std::bind_front(&ServerThread::Accept, this, tls));
  return absl::OkStatus();
}

void ServerThread::Accept(bool tls, Socket socket, const sockaddr_storage& peer) {
  const bool is_pipe = peer.ss_family == AF_UNIX;
  auto* connection = new Connection(*this, ++last_id_, is_pipe, tls);
  if (!std::exchange(is_sweeping_, true))
    sweep_.Every(SweepInterval(options_), [this] { Sweep(); });
  connections_.emplace(connection->id(), connection);
  auto* const tcp = reinterpret_cast<uv_tcp_t*>(connection->stream());
  auto* const pipe = reinterpret_cast<uv_pipe_t*>(connection->stream());
  if ((is_pipe ? uv_pipe_open(pipe, socket.fd()) : uv_tcp_open(tcp, socket.fd())) != 0) {
    connections_.erase(connection->id());
    CloseAndDelete<Connection>(connection->stream());
    return;
  }
  socket.Release();
  std::optional<IpAddress> client;
  if (!is_pipe) {
    uv_tcp_nodelay(tcp, 1);
    const SocketAddress address = SocketAddress::FromSockaddr(peer);
    connection->set_peer(address.ToString());
    client = address.ip;
  }
  // A thread can close only its own idle connections, so it leaves the other threads their share.
  const auto share = static_cast<size_t>(options_.connections_max / std::max(options_.threads, 1));
  if (share > 0 && connections_.size() - refused_.size() > share) CloseLongestIdle();
  const auto admit = [&] {
    if (!connection->TakeShare()) return ConnectionCounts::Verdict::kServerFull;
    return counts_.Add(client ? &*client : nullptr);
  };
  ConnectionCounts::Verdict verdict = admit();
  if (verdict == ConnectionCounts::Verdict::kServerFull && CloseLongestIdle()) verdict = admit();
  if (verdict == ConnectionCounts::Verdict::kAccepted) {
    if (client) clients_.emplace(connection->id(), *client);
    ++counters_.accepted;
    ++counters_.open;
    connection->set_counted();
    return connection->StartReading();
  }
  const bool client_full = verdict == ConnectionCounts::Verdict::kClientFull;
  ++(client_full ? counters_.closed_at_client_cap : counters_.closed_at_cap);
  // They hold a descriptor each until they have heard why, so that is for a few only.
  const size_t told_max =
      options_.connections_max == 0
          ? kRefusedMax
          : std::min(kRefusedMax, static_cast<size_t>(options_.connections_max) / 4 + 1);
  if (refused_.size() < told_max) {
    refused_.insert(connection->id());
    return connection->RefuseRequest(client_full ? kClientHasTooMany : kServerHasTooMany);
  }
  // Not counted, so it is forgotten before it is closed.
  connections_.erase(connection->id());
  CloseAndDelete<Connection>(connection->stream());
}

bool ServerThread::CloseLongestIdle() {
  Connection* longest = nullptr;
  uint64_t since_ms = UINT64_MAX;
  for (const auto& [id, connection] : connections_) {
    const std::optional<uint64_t> idle_ms = connection->idle_since_ms();
    if (!idle_ms || *idle_ms >= since_ms) continue;
    longest = connection;
    since_ms = *idle_ms;
  }
  if (longest == nullptr) return false;
  ++counters_.closed_at_cap;
  longest->Close();
  return true;
}

bool ServerThread::IsNearConnectionLimit(const Connection& connection) {
  const auto client = clients_.find(connection.id());
  return client != clients_.end() && counts_.IsNearLimit(client->second);
}

Connection* ServerThread::Find(uint64_t id) {
  const auto found = connections_.find(id);
  return found == connections_.end() ? nullptr : found->second;
}

void ServerThread::HoldUntilDrained(std::shared_ptr<void> token) {
  if (drains_ == decltype(drains_){})
    drain_timer_.Every(absl::Milliseconds(1), [this] { AdvanceDrains(); });
  drains_.front().push_back(std::move(token));
}

void ServerThread::AdvanceDrains() {
  std::rotate(drains_.begin(), drains_.end() - 1, drains_.end());
  const std::vector<std::shared_ptr<void>> tokens = std::exchange(drains_.front(), {});
  if (drains_ == decltype(drains_){}) drain_timer_.Cancel();
  if (tokens.empty() || handshakes_.empty()) return;
  for (const auto length : {PoolTasks::Length::kShort, PoolTasks::Length::kLong}) {
    handshakes_.Run(
        length, [] {}, [tokens] {});
  }
}

void ServerThread::Forget(Connection& connection) {
  if (connections_.erase(connection.id()) == 0 || refused_.erase(connection.id()) > 0) return;
  const auto client = clients_.find(connection.id());
  counts_.Remove(client == clients_.end() ? nullptr : &client->second);
  if (client != clients_.end()) clients_.erase(client);
  --counters_.open;
}

void ServerThread::Sweep() {
  is_sweeping_ = !connections_.empty();
  if (!is_sweeping_) return sweep_.Cancel();
  const uint64_t now_ms = uv_now(loop_.uv());
  std::vector<Connection*> all;
  all.reserve(connections_.size());
  for (const auto& [id, connection] : connections_) all.push_back(connection);
  // Closing one changes the list but no other connection.
  for (Connection* connection : all) connection->CloseIfOverdue(now_ms);
}

size_t EndpointGroupOf(std::string_view path) {
  constexpr std::string_view kPrefix = "/v1/";
  if (!path.starts_with(kPrefix)) return kEndpointGroups.size();
  path.remove_prefix(kPrefix.size());
  const std::string_view word = path.substr(0, path.find('/'));
  const auto* const found = std::find(kEndpointGroups.begin(), kEndpointGroups.end(), word);
  return static_cast<size_t>(found - kEndpointGroups.begin());
}

const std::string& ServerThread::Date() {
  const WallTime now = WallTime::Now();
  const int64_t now_s = absl::ToUnixSeconds(now);
  if (now_s != date_s_) {
    date_s_ = now_s;
    date_ = FormatDate(now);
  }
  return date_;
}

}  // namespace pharos::http
