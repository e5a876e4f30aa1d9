// The fast path for names of this datacenter's services, `[<tag>.]<name>.service[.<dc>].<zone>`:
// addresses, SRV records and negative answers. It recognizes such a name by its suffix, lets the
// caller overlap the look-ups of a batch, and reads records that the catalog has prepared
// (registry/records/ready_records.h). HandleQuery defines the answers: a reply from here is byte
// for byte what HandleQuery writes with the same random numbers.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "base/octets.h"
#include "dns/answer/answer.h"
#include "dns/answer/names/answer_config.h"
#include "dns/wire/name.h"
#include "dns/wire/query.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::dns {

// The look-up of one service name. Call the stages in order, each for all queries of a batch: every
// stage prefetches what the next one reads, so the waits for memory overlap.
struct ServiceLookup {
  void Start(const registry::Snapshot& snapshot) { cursor = snapshot.StartService(name); }
  void PrefetchShard() { registry::Snapshot::PrefetchServiceShard(cursor); }
  void PrefetchSlot() { registry::Snapshot::PrefetchServiceSlot(cursor); }
  // `may_use_few`: the query is for A or AAAA records, in random order.
  void Find(bool may_use_few) {
    const registry::ServiceSlot* const slot = registry::Snapshot::FindSlot(name, cursor);
    few = nullptr;
    entry = nullptr;
    is_steered = false;
    if (slot == nullptr) return;
    if (may_use_few && slot->few.count > 0 && tag.empty()) {
      few = &slot->few;
      return;
    }
    if (slot->is_steered) {
      is_steered = true;
      return;
    }
    entry = slot->entry.get();
    PrefetchLine(entry);
    PrefetchLine(&entry->ready);
  }
  void PrefetchRecords(RrType type) const {
    if (entry == nullptr) return;
    entry->all.everyone.Prefetch();
    (type == RrType::kSrv ? entry->all.srv : entry->all.a).Prefetch();
    if (entry->ready) entry->ready->Prefetch();
  }

  const Zone* zone = nullptr;
  size_t keyword_offset = 0;  // Of the label `service` in the QNAME.
  // In lower case. An empty name stands for `service.<zone>` or `_tcp.service.<zone>`, which have
  // no records but have names below them. An empty tag matches all instances.
  std::string_view name, tag;
  registry::Snapshot::ServiceCursor cursor;
  // At most one of these is set.
  const registry::FewAddresses* few = nullptr;
  const registry::ServiceEntry* entry = nullptr;
  bool is_steered = false;
};

class ReadyAnswers {
 public:
  // Borrows the configuration until the next call.
  void SetConfig(const AnswerConfig& config);

  // Fills in zone, name and tag if the QNAME, given in lower case, has one of these forms. The
  // strings borrow from `lower`.
  bool Match(const Name& lower, ServiceLookup& lookup) const;

  // Writes the reply to a query of class IN whose look-up in the context's snapshot is complete,
  // with compressed names, and returns its length. Returns 0, and draws no random number, if
  // HandleQuery has to answer: for ANY, SOA, transfers, steered names, host names as addresses, and
  // a catalog that is missing or expired.
  static size_t Answer(const Query& query, const ServiceLookup& lookup,
                       const AnswerContext& context, MutableOctets reply);

  // As Answer, for an A or AAAA query that gets a CNAME to an instance's external host name. `find`
  // returns the cached reply for that name and the query's type (CacheEntry::plain_reply), or
  // nothing; it is called at most once. Returns 0, and draws no random number, for any other query
  // and for a reply that does not fit.
  static size_t AnswerHostName(const Query& query, const ServiceLookup& lookup,
                               const AnswerContext& context,
                               absl::FunctionRef<Octets(const Name& host)> find,
                               MutableOctets reply);

 private:
  // The end of names of services: `service[.<dc>[.dc]].<zone>` in wire form.
  struct Suffix {
    std::vector<uint8_t> wire;
    const Zone* zone;
  };

  void AddSuffix(const AnswerConfig& config, const Zone& zone,
                 const std::vector<std::string_view>& labels);

  std::vector<Suffix> suffixes_;
};

}  // namespace pharos::dns
