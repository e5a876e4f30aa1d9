#include "agent/metrics/asked_names.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/container/flat_hash_map.h"

namespace pharos::agent {
namespace {

bool IsFailure(dns::Rcode rcode) {
  return rcode == dns::Rcode::kNxDomain || rcode == dns::Rcode::kServFail;
}

struct NameWeights {
  double sum = 0, largest = 0;
  std::map<std::pair<dns::RrType, dns::Rcode>, double> by_kind;
};

}  // namespace

std::vector<AskedName> FindMostAsked(std::span<const dns::SampledName> sample, bool failures) {
  absl::flat_hash_map<dns::Name, NameWeights> by_name;
  double total = 0;
  for (const dns::SampledName& sampled : sample) {
    total += sampled.weight;
    if (failures && !IsFailure(sampled.rcode)) continue;
    NameWeights& weights = by_name[sampled.qname];
    weights.sum += sampled.weight;
    weights.largest = std::max(weights.largest, sampled.weight);
    weights.by_kind[{sampled.qtype, sampled.rcode}] += sampled.weight;
  }
  std::vector<AskedName> names;
  for (const auto& [name, weights] : by_name) {
    // The response that brought a name into the sample stands only for itself. Otherwise each name
    // of a flood of different ones would seem frequent.
    const double responses = weights.sum - weights.largest + 1;
    const auto [qtype, rcode] = std::ranges::max_element(weights.by_kind, {}, [](const auto& kind) {
                                  return kind.second;
                                })->first;
    names.push_back({name, qtype, rcode, responses, responses / std::max(total, responses)});
  }
  const size_t shown = std::min(names.size(), kAskedNamesMax);
  std::ranges::partial_sort(names, names.begin() + static_cast<std::ptrdiff_t>(shown),
                            std::ranges::greater(), &AskedName::responses);
  return {names.begin(), names.begin() + static_cast<std::ptrdiff_t>(shown)};
}

}  // namespace pharos::agent
