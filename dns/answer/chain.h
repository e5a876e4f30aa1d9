// Follows an address that is a host name: adds the CNAME records, and the addresses at their end.
// The chain may lead through our zones, other datacenters and external names.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "dns/answer/alias.h"
#include "dns/answer/candidates.h"

namespace pharos::dns {

class ChainFollower {
 public:
  explicit ChainFollower(PendingReply& reply) : reply_(reply), finder_(reply) {}

  // Adds the CNAME of the QNAME to `target`, and what that leads to. `ttl_s` is for all records of
  // a service's answer; without it each record keeps its own.
  void AddChain(Octets target_wire, uint32_t cname_ttl_s, std::optional<uint32_t> ttl_s);
  // Adds what `target` resolves to: addresses, or further CNAMEs and theirs.
  void Follow(Name target, uint16_t target_offset, RrType type, Section section,
              std::optional<uint32_t> ttl_s);

 private:
  // One step inside our zones: add the addresses of `target`, or give the name it stands for.
  std::optional<Octets> FollowNode(const NameQuestion& target, const NameParts& owner, RrType type,
                                   Section section, uint32_t ttl_s);
  std::optional<Octets> FollowInstances(const Candidates& candidates, const NameParts& owner,
                                        RrType type, Section section, uint32_t ttl_s);
  std::optional<Name> FollowOutside(const Name& target, uint16_t target_offset, RrType type,
                                    Section section, std::optional<uint32_t> ttl_s);
  // Whether the catalog that this answer is made from does not say what the name stands for.
  bool IsElsewhere(const NameQuestion& target);
  void FollowElsewhere(const Name& target, uint16_t target_offset, RrType type, Section section,
                       std::optional<uint32_t> ttl_s);
  bool AddFollowed(const Name& target, uint16_t target_offset,
                   std::span<const Record* const> records, RrType type, Section section,
                   std::optional<uint32_t> ttl_s);
  // Has the recursors asked, unless they are already, or about too many names.
  void Need(const UpstreamQuestion& question);
  bool IsOurs(const Name& name) const { return IsInZones(reply_.config, name); }
  // By the standard, a chain's RCODE is that of the name it ends at, and where it ends with
  // nothing, there is the SOA record (RFC 6604 section 3, RFC 2308 section 2).
  void EndChain(const NameQuestion& target, Rcode rcode);
  void EndChainWith(const UpstreamAnswer& answer);
  // A validator needs the signatures and denials of the whole chain, in both profiles.
  bool WantsProofs(Section section) const {
    return reply_.config.SignsFor(reply_.query) && section == Section::kAnswer;
  }
  void EndChainWithProofs(const UpstreamAnswer& answer);
  void AddProof(const Record& record);
  // SERVFAIL in both profiles: the name at the end may have records, but cannot be looked up.
  void FailChain();
  Rcode RcodeAtEnd(const NameQuestion& name, const std::optional<Candidates>& candidates) const;
  NameParts TargetParts(Octets wire) const;

  PendingReply& reply_;
  CandidateFinder finder_;
  size_t followed_ = 0;  // Names that were answered elsewhere.
  // Of external CNAMEs that lead back to our zones. They are added after the last answer.
  std::vector<Record> wildcard_proofs_;
};

}  // namespace pharos::dns
