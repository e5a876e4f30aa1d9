// The part of Pool that joins other agents: it looks up their addresses, and tries again.

#include <netdb.h>
#include <algorithm>
#include <optional>

#include "absl/strings/str_format.h"
#include "base/log/log.h"
#include "base/random.h"
#include "cluster/gossip/join_address.h"
#include "cluster/gossip/pool.h"

namespace pharos::gossip {
namespace {

constexpr absl::Duration kFirstRetry = absl::Seconds(1);

}  // namespace

// Addresses that are joined together.
struct Pool::JoinJob {
  size_t open = 1;  // Addresses, and exchanges of theirs, that are not done.
  int joined = 0;
  std::map<std::string, absl::Status> errors;
  JoinDone done;
  JoinReason reason = JoinReason::kOwn;
  JoinedAddresses addresses;
};

void Pool::Join(std::vector<std::string> addresses, JoinDone done, JoinReason reason) {
  const auto job = std::make_shared<JoinJob>();
  job->done = std::move(done);
  job->reason = reason;
  if (addresses.size() > kJoinAddressesMax) addresses.resize(kJoinAddressesMax);
  for (const std::string& address : addresses) {
    ++job->open;
    Resolve(job, address);
  }
  FinishAddress(job);
  Flush();
}

void Pool::JoinListed(const std::vector<std::string>& entries, JoinDone done, JoinReason reason) {
  if (!options_.discover) return Join(entries, std::move(done), reason);
  const auto job = std::make_shared<JoinJob>();
  job->done = std::move(done);
  job->reason = reason;
  for (const std::string& entry : entries) {
    ++job->open;
    Find(job, entry);
  }
  FinishAddress(job);
  Flush();
}

void Pool::FinishAddress(const std::shared_ptr<JoinJob>& job) {
  if (--job->open > 0) return;
  if (snapshot_ != nullptr && job->reason == JoinReason::kCommand) FlushSnapshot();
  if (events_.joined && job->reason != JoinReason::kOwn)
    events_.joined(*serf_, job->reason, job->addresses);
  job->done(job->joined, job->errors);
}

void Pool::Find(const std::shared_ptr<JoinJob>& job, const std::string& given) {
  const auto join = [this, job, given](const absl::StatusOr<std::vector<std::string>>& found) {
    if (!found.ok()) job->errors[given] = found.status();
    if (found.ok() && found->empty())
      job->errors[given] = absl::NotFoundError("no agent was found");
    for (size_t i = 0; found.ok() && i < std::min(found->size(), kJoinAddressesMax); ++i) {
      ++job->open;
      Resolve(job, (*found)[i]);
    }
    FinishAddress(job);
    Flush();
  };
  discoveries_[given].Post([this, given, join, mailbox = mailbox_] {
    const auto found = options_.discover(given, [this] { return alive_.load(); });
    LoopMailbox::Post(mailbox, [join, found] { join(found); });
  });
}

void Pool::Resolve(const std::shared_ptr<JoinJob>& job, const std::string& given) {
  const absl::StatusOr<JoinAddress> address = ParseJoinAddress(given, options_.default_port);
  if (!address.ok()) {
    job->errors[given] = address.status();
    return FinishAddress(job);
  }
  if (const std::optional<IpAddress> ip = IpAddress::Parse(address->host)) {
    return JoinResolved(job, given, {{*ip, address->port}});
  }
  const auto place = lookups_.emplace(lookups_.end());
  *place = std::make_unique<HostLookup>(
      loop_.uv(), address->host,
      [this, place, job, given, port = address->port](const HostAddresses& found) {
        lookups_.erase(place);
        std::vector<SocketAddress> addresses;
        addresses.reserve(found.addresses.size());
        for (const sockaddr_storage& each : found.addresses) {
          addresses.push_back({SocketAddress::FromSockaddr(each).ip, port});
        }
        if (found.error != 0) {
          job->errors[given] = absl::NotFoundError(
              absl::StrFormat("Failed to resolve %s: %s", given, gai_strerror(found.error)));
        }
        JoinResolved(job, given, addresses);
        Flush();
      });
}

void Pool::JoinResolved(const std::shared_ptr<JoinJob>& job, const std::string& given,
                        const std::vector<SocketAddress>& addresses) {
  std::vector<SocketAddress> joined;
  for (const SocketAddress& address : addresses) {
    if (std::find(joined.begin(), joined.end(), address) != joined.end()) continue;
    joined.push_back(address);
    ++job->open;
    const uint64_t exchange = serf_->Join(address, MonotonicTime::Now());
    joins_[exchange] = [this, job, given, address](const absl::Status& status) {
      job->addresses.emplace_back(address, status.ok());
      if (status.ok()) {
        ++job->joined;
      } else {
        job->errors[given] = absl::Status(
            status.code(),
            absl::StrFormat("Failed to join %s: %s", address.ToString(), status.message()));
      }
      FinishAddress(job);
    };
  }
  FinishAddress(job);
}

bool Pool::seeks_others() const { return seeking_ && serf_->members().size() <= 1; }

void Pool::StartJoins() {
  seeking_ = !options_.start_join.empty() || !options_.retry_join.empty() ||
             (snapshot_ != nullptr && !snapshot_->memory().alive.empty());
  if (!options_.start_join.empty()) {
    const auto done = [this](int joined, const auto& errors) {
      PHAROS_LOG(kInfo, options_.log_component, "(LAN) joined: number_of_nodes=%d", joined);
      for (const auto& [address, why] : errors) {
        PHAROS_LOG(kWarn, options_.log_component, "Failed to join: %s", std::string(why.message()));
      }
      if (joined == 0) {
        events_.failed(absl::UnavailableError("could not join any address in start_join"));
      }
    };
    JoinListed(options_.start_join, done,
               options_.retry_join.empty() ? JoinReason::kConfiguration : JoinReason::kOwn);
  }
  if (!options_.retry_join.empty()) RetryJoin();
  if (snapshot_ != nullptr) StartRejoinRound(kFirstRetry);
}

bool Pool::NeedsRejoin() const {
  const bool has_needed = std::ranges::any_of(serf_->members(), [this](const auto& each) {
    return each.second.status == MemberStatus::kAlive && options_.is_needed(each.second);
  });
  return (!has_needed || options_.lacks_members(*serf_)) &&
         MonotonicTime::Now() - started_at_ < options_.serf.reconnect_timeout;
}

void Pool::StartRejoinRound(absl::Duration wait) {
  std::vector<std::pair<std::string, std::string>> candidates;
  for (const auto& [name, address] : snapshot_->memory().alive) {
    // Serf reconnects to the members that it knows.
    if (!serf_->members().contains(name)) candidates.emplace_back(name, address);
  }
  if (candidates.empty()) return;
  Random random(SecureRandomU64());
  for (size_t i = candidates.size(); i > 1; --i) {
    std::swap(candidates[i - 1], candidates[random.Below(static_cast<uint32_t>(i))]);
  }
  Rejoin(std::move(candidates), wait);
}

// One after the other, until one of them works. A node with another name at that address does not.
void Pool::Rejoin(std::vector<std::pair<std::string, std::string>> candidates,
                  absl::Duration wait) {
  if (serf_->leaving()) return;
  if (candidates.empty()) {
    if (options_.has_join_addresses()) return;
    return retry_timer_->Once(wait, [this, wait] {
      if (!NeedsRejoin()) return;
      StartRejoinRound(std::max(std::min(2 * wait, options_.retry_interval), kFirstRetry));
    });
  }
  const auto [name, address] = candidates.back();
  candidates.pop_back();
  const absl::StatusOr<SocketAddress> parsed = ParseSocketAddress(address, options_.default_port);
  joins_[serf_->Join(parsed.value_or(SocketAddress()), MonotonicTime::Now(), name)] =
      [this, name = name, candidates, wait](const absl::Status& status) {
        if (!status.ok()) return Rejoin(candidates, wait);
        PHAROS_LOG(kInfo, options_.log_component, "Re-joined to previously known node: %s", name);
        Rejoin({}, wait);
      };
  Flush();
}

void Pool::JoinAgain() {
  if (joining_ || options_.retry_join.empty()) return;
  if (serf_->alive_count() <= 1) {
    retry_timer_->Cancel();
    RetryJoin();
  } else if (join_attempt_ == 0) {
    JoinWhileLacking(absl::ZeroDuration());
  }
}

void Pool::JoinWhileLacking(absl::Duration wait) {
  retry_timer_->Once(wait, [this, wait] {
    if (serf_->leaving()) return;
    if (!options_.lacks_members(*serf_)) return JoinWhileLacking(kFirstRetry);
    joining_ = true;
    JoinListed(options_.retry_join, [this, wait](int, const auto&) {
      joining_ = false;
      JoinWhileLacking(std::max(std::min(2 * wait, options_.retry_interval), kFirstRetry));
    });
  });
}

void Pool::RetryJoin() {
  if (serf_->leaving()) return;
  joining_ = true;
  ++join_attempt_;
  JoinListed(options_.retry_join, [this](int joined, const auto& errors) {
    joining_ = false;
    // A list often has the node itself in it, and joining that joins nobody.
    const bool alone = serf_->members().size() <= 1;
    // A look-up (`provider=`, `exec=`) may find more next time.
    const bool may_grow =
        options_.retry_max == 0 && options_.retry_join[0].find('=') != std::string::npos;
    const bool only_self = joined > 0 && alone && (options_.retry_join.size() > 1 || may_grow);
    if (joined > 0 && !only_self) {
      join_attempt_ = 0;
      seeking_ = false;
      join_error_ = absl::OkStatus();
      PHAROS_LOG(kInfo, options_.log_component, "Join completed. Synced with %d initial agents",
                 joined);
      return JoinWhileLacking(kFirstRetry);
    }
    if (options_.retry_max > 0 && join_attempt_ >= options_.retry_max) {
      return events_.failed(absl::UnavailableError(absl::StrFormat(
          "could not join any agent in retry_join after %d attempts (retry_max)", join_attempt_)));
    }
    // Quick at first, as a pool's nodes often start together; then as configured. Who counts
    // attempts means them to be so far apart.
    absl::Duration wait = options_.retry_interval;
    if (options_.retry_max == 0) {
      wait = std::min(wait, kFirstRetry * (1 << std::min(join_attempt_ - 1, 10)));
    }
    join_error_ =
        errors.empty() ? absl::NotFoundError("only this node answered") : errors.begin()->second;
    PHAROS_LOG(kWarn, options_.log_component, "Join failed, will retry: %s", join_error());
    retry_timer_->Once(wait, [this] { RetryJoin(); });
  });
}

}  // namespace pharos::gossip
