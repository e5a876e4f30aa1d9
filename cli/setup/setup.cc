// `pharos setup`: makes this machine's resolver ask the agent, and takes that back.

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "agent/dnssec/signing_status.h"
#include "agent/listen/dns_setup.h"
#include "base/file.h"
#include "base/ip_address.h"
#include "base/name_service.h"
#include "base/status_macros.h"
#include "base/times.h"
#include "cli/client/api_command.h"
#include "cli/client/child_command.h"
#include "cli/doctor/port_holder.h"
#include "cli/setup/resolver_setup.h"
#include "config/load.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

constexpr size_t kResolverFileOctetsMax = size_t{4} << 20;
constexpr int kDnsPort = 53;
constexpr int kModeOfNewFile = 0644, kModeOfNewFolder = 0755;
constexpr absl::Duration kWorksWithin = absl::Seconds(15);
constexpr absl::Duration kAskEvery = absl::Milliseconds(250);
// What the files were before: root's alone, as it is written back as root.
constexpr char kJournal[] = "/var/lib/pharos-setup/undo.json";
constexpr char kResolvConf[] = "/etc/resolv.conf";

std::optional<std::string> ReadText(const std::string& path) {
  absl::StatusOr<std::string> text = ReadFile(path, kResolverFileOctetsMax);
  if (!text.ok()) return std::nullopt;
  return *std::move(text);
}

// A file that is mounted over, as /etc/resolv.conf is in containers, cannot be replaced, only
// written.
absl::Status WriteConfigText(const std::string& path, const std::string& content, int mode) {
  // A resolver reads it as a user of its own.
  const std::filesystem::path folder = std::filesystem::path(path).parent_path();
  std::error_code error;
  if (std::filesystem::create_directories(folder, error)) {
    std::filesystem::permissions(folder, std::filesystem::perms(kModeOfNewFolder), error);
  }
  if (error) return absl::InternalError(absl::StrCat(folder.string(), ": ", error.message()));
  struct stat before {};
  const bool existed = lstat(path.c_str(), &before) == 0 && S_ISREG(before.st_mode);
  absl::Status replaced = ReplaceFile(path, content, mode);
  if (replaced.ok()) {
    if (existed && lchown(path.c_str(), before.st_uid, before.st_gid) != 0) {
      return absl::InternalError(absl::StrCat(path, ": ", std::strerror(errno)));
    }
    return replaced;
  }
  std::ofstream file(path, std::ios::trunc);
  file << content << std::flush;
  return file.good() ? absl::OkStatus() : replaced;
}

// Whether programs of this machine find the agent by name, with all that /etc/nsswitch.conf says.
// Some resolvers return an address for every name.
bool Works(const std::string& domain) {
  return MachineResolves("consul.service." + domain) &&
         !MachineResolves(absl::StrCat("pharos-setup-probe.node.", domain, "."));
}

bool WorksSoon(const std::string& domain) {
  const MonotonicTime until = MonotonicTime::Now() + kWorksWithin;
  while (!Works(domain)) {
    if (MonotonicTime::Now() > until) return false;
    absl::SleepFor(kAskEvery);
  }
  return true;
}

// systemd-resolved sends all names to one of its global servers, and changes to another when that
// one refuses a name.
bool WorksAfterAnotherName(const std::string& domain) {
  MachineResolves("pharos-setup.example.com.");
  return Works(domain);
}

absl::Status Restart(const std::vector<std::string>& units, std::ostream& out) {
  for (const std::string& unit : units) {
    out << "==> systemctl restart " << unit << "\n" << std::flush;
    ASSIGN_OR_RETURN(const int status, RunChildCommand({"systemctl", "restart", unit}, ""));
    if (status != 0) {
      return absl::InternalError(
          absl::StrFormat("systemctl restart %s exited with status %d", unit, status));
    }
  }
  return absl::OkStatus();
}

// What a file is before it is changed.
json Remember(const FileChange& change) {
  json entry = {{"Path", change.path}, {"Written", change.content}, {"Existed", false}};
  std::error_code ignored;
  const std::filesystem::path path = change.path;
  if (std::filesystem::is_symlink(path, ignored)) {
    entry["Link"] = std::filesystem::read_symlink(path, ignored).string();
    entry["Content"] = ReadText(path).value_or("");
  } else if (const std::optional<std::string> before = ReadText(path)) {
    struct stat status {};
    stat(path.c_str(), &status);
    entry["Existed"] = true;
    entry["Content"] = *before;
    entry["Mode"] = static_cast<int>(status.st_mode & 07777U);
  }
  return entry;
}

absl::Status RemoveAgentFrom(const std::string& resolv_conf, const json& entry) {
  // Journals of earlier versions have only the target of a link.
  const std::string target = std::filesystem::path("/etc") / entry.value("Link", "");
  const std::string before = entry.value("Content", ReadText(target).value_or(""));
  const std::string restored = WithoutAgent(resolv_conf, entry.value("Written", ""), before);
  if (NameserversOf(restored) == NameserversOf(resolv_conf)) return absl::OkStatus();
  return WriteConfigText(kResolvConf, restored, entry.value("Mode", kModeOfNewFile));
}

// Writes back what a file was. FailedPrecondition if somebody has changed it since, who would lose
// that.
absl::Status TakeBack(const json& entry) {
  const std::string path = entry.value("Path", "");
  const std::optional<std::string> now = ReadText(path);
  if (now && *now != entry.value("Written", "")) {
    // Left as it is, the machine would have no resolver once the agent is gone.
    if (path == kResolvConf) return RemoveAgentFrom(*now, entry);
    return absl::FailedPreconditionError(
        absl::StrFormat("%s was modified after setup and has not been restored; remove the lines "
                        "that setup added manually",
                        path));
  }
  std::error_code error;
  if (entry.contains("Link") || !entry.value("Existed", false)) {
    std::filesystem::remove(path, error);
    if (entry.contains("Link")) {
      std::filesystem::create_symlink(entry.value("Link", ""), path, error);
    }
    return error ? absl::InternalError(absl::StrCat(path, ": ", error.message()))
                 : absl::OkStatus();
  }
  return WriteConfigText(path, entry.value("Content", ""), entry.value("Mode", kModeOfNewFile));
}

absl::StatusOr<int> Undo(std::ostream& out) {
  const std::optional<std::string> text = ReadText(kJournal);
  if (!text) {
    out << "Nothing to undo.\n";
    return kExitOk;
  }
  const json journal = json::parse(*text, nullptr, false);
  if (!journal.is_object()) {
    return absl::DataLossError(absl::StrCat(kJournal, " is not a valid undo file"));
  }
  int status = kExitOk;
  for (const json& entry : journal.value("Files", json::array())) {
    const absl::Status back = TakeBack(entry);
    const bool existed = entry.value("Existed", false) || entry.contains("Link");
    out << "==> "
        << (back.ok() ? entry.value("Path", "") + (existed ? " restored" : " removed")
                      : std::string(back.message()))
        << "\n";
    if (!back.ok()) status = kExitError;
  }
  RETURN_IF_ERROR(RemoveFile(kJournal));
  RETURN_IF_ERROR(Restart(journal.value("Units", std::vector<std::string>()), out));
  return status;
}

// For a resolv.conf that was pointed at the agent by hand.
absl::Status RemoveAgentAsOnlyResolver(std::ostream& out) {
  ConfigRequest request;
  request.paths = {"/etc/pharos.d"};
  ASSIGN_OR_RETURN(const LoadedConfig loaded, LoadConfig(request, ReadMachine()));
  const Config& config = loaded.config;
  if (std::ranges::count(config.ports.AllDns(), kDnsPort) == 0) return absl::OkStatus();
  std::vector<std::string> agent, recursors;
  for (const IpAddress& ip : config.addresses.dns) {
    for (const IpAddress& own : ip.IsUnspecified() ? LocalAddresses() : std::vector{ip}) {
      agent.push_back(own.ToString());
    }
  }
  for (const dns::Upstream& upstream : config.dns.recursors) {
    if (!upstream.file.empty()) {
      std::ranges::move(NameserversOf(ReadText(upstream.file).value_or("")),
                        std::back_inserter(recursors));
    } else if (upstream.deferred.empty() && upstream.address.port == kDnsPort) {
      recursors.push_back(upstream.address.ip.ToString());
    }
  }
  std::erase_if(recursors,
                [&](const std::string& ip) { return std::ranges::count(agent, ip) > 0; });
  const std::string before = ReadText(kResolvConf).value_or("");
  const std::string after = WithRecursorsInstead(before, agent, recursors);
  if (NameserversOf(after) == NameserversOf(before)) return absl::OkStatus();
  if (recursors.empty()) {
    return absl::FailedPreconditionError(
        "the agent is the only name server in /etc/resolv.conf, and none of its recursors is an IP "
        "address with port 53; add a name server to that file");
  }
  out << "==> " << kResolvConf << " now lists the agent's recursors\n";
  return WriteConfigText(kResolvConf, after, kModeOfNewFile);
}

// The lines that go and come. Good enough for what is added to files here, not for any two texts.
void ShowChange(const FileChange& change, std::ostream& out) {
  const std::vector<std::string> before = absl::StrSplit(ReadText(change.path).value_or(""), '\n');
  const std::vector<std::string> after = absl::StrSplit(change.content, '\n');
  const auto show = [&](const char* sign, const auto& lines, const auto& others) {
    for (const std::string& line : lines) {
      const bool stays = std::find(others.begin(), others.end(), line) != others.end();
      if (!line.empty() && !stays) out << sign << line << "\n";
    }
  };
  out << change.path << "\n";
  show("  - ", before, after);
  show("  + ", after, before);
}

absl::StatusOr<ResolverSituation> LookAround(const ApiClient& client) {
  ASSIGN_OR_RETURN(const json self, client.GetJson("agent/self"));
  const json config = self.is_object() ? self.value("DebugConfig", json::object()) : json::object();
  ResolverSituation found;
  found.domain = std::string(absl::StripSuffix(config.value("DNSDomain", "consul."), "."));
  found.dns_port = config.value("DNSPort", 0);
  if (found.dns_port <= 0)
    return absl::FailedPreconditionError("DNS is disabled on the agent (ports.dns)");
  // `udp://127.0.0.1:8600`
  found.dns_address = "127.0.0.1";
  for (const json& text : config.value("DNSAddrs", json::array())) {
    std::string address = text.get<std::string>();
    address = address.substr(address.find("//") + 2);
    address = address.substr(0, address.rfind(':'));
    const std::optional<IpAddress> ip = IpAddress::Parse(address);
    if (ip && ip->is_v4() && !ip->IsUnspecified()) {
      found.dns_address = address;
      break;
    }
  }
  found.resolv_conf = ReadText(kResolvConf).value_or("");
  const json signing = self.value("Stats", json::object()).value(kSigningSection, json::object());
  found.anchors = absl::StrSplit(signing.value(kSigningAnchors, ""), ',', absl::SkipEmpty());
  if (!signing.empty() && found.anchors.empty()) {
    return absl::FailedPreconditionError(
        "the agent is to sign its answers but has no DNSSEC keys yet; see `pharos doctor`");
  }
  return found;
}

// The files of an earlier setup whose trust anchors are not the agent's any more; otherwise none.
json FilesWithOtherAnchors(const ResolverSituation& situation) {
  const json journal = json::parse(ReadText(kJournal).value_or(""), nullptr, false);
  // The agent, as the machine's resolver, does not validate.
  const bool differs = journal.is_object() &&
                       journal.value("Units", json()) != json::array({"pharos"}) &&
                       journal.value("Anchors", json::array()) != json(situation.anchors);
  return differs ? journal.value("Files", json::array()) : json::array();
}

// Reads a file as it was before setup wrote `earlier`.
std::optional<std::string> ReadTextBefore(const json& earlier, const std::string& path) {
  for (const json& entry : earlier) {
    if (entry.value("Path", "") != path) continue;
    return entry.contains("Content") ? std::optional(entry.value("Content", "")) : std::nullopt;
  }
  return ReadText(path);
}

// Takes back all of the files, or none if one was edited.
absl::Status TakeBackUnedited(const json& earlier) {
  for (const json& entry : earlier) {
    const std::string path = entry.value("Path", ""), written = entry.value("Written", "");
    if (ReadText(path).value_or(written) == written) continue;
    return absl::FailedPreconditionError(absl::StrFormat(
        "%s was modified after setup; change its trust anchors to those of `pharos dnssec ds` "
        "manually",
        path));
  }
  for (const json& entry : earlier) RETURN_IF_ERROR(TakeBack(entry));
  return absl::OkStatus();
}

absl::StatusOr<int> Apply(const ResolverPlan& plan, const ResolverSituation& situation,
                          std::ostream& out) {
  const std::string& domain = situation.domain;
  json files = json::array();
  for (const FileChange& change : plan.files) files.push_back(Remember(change));
  const json journal = {{"Files", files}, {"Units", plan.units}, {"Anchors", situation.anchors}};
  RETURN_IF_ERROR(CreateDirectories(std::filesystem::path(kJournal).parent_path()));
  RETURN_IF_ERROR(ReplaceFile(kJournal, journal.dump(2)));
  absl::Status done;
  for (size_t i = 0; i < plan.files.size() && done.ok(); ++i) {
    done = WriteConfigText(plan.files[i].path, plan.files[i].content,
                           files[i].value("Mode", kModeOfNewFile));
  }
  if (done.ok()) done = Restart(plan.units, out);
  if (done.ok() && !WorksSoon(domain)) {
    done =
        absl::UnavailableError(absl::StrFormat("consul.service.%s still does not resolve after %s",
                                               domain, absl::FormatDuration(kWorksWithin)));
  }
  if (done.ok() && plan.units.front() == "systemd-resolved" && !WorksAfterAnotherName(domain)) {
    done = absl::FailedPreconditionError(
        "systemd-resolved has other global servers and switches to them. Move their DNS= setting "
        "from resolved.conf to the network's link, or make them the agent's recursors");
  }
  if (done.ok()) {
    out << "Programs on this machine can now resolve NAME.service." << domain << ".\n";
    return kExitOk;
  }
  out << "Setup failed, reverting the changes: " << std::string(done.message()) << "\n";
  RETURN_IF_ERROR(Undo(out).status());
  return kExitError;
}

absl::StatusOr<int> SetUpResolver(const ApiClient& client, const ParsedFlags& parsed,
                                  std::ostream& out) {
  if (parsed.Has("uninstall")) {
    absl::StatusOr<int> undone = Undo(out);
    RETURN_IF_ERROR(RemoveAgentAsOnlyResolver(out));
    return undone;
  }
  if (parsed.Has("undo")) return Undo(out);
  ASSIGN_OR_RETURN(ResolverSituation situation, LookAround(client));
  const json earlier = FilesWithOtherAnchors(situation);
  if (earlier.empty() && Works(situation.domain)) {
    out << "This machine's resolver already forwards queries to the agent.\n";
    return kExitOk;
  }
  if (earlier.empty() && ReadText(kJournal)) {
    return absl::FailedPreconditionError(
        "the resolver was set up earlier, but names do not resolve. If `pharos doctor` finds no "
        "fault in the agent, run `pharos setup -undo` first");
  }
  ASSIGN_OR_RETURN(situation.kind, DetectResolver(situation.resolv_conf, FindPortHolder(kDnsPort)));
  ASSIGN_OR_RETURN(const ResolverPlan plan, PlanResolver(situation, [&](const std::string& path) {
                     return ReadTextBefore(earlier, path);
                   }));
  out << "Detected resolver: " << plan.name << "\n\n";
  for (const FileChange& change : plan.files) ShowChange(change, out);
  for (const json& entry : earlier) {
    const std::string path = entry.value("Path", "");
    if (std::ranges::count(plan.files, path, &FileChange::path) > 0) continue;
    ShowChange({path, entry.value("Content", "")}, out);
  }
  out << "\n";
  if (!plan.warning.empty()) out << "Warning: " << plan.warning << "\n\n";
  if (!parsed.Has("yes")) {
    out << "Nothing was changed. Run `pharos setup -yes` to apply these changes; `pharos setup "
           "-undo` reverts them.\n";
    return kExitOk;
  }
  if (geteuid() != 0)
    return absl::PermissionDeniedError("-yes modifies system files; run it as root");
  RETURN_IF_ERROR(TakeBackUnedited(earlier));
  return Apply(plan, situation, out);
}

}  // namespace

int RunSetup(Arguments arguments, const Streams& streams) {
  if (!arguments.empty() && arguments[0] == "secure") {
    return RunSetupSecure(arguments.subspan(1), streams);
  }
  return RunApiCommand(
      "Usage: pharos setup [options]\n\n"
      "  Configures this machine's resolver (systemd-resolved, dnsmasq, unbound, BIND\n"
      "  or plain /etc/resolv.conf) to forward service queries to the agent. By\n"
      "  default, only shows the changes. With -yes, applies them, tests the result and\n"
      "  reverts them if the test fails. If the agent signs its answers, installs or\n"
      "  updates the trust anchors. To secure a cluster, see `pharos setup secure -h`.",
      {{"undo", "", "Revert the changes made by setup."},
       {"uninstall", "",
        "Like -undo. If /etc/resolv.conf then still lists only the agent, also replace it with the "
        "agent's recursors. The package runs this when it is removed."},
       {"yes", "", "Apply the changes."}},
      "FAILED", arguments, streams, SetUpResolver);
}

}  // namespace pharos::agent
