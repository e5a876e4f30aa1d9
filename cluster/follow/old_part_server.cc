#include "cluster/follow/old_part_server.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "base/status_macros.h"
#include "base/times.h"
#include "base/work_queue.h"

namespace pharos::cluster {
namespace {

constexpr size_t kOldCallBytes = size_t{18} << 10;  // Mostly gRPC's.
// Used once large work has no room left, so that these agents still resolve names.
constexpr MemoryShare::Cache kOldCallsCache{"watches of 0.6.0"};

// It holds its memory for as long as any call is writing it.
struct OldResponse {
  explicit OldResponse(const std::string& client) : share(client) {}
  bool Reserve(size_t size) {
    return size <= std::max(share.bytes(), spare.bytes()) || share.TryResize(2 * size) ||
           spare.TryResize(2 * size);
  }

  MemoryShare share, spare{kOldCallsCache};
  std::string bytes;
};

}  // namespace

struct OldPartServer::Whole {
  // Every login changes the ACLs, so they are paced to about a megabyte a second.
  static void OnChange(const std::weak_ptr<Whole>& weak) {
    const std::shared_ptr<Whole> whole = weak.lock();
    if (whole == nullptr) return;
    MutexLock lock(whole->mutex);
    if (const uint64_t now = NowMs(); now < whole->due_ms) {
      if (std::exchange(whole->timer_ms, whole->due_ms) != whole->due_ms)
        RunInPool([weak] { OnChange(weak); }, absl::Milliseconds(whole->due_ms - now + 1));
      return;
    }
    const auto listeners = whole->ready;
    lock.Unlock();
    for (const auto& [call, listener] : listeners) listener();
  }

  absl::Status Refresh(const std::string& client) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex) {
    auto next = std::make_shared<OldResponse>(client);
    const auto has_room = [&next](size_t bytes, bool is_whole) {
      return is_whole && next->Reserve(bytes);
    };
    peer::v1::PartUpdate update;
    ASSIGN_OR_RETURN(bool has_news, reader->Next(NowMs(), has_room, update));
    if (!has_news) return absl::OkStatus();
    peer::v1::WatchResponse response;
    if (!update.first()) {
      reader->Restart();
      update.Clear();
      ASSIGN_OR_RETURN(has_news, reader->Next(NowMs(), has_room, update));
    }
    if (has_news) {
      response.mutable_part()->Swap(update.mutable_records());
      response.set_age_ms(update.age_ms());
    } else if (last == nullptr || !response.ParseFromString(*last)) {
      return absl::OkStatus();
    }
    response.set_stale(update.stale() || !has_news);  // Without news, it is no longer direct.
    if (update.more()) {
      reader->Restart();
      return absl::ResourceExhaustedError("the server has no room for this catalog entry");
    }
    next->bytes = response.SerializeAsString();
    const size_t size = next->bytes.size();
    const bool is_spare = next->spare.bytes() > 0;
    next->share.ForceResize(is_spare ? 0 : size);
    next->spare.ForceResize(is_spare ? size : 0);
    if (is_paced && size > 32'000) due_ms = NowMs() + std::min<uint64_t>(size / 1000, 2000);
    last = SharedOctets(next, &next->bytes);
    ++version;
    return absl::OkStatus();
  }

  std::string key;
  bool is_paced = false;
  std::unique_ptr<PartReader> reader;
  Mutex mutex;
  std::map<const Call*, std::function<void()>> ready ABSL_GUARDED_BY(mutex);
  SharedOctets last ABSL_GUARDED_BY(mutex);
  uint64_t version ABSL_GUARDED_BY(mutex) = 0;
  uint64_t due_ms ABSL_GUARDED_BY(mutex) = 0;
  uint64_t timer_ms ABSL_GUARDED_BY(mutex) = 0;
};

struct OldPartServer::Call : OldWatch {
  Call(OldPartServer& of, std::string its_client) : server(of), client(std::move(its_client)) {}
  ~Call() override {
    const MutexLock lock(server.mutex_);
    if (const auto share = server.shares_.find(client); share != server.shares_.end()) {
      share->second.ForceResize(share->second.bytes() - shared_bytes);
      if (share->second.bytes() == 0) server.shares_.erase(share);
    }
    if (whole == nullptr) return;
    const MutexLock leaving(whole->mutex);
    whole->ready.erase(this);
    if (whole->ready.empty()) server.wholes_.erase(whole->key);
  }
  absl::StatusOr<SharedOctets> Next() override {
    const MutexLock lock(whole->mutex);
    if (seen == 0 || NowMs() >= whole->due_ms) RETURN_IF_ERROR(whole->Refresh(client));
    return std::exchange(seen, whole->version) == whole->version ? SharedOctets() : whole->last;
  }

  OldPartServer& server;
  const std::string client;
  size_t shared_bytes = 0;
  MemoryShare spare{kOldCallsCache};
  std::shared_ptr<Whole> whole;
  uint64_t seen = 0;
};

absl::StatusOr<std::unique_ptr<OldWatch>> OldPartServer::Watch(
    const peer::v1::WatchRequest& request, bool only_direct, const std::string& client,
    std::function<void()> ready) {
  const registry::Topic topic(request.topic());
  auto call = std::make_unique<Call>(*this, client);
  auto fresh = std::make_shared<Whole>();
  fresh->key = absl::StrCat(only_direct ? "d" : "-", request.SerializeAsString());
  fresh->is_paced = topic == registry::Topic::Acl();
  {
    const size_t bytes = kOldCallBytes + 3 * fresh->key.size();
    const MutexLock lock(mutex_);
    MemoryShare& share = shares_.try_emplace(client, client).first->second;
    if (share.TryResize(share.bytes() + bytes)) {
      call->shared_bytes = bytes;
    } else {
      RETURN_IF_ERROR(call->spare.Resize(bytes));
    }
  }
  const auto audience = std::make_shared<PartAudience>(PartAudience::Options{
      .viewer = request.viewer(),
      .reads_query_digests = request.reads_query_digests(),
      .reads_steering = false,
      .only_direct = only_direct,
      .wake = [weak = std::weak_ptr<Whole>(fresh)] { Whole::OnChange(weak); }});
  // Also if another call has the part, since this checks whether it may be served now.
  ASSIGN_OR_RETURN(fresh->reader, open_(request.datacenter(), topic, audience, 1));
  const MutexLock lock(mutex_);
  call->whole = wholes_.try_emplace(fresh->key, fresh).first->second.lock();
  const MutexLock joining(call->whole->mutex);
  call->whole->ready[call.get()] = std::move(ready);
  return call;
}

}  // namespace pharos::cluster
