#include "cluster/raft/state_limit.h"

#include <algorithm>

#include "absl/strings/str_format.h"
#include "cluster/raft/state/state_full.h"
#include "kv/timers.h"

namespace pharos::cluster {
namespace {

// A field that a server has left out is 0.
StateLimit::Limit AsReported(StateLimit::Limit limit) {
  if (limit.bytes == 0) return {};
  if (limit.restore_bytes == 0) {
    const bool is_of_memory = limit.cause == peer::v1::LIMIT_CAUSE_MEMORY;
    limit.restore_bytes = is_of_memory ? limit.bytes / 2 * 3 : StateLimit::kNone;
  }
  return limit;
}

size_t ValueBytes(const kv::v1::Request& request) {
  size_t bytes = 0;
  for (const kv::v1::Operation& operation : request.transaction().operations())
    bytes += operation.value().size();
  return bytes;
}

}  // namespace

std::string_view StateLimit::Limit::HowToRaise() const {
  switch (cause) {
    case peer::v1::LIMIT_CAUSE_SETTING:
      return "raise that setting";
    case peer::v1::LIMIT_CAUSE_MEMORY:
      return "give the servers more memory";
    case peer::v1::LIMIT_CAUSE_DISK:
      return "give the servers larger disks";
    default:
      return "give the servers more memory, larger disks or a higher limit";
  }
}

StateLimit::Limit StateLimit::lowest() const {
  Limit lowest = std::ranges::min(own_, told_, {}, &Limit::bytes);
  for (const auto& [server, limit] : followers_)
    lowest = std::ranges::min(lowest, limit, {}, &Limit::bytes);
  return lowest;
}

RestoreRoom StateLimit::restore_room() const {
  uint64_t lowest = std::min(own_.restore_bytes, told_.restore_bytes);
  for (const auto& [server, limit] : followers_) lowest = std::min(lowest, limit.restore_bytes);
  return {.catalog_bytes = catalog_bytes_,
          .key_bytes = KeyStoreBytes(state_.keys()),
          .bytes_max = lowest};
}

uint64_t StateLimit::tombstone_bytes_max() const {
  return std::min<uint64_t>(kv::TombstoneTimer::kBytesMax, bytes_max() / 8);
}

void StateLimit::OnFollowerLimit(uint64_t server, Limit limit) {
  followers_[server] = AsReported(limit);
}

void StateLimit::OnLeaderLimit(Limit limit) {
  told_ = AsReported(limit);
  followers_.clear();
}

void StateLimit::SetServers(const std::vector<RaftServer>& servers, uint64_t self) {
  std::erase_if(followers_, [&](const auto& reported) {
    return std::ranges::find(servers, reported.first, &RaftServer::id) == servers.end();
  });
  const auto is_known = [&](const RaftServer& server) {
    return server.id == self || followers_.contains(server.id);
  };
  if (std::ranges::all_of(servers, is_known)) told_ = {};
}

// If the whole log is applied, whatever is still pending never got into it.
void StateLimit::Measure(uint64_t applied, uint64_t last_index) {
  Recount(applied == last_index ? UINT64_MAX : applied);
  if (follower_short_measures_ > 0) --follower_short_measures_;
}

void StateLimit::Recount(uint64_t settled_index) {
  const Published<registry::Snapshot>::ReadGuard catalog(state_.published());
  catalog_bytes_ = catalog_size_.Update(*catalog);
  if (state_.has_unpublished()) return;
  while (!pending_.empty() && pending_.begin()->first <= settled_index) {
    pending_bytes_ -= pending_.extract(pending_.begin()).mapped();
  }
}

absl::Status StateLimit::Admit(catalog::v1::Command& command, kv::v1::Request* request,
                               uint64_t applied, uint64_t last_index) {
  if ((is_short_ || follower_short_measures_ > 0) && request != nullptr &&
      ValueBytes(*request) > kSmallWriteBytes) {
    return absl::ResourceExhaustedError(
        "a server is short of memory, so large writes are paused; nothing was changed, try again");
  }
  const uint64_t limit = bytes_max();
  if (limit == kNone) return absl::OkStatus();
  const auto measure = [&](bool shortens) {
    const Published<registry::Snapshot>::ReadGuard catalog(state_.published());
    if (shortens) {
      request != nullptr ? ShortenHealthChanges(*request, *catalog)
                         : ShortenHealthChanges(command, *catalog);
    }
    return request != nullptr ? GrowthBytes(*request, *catalog, state_.keys())
                              : GrowthBytes(command, *catalog);
  };
  uint64_t growth = measure(false);
  if (growth == 0) return absl::OkStatus();
  const uint64_t exempt = std::min(TombstoneBytes(state_.keys()), tombstone_bytes_max());
  const auto fits = [&] { return bytes() - exempt + pending_bytes_ + growth <= limit; };
  if (!fits()) Recount(applied);  // Something may just have been deleted.
  if (!fits()) growth = measure(true);
  if (growth == 0) return absl::OkStatus();
  if (!fits()) {
    ++refused_;
    return absl::ResourceExhaustedError(absl::StrFormat(
        "%s: it takes %d of %d bytes (limits.state_max_bytes), and this write needs %d more. "
        "Delete keys or services, or %s",
        kStateFull, bytes() + pending_bytes_, limit, growth, lowest().HowToRaise()));
  }
  pending_[last_index + 1] += growth;
  pending_bytes_ += growth;
  return absl::OkStatus();
}

}  // namespace pharos::cluster
