// Which instances of a service an answer is made of, and in which order. Shared by the general
// path (answer.h) and the fast path (ready_answer.h).
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>

#include "absl/functional/function_ref.h"
#include "dns/answer/answer.h"
#include "dns/answer/answer_limits.h"
#include "dns/answer/choice/sample.h"
#include "dns/wire/extended_error.h"

namespace pharos::dns {

// The kind of address that questions of a type see, and its octets (empty unless it is one).
inline registry::AddressKind KindFor(const registry::DnsAddresses& addresses, RrType type) {
  if (type == RrType::kA) return addresses.for_a;
  if (type == RrType::kAaaa) return addresses.for_aaaa;
  return addresses.for_any;
}

inline Octets AddressFor(const registry::DnsAddresses& addresses, RrType type) {
  switch (KindFor(addresses, type)) {
    case registry::AddressKind::kV4:
      return addresses.v4;
    case registry::AddressKind::kV6:
      return addresses.v6;
    default:
      return {};
  }
}

// The instances that have addresses for a type; null for types that instances have no records of.
inline const registry::Selection* SelectionFor(const registry::RecordSet& records, RrType type) {
  switch (type) {
    case RrType::kA:
      return &records.a;
    case RrType::kAaaa:
      return &records.aaaa;
    case RrType::kAny:
      return &records.any;
    default:
      return nullptr;
  }
}

// Which instances an answer is made of. Borrows from the snapshot or from a CandidateFinder.
struct Candidates {
  registry::InstanceList instances;
  const registry::RecordSet* records;  // Of them.
  registry::Include include;
  uint32_t ttl_s;
  const registry::Node* nearest = nullptr;  // Its instances go first.

  // `selection` is a member of `records`.
  const registry::Instance& At(const registry::Selection& selection, uint32_t position) const {
    return selection.At(instances, position);
  }
  bool AllFail() const { return records->everyone.Count(include) == 0; }
};

// Without candidates, what the answer is instead: NXDOMAIN, or NODATA where names are below.
struct Found {
  std::optional<Candidates> candidates;
  Rcode otherwise = Rcode::kNxDomain;
  bool is_steered = false;  // Then AnswerSteered has to find the candidates.
};

inline Rcode NoErrorIf(bool exists) { return exists ? Rcode::kNoError : Rcode::kNxDomain; }

// The instances of service `name` that have `tag` (empty: all). `entry` is what the snapshot has
// under that name, or null. Both strings are in lower case.
inline Found FindInService(const AnswerContext& context, const registry::ServiceEntry* entry,
                           std::string_view name, std::string_view tag) {
  if (entry == nullptr) {
    // Not a service, but perhaps `_<tag>`, above `_<service>._<tag>`.
    const bool above =
        tag.empty() && name.starts_with('_') && context.snapshot.HasTag(name.substr(1));
    return {.candidates = {}, .otherwise = NoErrorIf(above)};
  }
  const registry::RecordSet* records = tag.empty() ? &entry->all : entry->FindTag(tag);
  if (records == nullptr) {
    return {.candidates = {}, .otherwise = NoErrorIf(entry->HasTagBelow(tag))};
  }
  return {.candidates = Candidates{.instances = registry::InstanceList(entry->instances),
                                   .records = records,
                                   .include = IncludeFor(context.config, *records),
                                   .ttl_s = context.config.service_ttls.Get(name)}};
}

// The uncommon cases of PickInstances: near instances first, weights, and large services.
std::span<const uint32_t> PickNearInstances(const AnswerContext& context,
                                            const Candidates& candidates, const Population& all,
                                            size_t count);
std::span<const uint32_t> PickFromTree(const AnswerContext& context, const Candidates& candidates,
                                       const registry::Selection& selection, size_t count);

// `count` positions of the selection (a member of candidates.records), in the order of the answer.
// The result is in the context's scratch memory until the next call.
[[gnu::always_inline]] inline std::span<const uint32_t> PickInstances(
    const AnswerContext& context, const Candidates& candidates,
    const registry::Selection& selection, size_t count) {
  if (selection.size() == 0) return {};
  const bool at_random =
      candidates.nearest == nullptr && context.config.locality == LocalityPreference::kOff;
  if (selection.is_plain()) {
    const std::span<const uint32_t> positions = selection.Get(candidates.include);
    if (at_random) return Shuffle(positions, count, context.random, context.scratch.few.data());
    return PickNearInstances(context, candidates, {positions}, count);
  }
  if (selection.tree() != nullptr) return PickFromTree(context, candidates, selection, count);
  const Population all{selection.Get(candidates.include), selection.WeightSums(candidates.include)};
  return at_random ? SampleManyOrWeighted(all, count, context.random, context.scratch)
                   : PickNearInstances(context, candidates, all, count);
}

// Offers the instances that have a host name to `take`, in the order of an answer, until it returns
// true. Returns whether it did.
bool TakeNamedInstance(const AnswerContext& context, const Candidates& candidates,
                       absl::FunctionRef<bool(const registry::Instance&)> take);

// Why a service whose instances all fail gets NXDOMAIN (RFC 8914). The error borrows its text from
// `text`. nullopt: there are no instances, or the service's name is longer than a label.
using FailingText = std::array<char, 160>;
std::optional<ExtendedError> DescribeFailing(const Candidates& candidates, FailingText& text);

}  // namespace pharos::dns
