#include "dns/transfer/update_markers.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_format.h"
#include "base/octets.h"
#include "base/text/text.h"
#include "dns/wire/name.h"

namespace pharos::dns {
namespace {

constexpr uint32_t kMarkerTtlS = 60;
constexpr uint64_t kFanOut = 64;
constexpr size_t kGroupDigits = 2, kBucketDigits = 4;
constexpr size_t kTextBytesMax = 255;

// The same on every server and in every version.
std::string BucketOf(const MarkedRecord& record) {
  uint64_t hash = StableHash(record.ToMarker());
  hash ^= hash >> 32;
  return absl::StrFormat("%02x%02x", hash / kFanOut % kFanOut, hash % kFanOut);
}

}  // namespace

std::string MarkedRecord::ToMarker() const {
  std::string octets(1, static_cast<char>(labels.size()));
  octets += labels;
  octets.push_back(static_cast<char>(static_cast<uint16_t>(type) >> 8));
  octets.push_back(static_cast<char>(type));
  octets += rdata;
  return absl::Base64Escape(octets);
}

std::optional<MarkedRecord> MarkedRecord::FromMarker(std::string_view text) {
  std::string octets;
  if (!absl::Base64Unescape(std::string(text), &octets)) return std::nullopt;
  ByteReader reader(AsOctets(octets));
  MarkedRecord record;
  record.labels = AsText(reader.Take(reader.U8()));
  record.type = static_cast<RrType>(reader.U16());
  if (!reader.ok() || record.type == RrType{0}) return std::nullopt;
  record.rdata = AsText(reader.Take(reader.remaining()));
  // Of a name only: what is deleted by this is written into a message as it stands.
  if (!Name::FromWire(AsOctets(record.labels + '\0'))) return std::nullopt;
  return record;
}

ZoneRecord MarkerRecord(std::string_view text) {
  ZoneRecord record{RrType::kTxt, kMarkerTtlS, {}};
  do {
    record.rdata += WireLabel(text.substr(0, kTextBytesMax));
    text.remove_prefix(std::min(text.size(), kTextBytesMax));
  } while (!text.empty());
  return record;
}

std::string TextOf(const ZoneRecord& txt) {
  std::string text;
  ByteReader reader(AsOctets(txt.rdata));
  while (reader.ok() && reader.remaining() > 0) text += AsText(reader.Take(reader.U8()));
  return text;
}

std::string MarkerTree::NameOf(std::string_view suffix) const {
  return WireLabel(suffix.empty() ? "_pharos" : "_pharos-" + std::string(suffix)) + labels_;
}

std::array<MarkerTree::Entry, 3> MarkerTree::EntriesFor(const MarkedRecord& record) const {
  const std::string bucket = BucketOf(record), group = bucket.substr(0, kGroupDigits);
  return {{{NameOf(bucket), MarkerRecord(record.ToMarker())},
           {NameOf(group), MarkerRecord(bucket)},
           {NameOf(""), MarkerRecord(group)}}};
}

bool MarkerTree::Has(const MarkedRecord& record) const {
  if (buckets_.empty()) return false;
  const auto bucket = buckets_.find(BucketOf(record));
  return bucket != buckets_.end() && bucket->second.contains(record);
}

void MarkerTree::Add(const MarkedRecord& record) {
  buckets_[BucketOf(record)].insert(record);
  has_root_ = true;
}

void MarkerTree::Remove(const MarkedRecord& record) {
  const auto bucket = buckets_.find(BucketOf(record));
  if (bucket == buckets_.end()) return;
  bucket->second.erase(record);
  if (bucket->second.empty()) buckets_.erase(bucket);
}

MarkerTree::Differences MarkerTree::OnRead(const std::string& digits, const ZoneRecords& texts) {
  unread_.erase(digits);
  if (digits.size() == kBucketDigits) return OnBucket(digits, texts);
  const size_t child_digits = digits.size() + kGroupDigits;
  std::set<std::string> children;
  for (const ZoneRecord& txt : texts) {
    // Others may have written here, or a wildcard may have answered.
    std::string text = TextOf(txt);
    if (text.size() == child_digits && text.starts_with(digits) &&
        std::ranges::all_of(text, absl::ascii_isxdigit)) {
      children.insert(std::move(text));
    }
  }
  if (digits.empty()) has_root_ = !children.empty();
  Differences differences;
  for (auto at = buckets_.lower_bound(digits);
       at != buckets_.end() && at->first.starts_with(digits); ++at) {
    if (children.contains(at->first.substr(0, child_digits))) continue;
    differences.lost.insert(differences.lost.end(), at->second.begin(), at->second.end());
  }
  unread_.merge(children);
  return differences;
}

MarkerTree::Differences MarkerTree::OnBucket(const std::string& digits, const ZoneRecords& texts) {
  absl::flat_hash_set<MarkedRecord> read;
  for (const ZoneRecord& txt : texts) {
    std::optional<MarkedRecord> record = MarkedRecord::FromMarker(TextOf(txt));
    if (record && BucketOf(*record) == digits) read.insert(*std::move(record));
  }
  Differences differences;
  absl::flat_hash_set<MarkedRecord>& known = buckets_[digits];
  for (const MarkedRecord& record : known) {
    if (read.erase(record) == 0) differences.lost.push_back(record);
  }
  differences.found.assign(read.begin(), read.end());
  known.merge(read);
  if (known.empty()) buckets_.erase(digits);
  return differences;
}

}  // namespace pharos::dns
