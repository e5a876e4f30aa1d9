#include "cluster/raft/state/state_checksum.h"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>

#include <string>
#include <string_view>

#include "base/crc32.h"
#include "registry/copies/image.h"
#include "registry/records/node_entry.h"

namespace pharos::cluster {
namespace {

using google::protobuf::MessageLite;

// The hash of one record's fields. It is the same on every machine.
class RecordHash {
 public:
  template <typename... Fields>
  static uint64_t Of(const Fields&... fields) {
    RecordHash hash;
    (hash.Add(fields), ...);
    return hash.value_;
  }

 private:
  void Add(uint64_t number) {
    value_ = (value_ ^ number) * 0x9e3779b97f4a7c15;
    value_ ^= value_ >> 32;
  }
  void Add(std::string_view text) {
    const uint64_t crc = Crc32(text);
    Add(crc << 32 | static_cast<uint32_t>(text.size()));
  }
  void Add(const MessageLite& message) {
    std::string bytes;
    {
      google::protobuf::io::StringOutputStream stream(&bytes);
      google::protobuf::io::CodedOutputStream coded(&stream);
      coded.SetSerializationDeterministic(true);
      message.SerializeToCodedStream(&coded);
    }
    Add(bytes);
  }

  uint64_t value_ = 1;
};

// By way of the record's message, so that no field can be forgotten.
template <typename Record, typename Message>
uint64_t HashOfCopy(const Record& record, void (*copy)(const Record&, Message&)) {
  Message message;
  copy(record, message);
  return RecordHash::Of(message, record.modify_index);
}

uint64_t HashOf(const registry::Node& node) { return HashOfCopy(node, registry::CopyNode); }

uint64_t HashOf(const registry::Service& service) {
  return HashOfCopy(service, registry::CopyService);
}

uint64_t HashOf(const registry::HealthCheck& check) {
  return HashOfCopy(check, registry::CopyCheck);
}

uint64_t HashOf(const kv::Entry& entry) {
  const kv::Entry::Fields fields = entry.fields();
  return RecordHash::Of(fields.key, fields.value, fields.session, fields.flags, fields.lock_index,
                        fields.modify_index);
}

uint64_t HashOf(const kv::Session& session) { return RecordHash::Of(session.definition); }

// Built-in policies depend on the version of the program.
uint64_t HashOf(const acl::PolicyRecord& policy) {
  if (policy.definition.id().starts_with(acl::kReservedIds)) return 0;
  return RecordHash::Of(policy.definition, policy.modify_index);
}

uint64_t HashOf(const registry::ConfigEntry& entry) {
  if (entry.kind != registry::EntryKind::kGateway)
    return RecordHash::Of(entry.definition, entry.modify_index);
  return RecordHash::Of(entry.definition.gateway(), entry.modify_index);
}

// Other ACL records, and prepared queries.
template <typename Record>
uint64_t HashOf(const Record& record) {
  return RecordHash::Of(record.definition, record.modify_index);
}

// What the change of one record adds to the sum. A null pointer means that there is none.
template <typename Record>
uint64_t Difference(const Record* before, const Record* after, uint64_t owner = 0) {
  const auto hash = [owner](const Record* record) {
    return record == nullptr ? 0
           : owner == 0      ? HashOf(*record)
                             : RecordHash::Of(owner, HashOf(*record));
  };
  return hash(after) - hash(before);
}

uint64_t NodeDifference(std::string_view name, const registry::NodeEntry* before,
                        const registry::NodeEntry* after) {
  const registry::NodeEntry none;
  const registry::NodeEntry& was = before == nullptr ? none : *before;
  const registry::NodeEntry& is = after == nullptr ? none : *after;
  uint64_t sum = was.node == is.node ? 0 : Difference(was.node.get(), is.node.get());
  const auto add = [&sum, owner = RecordHash::Of(name)](const auto* old, const auto* now) {
    sum += Difference(old, now, owner);
  };
  registry::ForEachChanged(was.services, is.services, add);
  registry::ForEachChanged(was.checks, is.checks, add);
  return sum;
}

// `key_of` gives what the lists are sorted by.
template <typename Record, typename NumberOf, typename KeyOf>
uint64_t ListDifference(const PersistentList<Ref<const Record>, NumberOf>& before,
                        const PersistentList<Ref<const Record>, NumberOf>& after, KeyOf key_of) {
  using Element = Ref<const Record>;
  uint64_t sum = 0;
  PersistentList<Element, NumberOf>::Diff(
      before, after,
      [&](const Element& a, const Element& b) { return key_of(*a).compare(key_of(*b)); },
      [&sum](const Element* was, const Element* is) {
        sum +=
            Difference(was == nullptr ? nullptr : was->get(), is == nullptr ? nullptr : is->get());
      });
  return sum;
}

}  // namespace

uint64_t StateChecksum::Update(const registry::Snapshot& catalog, const kv::Store& keys) {
  const auto add = [this](const std::string&, const auto* was, const auto* is) {
    sum_ += Difference(was, is);
  };
  catalog.ForEachChangedNode(catalog_,
                             [this](const std::string& name, const auto* was, const auto* is) {
                               sum_ += NodeDifference(name, was, is);
                             });
  catalog.ForEachChangedQuery(catalog_, add);
  catalog.acl().ForEachChanged(catalog_.acl(), add);
  catalog.entries().ForEachChanged(catalog_.entries(), add);
  const auto key_of = [](const kv::Entry& entry) { return entry.key(); };
  sum_ += ListDifference(keys_.keys.entries(), keys.keys.entries(), key_of);
  sum_ += ListDifference(keys_.internal.entries(), keys.internal.entries(), key_of);
  sum_ += ListDifference(keys_.sessions, keys.sessions, [](const kv::Session& session) {
    return std::string_view(session.definition.id());
  });
  catalog_ = catalog;
  keys_ = keys;
  return sum_;
}

}  // namespace pharos::cluster
