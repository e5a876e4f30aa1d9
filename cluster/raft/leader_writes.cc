#include "cluster/raft/leader_writes.h"

#include <algorithm>
#include <iterator>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_format.h"
#include "acl/check_and_set.h"
#include "base/check.h"
#include "base/memory/memory_budget.h"
#include "cluster/raft/peer_status.h"
#include "cluster/raft/state/server_names.h"
#include "registry/records/records.h"

namespace pharos::cluster {
namespace {

// The leader checks the `cas` of an ACL change before it proposes the change. The log does not have
// that field, so the entry is one that servers and client agents of every version apply alike.
bool IsAclCheckAndSet(const Proposal& proposal) {
  return proposal.command.has_acl() && proposal.command.has_cas();
}

bool MayChangeAcls(const Proposal& proposal) {
  return proposal.command.has_acl() || (proposal.entry && proposal.entry->has_restore()) ||
         std::ranges::any_of(proposal.command.batch().commands(), &catalog::v1::Command::has_acl);
}

// The changes are lent to the entry, to save a copy.
std::string EncodeBatch(uint64_t proposer, uint64_t number, ProposalBatch& batch) {
  log::v1::Entry entry = batch.front().entry.value_or(log::v1::Entry());
  entry.set_proposer(proposer);
  entry.set_batch(number);
  for (Proposal& proposal : batch) {
    if (proposal.keys != nullptr) {
      entry.add_requests()->Swap(&proposal.keys->request);
    } else if (IsAclCheckAndSet(proposal)) {
      (*entry.add_commands() = proposal.command).clear_cas();
    } else if (!proposal.entry) {
      entry.add_commands()->Swap(&proposal.command);
    }
  }
  std::string bytes = EncodeEntry(entry);
  for (int i = 0; i < entry.requests_size(); ++i)
    batch[i].keys->request.Swap(entry.mutable_requests(i));
  for (int i = 0; i < entry.commands_size(); ++i) {
    if (!IsAclCheckAndSet(batch[i])) batch[i].command.Swap(entry.mutable_commands(i));
  }
  return bytes;
}

bool OnlyDeletes(const catalog::v1::Command& command) {
  const auto& batch = command.batch().commands();
  const acl::v1::Change& acl = command.acl();
  return command.has_deregister() || command.has_delete_prepared_query() ||
         command.has_delete_ingress_gateway() || command.has_delete_entry() ||
         acl.has_delete_token() || acl.has_delete_policy() || acl.has_delete_role() ||
         (!batch.empty() && std::ranges::all_of(batch, OnlyDeletes));
}

bool FreesSpace(const Proposal& proposal) {
  if (proposal.keys == nullptr) return OnlyDeletes(proposal.command);
  const kv::v1::Request& request = proposal.keys->request;
  using Operation = kv::v1::Operation;
  const auto deletes = [](const Operation& operation) {
    return operation.verb() == Operation::VERB_DELETE ||
           operation.verb() == Operation::VERB_DELETE_CAS ||
           operation.verb() == Operation::VERB_DELETE_TREE;
  };
  return request.has_end_sessions() ||
         (request.has_transaction() &&
          std::ranges::all_of(request.transaction().operations(), deletes));
}

// Whether the command changes or deletes a resolver or a splitter that exists.
bool ChangesSteering(const registry::EntryTable& entries, const catalog::v1::Command& command) {
  if (!command.has_set_entry() && !command.has_delete_entry()) return false;
  const std::optional<registry::EntryChange> change = registry::EntryChangeOf(command);
  return change && entries.Find(change->kind, registry::LowerCase(change->name)) != nullptr;
}

}  // namespace

void LeaderWrites::Accept(Proposal proposal) {
  // A command that another server forwards has been parsed, but may be of a newer version.
  if (proposal.keys != nullptr ? !kv::IsKnown(proposal.keys->request)
                               : !proposal.entry && !IsKnown(proposal.command)) {
    return proposal.done(absl::FailedPreconditionError(
        absl::StrFormat("Server \"%s\" does not support this type of change. Upgrade all servers "
                        "first; nothing was changed",
                        node_.options.self.name())));
  }
  // Applying an entry must give exactly one outcome.
  if (const auto& entry = proposal.entry;
      entry && (entry->has_restore() == entry->has_set_autopilot() || !entry->commands().empty() ||
                !entry->requests().empty())) {
    return proposal.done(absl::InvalidArgumentError("expected a restore or Autopilot settings"));
  }
  proposal.log_version = std::max(proposal.log_version, LogVersionOf(proposal.command));
  proposal.deadline = node_.HoldDeadline();
  parts_.waiting.Add(std::move(proposal));
}

void LeaderWrites::OnForwarded(uint64_t from, peer::v1::WriteRequest request) {
  // Answers once all have their outcome.
  struct Collected {
    peer::v1::WriteResult result;
    int missing = 0;
  };
  auto collected = std::make_shared<Collected>();
  collected->result.set_id(request.id());
  const int count =
      request.has_entry() ? 1 : std::max(request.commands_size(), request.requests_size());
  collected->missing = count;
  for (int i = 0; i < count; ++i) collected->result.add_outcomes();
  for (int i = 0; i < count; ++i) {
    Proposal proposal;
    if (request.has_entry()) {
      proposal.entry = std::move(*request.mutable_entry());
      proposal.log_version = request.log_version();
    } else if (i < request.requests_size()) {
      proposal.keys = std::make_shared<KeyCall>();
      proposal.keys->request = std::move(*request.mutable_requests(i));
      if (i < request.authors_size()) proposal.keys->reader = request.authors(i);
    } else {
      proposal.command = std::move(*request.mutable_commands(i));
    }
    proposal.done = [this, from, i, collected,
                     keys = proposal.keys](const absl::StatusOr<uint64_t>& outcome) {
      auto& to = *collected->result.mutable_outcomes(i);
      if (keys != nullptr) *to.mutable_result() = std::move(keys->result);
      *to.mutable_status() = ToProto(outcome.status());
      if (outcome.ok()) to.set_index(*outcome);
      if (--collected->missing > 0) return;
      peer::v1::Message message;
      *message.mutable_write_result() = std::move(collected->result);
      node_.host.SendTo(from, std::move(message));
    };
    proposal.from_peer = true;
    const absl::Status allowed = node_.host.CheckIsKept(proposal.command);
    allowed.ok() ? Accept(std::move(proposal)) : proposal.done(allowed);
  }
}

void LeaderWrites::Pump() {
  while (!parts_.waiting.empty() && node_.engine.is_leader() && !node_.engine.transferring() &&
         inflight_.size() < WaitingProposals::kInflightMax) {
    ProposalBatch batch = parts_.waiting.TakeBatch();
    HoldDependentChanges(batch);
    if (batch.empty()) return;
    AnswerRenewals(batch);
    RefuseInadmissible(batch);
    for (Proposal& proposal : batch) {
      AddServerRenames(*Published<registry::Snapshot>::ReadGuard(node_.state.published()),
                       proposal.command);
    }
    if (!batch.empty()) ProposeBatch(std::move(batch));
  }
}

// A change that affects the servers' name is completed from the catalog, and an ACL change with
// `cas` is checked against it.
void LeaderWrites::HoldDependentChanges(ProposalBatch& batch) {
  const Published<registry::Snapshot>::ReadGuard snapshot(node_.state.published());
  const auto affects_name = [&snapshot](const Proposal& proposal) {
    return AffectsServerName(*snapshot, proposal.command);
  };
  HoldBehind(affects_name, affects_name, batch);
  HoldBehind(MayChangeAcls, IsAclCheckAndSet, batch);
}

void LeaderWrites::HoldBehind(Predicate writes, Predicate reads, ProposalBatch& batch) {
  auto held = std::ranges::find_if(batch, reads);
  if (held == batch.end()) return;
  if (node_.is_ready_leader() && std::ranges::none_of(inflight_, [&writes](const auto& sent) {
        return std::ranges::any_of(sent.second, writes);
      })) {
    const auto first_write = std::ranges::find_if(batch, writes);
    if (first_write == batch.end()) return;
    held = std::find_if(std::next(first_write), batch.end(), reads);
  }
  parts_.waiting.PutBack(
      ProposalBatch(std::make_move_iterator(held), std::make_move_iterator(batch.end())));
  batch.erase(held, batch.end());
}

// A renewal is not logged. Only a leader that a majority has just confirmed may promise that a
// session lives on.
void LeaderWrites::AnswerRenewals(ProposalBatch& batch) {
  std::erase_if(batch, [this](const Proposal& proposal) {
    if (!proposal.is_renewal()) return false;
    parts_.reads.Read(ReadMode::kConsistent, [this, proposal](const absl::Status& status) {
      if (!status.ok()) return proposal.done(status);
      KeyCall& call = *proposal.keys;
      if (const auto* session = node_.state.keys().FindSession(call.request.renew_session())) {
        // It waits for the next leader, or for the session's expiry.
        if (!parts_.sessions.Renew(*session)) return parts_.waiting.Add(proposal);
        *call.result.mutable_session() = *session;
      }
      proposal.done(0);
    });
    return true;
  });
}

// An older agent must not keep an operator from switching back, or from removing an entry.
absl::Status LeaderWrites::CheckReaders(const Proposal& proposal) const {
  if (ChangesSteering(node_.state.head().entries(), proposal.command)) return absl::OkStatus();
  if (IsAclCheckAndSet(proposal)) return absl::OkStatus();
  return parts_.servers.CheckReads(proposal.log_version);
}

absl::Status LeaderWrites::CheckAclVersion(const Proposal& proposal) const {
  const catalog::v1::Command& command = proposal.command;
  const bool is_stale =
      IsAclCheckAndSet(proposal) &&
      command.cas() != acl::ModifyIndexBefore(node_.state.head().acl(), command.acl());
  return is_stale ? acl::ChangedSinceRead() : absl::OkStatus();
}

// The state's limit does not apply to a restore, as the backup may be all that is left.
void LeaderWrites::RefuseInadmissible(ProposalBatch& batch) {
  for (Proposal& proposal : batch) {
    absl::Status admitted = CheckReaders(proposal);
    if (admitted.ok()) admitted = CheckAclVersion(proposal);
    if (admitted.ok()) admitted = node_.engine.Admit(FreesSpace(proposal));
    if (admitted.ok()) {
      admitted =
          parts_.limit.Admit(proposal.command, proposal.keys ? &proposal.keys->request : nullptr,
                             node_.engine.last_applied(), node_.engine.last_index());
    }
    if (!admitted.ok()) std::exchange(proposal.done, nullptr)(admitted);
  }
  std::erase_if(batch, [](const Proposal& proposal) { return proposal.done == nullptr; });
}

void LeaderWrites::ProposeBatch(ProposalBatch batch) {
  // A lock-delay that has passed must not last until the next tick: Patroni's is 1 ms.
  if (const KeyCall* call = batch.front().keys.get();
      call != nullptr && node_.state.keys().lock_delays.size() > 0) {
    parts_.sessions.ProposeDue(call->request.time_unix_ms());
  }
  // A server leads only once in a term, so it has never used this number, even before a restart.
  const uint64_t number = (node_.engine.term() << 32) + ++batches_;
  const std::string entry = EncodeBatch(node_.engine.id(), number, batch);
  const bool only_deletes = std::ranges::all_of(batch, FreesSpace);
  inflight_.emplace(number, std::move(batch));
  const absl::Status proposed = node_.engine.Propose(
      entry,
      [this, number](const absl::Status&) {
        // If it was applied, OnApplied has taken it.
        if (auto lost = inflight_.extract(number)) parts_.waiting.OnLost(std::move(lost.mapped()));
      },
      only_deletes);
  if (proposed.ok()) return;
  ProposalBatch refused = std::move(inflight_.extract(number).mapped());
  // This server no longer leads, so they wait for the next leader.
  if (absl::IsFailedPrecondition(proposed)) return parts_.waiting.PutBack(std::move(refused));
  for (const Proposal& proposal : refused) proposal.done(proposed);
}

std::vector<kv::Records> LeaderWrites::PrepareRecords(const log::v1::Entry& entry) {
  const auto returns_records = [](const kv::v1::Request& request) {
    return request.transaction().returns_records();
  };
  if (!IsAwaited(entry) || std::ranges::none_of(entry.requests(), returns_records)) return {};
  // The servers that were asked have taken room for the results, unless those have grown since.
  room_.max_bytes = MemoryBudget::Shared().LargestShare();
  std::vector<kv::Records> records;
  for (const Proposal& proposal : inflight_.at(entry.batch())) {
    const std::optional<acl::v1::Author>& reader = proposal.keys->reader;
    records.emplace_back(reader ? node_.host.VisibilityOf(*reader) : nullptr, &room_);
  }
  return records;
}

void LeaderWrites::OnApplied(uint64_t index, const log::v1::Entry& entry,
                             const std::vector<absl::Status>& outcomes, KeyEffects& effects) {
  if (!IsAwaited(entry)) return;
  ProposalBatch batch = std::move(inflight_.extract(entry.batch()).mapped());
  CHECK(batch.size() == outcomes.size());
  const MonotonicTime deadline = node_.HoldDeadline();
  for (size_t i = 0; i < batch.size(); ++i) {
    absl::Status outcome = outcomes[i];
    Proposal::Done done = std::move(batch[i].done);
    if (!effects.records.empty()) {
      if (effects.records[i].is_too_large() && effects.results[i].errors().empty())
        outcome = ResultTooLarge();
      done = [this, bytes = effects.records[i].bytes(),
              answer = std::move(done)](absl::StatusOr<uint64_t> applied) {
        room_.used_bytes -= bytes;
        answer(std::move(applied));
      };
    }
    if (batch[i].keys != nullptr && outcome.ok())
      batch[i].keys->result = std::move(effects.results[i]);
    node_.pending.AddWrite(index, outcome.ok() ? absl::StatusOr<uint64_t>(index) : outcome,
                           deadline, std::move(done));
  }
}

// Other servers may still commit them.
void LeaderWrites::Close() {
  for (auto& [number, batch] : std::exchange(inflight_, {}))
    parts_.waiting.OnLost(std::move(batch));
}

}  // namespace pharos::cluster
