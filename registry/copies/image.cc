#include "registry/copies/image.h"

#include <google/protobuf/arena.h>
#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>
#include <google/protobuf/unknown_field_set.h>

#include <algorithm>
#include <utility>

#include "absl/strings/str_format.h"
#include "base/check.h"
#include "base/status_macros.h"
#include "registry/command.h"
#include "registry/copies/image_records.h"
#include "registry/named_ports.h"
#include "registry/records/records.h"

namespace pharos::registry {
namespace {

using catalog::v1::ImageChunk;
using catalog::v1::ImageRecord;

template <typename Map>
void CopyPairs(const StringPairs& pairs, Map& map) {
  for (const auto& [key, value] : pairs) map[key] = value;
}

void CopyLocality(const Locality& locality, catalog::v1::Locality& to) {
  to.set_region(locality.region);
  to.set_zone(locality.zone);
}

}  // namespace

void CopyNode(const Node& node, catalog::v1::Node& to) {
  to.set_name(node.name);
  to.set_id(node.id.str());
  to.set_address(node.address.str());
  to.set_datacenter(node.datacenter.str());
  CopyPairs(node.tagged_addresses, *to.mutable_tagged_addresses());
  CopyPairs(node.meta, *to.mutable_meta());
  if (!node.locality.empty()) CopyLocality(node.locality, *to.mutable_locality());
}

void CopyService(const Service& service, catalog::v1::Service& to) {
  to.set_id(service.id.str());
  to.set_name(service.name.str());
  for (const std::string& tag : service.tags) to.add_tags(tag);
  to.set_address(service.address.str());
  to.set_port(service.port);
  CopyPairs(service.meta, *to.mutable_meta());
  for (const TaggedAddress& tagged : service.details->tagged_addresses) {
    catalog::v1::TaggedAddress& address = (*to.mutable_tagged_addresses())[tagged.name];
    address.set_address(tagged.address);
    address.set_port(tagged.port);
  }
  to.mutable_weights()->set_passing(service.weight_passing);
  to.mutable_weights()->set_warning(service.weight_warning);
  to.set_enable_tag_override(service.enable_tag_override);
  to.set_kind(service.details->kind);
  to.set_socket_path(service.details->socket_path);
  if (!service.details->locality.empty())
    CopyLocality(service.details->locality, *to.mutable_locality());
  to.set_proxy_destination(service.details->proxy_destination);
  to.set_connect_native(service.connect_native);
  if (!service.details->proxy.empty()) to.set_proxy(service.details->proxy);
  SetPorts(service.details->ports, to);
}

void CopyCheck(const HealthCheck& check, catalog::v1::HealthCheck& to) {
  to.set_id(check.id);
  to.set_name(check.name);
  to.set_status(StatusOf(check.status));
  to.set_notes(check.notes.get());
  to.set_output(check.output.get());
  to.set_service_id(check.service_id.get());
  to.set_type(check.type);
  to.set_interval(check.interval.get());
  to.set_timeout(check.timeout.get());
  to.set_definition(check.definition.get());
}

namespace {

template <typename Record, typename Message>
void CopyIndexes(const Record& record, Message& to) {
  to.set_create_index(record.create_index);
  to.set_modify_index(record.modify_index);
}

template <typename Message>
void LimitIndexes(Message& message, uint64_t index_max) {
  message.set_create_index(std::min(message.create_index(), index_max));
  message.set_modify_index(std::min(message.modify_index(), index_max));
}

// Calls `added` after each part of the entry, which may clear `to`.
template <typename Added>
void CopyEntry(const NodeEntry& entry, catalog::v1::ImageNode& to, Added added) {
  CopyNode(*entry.node, *to.mutable_node());
  CopyIndexes(*entry.node, to);
  to.set_entry_modify_index(entry.modify_index);
  added();
  for (const auto& service : entry.services) {
    catalog::v1::ImageService& copy = *to.add_services();
    CopyService(*service, *copy.mutable_service());
    CopyIndexes(*service, copy);
    added();
  }
  for (const auto& check : entry.checks) {
    catalog::v1::ImageCheck& copy = *to.add_checks();
    CopyCheck(*check, *copy.mutable_check());
    copy.set_service_name(check->service_name.get());
    CopyIndexes(*check, copy);
    added();
  }
}

void CopyEntry(const NodeEntry& entry, catalog::v1::ImageNode& to) {
  CopyEntry(entry, to, [] {});
}

// With more services and checks, a node is serialized without making a message of it all.
constexpr size_t kNodeMessageRecordsMax = 512;

// A chunk with one node. Serialized messages that follow each other are read as one.
std::string SerializeNodeChunk(const NodeEntry& entry) {
  using Output = google::protobuf::io::CodedOutputStream;
  const auto tag_of = [](int field) { return static_cast<uint32_t>(field) << 3 | 2; };
  catalog::v1::ImageNode part;
  size_t bytes = 0;
  CopyEntry(entry, part, [&] {
    bytes += part.ByteSizeLong();
    part.Clear();
  });
  std::string chunk;
  chunk.reserve(bytes + 32);
  {
    google::protobuf::io::StringOutputStream stream(&chunk);
    Output output(&stream);
    output.WriteTag(tag_of(ImageChunk::kRecordsFieldNumber));
    output.WriteVarint64(1 + Output::VarintSize64(bytes) + bytes);
    output.WriteTag(tag_of(ImageRecord::kNodeFieldNumber));
    output.WriteVarint64(bytes);
  }
  CopyEntry(entry, part, [&] {
    CHECK(part.AppendToString(&chunk));
    part.Clear();
  });
  return chunk;
}

// For the many small messages of a chunk, which are all done with at once.
google::protobuf::ArenaOptions ChunkArena() {
  google::protobuf::ArenaOptions options;
  options.start_block_size = kImageChunkOctets;
  options.max_block_size = kImageChunkOctets;
  return options;
}

// Gathers records into chunks.
class ChunkWriter {
 public:
  explicit ChunkWriter(const std::function<void(std::string)>& take) : take_(take) {}

  ImageRecord& Add() {
    if (octets_ >= kImageChunkOctets) Flush();
    if (chunk_ == nullptr) chunk_ = google::protobuf::Arena::CreateMessage<ImageChunk>(&arena_);
    return *chunk_->add_records();
  }
  // After the record that was added last has been filled in.
  void Added() { octets_ += chunk_->records(chunk_->records_size() - 1).ByteSizeLong(); }
  void Flush() {
    if (chunk_ != nullptr) take_(chunk_->SerializeAsString());
    chunk_ = nullptr;
    arena_.Reset();
    octets_ = 0;
  }

 private:
  const std::function<void(std::string)>& take_;
  google::protobuf::Arena arena_{ChunkArena()};
  ImageChunk* chunk_ = nullptr;
  size_t octets_ = 0;
};

void FillHeader(const Snapshot& snapshot, catalog::v1::ImageHeader& header) {
  header.set_index(snapshot.index());
  header.set_nodes_index(snapshot.nodes_index());
  header.set_services_index(snapshot.services_index());
  header.set_checks_index(snapshot.checks_index());
  header.set_queries_index(snapshot.queries_index());
  header.set_entries_index(snapshot.entries_index());
  header.set_extinction_index(snapshot.extinction_index());
  header.set_changed_unix_s(snapshot.changed_unix_s());
  header.set_datacenter(snapshot.datacenter());
  header.set_nodes(snapshot.node_count());
  header.set_queries(snapshot.query_count());
  header.set_gateways(snapshot.entries().count(EntryKind::kGateway));
  header.set_entries(snapshot.entries().steering_count());
}

template <typename Record>
acl::v1::ImageAcl& AddAcl(const Record& record, ChunkWriter& writer) {
  acl::v1::ImageAcl& added = *writer.Add().mutable_acl();
  CopyIndexes(record, added);
  return added;
}

void WriteLogins(const acl::State& state, ChunkWriter& writer) {
  for (const acl::AuthMethodRecord* method : state.AuthMethods()) {
    *AddAcl(*method, writer).mutable_auth_method() = method->definition;
    writer.Added();
  }
  for (const acl::BindingRuleRecord* rule : state.BindingRules()) {
    *AddAcl(*rule, writer).mutable_binding_rule() = rule->definition;
    writer.Added();
  }
}

void WriteAcl(const acl::State& state, Secrets secrets, ChunkWriter& writer) {
  // A cluster without access control has images that every version reads.
  if (state.index() == 0) return;
  for (const acl::PolicyRecord* policy : state.Policies()) {
    if (policy->definition.id() == acl::kReadOnlyPolicyId) continue;  // Every agent has it.
    *AddAcl(*policy, writer).mutable_policy() = policy->definition;
    writer.Added();
  }
  for (const acl::RoleRecord* role : state.Roles()) {
    *AddAcl(*role, writer).mutable_role() = role->definition;
    writer.Added();
  }
  for (const acl::TokenRecord* token : state.Tokens()) {
    acl::v1::Token& added = *AddAcl(*token, writer).mutable_token();
    added = token->definition;
    if (secrets != Secrets::kPlain) HideTokenSecret(added);
    writer.Added();
  }
  if (secrets == Secrets::kPlain) WriteLogins(state, writer);
  acl::v1::ImageAcl& last = *writer.Add().mutable_acl();
  last.set_bootstrap_index(state.bootstrap_index());
  last.set_modify_index(state.index());
  if (secrets == Secrets::kPlain) {
    last.mutable_deleted_digests()->Assign(state.deleted_digests().begin(),
                                           state.deleted_digests().end());
  }
  writer.Added();
}

}  // namespace

void CopyConfigEntry(const ConfigEntry& entry, ImageRecord& to) {
  if (entry.kind == EntryKind::kGateway) {
    *to.mutable_gateway()->mutable_gateway() = entry.definition.gateway();
    return CopyIndexes(entry, *to.mutable_gateway());
  }
  *to.mutable_entry()->mutable_entry() = entry.definition;
  CopyIndexes(entry, *to.mutable_entry());
}

std::optional<catalog::v1::ImageEntry> ConfigEntryIn(const ImageRecord& record) {
  const catalog::v1::ConfigEntry& steering = record.entry().entry();
  if (steering.has_resolver() || steering.has_splitter()) return record.entry();
  if (!record.has_gateway()) return std::nullopt;
  catalog::v1::ImageEntry entry;
  *entry.mutable_entry()->mutable_gateway() = record.gateway().gateway();
  entry.set_create_index(record.gateway().create_index());
  entry.set_modify_index(record.gateway().modify_index());
  return entry;
}

void HideTokenSecret(acl::v1::Token& token) {
  token.clear_secret();
  token.clear_auth_method();
  token.clear_expires_utc_offset_s();
}

void HideQueryToken(catalog::v1::PreparedQuery& query) {
  if (query.token().empty()) return;
  query.set_token_digest(acl::DigestOf(query.token()));
  query.clear_token();
}

void WriteImage(const Snapshot& snapshot, const std::function<void(std::string)>& take,
                Secrets secrets) {
  ChunkWriter writer(take);
  FillHeader(snapshot, *writer.Add().mutable_header());
  writer.Added();
  snapshot.ForEachNode([&](const NodeEntry& entry) {
    if (entry.services.size() + entry.checks.size() > kNodeMessageRecordsMax) {
      writer.Flush();
      return take(SerializeNodeChunk(entry));
    }
    CopyEntry(entry, *writer.Add().mutable_node());
    writer.Added();
  });
  const auto add_index = [&writer](bool connect) {
    return [&writer, connect](const std::string& name, uint64_t index) {
      catalog::v1::ImageServiceIndex& added = *writer.Add().mutable_service_index();
      added.set_name(name);
      added.set_modify_index(index);
      added.set_connect(connect);
      writer.Added();
    };
  };
  snapshot.ForEachServiceIndex(add_index(false));
  snapshot.ForEachConnectIndex(add_index(true));
  snapshot.ForEachQuery([&writer, secrets](const PreparedQuery& query) {
    catalog::v1::ImageQuery& added = *writer.Add().mutable_query();
    *added.mutable_query() = query.definition;
    if (secrets != Secrets::kPlain) HideQueryToken(*added.mutable_query());
    CopyIndexes(query, added);
    writer.Added();
  });
  for (const EntryKind kind : kEntryKinds) {
    snapshot.entries().ForEach(kind, [&](const std::string&, const ConfigEntry& entry) {
      CopyConfigEntry(entry, writer.Add());
      writer.Added();
    });
  }
  WriteAcl(snapshot.acl(), secrets, writer);
  writer.Flush();
}

ImageReader::ImageReader(uint64_t index_max, Snapshot former)
    : index_max_(index_max),
      former_(std::move(former)),
      has_former_nodes_(former_.node_count() > 0) {}
ImageReader::~ImageReader() = default;

absl::Status ImageReader::Add(std::string_view octets) {
  return ForEachImageRecord(
      octets, [this](ImageRecord& record, bool is_last) { return AddRecord(record, is_last); });
}

absl::Status ImageReader::AddNode(const catalog::v1::ImageNode& node, bool is_last) {
  const std::string name = LowerCase(node.node().name());
  const NodeEntry* const known = catalog_->head().FindNode(name);
  if (known != nullptr && (!has_former_nodes_ || image_nodes_.contains(known->node.get()))) {
    return absl::DataLossError(
        absl::StrFormat("the snapshot contains node \"%s\" twice", node.node().name()));
  }
  RETURN_IF_ERROR(catalog_->AddFromImage(node, is_last, unfinished_node_));
  if (!is_last) return absl::OkStatus();
  ++nodes_;
  if (has_former_nodes_) image_nodes_.insert(catalog_->head().FindNode(name)->node.get());
  return absl::OkStatus();
}

// Every version writes the nodes before all other records.
void ImageReader::EndNodes() {
  if (std::exchange(has_former_nodes_, false))
    catalog_->KeepImageNodes(std::exchange(image_nodes_, {}), header_.extinction_index());
}

absl::Status ImageReader::AddRecord(ImageRecord& record, bool is_last) {
  if (record.has_header() == has_header_) {
    return absl::DataLossError(has_header_ ? "the snapshot has two headers"
                                           : "the snapshot does not begin with a header");
  }
  if (has_header_ && !record.has_node()) EndNodes();
  switch (record.record_case()) {
    case ImageRecord::kHeader:
      has_header_ = true;
      header_ = record.header();
      catalog_ = std::make_unique<Catalog>(former_);
      catalog_->BeginImage(header_.datacenter());
      return absl::OkStatus();
    case ImageRecord::kNode:
      LimitIndexes(*record.mutable_node(), index_max_);
      for (auto& service : *record.mutable_node()->mutable_services()) {
        LimitIndexes(service, index_max_);
      }
      for (auto& check : *record.mutable_node()->mutable_checks()) {
        LimitIndexes(check, index_max_);
      }
      record.mutable_node()->set_entry_modify_index(
          std::min(record.node().entry_modify_index(), index_max_));
      return AddNode(record.node(), is_last);
    case ImageRecord::kServiceIndex:
      record.mutable_service_index()->set_modify_index(
          std::min(record.service_index().modify_index(), index_max_));
      catalog_->AddFromImage(record.service_index());
      return absl::OkStatus();
    case ImageRecord::kQuery:
      ++queries_;
      LimitIndexes(*record.mutable_query(), index_max_);
      return catalog_->AddFromImage(record.query(), former_);
    case ImageRecord::kGateway:
    case ImageRecord::kEntry: {
      std::optional<catalog::v1::ImageEntry> entry = ConfigEntryIn(record);
      if (!entry) break;
      ++(record.has_gateway() ? gateways_ : entries_);
      LimitIndexes(*entry, index_max_);
      return catalog_->AddFromImage(*entry, former_);
    }
    case ImageRecord::kAcl:
      LimitIndexes(*record.mutable_acl(), index_max_);
      return catalog_->AddFromImage(record.acl(), former_);
    case ImageRecord::RECORD_NOT_SET:
      break;
  }
  return absl::DataLossError(
      "the snapshot contains a record of an unknown type: it was written by a newer version of "
      "Pharos");
}

absl::StatusOr<std::unique_ptr<Catalog>> ImageReader::Finish() {
  if (!has_header_) return absl::DataLossError("the snapshot is empty");
  if (nodes_ != header_.nodes() || queries_ != header_.queries() ||
      gateways_ != header_.gateways() || entries_ != header_.entries()) {
    return absl::DataLossError(absl::StrFormat(
        "the snapshot has %d nodes, %d queries and %d entries, but its header declares %d, %d and "
        "%d",
        nodes_, queries_, gateways_ + entries_, header_.nodes(), header_.queries(),
        header_.gateways() + header_.entries()));
  }
  EndNodes();
  catalog_->FinishImage(header_);
  return std::move(catalog_);
}

}  // namespace pharos::registry
