// Tracks what one answer needs from a catalog that this agent has only in parts: another
// datacenter's, or its own in on-demand mode. If a part is missing, the query waits for it and is
// then answered again.
#pragma once

#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>

#include "dns/answer/answer.h"
#include "dns/answer/names/name_question.h"
#include "proto/catalog.pb.h"

namespace pharos::dns {

inline constexpr ExtendedError kUnreachable = {InfoCode::kNoReachableAuthority,
                                               "the datacenter is unreachable"};

// Whether answers may be made from data of this freshness.
constexpr bool IsServed(registry::Freshness freshness) {
  return freshness == registry::Freshness::kFresh || IsStale(freshness);
}

// The part that a question is answered from; empty: none.
registry::Topic PartOf(const AnswerContext& context, const NameQuestion& question);
// The part that a prepared query chooses from.
registry::Topic PartOfSelection(const catalog::v1::PreparedQuery::Selection& selection);

class NeededParts {
 public:
  explicit NeededParts(const AnswerContext& context) : context_(context) {}

  // Marks the part as used. If the snapshot lacks it, it becomes the missing one.
  bool Lacks(const registry::Topic& part);
  // Marks the part as used, but does not make the query wait for it. False if the snapshot lacks
  // it, or if it or any part used before has expired.
  bool Has(const registry::Topic& part);
  void SetMissing(std::unique_ptr<NeededPart> part) { missing_ = std::move(part); }
  bool is_missing() const { return missing_ != nullptr; }
  // Whether the missing part is worth waiting for: not if this query has already failed to get it.
  bool should_wait() const {
    return is_missing() && !IsUnavailable(missing_->datacenter, missing_->part);
  }
  bool IsUnavailable(const std::string& datacenter, const registry::Topic& part) const;
  // The outcome that requests the missing part; there must be one. It is also requested from
  // `next_datacenters`, so that the query waits only once if several are unreachable.
  Handled Request(std::span<const std::string> next_datacenters = {});

  // The worst among the parts that were used.
  registry::Freshness freshness() const { return freshness_; }
  // Why a name that is not in this catalog may exist all the same; nullopt: it can be denied.
  std::optional<ExtendedError> DoubtAboutDenial() const;

 private:
  const AnswerContext& context_;
  std::unique_ptr<NeededPart> missing_;
  registry::Freshness freshness_ = registry::Freshness::kFresh;
};

}  // namespace pharos::dns
