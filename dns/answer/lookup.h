// A query together with what it is answered from. All parts of the general answer path read it. It
// lives on the stack for one query.
#pragma once

#include <string>
#include <string_view>
#include <utility>

#include "dns/answer/answer.h"
#include "dns/answer/names/name_question.h"

namespace pharos::dns {

inline constexpr std::string_view kAnyDatacenter = "any";
// The `Near` of a prepared query that means the client.
inline constexpr std::string_view kNearClient = "_ip";

struct Lookup {
  Lookup(const Query& asked, const AnswerContext& from)
      : query(asked), context(from), config(from.config), snapshot(from.snapshot) {}

  // Whether the question is about the datacenter of `snapshot`.
  bool KnowsDatacenter() const;
  // Whether a datacenter that is not in the list certainly does not exist.
  bool KnowsAllDatacenters() const;
  bool IsOtherDatacenter(std::string_view name) const;
  // For a name that has no records: whether one below it may have some.
  bool MayHaveNamesBelow() const;

  // The data of the EDNS option; empty if the query has none.
  Octets ClientSubnet() const { return query.edns ? query.edns->client_subnet : Octets(); }
  IpAddress ClientAddress() const;
  // The node that the `Near` of a prepared query stands for; null if none.
  const registry::Node* FindNearest(const std::string& near) const;

  // Whether the steps of the answer are wanted (explain.h). Tell adds one.
  bool explains() const { return context.explanation != nullptr; }
  void Tell(std::string_view topic, std::string text) const {
    context.explanation->Add(std::string(topic), std::move(text));
  }
  void TellCause(std::string_view topic, std::string text) const {
    context.explanation->AddCause(std::string(topic), std::move(text));
  }

  const Query& query;
  const AnswerContext& context;
  const AnswerConfig& config;
  const registry::Snapshot& snapshot;
  NameQuestion question;  // The parsed QNAME.
  bool is_steered = false;
};

}  // namespace pharos::dns
