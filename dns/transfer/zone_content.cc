#include "dns/transfer/zone_content.h"

#include <algorithm>
#include <array>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "dns/wire/rdata.h"
#include "registry/prepared_query.h"
#include "registry/records.h"

namespace pharos::dns {
namespace {

constexpr size_t kReplyOctets = size_t{256} * 1024;
constexpr size_t kReplyOctetsMax = size_t{64} << 20;
// A compressed owner, type, class, TTL and length.
constexpr size_t kOctetsBeforeRdata = 12;
constexpr size_t kSrvTargetOffset = 6;
const std::vector<ExternalAnswer> kNothingResolved;

// As answers are made, but whole, the same for everybody, and without pointers in them.
AnswerConfig ForZone(AnswerConfig config) {
  config.zones.resize(1);
  config.locality = LocalityPreference::kOff;
  config.round_trips = nullptr;
  config.standard = true;
  config.any_datacenter = false;
  config.enable_truncate = true;
  config.compression = false;
  config.node_meta_txt = false;
  config.a_record_limit = 0;
  config.recursion_available = false;
  return config;
}

std::string WireName(const std::string& labels, const Zone& zone) {
  return labels + std::string(AsText(zone.name.wire()));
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

ZoneContent::ZoneContent(const AnswerConfig& config)
    : config_(ForZone(config)), reply_(kReplyOctets) {}

ZoneChange ZoneContent::Update(const registry::Snapshot& snapshot) {
  snapshot_ = &snapshot;
  change_ = {};
  // An older catalog in the place of a newer one: nothing that is remembered can be relied on.
  if (snapshot.index() < index_) index_ = 0;
  const auto always = [](const auto& visit) { visit(std::string(), UINT64_MAX); };
  UpdateKind(Kind::kZone, always, [this](const std::string&) { return MakeZone(); });
  UpdateKind(
      Kind::kNode,
      [&snapshot](const auto& visit) {
        snapshot.ForEachNode([&visit](const registry::NodeEntry& entry) {
          visit(registry::LowerCase(entry.node->name), entry.node->modify_index);
        });
      },
      [this](const std::string& name) { return MakeNode(name); });
  UpdateKind(
      Kind::kService, [&snapshot](const auto& visit) { snapshot.ForEachServiceIndex(visit); },
      [this](const std::string& name) { return MakeService(name); });
  UpdateKind(
      Kind::kConnect, [&snapshot](const auto& visit) { snapshot.ForEachConnectIndex(visit); },
      [this](const std::string& name) { return MakeOther(NameForm::kConnect, name); });
  // Of these there are few, and what they stand for may be any service.
  UpdateKind(
      Kind::kIngress,
      [&snapshot](const auto& visit) {
        for (const auto& [name, gateways] : snapshot.ingress().by_service) visit(name, UINT64_MAX);
      },
      [this](const std::string& name) { return MakeOther(NameForm::kIngress, name); });
  UpdateKind(
      Kind::kQuery,
      [&snapshot](const auto& visit) {
        snapshot.ForEachQuery([&visit](const registry::PreparedQuery& query) {
          if (!query.definition.template_().type().empty()) return;
          visit(registry::LowerCase(query.definition.id()), UINT64_MAX);
          if (query.definition.name().empty()) return;
          visit(registry::LowerCase(query.definition.name()), UINT64_MAX);
        });
      },
      [this](const std::string& name) { return MakeOther(NameForm::kPreparedQuery, name); });
  UpdateAddresses();
  index_ = snapshot.index();
  snapshot_ = nullptr;
  return std::exchange(change_, {});
}

template <typename ForEach, typename Make>
void ZoneContent::UpdateKind(Kind kind, const ForEach& for_each, const Make& make) {
  size_t present = 0;
  for_each([&](const std::string& name, uint64_t index) {
    ++present;
    if (index > index_) Set(kind, name, make(name));
  });
  if (counts_[kind] == present) return;
  // Something is gone.
  absl::flat_hash_set<std::string> left;
  for_each([&](const std::string& name, uint64_t) { left.insert(static_cast<char>(kind) + name); });
  std::vector<std::string> gone;
  for (const auto& [key, place] : places_) {
    if (key.front() == static_cast<char>(kind) && !left.contains(key)) gone.push_back(key);
  }
  for (const std::string& key : gone) Remove(key);
}

void ZoneContent::UpdateAddresses() {
  std::vector<std::string> touched = std::exchange(touched_addresses_, {});
  std::ranges::sort(touched);
  touched.erase(std::unique(touched.begin(), touched.end()), touched.end());
  for (const std::string& digits : touched) {
    const std::string key = static_cast<char>(Kind::kAddress) + digits;
    const auto uses = address_uses_.find(digits);
    if (uses != address_uses_.end() && uses->second > 0) {
      if (!places_.contains(key)) Set(Kind::kAddress, digits, MakeAddress(digits));
      continue;
    }
    if (uses != address_uses_.end()) address_uses_.erase(uses);
    if (places_.contains(key)) Remove(key);
  }
}

void ZoneContent::Set(Kind kind, const std::string& name, ZonePart part) {
  static const ZonePart kNone;
  std::ranges::sort(part.names, {}, &OwnedRecords::labels);
  std::ranges::sort(part.addresses);
  part.addresses.erase(std::unique(part.addresses.begin(), part.addresses.end()),
                       part.addresses.end());
  const auto [found, is_new] = places_.try_emplace(static_cast<char>(kind) + name, parts_.size());
  if (is_new) {
    ++counts_[kind];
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
}

void ZoneContent::Remove(const std::string& key) {
  const auto found = places_.find(key);
  std::shared_ptr<const ZonePart>& place = parts_[found->second];
  Compare(*place, {});
  place = nullptr;
  free_.push_back(found->second);
  --counts_[static_cast<Kind>(key.front())];
  places_.erase(found);
}

void ZoneContent::Compare(const ZonePart& before, const ZonePart& after) {
  for (const std::string& digits : before.addresses) {
    --address_uses_[digits];
    touched_addresses_.push_back(digits);
  }
  for (const std::string& digits : after.addresses) {
    ++address_uses_[digits];
    touched_addresses_.push_back(digits);
  }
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

ZonePart ZoneContent::MakeZone() {
  ZonePart part;
  const Zone& zone = config_.zones.front();
  auto own = std::make_shared<ZoneRecords>(*Ask({}, {RrType::kNs}));
  if (own->empty()) {
    // A zone without name servers is none to many secondaries.
    own->push_back({RrType::kNs, config_.node_ttl_s, std::string(AsText(zone.mname.wire()))});
  }
  part.names.push_back({{}, std::move(own)});
  AddNames({"ns"}, {NameForm::kNameServer, {}, {}}, {RrType::kA, RrType::kAaaa}, part);
  // <name>.<dc>.dc is <name>.<dc> (RFC 6672).
  const std::string datacenter = registry::WireLabels(config_.datacenter);
  if (config_.datacenter != "dc" && !datacenter.empty()) {
    part.names.push_back({registry::WireLabels(config_.datacenter + ".dc"),
                          std::make_shared<const ZoneRecords>(ZoneRecords{
                              {kTypeDname, kZoneTtlMaxS, WireName(datacenter, zone)}})});
  }
  return part;
}

ZonePart ZoneContent::MakeNode(const std::string& name) {
  ZonePart part;
  AddNames({name + ".node", name + ".node." + config_.datacenter}, {NameForm::kNode, name, {}},
           {RrType::kA, RrType::kAaaa, RrType::kTxt}, part);
  return part;
}

ZonePart ZoneContent::MakeService(const std::string& name) {
  ZonePart part;
  AddService(name, {}, part);
  for (const auto& [tag, records] : snapshot_->FindService(name)->by_tag) {
    AddService(name, tag, part);
  }
  return part;
}

void ZoneContent::AddService(const std::string& name, const std::string& tag, ZonePart& part) {
  const Meaning meaning{NameForm::kService, name, tag};
  const std::string plain = tag.empty() ? name : tag + "." + name;
  const std::string in_srv_form = "_" + name + "._" + (tag.empty() ? "tcp" : tag);
  const std::string datacenter = "." + config_.datacenter;
  AddNames({plain + ".service", plain + ".service" + datacenter}, meaning,
           {RrType::kA, RrType::kAaaa, RrType::kSrv}, part);
  AddNames({in_srv_form + ".service", in_srv_form + ".service" + datacenter, in_srv_form,
            in_srv_form + datacenter},
           meaning, {RrType::kSrv}, part);
}

ZonePart ZoneContent::MakeOther(NameForm form, const std::string& name) {
  const std::string keyword = form == NameForm::kConnect   ? ".connect"
                              : form == NameForm::kIngress ? ".ingress"
                                                           : ".query";
  ZonePart part;
  AddNames({name + keyword, name + keyword + "." + config_.datacenter}, {form, name, {}},
           {RrType::kA, RrType::kAaaa, RrType::kSrv}, part);
  return part;
}

ZonePart ZoneContent::MakeAddress(const std::string& digits) {
  ZonePart part;
  AddNames({digits + ".addr." + config_.datacenter}, {NameForm::kAddress, digits, {}},
           {RrType::kA, RrType::kAaaa}, part);
  return part;
}

void ZoneContent::AddNames(const std::vector<std::string>& texts, const Meaning& meaning,
                           std::initializer_list<RrType> types, ZonePart& part) {
  std::shared_ptr<const ZoneRecords> records;
  for (const std::string& text : texts) {
    std::string labels = registry::WireLabels(text);
    if (labels.empty() || !Means(labels, meaning)) continue;
    if (records == nullptr) {
      records = Ask(labels, types);
      const std::string suffix(AsText(config_.zones.front().addr_suffix.wire()));
      for (const ZoneRecord& record : *records) {
        if (record.type != RrType::kSrv) continue;
        const std::string_view target = std::string_view(record.rdata).substr(kSrvTargetOffset);
        const size_t first = static_cast<uint8_t>(target.front()) + size_t{1};
        if (first < target.size() && target.substr(first) == suffix) {
          part.addresses.emplace_back(target.substr(1, first - 1));
        }
      }
    }
    if (records->empty()) return;
    part.names.push_back({std::move(labels), records});
  }
}

bool ZoneContent::Means(const std::string& labels, const Meaning& meaning) const {
  const std::string wire = WireName(labels, config_.zones.front());
  const std::optional<Name> name = Name::FromWire(AsOctets(wire));
  if (!name || HasWildcard(AsOctets(labels))) return false;
  NameQuestion question;
  ParseNameQuestion(*name, RrType::kSrv, config_, question);
  return question.form == meaning.form && question.name == meaning.name &&
         question.tag == meaning.tag &&
         (question.datacenter.empty() || question.datacenter == config_.datacenter);
}

std::shared_ptr<const ZoneRecords> ZoneContent::Ask(const std::string& labels,
                                                    std::initializer_list<RrType> types) {
  auto records = std::make_shared<ZoneRecords>();
  const std::string wire = WireName(labels, config_.zones.front());
  const Name name = *Name::FromWire(AsOctets(wire));
  for (const RrType type : types) AskOne(name, type, *records);
  std::ranges::sort(*records);
  records->erase(std::unique(records->begin(), records->end()), records->end());
  KeepCnameAlone(*records);
  KeepWhatFits(*records);
  return records;
}

void ZoneContent::AskOne(const Name& name, RrType type, ZoneRecords& records) {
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
                              .snapshot = *snapshot_,
                              .transport = Transport::kTcp,
                              .random = random,
                              .scratch = scratch_,
                              .external = kNothingResolved,
                              .may_resolve = false};
  Handled handled = AnswerInFull(query, context, reply_);
  const auto is_cut = [this] { return (LoadU16(&reply_[2]) & kFlagTc) != 0; };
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
    records.push_back({found, std::min(ttl_s, kZoneTtlMaxS), std::string(AsText(rdata))});
  }
}

}  // namespace pharos::dns
