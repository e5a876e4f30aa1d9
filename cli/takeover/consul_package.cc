#include "cli/takeover/consul_package.h"

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/files/file.h"
#include "base/machine/program_output.h"
#include "base/status_macros.h"
#include "base/text/shell_word.h"
#include "cli/client/moved_node.h"
#include "cli/takeover/packaged_files.h"

namespace pharos::agent {
namespace {

constexpr char kServiceHook[] = "/usr/lib/pharos/service-hook";
// Without the package, a copy of that script runs after dpkg, in place of the package's trigger.
constexpr char kHookCopy[] = "/var/lib/pharos-setup/service-hook";
constexpr char kDpkgOptions[] = "/etc/dpkg/dpkg.cfg.d/pharos-takeover";
// The script creates it if dpkg has installed Consul.
constexpr char kDivertedFiles[] = "/var/lib/pharos-setup/consul";

absl::Status RunShell(std::vector<std::string> words) {
  const std::string name = words[0];
  words.insert(words.begin(), "/bin/sh");
  return RunForOutput({name, words, {}}).status();
}

bool IsConsulFrom(const std::string& query) {
  return RunShell({"-c", query + " /usr/bin/consul >/dev/null 2>&1"}).ok();
}

absl::Status KeepWithoutPackage(const Journal& journal) {
  RETURN_IF_ERROR(CreateDirectories("/var/lib/pharos-setup"));
  RETURN_IF_ERROR(ReplaceFile(kHookCopy, kServiceHookText));
  RETURN_IF_ERROR(RunShell({kHookCopy, "keep-consul"}));
  if (!Exists(kDivertedFiles)) return RemoveFile(kHookCopy);
  return ReplaceFile(kDpkgOptions,
                     absl::StrFormat("# Written by `pharos takeover`; `-undo` removes it.\n"
                                     "post-invoke=test ! -e %1$s || sh %1$s after-dpkg %2$s\n",
                                     kHookCopy, ShellWord(journal.pharos().program())),
                     0644);
}

}  // namespace

bool IsPharosPackaged() { return Exists(kServiceHook); }

void WarnOfConsulPackage(const TakeoverContext& context, const Journal& journal) {
  if (journal.consul().unit().empty() && !journal.consul().is_linked()) return;
  if (context.config_dir != kDefaultConfigDir) {
    if (IsConsulFrom("dpkg-query -S") || IsConsulFrom("rpm -qf"))
      context.Say(
          "Warning: keep Consul's package; with this -config-dir, its removal ends the agent.");
  } else if (!IsPharosPackaged() && IsConsulFrom("rpm -qf")) {
    context.Say(
        "Warning: install the package of Pharos before you remove Consul's, which would "
        "otherwise end the agent.");
  }
}

absl::Status KeepConsulPackage(const TakeoverContext& context, const Journal& journal) {
  if (journal.drop_in().empty() && !journal.consul().is_linked()) return absl::OkStatus();
  const char* const verb = journal.goes_back() ? "release-consul" : "keep-consul";
  if (IsPharosPackaged()) RETURN_IF_ERROR(RunShell({kServiceHook, verb}));
  if (context.config_dir != kDefaultConfigDir) return absl::OkStatus();
  if (!journal.goes_back()) {
    const bool needs_copy = !IsPharosPackaged() && IsConsulFrom("dpkg-query -S");
    return needs_copy ? KeepWithoutPackage(journal) : absl::OkStatus();
  }
  RETURN_IF_ERROR(RemoveFile(kDpkgOptions));
  if (Exists(kHookCopy)) RETURN_IF_ERROR(RunShell({kHookCopy, verb}));
  return RemoveFile(kHookCopy);
}

}  // namespace pharos::agent
