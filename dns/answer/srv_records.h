// The SRV records (RFC 2782) of one answer, with their targets' addresses and node metadata. Shared
// by the general path (answer.h) and the fast path (ready_answer.h).
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>

#include "absl/functional/function_ref.h"
#include "dns/answer/answer.h"
#include "dns/answer/answer_limits.h"
#include "dns/answer/instance_choice.h"
#include "dns/wire/reply_writer.h"
#include "registry/records/ready_records.h"

namespace pharos::dns {

// Borrows all its arguments, and `srv` of the context's scratch memory.
class SrvRecords {
 public:
  SrvRecords(const AnswerContext& context, const ReplyLimits& limits, const Zone& zone,
             const Candidates& candidates, ReplyWriter& writer)
      : SrvRecords(context, limits, zone, candidates, writer,
                   candidates.records->srv.Count(candidates.include)) {}
  // For ChooseListed. `available` is how many records the whole RRset has.
  SrvRecords(const AnswerContext& context, const ReplyLimits& limits, const Zone& zone,
             const Candidates& candidates, ReplyWriter& writer, size_t available);

  // The most records that a reply with this room can have.
  static size_t CountMax(const ReplyWriter& writer);

  // Draws the instances and keeps those that fit in the reply. False: none has a usable target.
  // `ready`, if not null, holds the records of candidates.instances, which are then read only for
  // node metadata.
  bool Choose(const registry::ReadyRecords* ready = nullptr);
  // The same for instances that were drawn already: all of candidates.instances, in their order.
  bool ChooseListed();

  // After either. The weights may be changed.
  std::span<SrvRecord> records() { return records_; }
  // All candidates must have the port.
  void UsePort(std::string_view name);
  size_t size() const { return records_.size(); }
  size_t available() const { return available_; }
  size_t count_limit() const { return limit_.count; }
  bool cut() const { return cut_; }

  // Called once for each target that is a host name, to add its addresses. It gets the name and its
  // offset in the message, or 0 if no pointer reaches it.
  using AddHostAddresses = absl::FunctionRef<void(Octets host_name, uint16_t offset)>;
  void Write(AddHostAddresses add_host_addresses) {
    if (unchecked_) {
      WriteUnchecked();
    } else {
      WriteAnswers();
      WriteGlue(add_host_addresses);
    }
    if (!cut_ && may_have_meta_ && context_.config.node_meta_txt) WriteNodeMeta();
  }

 private:
  bool Keep(std::span<const uint32_t> positions, const registry::ReadyRecords* ready);
  // Each fills `record`, which has its position; false if it has no usable target.
  bool ReadInstance(SrvRecord& record) const;
  bool ReadReady(const registry::ReadyRecords::Srv& srv, SrvRecord& record) const;
  // What follows the record's labels in its target.
  Octets SuffixOf(const SrvRecord& record) const;
  void MarkRepeatedTargets();
  // How many of the records fit in the reply: in Consul's profile with the addresses of their
  // targets.
  size_t CountFitting() const;
  // The same, counted as if no name were compressed; at least one.
  size_t CountFittingUncompressed() const;
  void WriteAnswers();
  void WriteGlue(AddHostAddresses add_host_addresses);
  // Both of these without a check for each record.
  void WriteUnchecked();
  // Where the suffix of such targets is in the message; 0: no pointer reaches one.
  uint16_t SuffixOffset(registry::SrvTarget target) const;
  void WriteNodeMeta();

  const AnswerContext& context_;
  const Candidates& candidates_;
  ReplyWriter& writer_;
  const Octets node_suffix_, addr_suffix_;
  const size_t available_;
  const CountLimit limit_;
  std::span<SrvRecord> records_;
  bool cut_ = false;
  bool may_have_meta_ = true;
  // No target is a host name, all records fit, and pointers reach every target.
  bool unchecked_ = false;
};

// The uncompressed RDATA of the record for an instance whose address is an IP address.
std::string SrvRdata(const registry::Instance& instance, const Zone& zone);

// Adds a TXT record for each pair of the node's metadata. False if one does not fit. In the
// additional section it then adds none, since half an RRset there would be taken for the whole.
bool AddNodeMetaRecords(ReplyWriter& writer, Section section, const registry::Node& node,
                        const NameParts& owner, uint32_t ttl_s);

}  // namespace pharos::dns
