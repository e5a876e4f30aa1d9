// The markers with which a zone_update primary remembers the records that Pharos wrote: one TXT
// record for each, added and removed in the same update.
//
// BIND takes 100 records of one name and type by default, so the markers form a tree: `_pharos`
// lists groups, `_pharos-GG` lists a group's buckets, and `_pharos-GGBB` holds markers. That is
// room for 250,000. Every version reads and writes this format.
#pragma once

#include <array>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "dns/transfer/zone_record.h"
#include "dns/wire/types.h"

namespace pharos::dns {

// One record that is ours, as a marker names it: the labels of its owner below the domain, its type
// and its RDATA.
struct MarkedRecord {
  std::string labels;  // Wire form without a root label.
  RrType type = RrType::kA;
  std::string rdata;

  // Text for a TXT record, and back; nullopt for what is no marker.
  std::string ToMarker() const;
  static std::optional<MarkedRecord> FromMarker(std::string_view text);
  // NOLINTNEXTLINE(modernize-use-nullptr): it means the 0 that the compiler compares with.
  friend auto operator<=>(const MarkedRecord&, const MarkedRecord&) = default;
  template <typename H>
  friend H AbslHashValue(H h, const MarkedRecord& record) {
    return H::combine(std::move(h), record.labels, record.type, record.rdata);
  }
};

// A TXT record with the TTL of markers, and the text of any TXT record.
ZoneRecord MarkerRecord(std::string_view text);
std::string TextOf(const ZoneRecord& txt);

// A copy of one tree of markers, and the state of reading it from the primary. A node of the tree
// is named by its digits: none for the root, two for a group, four for a bucket.
class MarkerTree {
 public:
  // The tree's names are below `labels` in the domain.
  explicit MarkerTree(std::string labels) : labels_(std::move(labels)) {}

  // The labels of `_pharos-SUFFIX` below the domain; of `_pharos` for an empty suffix.
  std::string NameOf(std::string_view suffix) const;
  struct Entry {
    std::string labels;
    ZoneRecord txt;
  };
  // The record's marker, then the entries that lead to it from the root.
  std::array<Entry, 3> EntriesFor(const MarkedRecord& record) const;

  bool Has(const MarkedRecord& record) const;
  void Add(const MarkedRecord& record);
  void Remove(const MarkedRecord& record);
  // Whether the root existed when it was last read, or has been written since.
  bool has_root() const { return has_root_; }
  template <typename Visit>
  void ForEach(Visit visit) const {
    for (const auto& [digits, records] : buckets_) {
      for (const MarkedRecord& record : records) visit(record);
    }
  }

  void StartReading() { unread_ = {""}; }
  const std::set<std::string>& unread() const { return unread_; }
  struct Differences {
    std::vector<MarkedRecord> found;  // Their markers are new to this copy.
    std::vector<MarkedRecord> lost;   // Their markers are gone. They remain in this copy.
  };
  // Takes the TXT records that the primary has at an unread node.
  Differences OnRead(const std::string& digits, const ZoneRecords& texts);

 private:
  Differences OnBucket(const std::string& digits, const ZoneRecords& texts);

  std::string labels_;
  std::map<std::string, absl::flat_hash_set<MarkedRecord>> buckets_;  // By digits.
  std::set<std::string> unread_;
  bool has_root_ = false;
};

}  // namespace pharos::dns
