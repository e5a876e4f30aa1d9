#include "cli/takeover/boot_findings.h"

#include "base/text/shell_word.h"
#include "cli/takeover/agent_process.h"
#include "cli/takeover/config_dir.h"
#include "cli/takeover/moved_journal.h"
#include "cli/takeover/next_boot.h"

namespace pharos::agent {

std::vector<Finding> FindBootFindings(const std::string& config_dir) {
  absl::StatusOr<Journal> journal = LoadJournal(config_dir);
  if (absl::IsNotFound(journal.status())) journal = InferJournal(config_dir);
  if (!IsStillMoved(config_dir, journal.value_or(Journal()))) return {};
  NextBoot next{NextBoot::Agent::kUnknown, std::string(journal.status().message()),
                "sudo pharos doctor"};
  const std::string repair =
      "pharos takeover" +
      (config_dir == kDefaultConfigDir ? "" : " -config-dir=" + ShellWord(config_dir));
  if (journal.ok() && (!journal->is_finished() || journal->goes_back())) {
    return {{false, "takeover-unfinished", "A takeover has begun, and has not finished",
             "Unless it is still running, the node may have no agent after its next boot.",
             repair + "  # with the options of that command"}};
  }
  std::vector<Finding> findings;
  if (journal.ok()) {
    if (IsAgentRunning(journal->consul())) {
      findings.push_back(
          {true, "consul-runs", "Consul runs on this node, which has moved to Pharos",
           "The node and its services are missing from the Pharos cluster.", repair});
    }
    next = FindNextBoot(*journal);
  }
  if (next.is_wrong()) {
    findings.push_back({false, "next-boot", next.Describe(),
                        "The node and its services would then leave the Pharos cluster.",
                        next.remedy.empty() ? repair : next.remedy});
  } else if (next.agent == NextBoot::Agent::kUnknown) {
    findings.push_back(
        {false, "next-boot", next.Describe(), "Whatever starts the agent must start Pharos.",
         next.remedy.empty() ? "cat " + ShellPath(ConsulCommandPath(config_dir)) : next.remedy,
         /*is_note=*/true});
  }
  return findings;
}

}  // namespace pharos::agent
