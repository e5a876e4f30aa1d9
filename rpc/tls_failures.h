// What gRPC says of TLS handshakes that fail, as lines of the log that name the other side: a
// client that is refused for its certificate is told no more than that the connection has ended.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "base/mutex.h"

namespace pharos::rpc {

// Has what gRPC says written to our log, at its level and in its form, from now on. Any thread.
void TakeGrpcLog();

// The reason in a line of gRPC's own log; nullopt for a line about something else.
std::optional<std::string> ParseTlsFailure(std::string_view line);

// Decides which failures are worth a line: clients may fail as often as they like. Any thread.
class TlsFailures {
 public:
  // One line for an address and a reason in so long, and for so many of them.
  static constexpr uint64_t kQuietNs = 60'000'000'000;
  static constexpr size_t kKnownMax = 100;

  // Whether to say it now.
  bool IsNews(const std::string& address, const std::string& reason, uint64_t now_ns);

 private:
  Mutex mutex_;
  std::map<std::string, uint64_t> said_ns_ ABSL_GUARDED_BY(mutex_);
};

// The address of the connection that this process has heard of last, which is, on the thread that
// has just read from it, the one it is about; empty where there is none. gRPC does not tell.
std::string NewestPeer();

// Takes a line of gRPC's own log, on the thread that wrote it, and writes ours where it is about a
// handshake that failed.
void LogTlsFailure(std::string_view line);

}  // namespace pharos::rpc
