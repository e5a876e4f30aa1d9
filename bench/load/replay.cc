#include "bench/load/replay.h"

#include <sched.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <cstdint>
#include <optional>
#include <sstream>
#include <string>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "base/machine/descriptors.h"
#include "base/sockets/socket.h"
#include "base/status_macros.h"
#include "base/text/hex.h"
#include "dns/wire/types.h"

namespace pharos::load {
namespace {

using Clock = std::chrono::steady_clock;

constexpr size_t kReplyBytesMax = 4096;

std::optional<Question> ReadQuery(const std::string& word) {
  const std::vector<std::string> parts = absl::StrSplit(word, ':');
  const std::string& hex = parts[0];
  if (hex.size() % 2 != 0 || hex.find_first_not_of("0123456789abcdef") != std::string::npos) {
    return std::nullopt;
  }
  const std::string bytes = BytesOfHex(hex);
  size_t end = dns::kHeaderOctets;
  while (end < bytes.size() && bytes[end] != 0) end += 1 + static_cast<uint8_t>(bytes[end]);
  end += 1 + 4;  // The root label, type and class.
  if (end > bytes.size()) return std::nullopt;
  Question question;
  question.message.assign(bytes.begin(), bytes.end());
  question.question_octets = end - dns::kHeaderOctets;
  if (parts.size() == 1) return question;
  uint32_t rcode = 0, answers = 0;
  if (parts.size() != 3 || !absl::SimpleAtoi(parts[1], &rcode) ||
      !absl::SimpleAtoi(parts[2], &answers) || std::max(rcode, answers) > UINT16_MAX) {
    return std::nullopt;
  }
  question.rcode = static_cast<uint16_t>(rcode);
  question.answers = static_cast<uint16_t>(answers);
  return question;
}

// Only the oldest port with queries in flight is read: replies come mostly in order, and the cost
// of a query stays independent of the number of ports. Nothing sleeps on the ports, so the server
// does not pay for waking the generator.
class Replayer {
 public:
  Replayer(const Options& options, const std::vector<Group>& groups)
      : options_(options), groups_(groups), ports_(options.sockets) {}

  absl::StatusOr<Outcome> Run() {
    RETURN_IF_ERROR(Connect());
    const Clock::time_point start = Clock::now();
    const Clock::time_point end = start + absl::ToChronoNanoseconds(options_.duration);
    Clock::time_point last_reply = start;
    for (bool sending = true; sending || oldest_ < next_;) {
      const Clock::time_point now = Clock::now();
      const auto may_send = [&] {
        return now < end && (options_.count == 0 || outcome_.sent < options_.count);
      };
      const double due = options_.rate * std::chrono::duration<double>(now - start).count();
      const auto is_due = [&] {
        return options_.rate == 0 || static_cast<double>(outcome_.sent) <= due;
      };
      while (may_send() && is_due() && in_flight_ < options_.window &&
             next_ - oldest_ < ports_.size()) {
        RETURN_IF_ERROR(SendNext());
      }
      sending = may_send();
      const uint64_t answered = outcome_.answered;
      RETURN_IF_ERROR(ReceiveInOrder());
      if (outcome_.answered > answered) {
        last_reply = now;
      } else {
        sched_yield();
      }
    }
    outcome_.elapsed = absl::FromChrono(last_reply - start);
    return outcome_;
  }

 private:
  struct Port {
    Socket socket;
    Clock::time_point sent;
    uint16_t first_id = 0;
    std::array<const Question*, kGroupQueriesMax> waiting{};  // By id; null: answered.
    size_t count = 0;                                         // Of those that are not null.
  };

  absl::Status Failed(std::string_view what) const {
    return absl::ErrnoToStatus(errno, absl::StrFormat("%s %s", what, options_.server.ToString()));
  }

  absl::Status Connect() {
    RaiseDescriptorLimit();
    sockaddr_storage address;
    const socklen_t size = options_.server.ToSockaddr(address);
    for (Port& port : ports_) {
      port.socket = Socket(socket(address.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0));
      if (connect(port.socket.fd(), reinterpret_cast<const sockaddr*>(&address), size) != 0) {
        return Failed("cannot connect to");
      }
    }
    return absl::OkStatus();
  }

  absl::Status SendNext() {
    const Group& group = groups_[next_ % groups_.size()];
    Port& port = ports_[next_ % ports_.size()];
    ++next_;
    port.first_id = static_cast<uint16_t>(outcome_.sent);
    port.waiting = {};
    port.count = group.size();
    std::array<std::array<uint8_t, 2>, kGroupQueriesMax> ids{};
    std::array<std::array<iovec, 2>, kGroupQueriesMax> pieces{};
    std::array<mmsghdr, kGroupQueriesMax> messages{};
    for (size_t i = 0; i < group.size(); ++i) {
      const std::vector<uint8_t>& message = group[i].message;
      port.waiting[i] = &group[i];
      StoreU16(ids[i].data(), static_cast<uint16_t>(port.first_id + i));
      pieces[i] = {iovec{ids[i].data(), 2},
                   iovec{const_cast<uint8_t*>(&message[2]), message.size() - 2}};
      messages[i].msg_hdr.msg_iov = pieces[i].data();
      messages[i].msg_hdr.msg_iovlen = pieces[i].size();
    }
    port.sent = Clock::now();
    if (sendmmsg(port.socket.fd(), messages.data(), static_cast<unsigned>(group.size()), 0) < 0) {
      return Failed("cannot send to");
    }
    outcome_.sent += group.size();
    in_flight_ += group.size();
    return absl::OkStatus();
  }

  absl::Status ReceiveInOrder() {
    for (; oldest_ < next_; ++oldest_) {
      Port& port = ports_[oldest_ % ports_.size()];
      RETURN_IF_ERROR(Receive(port));
      if (port.count == 0) continue;
      if (absl::FromChrono(Clock::now() - port.sent) < options_.timeout) break;
      outcome_.lost += port.count;
      in_flight_ -= port.count;
    }
    return absl::OkStatus();
  }

  absl::Status Receive(Port& port) {
    std::array<iovec, kGroupQueriesMax> pieces{};
    std::array<mmsghdr, kGroupQueriesMax> messages{};
    for (size_t i = 0; i < port.count; ++i) {
      pieces[i] = {replies_[i].data(), kReplyBytesMax};
      messages[i].msg_hdr.msg_iov = &pieces[i];
      messages[i].msg_hdr.msg_iovlen = 1;
    }
    const int received = recvmmsg(port.socket.fd(), messages.data(),
                                  static_cast<unsigned>(port.count), MSG_DONTWAIT, nullptr);
    if (received < 0) return errno == EAGAIN ? absl::OkStatus() : Failed("cannot receive from");
    const int64_t waited_ns = std::chrono::nanoseconds(Clock::now() - port.sent).count();
    for (size_t i = 0; i < static_cast<size_t>(received); ++i) {
      const Octets reply = Octets(replies_[i]).first(messages[i].msg_len);
      const auto index = static_cast<uint16_t>(LoadU16(replies_[i].data()) - port.first_id);
      if (reply.size() < 2 || index >= kGroupQueriesMax || port.waiting[index] == nullptr) {
        ++outcome_.stray;
        continue;
      }
      outcome_.AddReply(*std::exchange(port.waiting[index], nullptr), reply, waited_ns);
      --port.count;
      --in_flight_;
    }
    return absl::OkStatus();
  }

  const Options& options_;
  const std::vector<Group>& groups_;
  std::vector<Port> ports_;
  // Groups are numbered as they are sent; those from `oldest_` up to `next_` are in flight.
  uint64_t oldest_ = 0, next_ = 0;
  size_t in_flight_ = 0;  // Queries.
  std::array<std::array<uint8_t, kReplyBytesMax>, kGroupQueriesMax> replies_{};
  Outcome outcome_;
};

}  // namespace

absl::StatusOr<std::vector<Group>> ReadGroups(std::istream& input) {
  std::vector<Group> groups;
  for (std::string line; std::getline(input, line);) {
    Group& group = groups.emplace_back();
    std::istringstream words(line);
    bool readable = true;
    for (std::string word; readable && words >> word;) {
      std::optional<Question> question = ReadQuery(word);
      readable = question.has_value();
      if (question) group.push_back(*std::move(question));
    }
    if (!readable || group.empty() || group.size() > kGroupQueriesMax) {
      return absl::InvalidArgumentError(absl::StrFormat(
          "line %d is \"%s\"; expected one or two queries, each HEX or HEX:RCODE:ANCOUNT",
          groups.size(), line));
    }
  }
  if (groups.empty())
    return absl::InvalidArgumentError("the file to replay is missing or has no query");
  return groups;
}

absl::StatusOr<Outcome> Replay(const Options& options, const std::vector<Group>& groups) {
  return Replayer(options, groups).Run();
}

}  // namespace pharos::load
