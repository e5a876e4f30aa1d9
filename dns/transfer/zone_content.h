// The registry written out as a zone (RFC 1035 section 5): every name that has records, with those
// that a client would get for it. They are what the answerer gives (dns/answer/answer.h), so a
// secondary says what this server says. Pure, but for what it remembers of the catalog before.
#pragma once

#include <compare>
#include <cstdint>
#include <initializer_list>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "dns/answer/answer.h"
#include "dns/answer/answer_config.h"
#include "dns/answer/name_question.h"
#include "dns/wire/types.h"
#include "registry/snapshot.h"

namespace pharos::dns {

// No record of a zone lives longer in caches, whatever the TTLs of answers are: a secondary cannot
// choose another instance for the next client, so that a wrong one must be forgotten soon.
inline constexpr uint32_t kZoneTtlMaxS = 5;
// What the records of one name and type may take in a message; further ones are left out. No reply
// could hold them, and BIND refuses the whole zone for one RRset beyond 64 KiB.
inline constexpr size_t kZoneRrsetOctetsMax = 60'000;

struct ZoneRecord {
  RrType type = RrType::kA;
  uint32_t ttl_s = 0;
  std::string rdata;  // Wire form, names uncompressed.
  // NOLINTNEXTLINE(modernize-use-nullptr): it means the 0 that the compiler compares with.
  friend auto operator<=>(const ZoneRecord&, const ZoneRecord&) = default;
};
using ZoneRecords = std::vector<ZoneRecord>;  // Sorted, none twice.

// Names that have the same records share them, and versions of the zone share what did not change.
struct OwnedRecords {
  std::string labels;  // Of the owner before the zone's name, in wire form without a root label.
  std::shared_ptr<const ZoneRecords> records;
};

// What one thing registered puts into the zone.
struct ZonePart {
  std::vector<OwnedRecords> names;     // Sorted by labels.
  std::vector<std::string> addresses;  // Spelled as labels of addr.<dc>.<zone>, each once.
};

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

  // Brings the zone to what the snapshot says; costs what changed since the last call, and a look
  // at each service and each node.
  ZoneChange Update(const registry::Snapshot& snapshot);

  // In no order; null for places that are free. The zone's own SOA record is not among them.
  const std::vector<std::shared_ptr<const ZonePart>>& parts() const { return parts_; }
  size_t record_count() const { return record_count_; }

 private:
  enum class Kind : char {
    kZone = 'z',
    kNode = 'n',
    kService = 's',
    kConnect = 'c',
    kIngress = 'i',
    kQuery = 'q',
    kAddress = 'a'
  };
  // What a name stands for, as the answerer reads it.
  struct Meaning {
    NameForm form;
    std::string_view name, tag;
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
  ZonePart MakeService(const std::string& name);
  ZonePart MakeOther(NameForm form, const std::string& name);
  ZonePart MakeAddress(const std::string& digits);
  void AddService(const std::string& name, const std::string& tag, ZonePart& part);

  // Brings the parts of a kind up to date. `for_each` visits all there are, with the index of their
  // last change.
  template <typename ForEach, typename Make>
  void UpdateKind(Kind kind, const ForEach& for_each, const Make& make);
  void UpdateAddresses();
  void Set(Kind kind, const std::string& name, ZonePart part);
  void Remove(const std::string& key);
  void Compare(const ZonePart& before, const ZonePart& after);

  AnswerConfig config_;
  const registry::Snapshot* snapshot_ = nullptr;  // During Update.
  uint64_t index_ = 0;                            // Of the last one.
  std::vector<uint8_t> reply_;
  AnswerScratch scratch_;
  // Where each part is in parts_, by its kind and name, and how many there are of each kind.
  absl::flat_hash_map<std::string, size_t> places_;
  std::map<Kind, size_t> counts_;
  std::vector<std::shared_ptr<const ZonePart>> parts_;
  std::vector<size_t> free_;
  size_t record_count_ = 0;
  // How many services point at an address, and those whose count changed.
  absl::flat_hash_map<std::string, uint32_t> address_uses_;
  std::vector<std::string> touched_addresses_;
  ZoneChange change_;
};

}  // namespace pharos::dns
