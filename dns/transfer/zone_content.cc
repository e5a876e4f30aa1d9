#include "dns/transfer/zone_content.h"

#include <algorithm>
#include <array>
#include <utility>

#include "absl/strings/str_cat.h"
#include "dns/answer/answer_limits.h"
#include "registry/records/records.h"

namespace pharos::dns {
namespace {

constexpr size_t kReplyOctets = size_t{256} * 1024;
constexpr size_t kReplyOctetsMax = size_t{64} << 20;
constexpr size_t kPartsPerPage = 128;
const std::vector<ExternalAnswer> kNothingResolved;

// As answers are made, but whole, the same for everybody, and without pointers in them.
AnswerConfig ForZone(AnswerConfig config, const ZoneOptions& options) {
  config.zones.resize(1);
  if (!options.nodes) config.zones.front().node_suffix = Name();
  config.transfer = nullptr;
  config.dnssec = nullptr;
  config.locality = LocalityPreference::kOff;
  config.round_trips = nullptr;
  config.draws_targets = false;
  config.standard = true;
  config.enable_truncate = true;
  config.compression = false;
  config.node_meta_txt = false;
  config.a_record_limit = 0;
  config.recursion_available = false;
  config.records = nullptr;
  return config;
}

// A label `*` would make a secondary answer for names that do not exist (RFC 4592).
bool HasWildcard(Octets labels) {
  for (size_t at = 0; at < labels.size(); at += labels[at] + size_t{1}) {
    if (labels[at] == 1 && labels[at + 1] == '*') return true;
  }
  return false;
}

bool IsAddressType(RrType type) { return type == RrType::kA || type == RrType::kAaaa; }

// Beside a CNAME there is nothing (RFC 1034 section 3.6.2), while answers may have one for one type
// and records for another: addresses go first, then the CNAME, then all else.
void KeepCnameAlone(ZoneRecords& records) {
  const auto is_cname = [](const ZoneRecord& each) { return each.type == RrType::kCname; };
  const auto cname = std::ranges::find_if(records, is_cname);
  if (cname == records.end()) return;
  if (std::ranges::any_of(records, IsAddressType, &ZoneRecord::type)) {
    std::erase_if(records, is_cname);
  } else {
    records = {*cname};
  }
}

// `records` are sorted, so every server keeps the same ones.
void KeepWhatFits(ZoneRecords& records) {
  std::map<RrType, size_t> octets;
  std::erase_if(records, [&octets](const ZoneRecord& each) {
    return (octets[each.type] += kOctetsBeforeRdata + each.rdata.size()) > kZoneRrsetOctetsMax;
  });
}

size_t OctetsOf(const std::vector<OwnedRecords>& names) {
  size_t octets = 0;
  for (const OwnedRecords& name : names) {
    for (const ZoneRecord& record : *name.records)
      octets += kOctetsBeforeRdata + record.rdata.size();
    octets += name.labels.size();
  }
  return octets;
}

size_t CountOf(const ZonePart& part) {
  size_t count = 0;
  for (const OwnedRecords& name : part.names) count += name.records->size();
  return count;
}

std::shared_ptr<const ZoneRecords> Without(const ZoneRecords& all, const ZoneRecords& those) {
  auto rest = std::make_shared<ZoneRecords>();
  std::ranges::set_difference(all, those, std::back_inserter(*rest));
  return rest;
}

}  // namespace

size_t ZoneChange::octets() const { return OctetsOf(removed) + OctetsOf(added); }

ZoneContent::ZoneContent(const AnswerConfig& config, ZoneOptions options)
    : options_(std::move(options)),
      config_(ForZone(config, options_)),
      snapshot_(std::make_shared<const registry::Snapshot>()),
      reply_(kReplyOctets) {
  scratch_.prepared_choices = &choices_;
}

ZoneChange ZoneContent::Update(const ZoneSource& source) {
  const auto before = std::exchange(snapshot_, source.published);
  const bool datacenters_changed =
      std::exchange(datacenters_, source.datacenters) != source.datacenters;
  const bool viewers_changed = std::exchange(viewers_, source.viewers) != source.viewers;
  snapshot_->ForEachChangedNode(*before, [this](const std::string& name, auto* was, auto* is) {
    if (!HasNode(is)) return Remove(KeyOf(Kind::kNode, name));
    if (!HasNode(was) || was->node != is->node) Set(KeyOf(Kind::kNode, name), MakeNode(name));
  });
  UpdateServices(*before, datacenters_changed);
  snapshot_->ForEachChangedConnect(*before, [this](const std::string& name, auto* was, auto* is) {
    UpdateService(NameForm::kConnect, name, was, is);
  });
  UpdateIngress(*before);
  UpdateQueries(*before, datacenters_changed || viewers_changed);
  Set(KeyOf(Kind::kZone, ""), MakeApex(*source.whole));
  UpdateAddresses();
  UpdatePages();
  return std::exchange(change_, {});
}

void ZoneContent::UpdateService(NameForm form, const std::string& name,
                                const registry::ServiceEntry* before,
                                const registry::ServiceEntry* after) {
  using registry::RecordSet;
  const auto update = [&](std::string_view tag, const RecordSet* was, const RecordSet* is) {
    Instances instances;
    if (is != nullptr) instances = {is, IncludeFor(config_, *is), config_.service_ttls.Get(name)};
    UpdateInstances({form, name, tag}, was, instances);
  };
  update({}, before == nullptr ? nullptr : &before->all, after == nullptr ? nullptr : &after->all);
  if (form == NameForm::kService) ForEachChangedTag(before, after, update);
}

void ZoneContent::ForEachChangedTag(const registry::ServiceEntry* before,
                                    const registry::ServiceEntry* after, TagVisitor visit) {
  using registry::TagRecords;
  const PersistentList<TagRecords> none;
  PersistentList<TagRecords>::Diff(
      before == nullptr ? none : before->by_tag, after == nullptr ? none : after->by_tag,
      [](const TagRecords& a, const TagRecords& b) { return a.tag.compare(b.tag); },
      [&visit](const TagRecords* was, const TagRecords* is) {
        const std::string& tag = (is != nullptr ? is : was)->tag;
        if (tag.empty()) return;
        visit(tag, was == nullptr ? nullptr : &was->records,
              is == nullptr ? nullptr : &is->records);
      },
      // Arrays of positions are also shared by different instances.
      [](const TagRecords& a, const TagRecords& b) {
        return a.records.everyone.SharesWith(b.records.everyone) &&
               a.records.everyone.tree() != nullptr && a.tag == b.tag;
      });
}

// There are few of these, and what they stand for may be any service.
void ZoneContent::UpdateIngress(const registry::Snapshot& before) {
  const registry::EntryTable& entries = snapshot_->entries();
  before.entries().ForEachServiceWithGateways([&](const std::string& name) {
    if (entries.GatewaysFor(name).empty()) Remove(KeyOf({NameForm::kIngress, name, {}}));
  });
  entries.ForEachServiceWithGateways([this](const std::string& name) {
    const Meaning meaning{NameForm::kIngress, name, {}};
    Set(KeyOf(meaning), MakeInstances(meaning));
  });
}

void ZoneContent::UpdateInstances(const Meaning& meaning, const registry::RecordSet* before,
                                  const Instances& after) {
  const std::string key = KeyOf(meaning);
  if (after.records == nullptr || !LargeRrsets::CanHold(*after.records)) {
    RemoveLarge(key);
    return after.records == nullptr ? Remove(key) : Set(key, MakeInstances(meaning));
  }
  Remove(key);
  const uint32_t ttl_s = options_.ttls.Clamp(after.ttl_s);
  const auto known = large_.find(key);
  if (known != large_.end() && !known->second.IsFor(after.include, ttl_s)) RemoveLarge(key);
  const auto [large, is_new] = large_.try_emplace(key, after.include, ttl_s);
  const registry::RecordSet none;
  for (const size_t bucket :
       // NOLINTNEXTLINE(clang-analyzer-core.NonNullParamChecker): a known key had records.
       large->second.Update(is_new ? none : *before, *after.records, config_.zones.front())) {
    Set(KeyOfBucket(key, bucket), MakeBucket(meaning, large->second.bucket(bucket)));
  }
}

void ZoneContent::RemoveLarge(const std::string& key) {
  if (large_.erase(key) == 0) return;
  for (size_t i = 0; i < LargeRrsets::kBuckets; ++i) Remove(KeyOfBucket(key, i));
}

void ZoneContent::UpdatePages() {
  pages_.resize((parts_.size() + kPartsPerPage - 1) / kPartsPerPage);
  for (const size_t page : std::exchange(changed_pages_, {})) {
    const auto rest = std::span(parts_).subspan(page * kPartsPerPage);
    const auto parts = rest.first(std::min(rest.size(), kPartsPerPage));
    pages_[page] = std::make_shared<const ZonePage>(parts.begin(), parts.end());
  }
}

std::string ZoneContent::KeyOf(Kind kind, std::string_view name) {
  return std::string(1, static_cast<char>(kind)).append(name);
}

std::string ZoneContent::KeyOf(const Meaning& meaning) {
  const Kind kind = meaning.form == NameForm::kService   ? Kind::kService
                    : meaning.form == NameForm::kConnect ? Kind::kConnect
                    : meaning.form == NameForm::kIngress ? Kind::kIngress
                                                         : Kind::kQuery;
  std::string key = KeyOf(kind, absl::StrCat(meaning.name.size(), " "));
  return key.append(meaning.name).append(meaning.tag);
}

std::string ZoneContent::KeyOfBucket(const std::string& key, size_t bucket) {
  return KeyOf(Kind::kBucket, absl::StrCat(bucket, key));
}

void ZoneContent::UpdateAddresses() {
  std::vector<std::string> touched = std::exchange(touched_addresses_, {});
  std::ranges::sort(touched);
  touched.erase(std::unique(touched.begin(), touched.end()), touched.end());
  for (const std::string& digits : touched) {
    const std::string key = KeyOf(Kind::kAddress, digits);
    const auto uses = address_uses_.find(digits);
    if (uses != address_uses_.end() && uses->second > 0) {
      if (!places_.contains(key)) Set(key, MakeAddress(digits));
      continue;
    }
    if (uses != address_uses_.end()) address_uses_.erase(uses);
    Remove(key);
  }
}

void ZoneContent::Set(const std::string& key, ZonePart part) {
  static const ZonePart kNone;
  std::ranges::sort(part.names, {}, &OwnedRecords::labels);
  std::ranges::sort(part.addresses);
  part.addresses.erase(std::unique(part.addresses.begin(), part.addresses.end()),
                       part.addresses.end());
  const auto [found, is_new] = places_.try_emplace(key, parts_.size());
  if (is_new) {
    if (free_.empty()) {
      parts_.push_back(nullptr);
    } else {
      found->second = free_.back();
      free_.pop_back();
    }
  }
  std::shared_ptr<const ZonePart>& place = parts_[found->second];
  Compare(place == nullptr ? kNone : *place, part);
  place = std::make_shared<const ZonePart>(std::move(part));
  changed_pages_.insert(found->second / kPartsPerPage);
}

void ZoneContent::Remove(const std::string& key) {
  const auto found = places_.find(key);
  if (found == places_.end()) return;
  std::shared_ptr<const ZonePart>& place = parts_[found->second];
  Compare(*place, {});
  place = nullptr;
  free_.push_back(found->second);
  changed_pages_.insert(found->second / kPartsPerPage);
  places_.erase(found);
}

void ZoneContent::Compare(const ZonePart& before, const ZonePart& after) {
  const auto touch_only_in = [this](const ZonePart& part, const ZonePart& other) {
    const size_t known = touched_addresses_.size();
    std::ranges::set_difference(part.addresses, other.addresses,
                                std::back_inserter(touched_addresses_));
    return std::span(touched_addresses_).subspan(known);
  };
  for (const std::string& digits : touch_only_in(before, after)) --address_uses_[digits];
  for (const std::string& digits : touch_only_in(after, before)) ++address_uses_[digits];
  record_count_ += CountOf(after);
  record_count_ -= CountOf(before);
  // Most names of a part share their records, so what differs is worked out once for them.
  struct Compared {
    const ZoneRecords *before, *after;
    std::shared_ptr<const ZoneRecords> removed, added;
  };
  static const auto kNone = std::make_shared<const ZoneRecords>();
  std::vector<Compared> compared;
  const auto compare = [&](const std::string& labels, const std::shared_ptr<const ZoneRecords>& was,
                           const std::shared_ptr<const ZoneRecords>& is) {
    auto found = std::ranges::find_if(compared, [&](const Compared& each) {
      return each.before == was.get() && each.after == is.get();
    });
    if (found == compared.end()) {
      compared.push_back({was.get(), is.get(), is->empty() ? was : Without(*was, *is),
                          was->empty() ? is : Without(*is, *was)});
      found = compared.end() - 1;
    }
    if (!found->removed->empty()) change_.removed.push_back({labels, found->removed});
    if (!found->added->empty()) change_.added.push_back({labels, found->added});
  };
  auto old = before.names.begin();
  auto now = after.names.begin();
  while (old != before.names.end() || now != after.names.end()) {
    if (now == after.names.end() || (old != before.names.end() && old->labels < now->labels)) {
      compare(old->labels, old->records, kNone);
      ++old;
    } else if (old == before.names.end() || now->labels < old->labels) {
      compare(now->labels, kNone, now->records);
      ++now;
    } else {
      compare(now->labels, old->records, now->records);
      ++old, ++now;
    }
  }
}

bool ZoneContent::HasNode(const registry::NodeEntry* entry) const {
  return entry != nullptr && options_.nodes && (!options_.has_filter() || !entry->services.empty());
}

ZonePart ZoneContent::MakeNode(const std::string& name) {
  ZonePart part;
  const Owners owners{{name + ".node", name + ".node." + config_.datacenter},
                      {NameForm::kNode, name, {}}};
  if (options_.node_meta) {
    AddNames(owners, {RrType::kA, RrType::kAaaa, RrType::kTxt}, part);
  } else {
    AddNames(owners, {RrType::kA, RrType::kAaaa}, part);
  }
  return part;
}

std::vector<ZoneContent::Owners> ZoneContent::OwnersOf(const Meaning& meaning) const {
  const std::string name(meaning.name), tag(meaning.tag), datacenter = "." + config_.datacenter;
  if (meaning.form != NameForm::kService) {
    const std::string text = name + (meaning.form == NameForm::kConnect   ? ".connect"
                                     : meaning.form == NameForm::kIngress ? ".ingress"
                                                                          : ".query");
    std::vector<Owners> all = {{{text, text + datacenter}, meaning}};
    if (meaning.form == NameForm::kPreparedQuery && HasSrvForm(name)) {
      const std::string in_srv_form = "_" + name + "._tcp.query";
      all.push_back({.texts = {in_srv_form, in_srv_form + datacenter},
                     .meaning = meaning,
                     .only_srv = true,
                     .is_query_in_srv_form = true});
    }
    return all;
  }
  const std::string plain = tag.empty() ? name : tag + "." + name;
  const std::string in_srv_form = "_" + name + "._" + (tag.empty() ? "tcp" : tag);
  return {Owners{{plain + ".service", plain + ".service" + datacenter}, meaning},
          Owners{.texts = {in_srv_form + ".service", in_srv_form + ".service" + datacenter,
                           in_srv_form, in_srv_form + datacenter},
                 .meaning = meaning,
                 .only_srv = true}};
}

ZonePart ZoneContent::MakeInstances(const Meaning& meaning) {
  ZonePart part;
  for (const Owners& owners : OwnersOf(meaning)) {
    if (owners.only_srv) {
      AddNames(owners, {RrType::kSrv}, part);
    } else {
      AddNames(owners, {RrType::kA, RrType::kAaaa, RrType::kSrv}, part);
    }
  }
  return part;
}

ZonePart ZoneContent::MakeBucket(const Meaning& meaning, const ZoneRecords& records) const {
  ZonePart part;
  // SRV is the last of the types.
  const auto first_srv = std::ranges::find(records, RrType::kSrv, &ZoneRecord::type);
  for (const Owners& owners : OwnersOf(meaning)) {
    const auto shared = std::make_shared<const ZoneRecords>(
        owners.only_srv ? first_srv : records.begin(), records.end());
    if (shared->empty()) continue;
    for (std::string& labels : LabelsOf(owners)) part.names.push_back({std::move(labels), shared});
  }
  if (!part.names.empty()) NoteAddresses(records, part);
  return part;
}

ZonePart ZoneContent::MakeAddress(const std::string& digits) {
  ZonePart part;
  AddNames({{digits + ".addr." + config_.datacenter}, {NameForm::kAddress, digits, {}}},
           {RrType::kA, RrType::kAaaa}, part);
  return part;
}

void ZoneContent::AddNames(const Owners& owners, std::initializer_list<RrType> types,
                           ZonePart& part) {
  std::vector<std::string> all = LabelsOf(owners);
  if (all.empty()) return;
  const std::shared_ptr<const ZoneRecords> records =
      Ask(*snapshot_, all.front(), types, owners.meaning);
  if (records->empty()) return;
  NoteAddresses(*records, part);
  for (std::string& labels : all) part.names.push_back({std::move(labels), records});
}

void ZoneContent::NoteAddresses(const ZoneRecords& records, ZonePart& part) const {
  const std::string_view suffix = AsText(config_.zones.front().addr_suffix.wire());
  for (const ZoneRecord& record : records) {
    if (record.type != RrType::kSrv) continue;
    const std::string_view target =
        std::string_view(record.rdata).substr(*TargetOffset(RrType::kSrv));
    const size_t first = static_cast<uint8_t>(target.front()) + size_t{1};
    if (first < target.size() && target.substr(first) == suffix) {
      part.addresses.emplace_back(target.substr(1, first - 1));
    }
  }
}

std::vector<std::string> ZoneContent::LabelsOf(const Owners& owners) const {
  Meaning meaning = owners.meaning;
  std::string in_srv_form;
  if (owners.is_query_in_srv_form) {
    in_srv_form = "_" + std::string(meaning.name) + "._tcp";
    meaning.name = in_srv_form;
  }
  std::vector<std::string> all;
  all.reserve(owners.texts.size());
  for (const std::string& text : owners.texts) {
    std::string labels = registry::WireLabels(text);
    if (!labels.empty() && Means(labels, meaning, config_.datacenter)) {
      all.push_back(std::move(labels));
    }
  }
  return all;
}

std::string ZoneContent::WireName(const std::string& labels) const {
  return labels + std::string(AsText(config_.zones.front().name.wire()));
}

bool ZoneContent::Means(const std::string& labels, const Meaning& meaning,
                        std::string_view datacenter) const {
  const std::string wire = WireName(labels);
  const std::optional<Name> name = Name::FromWire(AsOctets(wire));
  if (!name || HasWildcard(AsOctets(labels))) return false;
  NameQuestion question;
  ParseNameQuestion(*name, RrType::kSrv, config_, question);
  return question.form == meaning.form && question.name == meaning.name &&
         question.tag == meaning.tag &&
         (question.datacenter.empty() ? std::string_view(config_.datacenter)
                                      : question.datacenter) == datacenter;
}

std::shared_ptr<const ZoneRecords> ZoneContent::Ask(const registry::Snapshot& snapshot,
                                                    const std::string& labels,
                                                    std::initializer_list<RrType> types,
                                                    const Meaning& meaning) {
  auto records = std::make_shared<ZoneRecords>();
  const std::string wire = WireName(labels);
  const Name name = *Name::FromWire(AsOctets(wire));
  for (const RrType type : types) AskOne(snapshot, name, type, meaning, *records);
  std::ranges::sort(*records);
  records->erase(std::unique(records->begin(), records->end()), records->end());
  KeepCnameAlone(*records);
  KeepWhatFits(*records);
  return records;
}

void ZoneContent::AskOne(const registry::Snapshot& snapshot, const Name& name, RrType type,
                         const Meaning& meaning, ZoneRecords& records) {
  std::array<uint8_t, kNameOctetsMax + 4> question;
  ByteWriter out(question);
  out.Append(name.wire());
  out.U16(static_cast<uint16_t>(type));
  out.U16(static_cast<uint16_t>(RrClass::kIn));
  Query query;
  query.qname = name;
  query.qtype = type;
  query.question = out.written();
  // Where one of several is shown (a CNAME), it is the same one on every server.
  Random random(1);
  const AnswerContext context{.config = config_,
                              .snapshot = snapshot,
                              .transport = Transport::kTcp,
                              .random = random,
                              .scratch = scratch_,
                              .external = kNothingResolved,
                              .may_resolve = false,
                              .viewer = meaning.viewer};
  // The weights of a split hold only among the records that the answerer has kept.
  const bool is_limited = meaning.is_split && type == RrType::kSrv;
  Handled handled =
      AnswerInFull(query, context,
                   MutableOctets(reply_).first(is_limited ? kZoneRrsetOctetsMax : reply_.size()));
  const auto is_cut = [&] { return !is_limited && (LoadU16(&reply_[2]) & kFlagTc) != 0; };
  while (handled.outcome == Outcome::kReply && is_cut() && reply_.size() < kReplyOctetsMax) {
    reply_.resize(2 * reply_.size());
    random = Random(1);
    handled = AnswerInFull(query, context, reply_);
  }
  if (handled.outcome != Outcome::kReply) return;
  const Octets reply = Octets(reply_).first(handled.reply_octets);
  // Not by the counts of the header, which go up to 65,535.
  size_t offset = kHeaderOctets + query.question.size();
  Name owner;
  while (offset < reply.size()) {
    const std::optional<size_t> after = ReadName(reply, offset, owner);
    if (!after) return;
    ByteReader reader(reply, *after);
    const auto found = static_cast<RrType>(reader.U16());
    reader.U16();
    const uint32_t ttl_s = reader.U32();
    const Octets rdata = reader.Take(reader.U16());
    if (!reader.ok()) return;
    offset = reader.offset();
    if ((found != type && found != RrType::kCname) || !(owner == name)) continue;
    records.push_back({found, options_.ttls.Clamp(ttl_s), std::string(AsText(rdata))});
  }
}

}  // namespace pharos::dns
