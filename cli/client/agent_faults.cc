#include "cli/client/agent_faults.h"

#include <algorithm>
#include <map>

#include "absl/strings/match.h"
#include "base/cause_code.h"

namespace pharos::agent {
namespace {

// A code applies if the text at Stats.SECTION.KEY contains the phrase. An empty key means any.
struct CausePhrase {
  const char *code, *section;
  std::string_view key;
  const char* phrase;
};

constexpr CausePhrase kPhrasesOfOlderAgents[] = {
    {cause_code::kAclsMissing, "agent", "dns_token_error", "has not received"},
    {cause_code::kAclsMissing, "agent", "dns_token_error", "cannot verify"},
    {cause_code::kNameTaken, "agent", "not_healthy", "needs a unique name"},
    {cause_code::kNoLeader, "catalog", "why", "no server leads"},
    {cause_code::kOtherCluster, "catalog", "why", "no server is followed"},
    {cause_code::kNeedsRecovery, "troubles", "", "raft recover"},
    {cause_code::kZoneToken, "zone_problems", "", "DNS token"},
    {cause_code::kZoneSettings, "zone_problems", "", "its transfer was refused"},
    {cause_code::kZoneSettings, "zone_problems", "", "zone_update."},
};

// A member that cannot decrypt a join says so, or closes the connection.
constexpr CausePhrase kRelayedPhrases[] = {
    {kCauseJoinRejected, "serf_lan", "join_error", "no installed key"},
    {kCauseJoinRejected, "serf_lan", "join_error", "encrypted"},
    {kCauseJoinRejected, "serf_lan", "join_error", "closed by the other side"},
    {kCauseJoinRejected, "serf_lan", "join_error", "reset by peer"},
    {kCauseLeaderElsewhere, "catalog", "why", "has a leader"},
};

std::map<std::string, std::string> StatsSection(const nlohmann::json& self,
                                                const std::string& name) {
  const nlohmann::json::json_pointer section("/Stats/" + name);
  if (!self.contains(section)) return {};
  return self[section];
}

void AddCodesOfPhrases(const nlohmann::json& self, std::span<const CausePhrase> phrases,
                       std::set<std::string>& codes) {
  for (const CausePhrase& each : phrases) {
    const bool is_of_zone = std::string_view(each.section) == "zone_problems";
    for (const auto& [key, text] : StatsSection(self, each.section)) {
      if ((each.key.empty() || key == each.key) && absl::StrContains(text, each.phrase))
        codes.insert(each.code + (is_of_zone ? " " + key : ""));
    }
  }
}

}  // namespace

Faults FaultsOf(const nlohmann::json& self) {
  const auto kind_of = [&self](const std::string& title) -> Fault {
    const auto path = nlohmann::json::json_pointer("/Faults") / title;
    // In 0.5.0, it is an array without codes.
    if (!self.contains("CauseCodes") || !self.contains(path)) return FaultOfTitle(title);
    const auto type =
        std::ranges::find(FaultTypes(), self[path].value("Code", ""), &FaultType::code);
    if (type == FaultTypes().end()) return FaultOfTitle(title);
    return {type->kind, self[path].value("Subject", "")};
  };
  Faults faults;
  for (const auto& [title, cause] : StatsSection(self, "troubles")) faults[kind_of(title)] = cause;
  return faults;
}

Fault FaultOfTitle(std::string_view title) {
  for (const FaultType& type : FaultTypes()) {
    if (title == type.title) return type.kind;
    const size_t at = type.title.find(kSubjectMark);
    if (at == std::string_view::npos || !title.starts_with(type.title.substr(0, at))) continue;
    const std::string_view rest = title.substr(at),
                           end = type.title.substr(at + kSubjectMark.size());
    if (rest.ends_with(end))
      return {type.kind, std::string(rest.substr(0, rest.size() - end.size()))};
  }
  return {FaultKind::kUnknown, std::string(title)};
}

std::set<std::string> CauseCodesOf(const nlohmann::json& self) {
  std::set<std::string> codes;
  if (self.contains("CauseCodes")) {
    for (const auto& each : self["CauseCodes"].items()) codes.insert(each.key());
  } else {
    AddCodesOfPhrases(self, kPhrasesOfOlderAgents, codes);
  }
  AddCodesOfPhrases(self, kRelayedPhrases, codes);
  return codes;
}

}  // namespace pharos::agent
