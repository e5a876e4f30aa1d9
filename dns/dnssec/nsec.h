// NSEC records that are made for one question (RFC 4470). Each covers the smallest range that
// proves the denial, so it reveals no other name, and a resolver cannot apply it to one (RFC 8198).
//
// All names are in lower case, because validators do not fold the next name (RFC 6840 section 5.1).
#pragma once

#include <array>
#include <cstdint>

#include "base/octets.h"
#include "dns/wire/name.h"
#include "dns/wire/types.h"

namespace pharos::dns {

class Nsec {
 public:
  // Proves that `name` has no records of `type`. It lists every other type that a name can have
  // here.
  static Nsec WithoutType(const Name& name, RrType type, const Name& zone);
  // The record for a query that asks for it. It lists all those types, and CNAME if `is_alias`.
  static Nsec At(const Name& name, bool is_alias, const Name& zone);
  // Proves that neither `name` nor any name below it exists. `name` is below `zone`.
  static Nsec Covering(const Name& name, const Name& zone);

  const Name& owner() const { return owner_; }
  Octets rdata() const { return Octets(rdata_).first(size_); }

 private:
  static constexpr size_t kBitmapBytes = 7;  // Up to DNSKEY.

  Nsec(const Name& owner, const Name& next, RrType absent, bool lists_cname, const Name& zone);

  Name owner_;
  size_t size_ = 0;
  std::array<uint8_t, kNameOctetsMax + 2 + kBitmapBytes> rdata_;
};

// `*` below the name, which must have room for it.
Name WildcardBelow(const Name& name);

}  // namespace pharos::dns
