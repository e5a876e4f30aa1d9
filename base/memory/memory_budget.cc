#include "base/memory/memory_budget.h"

#include <malloc.h>

#include <algorithm>
#include <vector>

#include "absl/strings/str_format.h"
#include "base/memory/usable_memory.h"

namespace pharos {
namespace {

constexpr absl::Duration kMeasurementAge = absl::Milliseconds(200);
constexpr absl::Duration kWaitersTick = absl::Milliseconds(250);
constexpr std::array<uint64_t, kMemoryParts> kEighths = {2, 5, 1};

size_t IndexOf(MemoryPart part) { return static_cast<size_t>(part); }

uint64_t ForOneClient(uint64_t part_bytes) { return part_bytes / 3 * 2; }

absl::Status RefusalOf(size_t bytes, uint64_t largest) {
  if (bytes <= largest) {
    return absl::ResourceExhaustedError(
        "the agent's memory for requests is in use by other requests; try again");
  }
  return absl::ResourceExhaustedError(absl::StrFormat(
      "the request needs at least %d bytes of memory, and this agent has %d for one client; a "
      "retry cannot succeed: ask for less at a time, or give the agent more memory",
      bytes, largest));
}

}  // namespace

MemoryBudget& MemoryBudget::Shared() {
  // Never destroyed, because threads may hold shares while the process exits.
  static auto* const budget =
      new MemoryBudget({.left_bytes = MemoryLeftBytes,
                        .bytes_min = std::min(UsableMemoryBytes() / 16, uint64_t{256} << 20)});
  return *budget;
}

void MemoryBudget::MeasureIfOld() {
  const MonotonicTime now = MonotonicTime::Now();
  MutexLock lock(mutex_);
  if (total_bytes_ > 0 && now < next_measurement_) return;
  next_measurement_ = now + kMeasurementAge;
  lock.Unlock();
  uint64_t available = options_.left_bytes();
  lock.Lock();
  // What the shares hold is not left, but belongs to the budget.
  for (const Account& account : accounts_) available += account.bytes;
  total_bytes_ = std::max(available / 2, options_.bytes_min);
}

uint64_t MemoryBudget::MaxBytes(MemoryPart part) const {
  return total_bytes_ / 8 * kEighths[IndexOf(part)];
}

bool MemoryBudget::Fits(const MemoryShare& share, MemoryPart part, size_t bytes) const {
  const Account& account = accounts_[IndexOf(part)];
  const auto found = account.by_client.find(share.client_);
  const uint64_t of_client = found == account.by_client.end() ? 0 : found->second;
  const uint64_t replaced = share.part_ == part ? share.bytes_ : 0;
  return account.bytes - replaced + bytes <= MaxBytes(part) &&
         of_client - replaced + bytes <= ForOneClient(MaxBytes(part));
}

bool MemoryBudget::Set(MemoryShare& share, size_t bytes, bool force) {
  MemoryPart part = share.part_;
  if (part != MemoryPart::kCaches) {
    const bool stays = part == MemoryPart::kReserve && bytes <= share.bytes_;
    const bool is_reserve =
        stays || (bytes <= kSmallShareBytes && Fits(share, MemoryPart::kReserve, bytes));
    part = is_reserve ? MemoryPart::kReserve : MemoryPart::kLarge;
  }
  if (bytes > share.bytes_ && !force && !Fits(share, part, bytes)) return false;
  if (share.bytes_ > 0) {
    Account& from = accounts_[IndexOf(share.part_)];
    from.bytes -= share.bytes_;
    const auto client = from.by_client.find(share.client_);
    client->second -= share.bytes_;
    if (client->second == 0) from.by_client.erase(client);
  }
  if (bytes > 0) {
    Account& to = accounts_[IndexOf(part)];
    to.bytes += bytes;
    to.by_client[share.client_] += bytes;
  }
  if (bytes < share.bytes_ && !waiters_.empty() && !std::exchange(is_serving_, true))
    queue_.Post([this] { ServeWaiters(); });
  share.part_ = part;
  share.bytes_ = bytes;
  return true;
}

absl::Status MemoryBudget::Refuse(size_t bytes) {
  ++refused_;
  return RefusalOf(bytes, ForOneClient(MaxBytes(MemoryPart::kLarge)));
}

absl::Status MemoryBudget::DescribeRefusal(size_t bytes) {
  return RefusalOf(bytes, LargestShare());
}

void MemoryBudget::CountRefusal() {
  const MutexLock lock(mutex_);
  ++refused_;
}

void MemoryBudget::Wait(std::string client, size_t bytes, std::function<void(Granted)> done) {
  Wait(std::make_shared<MemoryShare>(std::move(client), *this), bytes, std::move(done));
}

void MemoryBudget::Wait(std::shared_ptr<MemoryShare> share, size_t bytes,
                        std::function<void(Granted)> done) {
  if (share->TryResize(bytes)) return done(std::move(share));
  MemoryBudget& budget = share->budget_;
  budget.AddWaiter(std::move(share), bytes, std::move(done));
}

void MemoryBudget::AddWaiter(std::shared_ptr<MemoryShare> share, size_t bytes,
                             std::function<void(Granted)> done) {
  MutexLock lock(mutex_);
  if (bytes > ForOneClient(MaxBytes(MemoryPart::kLarge))) {
    absl::Status refusal = Refuse(bytes);
    lock.Unlock();
    return done(std::move(refusal));
  }
  waiters_.push_back({.share = std::move(share),
                      .bytes = bytes,
                      .deadline = MonotonicTime::Now() + options_.wait,
                      .done = std::move(done)});
  // Room may have become free since the attempt above.
  if (!std::exchange(is_serving_, true)) queue_.Post([this] { ServeWaiters(); });
  if (!std::exchange(is_ticking_, true)) queue_.Post([this] { Tick(); }, kWaitersTick);
}

// In the order of arrival. One that does not fit does not hold up the others, which may be smaller
// or belong to another client.
void MemoryBudget::ServeWaiters() {
  MeasureIfOld();
  std::vector<std::pair<Waiter, absl::Status>> served;
  {
    const MutexLock lock(mutex_);
    is_serving_ = false;
    const MonotonicTime now = MonotonicTime::Now();
    for (auto waiter = waiters_.begin(); waiter != waiters_.end();) {
      const bool fits = Set(*waiter->share, waiter->bytes, false);
      if (!fits && now < waiter->deadline) {
        ++waiter;
        continue;
      }
      absl::Status status = fits ? absl::OkStatus() : Refuse(waiter->bytes);
      served.emplace_back(std::move(*waiter), std::move(status));
      waiter = waiters_.erase(waiter);
    }
  }
  for (auto& [waiter, status] : served)
    status.ok() ? waiter.done(std::move(waiter.share)) : waiter.done(status);
}

void MemoryBudget::Tick() {
  malloc_trim(0);  // Freed memory that the allocator keeps would count as used.
  ServeWaiters();
  const MutexLock lock(mutex_);
  is_ticking_ = !waiters_.empty();
  if (is_ticking_) queue_.Post([this] { Tick(); }, kWaitersTick);
}

uint64_t MemoryBudget::LargestShare() {
  MeasureIfOld();
  const MutexLock lock(mutex_);
  return ForOneClient(MaxBytes(MemoryPart::kLarge));
}

MemoryBudget::Figures MemoryBudget::Read() {
  MeasureIfOld();
  const MutexLock lock(mutex_);
  Figures figures{.waiting = waiters_.size(), .refused = refused_};
  for (size_t part = 0; part < kMemoryParts; ++part) {
    figures.used_bytes[part] = accounts_[part].bytes;
    figures.max_bytes[part] = MaxBytes(static_cast<MemoryPart>(part));
  }
  return figures;
}

bool MemoryShare::TryResize(size_t bytes) {
  if (bytes == bytes_) return true;
  if (bytes > bytes_) budget_.MeasureIfOld();
  const MutexLock lock(budget_.mutex_);
  return budget_.Set(*this, bytes, false);
}

absl::Status MemoryShare::Resize(size_t bytes) {
  if (TryResize(bytes)) return absl::OkStatus();
  const MutexLock lock(budget_.mutex_);
  return budget_.Refuse(bytes);
}

void MemoryShare::ForceResize(size_t bytes) {
  if (bytes == bytes_) return;
  const MutexLock lock(budget_.mutex_);
  budget_.Set(*this, bytes, true);
}

}  // namespace pharos
