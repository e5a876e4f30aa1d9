#include "rpc/tls_failures.h"

#include <dirent.h>
#include <grpc/support/log.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <uv.h>

#include <algorithm>
#include <array>
#include <limits>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "base/log/log.h"
#include "base/owned.h"

namespace pharos::rpc {
namespace {

constexpr std::string_view kFailed = "Handshake failed with fatal error ";

// What Linux goes on with behind the part that the C library knows.
struct TcpInfo {
  tcp_info known;
  uint64_t pacing_rate, max_pacing_rate, bytes_acked, bytes_received;
};

// Of the socket: how long it has heard nothing, in ms, and how much it ever heard. nullopt for what
// is no open TCP connection.
std::optional<std::pair<uint32_t, uint64_t>> HeardBy(int fd) {
  TcpInfo info{};
  socklen_t length = sizeof(info);
  if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &length) != 0) return std::nullopt;
  if (info.known.tcpi_state == TCP_LISTEN || info.bytes_received == 0) return std::nullopt;
  return std::pair(info.known.tcpi_last_data_recv, info.bytes_received);
}

std::string PeerOf(int fd) {
  sockaddr_storage peer{};
  socklen_t length = sizeof(peer);
  auto* const address = reinterpret_cast<sockaddr*>(&peer);
  std::array<char, NI_MAXHOST> host{};
  if (getpeername(fd, address, &length) != 0 ||
      getnameinfo(address, length, host.data(), host.size(), nullptr, 0, NI_NUMERICHOST) != 0) {
    return "";
  }
  // Of a socket for both kinds of address.
  return std::string(absl::StripPrefix(host.data(), "::ffff:"));
}

}  // namespace

std::optional<std::string> ParseTlsFailure(std::string_view line) {
  const size_t at = line.find(kFailed);
  if (at == std::string_view::npos) return std::nullopt;
  std::string_view reason = line.substr(at + kFailed.size());
  // OpenSSL's own words are behind `error:NUMBER:SSL routines:FUNCTION:`.
  const size_t words = reason.rfind("SSL routines:");
  if (words != std::string_view::npos) {
    reason = reason.substr(words);
    reason = reason.substr(reason.find(':') + 1);
    reason = reason.substr(std::min(reason.find(':') + 1, reason.size()));
  }
  while (!reason.empty() && reason.back() == '.') reason.remove_suffix(1);
  return std::string(reason);
}

bool TlsFailures::IsNews(const std::string& address, const std::string& reason, uint64_t now_ns) {
  const MutexLock lock(mutex_);
  std::erase_if(said_ns_, [now_ns](const auto& said) { return now_ns - said.second > kQuietNs; });
  if (said_ns_.size() >= kKnownMax) return false;
  return said_ns_.emplace(absl::StrCat(address, " ", reason), now_ns).second;
}

std::string NewestPeer() {
  const OwnedPtr<DIR, closedir> open(opendir("/proc/self/fd"));
  if (open == nullptr) return "";
  // Of several that were heard just now it is the one that has said least: handshakes are short.
  constexpr uint32_t kNowMs = 5;
  std::pair<uint32_t, uint64_t> newest = {std::numeric_limits<uint32_t>::max(), 0};
  int found = -1;
  while (const dirent* entry = readdir(open.get())) {
    int fd = 0;
    if (!absl::SimpleAtoi(entry->d_name, &fd)) continue;
    const auto heard = HeardBy(fd);
    if (!heard) continue;
    const std::pair<uint32_t, uint64_t> its = {heard->first < kNowMs ? 0 : heard->first,
                                               heard->second};
    if (its >= newest) continue;
    newest = its;
    found = fd;
  }
  return found < 0 ? "" : PeerOf(found);
}

void LogTlsFailure(std::string_view line) {
  static TlsFailures failures;
  const std::optional<std::string> reason = ParseTlsFailure(line);
  if (!reason) return;
  const std::string peer = NewestPeer();
  if (!failures.IsNews(peer, *reason, uv_hrtime())) return;
  PHAROS_LOG(kWarn, "grpc", "TLS handshake failed: peer=%s reason=%s", peer, *reason);
}

// What gRPC has to say is mostly about what others did wrong, as often as they like.
void TakeGrpcLog() {
  gpr_set_log_function([](gpr_log_func_args* line) {
    WriteLog(LogLevel::kDebug, "grpc", line->message);
    if (line->severity == GPR_LOG_SEVERITY_ERROR) LogTlsFailure(line->message);
  });
}

}  // namespace pharos::rpc
