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
#include "absl/functional/function_ref.h"
#include "acl/authorizer.h"
#include "base/counter.h"
#include "dns/answer/answer.h"
#include "dns/answer/choice/prepared_choice.h"
#include "dns/answer/names/answer_config.h"
#include "dns/answer/names/name_question.h"
#include "dns/transfer/large_rrsets.h"
#include "dns/transfer/zone_options.h"
#include "dns/transfer/zone_record.h"
#include "dns/wire/types.h"
#include "registry/snapshot/snapshot.h"
#include "registry/steering/steering.h"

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

// The permissions of prepared queries' tokens, by digest. A token that is not listed hides nothing.
using QueryViewers = std::map<std::string, std::shared_ptr<const acl::Authorizer>>;

// What a version of the zone is made from.
struct ZoneSource {
  std::shared_ptr<const registry::Snapshot> whole;
  std::shared_ptr<const registry::Snapshot> published = whole;  // After ZoneOptions::Publishes.
  std::set<std::string> datacenters = {};                       // The others, in lower case.
  QueryViewers viewers = {};
};

class ZoneContent {
 public:
  // `config` is that of answers; the zone is the first of it.
  ZoneContent(const AnswerConfig& config, ZoneOptions options);

  ZoneContent(const ZoneContent&) = delete;
  ZoneContent& operator=(const ZoneContent&) = delete;

  // Brings the zone to what the source says, and keeps its snapshot until the next call. Costs
  // what changed since the last call, and a look at each prepared query.
  ZoneChange Update(const ZoneSource& source);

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
    kFailover = 'f',
    kRemoteTarget = 'r',
    kAddress = 'a',
    kBucket = 'b'
  };
  // What a name stands for, as the answerer reads it.
  struct Meaning {
    NameForm form;
    std::string_view name, tag;
    const acl::Authorizer* viewer = nullptr;  // Of a prepared query; null: it sees everything.
    bool is_split = false;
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
    bool has_srv_form = false;
    Instances instances = {};
  };
  // What the tags of a steered name were made from.
  struct SteeredState {
    const registry::ServiceEntry* tagged = nullptr;  // Where its redirects lead. In the snapshot.
    uint64_t subset_identity = 0;
  };
  class Targets;
  // Names that have the same records.
  struct Owners {
    std::vector<std::string> texts;  // In presentation form, below the zone.
    Meaning meaning;                 // Those that mean something else are left out.
    bool only_srv = false;
    bool is_query_in_srv_form = false;
  };
  using Selection = catalog::v1::PreparedQuery::Selection;

  // zone_apex.cc
  ZonePart MakeApex(const registry::Snapshot& whole);
  ZoneRecords MakeNameServers();
  // An NS record that leads to the servers of this datacenter.
  ZoneRecords Referral(uint32_t ttl_s) const;
  bool CanDelegate(const std::string& datacenter) const;

  // zone_queries.cc
  void UpdateQueries(const registry::Snapshot& before, bool inputs_changed);
  void UpdateQuery(const std::string& name);
  // Null if the zone has no query of this name. Valid until the next use of the answerer.
  const PreparedChoice* FindListedQuery(const std::string& name);
  // False if `_NAME._tcp` is the name of another query.
  bool HasSrvForm(const std::string& query) const;
  // `selection` is that of a query without healthy instances here; null for any other.
  void SetFailover(const Meaning& meaning, const Selection* selection);
  // Makes the part `key` of a CNAME or a referral, or removes it if there are no records.
  void SetElsewhere(const std::string& key, const Meaning& meaning, const ZoneRecords& records);
  ZoneRecords FailoverRecords(const Selection& selection, bool sees_all) const;
  // The name, in wire format, that selects the same in that datacenter; empty if there is none.
  std::string AliasFor(const Selection& selection, const std::string& datacenter) const;

  // zone_steering.cc
  // Updates the services that have changed, and the names that lead to them.
  void UpdateServices(const registry::Snapshot& before, bool datacenters_changed);
  // These two are for a name and its tags, the next two for one of them.
  void UpdateSteered(const std::string& name);
  void RemoveSteered(const std::string& name);
  void UpdateSteeredName(Meaning meaning, bool has_tags_elsewhere);
  void RemoveSteeredName(const Meaning& meaning);
  // Empty if the name has its records from this datacenter.
  ZoneRecords RemoteTargetRecords(const registry::Steering& steering,
                                  bool has_tags_elsewhere) const;

  // The records that clients get for a name, of all these types; those of the name alone. Only the
  // `viewer` and `is_split` of the meaning are used.
  std::shared_ptr<const ZoneRecords> Ask(const registry::Snapshot& snapshot,
                                         const std::string& labels,
                                         std::initializer_list<RrType> types,
                                         const Meaning& meaning);
  void AskOne(const registry::Snapshot& snapshot, const Name& name, RrType type,
              const Meaning& meaning, ZoneRecords& records);
  // Adds the names: they all have the records of the first.
  void AddNames(const Owners& owners, std::initializer_list<RrType> types, ZonePart& part);
  bool Means(const std::string& labels, const Meaning& meaning, std::string_view datacenter) const;
  std::string WireName(const std::string& labels) const;
  bool HasNode(const registry::NodeEntry* entry) const;
  ZonePart MakeNode(const std::string& name);
  ZonePart MakeAddress(const std::string& digits);
  std::vector<Owners> OwnersOf(const Meaning& meaning) const;
  ZonePart MakeInstances(const Meaning& meaning);
  ZonePart MakeBucket(const Meaning& meaning, const ZoneRecords& records) const;
  std::vector<std::string> LabelsOf(const Owners& owners) const;
  void NoteAddresses(const ZoneRecords& records, ZonePart& part) const;

  void UpdateService(NameForm form, const std::string& name, const registry::ServiceEntry* before,
                     const registry::ServiceEntry* after);
  // Null stands for a service, or a tag, without instances.
  using TagVisitor = absl::FunctionRef<void(std::string_view tag, const registry::RecordSet* before,
                                            const registry::RecordSet* after)>;
  static void ForEachChangedTag(const registry::ServiceEntry* before,
                                const registry::ServiceEntry* after, TagVisitor visit);
  void UpdateIngress(const registry::Snapshot& before);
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

  const ZoneOptions options_;
  const AnswerConfig config_;
  std::set<std::string> datacenters_;
  QueryViewers viewers_;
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
  std::set<std::string> plain_queries_;                  // Those that no template serves.
  std::map<std::string, uint64_t> templates_;            // Identities, by name in lower case.
  std::set<std::string> referring_queries_;              // Keys of the parts that are referrals.
  std::map<std::string, SteeredState> steered_;          // The steered names that are published.
  // By key: what the entries of large_ for steered names were made from.
  std::map<std::string, std::shared_ptr<const ChosenInstances>> large_targets_;
  std::vector<size_t> free_;
  size_t record_count_ = 0;
  // How many services point at an address, and those whose count changed.
  absl::flat_hash_map<std::string, uint32_t> address_uses_;
  std::vector<std::string> touched_addresses_;
  ZoneChange change_;
};

}  // namespace pharos::dns
