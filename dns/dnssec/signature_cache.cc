#include "dns/dnssec/signature_cache.h"

#include <bit>
#include <utility>

namespace pharos::dns {

// A table has a power of two of slots, less one, and grows when seven eighths are in use.
SignatureCache::SignatureCache(size_t bytes_max)
    : generation_size_(std::bit_floor(bytes_max / 2 / kSlotBytes) / 8 * 7 - 1) {}

const Signature& SignatureCache::Put(const RrsetHash& rrset, const Signature& signature) {
  if (new_.size() >= generation_size_) {
    old_ = std::exchange(new_, {});
    new_.reserve(generation_size_);  // Otherwise each generation would grow and rehash again.
  }
  return new_.insert_or_assign(rrset, signature).first->second;
}

void SignatureCache::Clear() {
  new_ = Table();
  old_ = Table();
}

const Signature* SignatureCache::Promote(const RrsetHash& rrset) {
  const auto found = old_.find(rrset);
  if (found == old_.end()) return nullptr;
  const Signature copy = found->second;  // Put may drop the old generation.
  return &Put(rrset, copy);
}

}  // namespace pharos::dns
