#include "dns/answer/choice/near_order.h"

#include <utility>

namespace pharos::dns {

const NearOrder& NearOrderCache::Find(Key key, MonotonicTime now,
                                      absl::FunctionRef<NearOrder()> make) {
  if (now - cleared_ > kLifetime) Clear(now);
  if (const auto found = orders_.find(key); found != orders_.end()) return found->second;
  NearOrder order = make();
  size_t bytes = sizeof(decltype(orders_)::value_type) + std::get<std::string>(key).size() +
                 order.capacity() * sizeof(EquallyNear);
  for (const EquallyNear& group : order) {
    bytes += group.positions.capacity() * sizeof(uint32_t) +
             group.weight_sums.capacity() * sizeof(uint64_t);
  }
  if (size_ + bytes > kBytesMax) Clear(now);
  size_ += bytes;
  bytes_.Add(bytes);
  return orders_.emplace(std::move(key), std::move(order)).first->second;
}

void NearOrderCache::Clear(MonotonicTime now) {
  orders_.clear();
  bytes_.Set(bytes_.value() - std::exchange(size_, 0));
  cleared_ = now;
}

}  // namespace pharos::dns
