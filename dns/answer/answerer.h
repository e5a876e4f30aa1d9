// One answer in the making: what Answer() shares between its parts. Lives on the stack for one
// query.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/inlined_vector.h"
#include "absl/status/statusor.h"
#include "dns/answer/answer.h"
#include "dns/answer/answer_limits.h"
#include "dns/answer/instance_choice.h"
#include "dns/answer/name_question.h"
#include "dns/answer/prepared_choice.h"
#include "dns/answer/reverse_name.h"
#include "dns/answer/soa_record.h"
#include "dns/wire/reply_writer.h"
#include "registry/topic.h"

namespace pharos::dns {

inline constexpr ExtendedError kUnreachable = {InfoCode::kNoReachableAuthority,
                                               "the datacenter is unreachable"};
inline constexpr ExtendedError kCandidateUnreachable = {InfoCode::kNoReachableAuthority,
                                                        "a candidate datacenter is unreachable"};

// Whether answers may be made from data of this freshness.
constexpr bool IsServed(registry::Freshness freshness) {
  return freshness == registry::Freshness::kFresh || IsStale(freshness);
}

class Answerer {
 public:
  Answerer(const Query& query, const AnswerContext& context, MutableOctets reply);
  Answerer(const Query& query, const AnswerContext& context, MutableOctets reply,
           const ReplyLimits& limits);

  Handled Answer();

 private:
  // answer.cc: which form is asked, and what is the same for all of them.
  Handled AnswerZone();
  Handled AnswerReverse();
  // For a DS query: whether it is for the zone's apex, and recursion is available for the parent.
  bool ForwardsToParent() const;
  Handled Positive();
  Handled Negative(Rcode rcode);
  // Without records; `why` is for people who look into it.
  Handled Refuse(Rcode rcode, const ExtendedError& why);
  // SERVFAIL, discarding the records and the extended error that the reply has so far.
  Handled Fail(const ExtendedError& why);
  // Why a name that is missing in this catalog may exist all the same; nullopt: it can be denied.
  std::optional<ExtendedError> DoubtAboutDenial() const;
  // For a name in a datacenter that is not in the list.
  Handled DenyDatacenter();
  bool KnowsAllDatacenters() const;
  Handled FinishWith(Rcode rcode);
  bool KnowsDatacenter() const;
  Handled NeedsPart();
  // The same where these datacenters are tried next: so of several lost ones only one is waited
  // for.
  Handled NeedsPartOr(std::span<const std::string> next_datacenters);
  // Names of another datacenter, by what is known of that.
  Handled AnswerOtherDatacenter();
  // The nearest of all, this one first, that has healthy instances.
  Handled AnswerAnyDatacenter();
  // Answers the query from a datacenter's part of the catalog.
  Handled AnswerFrom(const std::string& datacenter,
                     const registry::RemoteCatalogs::Datacenter& known,
                     const registry::Snapshot* query_snapshot);
  bool IsOtherDatacenter(std::string_view name) const;
  // Where the snapshot is one of parts: what becomes of the question when its part is not there.
  std::optional<Handled> LookForPart();
  // Whether the part is missing in the snapshot, so that nothing can be said before it is there.
  bool Lacks(const registry::Topic& part);
  // What does not go by the agent's token for questions (context_.rights is there): a prepared
  // query with one of its own, and everything while that token does not exist. nullopt: it does.
  std::optional<Handled> AnswerByRights();
  // Whose rights count in another datacenter's parts, which nobody has cut down: those of the
  // prepared query in `queries` (may be null), else the agent's. Null: nothing is hidden.
  std::shared_ptr<const acl::Authorizer> ViewerElsewhere(const registry::Snapshot* queries) const;
  // By what the viewer sees of all that there is.
  Handled AnswerFromWhole(const registry::Snapshot& whole, const acl::Authorizer& viewer);
  // Whether the part was asked for, and cannot be had.
  bool IsUnavailable(const std::string& datacenter, const registry::Topic& part) const;
  // The part that the question is answered from; empty: none.
  registry::Topic PartOf(const NameQuestion& question) const;

  // explain.cc: each says one step. Called only where explains().
  bool explains() const { return context_.explanation != nullptr; }
  void Tell(std::string_view topic, std::string text) const;
  void ExplainForm() const;
  void ExplainQuery(const registry::ResolvedQuery& resolved) const;
  void ExplainCandidates(const Candidates& candidates) const;
  void ExplainOrder(const Candidates& candidates) const;
  void ExplainCut(size_t shown, size_t available, size_t count_limit) const;
  void ExplainTarget(const Name& target) const;
  // `why`: what the reply says of itself; null: nothing.
  void ExplainReply(Rcode rcode, bool truncated, const ExtendedError* why) const;
  // explain_missing.cc: what is not there, of the question's form; the datacenter, which is not
  // this agent's; a name that is not ours, or in no form of ours.
  void ExplainMissing() const;
  void ExplainDatacenter() const;
  void ExplainZone() const;

  // zone_answer.cc: the zone's own records, nodes, spelled addresses and reverse names.
  Handled AnswerApex();
  Handled AnswerNameServer();
  Handled AnswerNode();
  Handled AnswerSpelledAddress();
  // Adds the address that the digits spell if it is of the type; false if they spell none.
  bool AddSpelledAddress(std::string_view digits, const NameParts& owner, RrType type,
                         Section section, uint32_t ttl_s);
  static bool IsSpelledAddress(std::string_view digits);
  NameParts ZoneOwner() const { return ZoneInQuestion(query_, *question_.zone); }
  NameParts NearestZoneCut() const;
  bool HasSoaAtKeyword() const;
  void AddSoa(Section section);
  void AddReverseSoa(const ReverseName& reverse);
  void AddReverseTarget(const registry::AddressHolders& holders);
  void AddNameServers(Section section);
  void AddNodeMeta(Section section, const registry::Node& node, const NameParts& owner,
                   uint32_t ttl_s);

  // candidates.cc: which instances a name stands for, and in which order they are shown.
  // For the forms that name instances: kService, kConnect, kIngress and kPreparedQuery.
  Found FindCandidates(const NameQuestion& name);
  // Takes out the instances that the viewer does not see, or that lack the question's port.
  void KeepSeen(Found& found);
  Found FindIngress(const NameQuestion& name);
  Found FindPreparedQuery(const NameQuestion& name);
  // `choice` is null if there is no such query.
  Found FindByChoice(const NameQuestion& name, const PreparedChoice* choice);
  // For choice.service, which is large. nullopt: no instance matches.
  std::optional<Candidates> FindInLargeService(const PreparedChoice& choice, std::string_view name,
                                               uint32_t ttl_s);
  // The instances of a large service that have the question's tag and that the viewer sees.
  std::shared_ptr<const ChosenInstances> SeenInLargeService(const registry::ServiceEntry& service);
  // The included instances that the viewer sees; nullopt if there are none.
  std::optional<Candidates> OnlySeen(const Candidates& all);
  // Whether the viewer, if there is one, sees the instance, and it has the question's port.
  bool IsSeen(const registry::Instance& instance) const;
  // All of them, by the records made here.
  Candidates Choose(std::vector<const registry::Instance*> instances, uint32_t ttl_s);
  // Keeps them alive for as long as this answer.
  Candidates Keep(std::shared_ptr<const ChosenInstances> chosen, uint32_t ttl_s);
  const registry::Node* FindNearest(const std::string& near) const;
  Octets ClientSubnet() const;  // Data of the option; empty when the query has none.
  IpAddress ClientAddress() const;
  // `count` positions of the selection (a member of candidates.records), as they are to be shown.
  std::span<const uint32_t> Pick(const Candidates& candidates, const registry::Selection& selection,
                                 size_t count) const {
    return PickInstances(context_, candidates, selection, count);
  }

  // service_answer.cc: the addresses and SRV records of services.
  Handled AnswerInstances();
  // There are some, and none of them is healthy.
  Handled DenyFailing(const Candidates& candidates);
  // Where the query's service has instances in another datacenter, the answer from there; SERVFAIL
  // if one that may have some could not be asked; nullopt when none has, or none is to be asked.
  std::optional<Handled> FailOver();
  // The datacenters to be asked for it, the first first.
  using QueryFailover = catalog::v1::PreparedQuery::Failover;
  std::vector<std::string> FailOverOrder(const QueryFailover& failover) const;
  Handled AnswerServiceAddresses(const Candidates& candidates);
  Handled AnswerServiceName(const Candidates& candidates);
  bool IsAsked(Octets name_wire) const;
  Handled AnswerServiceSrv(const Candidates& candidates);

  // chain.cc: host names as addresses.
  // Adds the CNAME of the QNAME to `target`, and what that leads to. `ttl_s` is for all records of
  // a service's answer; without it each record keeps its own.
  void AddChain(Octets target_wire, uint32_t cname_ttl_s, std::optional<uint32_t> ttl_s);
  // Adds what `target` resolves to: addresses, or further CNAMEs and theirs.
  void Follow(Name target, uint16_t target_offset, RrType type, Section section,
              std::optional<uint32_t> ttl_s);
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
  bool IsOurs(const Name& name) const;
  // By the standard, a chain's RCODE is that of the name it ends at, and where it ends with
  // nothing, there is the SOA record (RFC 6604 section 3, RFC 2308 section 2).
  void EndChain(const NameQuestion& target, Rcode rcode);
  void EndChainWith(const UpstreamAnswer& answer);
  // SERVFAIL in both profiles: the name at the end may have records, but cannot be looked up.
  void FailChain();
  Rcode RcodeAtEnd(const NameQuestion& name, const std::optional<Candidates>& candidates) const;
  NameParts TargetParts(Octets wire) const;

  const Query& query_;
  const AnswerContext& context_;
  const AnswerConfig& config_;
  const registry::Snapshot& snapshot_;
  ReplyLimits limits_;
  const MutableOctets reply_;
  ReplyWriter writer_;
  NameQuestion question_;
  bool cut_ = false;          // Instances were left out; what is shown is a fair choice of them.
  bool cut_partial_ = false;  // Records were left out that nobody may believe absent: TC is a must.
  std::vector<UpstreamQuestion> needed_;
  std::unique_ptr<NeededPart> needed_part_;
  std::vector<NeededPart> next_parts_;
  size_t followed_ = 0;  // Names that were answered elsewhere.
  registry::Freshness part_freshness_ = registry::Freshness::kFresh;  // Of what was looked for.
  Rcode chain_end_ = Rcode::kNoError;  // Of the name that a chain of CNAMEs ends at.
  // What candidates were chosen from, where the snapshot has nothing ready.
  absl::InlinedVector<std::shared_ptr<const ChosenInstances>, 1> chosen_;
};

}  // namespace pharos::dns
