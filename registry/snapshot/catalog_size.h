// An estimate of the memory that a catalog takes, with its indexes and DNS records, as glibc's
// allocator counts it. It depends only on the catalog, and never on the state of the allocator.
#pragma once

#include <cstddef>
#include <cstdint>

#include "proto/acl.pb.h"
#include "proto/catalog.pb.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::registry {

// Of one record with its own index entries. What instances of a service share is not included.
uint64_t RecordBytes(const Node& node);
uint64_t RecordBytes(const Service& service);
uint64_t RecordBytes(const HealthCheck& check);
uint64_t RecordBytes(const PreparedQuery& query);
uint64_t RecordBytes(const ConfigEntry& entry);
uint64_t RecordBytes(const acl::v1::Policy& policy);
uint64_t RecordBytes(const acl::v1::Role& role);
uint64_t RecordBytes(const acl::v1::Token& token);
uint64_t RecordBytes(const acl::v1::AuthMethod& method);
uint64_t RecordBytes(const acl::v1::BindingRule& rule);

// About the memory that it takes once it has been used.
uint32_t RegexBytes(const re2::RE2& regex);
// The part of RecordBytes that depends on the instance's address.
uint64_t AddressBytes(const Service& service);
// About the most that an instance adds to the records of its service, by its name and its tags.
uint64_t SharedBytesMax(const Service& service);

// On the thread that writes the catalog. It keeps the last snapshot that it was given, so that an
// update costs only as much as has changed.
class CatalogSize {
 public:
  uint64_t Update(const Snapshot& catalog);

 private:
  Snapshot catalog_;
  uint64_t bytes_ = 0;
};

}  // namespace pharos::registry
