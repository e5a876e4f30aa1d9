// The registry written out as a zone (RFC 1035 section 5): every name that has records, with those
// that a client would get for it. They are what the answerer gives (dns/answer/answer.h), so a
// secondary says what this server says. Pure, but for what it remembers of the catalog before.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/node_hash_map.h"
#include "base/counter.h"
#include "dns/answer/answer.h"
#include "dns/answer/answer_config.h"
#include "dns/answer/name_question.h"
#include "dns/answer/prepared_choice.h"
#include "dns/transfer/large_rrsets.h"
#include "dns/transfer/zone_record.h"
#include "dns/wire/types.h"
#include "registry/snapshot.h"

namespace pharos::dns {

// Names that have the same records share them, and versions of the zone share what did not change.
struct OwnedRecords {
  std::string labels;  // Of the owner before the zone's name, in wire form without a root label.
  std::shared_ptr<const ZoneRecords> records;
};

// What one node, tag or query puts into the zone, or a share of that if it is large.
struct ZonePart {
  std::vector<OwnedRecords> names;     // Sorted by labels.
  std::vector<std::string> addresses;  // Spelled as labels of addr.<dc>.<zone>, each once.
};

// Parts in no order; null for places that are free. Versions share the pages that did not change.
using ZonePage = std::vector<std::shared_ptr<const ZonePart>>;
using ZonePages = std::vector<std::shared_ptr<const ZonePage>>;

struct ZoneChange {
  std::vector<OwnedRecords> removed, added;
  bool empty() const { return removed.empty() && added.empty(); }
  // About what the change takes in messages.
  size_t octets() const;
};

class ZoneContent {
 public:
  // `config` is that of answers; the zone is the first of it.
  explicit ZoneContent(const AnswerConfig& config);

  ZoneContent(const ZoneContent&) = delete;
  ZoneContent& operator=(const ZoneContent&) = delete;

  // Brings the zone to what the snapshot says, and keeps the snapshot until the next call. Costs
  // what changed since the last call, and a look at each prepared query.
  ZoneChange Update(std::shared_ptr<const registry::Snapshot> snapshot);

  // The zone's own SOA record is not among them.
  const ZonePages& pages() const { return pages_; }
  size_t record_count() const { return record_count_; }

 private:
  enum class Kind : char {
    kZone = 'z',
    kNode = 'n',
    kService = 's',
    kConnect = 'c',
    kIngress = 'i',
    kQuery = 'q',
    kAddress = 'a',
    kBucket = 'b'
  };
  // What a name stands for, as the answerer reads it.
  struct Meaning {
    NameForm form;
    std::string_view name, tag;
  };

  // The instances that a name stands for. Borrows from a snapshot, or from `owner`.
  struct Instances {
    const registry::RecordSet* records = nullptr;  // Null: there are none.
    registry::Include include = registry::Include::kAll;
    uint32_t ttl_s = 0;
    std::shared_ptr<const ChosenInstances> owner = nullptr;
  };
  // What the records of a prepared query were made from.
  struct QueryState {
    uint64_t query_identity = 0, service_identity = 0;
    Instances instances;
  };
  // Names that have the same records.
  struct Owners {
    std::vector<std::string> texts;
    bool only_srv = false;
  };

  // The records that clients get for a name, of all these types; those of the name alone.
  std::shared_ptr<const ZoneRecords> Ask(const std::string& labels,
                                         std::initializer_list<RrType> types);
  void AskOne(const Name& name, RrType type, ZoneRecords& records);
  // Adds the names, in presentation form below the zone, that mean what is given: they all have the
  // records of the first.
  void AddNames(const std::vector<std::string>& texts, const Meaning& meaning,
                std::initializer_list<RrType> types, ZonePart& part);
  bool Means(const std::string& labels, const Meaning& meaning) const;
  ZonePart MakeZone();
  ZonePart MakeNode(const std::string& name);
  ZonePart MakeAddress(const std::string& digits);
  std::vector<Owners> OwnersOf(const Meaning& meaning) const;
  ZonePart MakeInstances(const Meaning& meaning);
  ZonePart MakeBucket(const Meaning& meaning, const ZoneRecords& records) const;
  // The labels of a name in presentation form; empty if it does not mean what is given.
  std::string LabelsOf(const std::string& text, const Meaning& meaning) const;
  void NoteAddresses(const ZoneRecords& records, ZonePart& part) const;

  void UpdateService(NameForm form, const std::string& name, const registry::ServiceEntry* before,
                     const registry::ServiceEntry* after);
  void UpdateIngress(const registry::Snapshot& before);
  void UpdateQueries();
  void UpdateQuery(const std::string& name, QueryState& state);
  // Brings the records of one name for instances up to date. `before` is what they were made from.
  void UpdateInstances(const Meaning& meaning, const registry::RecordSet* before,
                       const Instances& after);
  void RemoveLarge(const std::string& key);
  void UpdateAddresses();
  void UpdatePages();
  static std::string KeyOf(Kind kind, std::string_view name);
  static std::string KeyOf(const Meaning& meaning);
  static std::string KeyOfBucket(const std::string& key, size_t bucket);
  void Set(const std::string& key, ZonePart part);
  // Does nothing if there is no such part.
  void Remove(const std::string& key);
  void Compare(const ZonePart& before, const ZonePart& after);

  AnswerConfig config_;
  std::shared_ptr<const registry::Snapshot> snapshot_;
  std::vector<uint8_t> reply_;
  Counter choice_bytes_;
  PreparedChoiceCache choices_{choice_bytes_};
  AnswerScratch scratch_;
  absl::flat_hash_map<std::string, size_t> places_;  // Where each part is in parts_, by its key.
  ZonePage parts_;
  ZonePages pages_;  // A copy of parts_.
  std::set<size_t> changed_pages_;
  absl::node_hash_map<std::string, LargeRrsets> large_;  // By key; each bucket is a part.
  std::map<std::string, QueryState> queries_;            // By ID and by name, in lower case.
  std::vector<size_t> free_;
  size_t record_count_ = 0;
  // How many services point at an address, and those whose count changed.
  absl::flat_hash_map<std::string, uint32_t> address_uses_;
  std::vector<std::string> touched_addresses_;
  ZoneChange change_;
};

}  // namespace pharos::dns
