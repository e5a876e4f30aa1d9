#include "dns/querylog/name_sample.h"

#include <cmath>
#include <limits>
#include <utility>

namespace pharos::dns {

void NameSample::SetEnabled(bool enabled) {
  if (std::exchange(enabled_, enabled) != enabled) Restart();
}

void NameSample::Add(size_t rcode, const Name* qname, RrType qtype) {
  Reservoir& reservoir = reservoirs_[rcode];
  if (qname == nullptr) {
    left_[rcode] = 1;  // The next response takes its place.
    return;
  }
  const uint32_t size_max = rcode == 0 ? kNoErrorsMax : kErrorsMax;
  std::vector<SampledName>& names = reservoir.names;
  names.reserve(size_max);
  SampledName& place =
      names.size() < size_max ? names.emplace_back() : names[random_.Below(size_max)];
  place = {*qname, qtype, static_cast<Rcode>(rcode)};
  left_[rcode] = 1;
  if (names.size() == size_max) {
    reservoir.chance *= std::pow(Uniform(), 1.0 / size_max);
    left_[rcode] += static_cast<uint64_t>(std::log(Uniform()) / std::log1p(-reservoir.chance));
  }
  reservoir.next += left_[rcode];
}

std::vector<SampledName> NameSample::Take() {
  std::vector<SampledName> all;
  for (size_t rcode = 0; rcode < kRcodes; ++rcode) {
    const Reservoir& reservoir = reservoirs_[rcode];
    const auto responses = static_cast<double>(reservoir.next - left_[rcode]);
    for (const SampledName& name : reservoir.names) {
      all.emplace_back(name).weight = responses / static_cast<double>(reservoir.names.size());
    }
  }
  Restart();
  return all;
}

void NameSample::Restart() {
  left_.fill(enabled_ ? 1 : std::numeric_limits<uint64_t>::max());
  for (Reservoir& reservoir : reservoirs_) {
    reservoir.names.clear();
    reservoir.next = 1;
    reservoir.chance = 1;
  }
}

double NameSample::Uniform() { return (static_cast<double>(random_.Next() >> 12) + 0.5) * 0x1p-52; }

}  // namespace pharos::dns
