// `pharos setup`: makes this machine's resolver ask the agent, and takes that back.

#include <net/if.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <functional>
#include <nlohmann/json.hpp>
#include <sstream>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "agent/dnssec/signing_status.h"
#include "agent/listen/dns_setup.h"
#include "base/files/file.h"
#include "base/machine/name_service.h"
#include "base/sockets/ip_address.h"
#include "base/status_macros.h"
#include "base/text/shell_word.h"
#include "cli/client/api_command.h"
#include "cli/client/child_command.h"
#include "cli/client/moved_node.h"
#include "cli/client/rolling.h"
#include "cli/client/systemd.h"
#include "cli/client/wait_for.h"
#include "cli/doctor/port_holder.h"
#include "cli/setup/resolver_probe.h"
#include "cli/setup/resolver_setup.h"
#include "dns/forward/upstreams/resolv_conf.h"
#include "re2/re2.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

constexpr int kDnsPort = 53;
constexpr int kModeOfNewFile = 0644, kModeOfNewFolder = 0755;
constexpr absl::Duration kWorksWithin = absl::Seconds(15);
constexpr absl::Duration kAskEvery = absl::Milliseconds(250);
// What the files were before: root's alone, as it is written back as root.
constexpr char kJournal[] = "/var/lib/pharos-setup/undo.json";

absl::StatusOr<LoadedConfig> LoadAgentConfig() {
  return LoadNodeConfig({.paths = {kDefaultConfigDir}});
}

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

bool HoldsSoon(const std::function<bool()>& condition) {
  const auto attempt = [&] { return condition() ? absl::OkStatus() : absl::UnavailableError(""); };
  return WaitFor(kWorksWithin, attempt, kAskEvery).ok();
}

absl::Status Systemctl(const std::string& verb, const std::string& unit, std::ostream& out) {
  out << "==> systemctl " << verb << " " << ShellWord(unit) << "\n" << std::flush;
  ASSIGN_OR_RETURN(const int status, RunChildCommand({"systemctl", verb, unit}, ""));
  if (status == 0) return absl::OkStatus();
  return absl::InternalError(
      absl::StrFormat("systemctl %1$s %2$s exited with status %3$d; see `journalctl -u %2$s`", verb,
                      ShellWord(unit), status));
}

// In place, because a client agent that is stopped takes its services out of DNS.
absl::Status RestartAgent(const ApiClient& client, std::ostream& out) {
  if ((IsOnThisMachine(client) || IsMovedNode()) && client.Ask("GET", "status/leader").ok()) {
    out << "==> pharos reload -restart\n" << std::flush;
    std::ostringstream said;
    absl::Status restarted = RestartAndWait(client, {}, said).status();
    if (!absl::IsPermissionDenied(restarted)) return restarted;
  }
  // The signal needs no token. On a moved node, the main process may be a script.
  pid_t pid = 0;
  if (!IsMovedNode() && absl::SimpleAtoi(UnitProperty(kPharosUnit, "MainPID"), &pid) && pid > 0) {
    out << "==> kill -USR2 " << pid << "\n" << std::flush;
    if (kill(pid, SIGUSR2) == 0) return absl::OkStatus();
  }
  return Systemctl("restart", "pharos", out);
}

// Makes the programs of a journal read their files again. Tries all, and returns the first error.
absl::Status Restart(const json& journal, const ApiClient& client, std::ostream& out) {
  absl::Status status;
  if (journal.value("ReloadsAgent", false)) {
    // A moved node may have no such unit.
    status =
        IsMovedNode() ? RestartAgent(client, out) : Systemctl("reload-or-restart", "pharos", out);
  }
  for (const std::string& unit : journal.value("Units", std::vector<std::string>())) {
    status.Update(unit == "pharos" ? RestartAgent(client, out) : Systemctl("restart", unit, out));
  }
  return status;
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
  if (dns::NameserversOf(restored) == dns::NameserversOf(resolv_conf)) return absl::OkStatus();
  return WriteConfigText(kResolvConf, restored, entry.value("Mode", kModeOfNewFile));
}

absl::Status RestoreFile(const json& entry) {
  const std::string path = entry.value("Path", "");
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

bool WasEdited(const json& entry) {
  const std::string written = entry.value("Written", "");
  return ReadText(entry.value("Path", "")).value_or(written) != written;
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
  return RestoreFile(entry);
}

// An empty object if there is none.
absl::StatusOr<json> ReadJournal() {
  json journal = json::parse(ReadText(kJournal).value_or("{}"), nullptr, false);
  if (journal.is_object()) return journal;
  return absl::DataLossError(absl::StrCat(kJournal, " is not a valid undo file"));
}

absl::StatusOr<int> Undo(const ApiClient& client, std::ostream& out) {
  ASSIGN_OR_RETURN(const json journal, ReadJournal());
  if (journal.empty()) {
    out << "Nothing to undo.\n";
    return kExitOk;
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
  RETURN_IF_ERROR(Restart(journal, client, out));
  return status;
}

// For a resolv.conf that was pointed at the agent by hand.
absl::Status RemoveAgentAsOnlyResolver(std::ostream& out) {
  ASSIGN_OR_RETURN(const LoadedConfig loaded, LoadAgentConfig());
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
      std::ranges::move(dns::NameserversOf(ReadText(upstream.file).value_or("")),
                        std::back_inserter(recursors));
    } else if (upstream.deferred.empty() && upstream.address.port == kDnsPort) {
      recursors.push_back(upstream.address.ip.ToString());
    }
  }
  std::erase_if(recursors,
                [&](const std::string& ip) { return std::ranges::count(agent, ip) > 0; });
  const std::string before = ReadText(kResolvConf).value_or("");
  const std::string after = WithRecursorsInstead(before, agent, recursors);
  if (dns::NameserversOf(after) == dns::NameserversOf(before)) return absl::OkStatus();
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
  // The files, since DebugConfig does not follow reloads.
  const absl::StatusOr<LoadedConfig> loaded = LoadAgentConfig();
  found.has_tls_recursor =
      loaded.ok() && std::ranges::any_of(loaded->config.dns.recursors, &dns::Upstream::tls);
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
  const json signing = self.value("Stats", json::object()).value(kSigningSection, json::object());
  found.anchors = absl::StrSplit(signing.value(kSigningAnchors, ""), ',', absl::SkipEmpty());
  if (!signing.empty() && found.anchors.empty()) {
    return absl::FailedPreconditionError(
        "the agent is to sign its answers but has no DNSSEC keys yet; see `pharos doctor`");
  }
  return found;
}

// Shows the machine as it was before the setup that `earlier` records.
void LookBeforeSetup(const json& earlier, ResolverSituation& situation) {
  std::error_code ignored;
  std::string link = std::filesystem::read_symlink(kResolvConf, ignored);
  situation.implicit_servers = earlier.value("ImplicitServers", ImplicitServers(situation.files));
  for (const json& entry : earlier.value("Files", json::array())) {
    const std::string path = entry.value("Path", ""), written = entry.value("Written", "");
    if (path == kAgentAsResolver)
      RE2::PartialMatch(written, R"(dns_alt = (\d+))", &situation.dns_port);
    if (path == kResolvConf && WasEdited(entry)) {
      situation.files[path] =
          WithoutAgent(situation.files[path], written, entry.value("Content", ""));
      continue;
    }
    if (path == kResolvConf) link = entry.value("Link", "");
    situation.files.erase(path);
    if (entry.contains("Content")) situation.files[path] = entry.value("Content", "");
  }
  if (link.empty()) return;
  situation.resolv_conf_target = (std::filesystem::path("/etc") / link).lexically_normal();
}

// The first name server. With `options rotate` any will do, so one that needs less change is
// better.
SocketAddress ChooseResolver(const ResolverSituation& situation) {
  const std::string resolv_conf = TextOf(situation.files, kResolvConf);
  const std::vector<SocketAddress> servers = NameserversInUse(resolv_conf);
  if (!Rotates(resolv_conf)) return servers[0];
  for (const SocketAddress& server : servers) {
    if (server.ip.IsLoopback() && !FindPortHolder(kDnsPort, server.ip).empty()) return server;
  }
  const auto resolves = std::ranges::find_if(servers, [&](const SocketAddress& server) {
    return ProbeDomain(server, situation.domain).resolves;
  });
  return resolves == servers.end() ? servers[0] : *resolves;
}

// The agent, as the machine's resolver, does not validate.
bool AnchorsChanged(const json& earlier, const ResolverSituation& situation) {
  const json units = earlier.value("Units", json::array());
  return !units.empty() && units != json::array({"pharos"}) &&
         earlier.value("Anchors", json::array()) != json(situation.anchors);
}

// Whether the resolver knows the domain, but would lose it together with another machine.
bool ResolvesElsewhere(const SocketAddress& resolver, const std::string& domain,
                       const ApiClient& client) {
  return ProbeDomain(resolver, domain).resolves &&
         !(IsOnThisMachine(resolver) &&
           ForwardsToAgent(resolver, "node." + domain, client).value_or(true));
}

// The zones that would loop with the plan's recursors. An empty forward zone may be that of an
// earlier setup.
std::vector<std::string> LoopingZonesOf(const ResolverPlan& plan, const ApiClient& client) {
  const absl::StatusOr<LoadedConfig> loaded = LoadAgentConfig();
  if (!loaded.ok()) return {};
  std::vector<std::string> recursors = plan.recursors;
  if (std::ranges::all_of(loaded->config.addresses.dns, &IpAddress::IsLoopback)) {
    // No other machine can reach the agent.
    std::erase_if(recursors, [](const std::string& recursor) {
      const absl::StatusOr<SocketAddress> server = ParseSocketAddress(recursor, kDnsPort);
      return !server.ok() || !IsOnThisMachine(*server);
    });
  }
  std::vector<std::string> forward_zones;
  for (const dns::ForwardZone& zone : loaded->config.dns.forward_zones) {
    if (!zone.upstreams.empty() || zone.awaits_file) forward_zones.push_back(zone.domain.ToText());
  }
  return FindLoopingZones(recursors, forward_zones, client);
}

// Completes `situation`, and plans the change from the machine as it was before any setup.
absl::StatusOr<ResolverPlan> MakePlan(const json& earlier, bool works, const ApiClient& client,
                                      ResolverSituation& situation) {
  const bool has_mixed_servers =
      !works && !FindResolvedConflict(situation.files, situation.domain).empty();
  LookBeforeSetup(earlier, situation);
  situation.has_docker = if_nametoindex("docker0") != 0;
  situation.resolver = ChooseResolver(situation);
  situation.forwards = earlier.value("ForwardedBefore", earlier.empty()) && !has_mixed_servers &&
                       (works || AnchorsChanged(earlier, situation) ||
                        ProbeDomain(situation.resolver, situation.domain).resolves) &&
                       !ResolvesElsewhere(situation.resolver, situation.domain, client);
  const IpAddress& ip = situation.resolver.ip;
  absl::StatusOr<ResolverKind> kind = DetectResolver(ip, FindPortHolder(kDnsPort, ip));
  if (situation.forwards && kind.value_or(ResolverKind::kPlain) == ResolverKind::kPlain) {
    kind = ResolverKind::kOther;
  }
  ASSIGN_OR_RETURN(situation.kind, kind);
  if (situation.kind == ResolverKind::kPlain) {
    const std::string holder = FindPortHolder(kDnsPort, IpAddress::Parse(situation.dns_address));
    if (!holder.empty() && holder != FindPortHolder(situation.dns_port)) {
      return absl::FailedPreconditionError(absl::StrFormat(
          "the agent cannot become the resolver, because %1$s has port 53 of %2$s. Stop that "
          "program, or list %2$s first in %3$s so that setup configures it",
          holder, situation.dns_address, kResolvConf));
    }
  }
  ASSIGN_OR_RETURN(const ResolverPlan plan, PlanResolver(situation));
  const auto units = earlier.value("Units", std::vector<std::string>());
  if (!units.empty() && units != plan.units) {
    return absl::FailedPreconditionError(absl::StrFormat(
        "setup configured %s, which is no longer this machine's resolver; run `pharos setup -undo` "
        "first",
        units[0]));
  }
  situation.looping_zones = LoopingZonesOf(plan, client);
  return PlanResolver(situation);
}

// The files that the plan changes, with those of an earlier setup that it does not need.
std::vector<FileChange> ChangesOf(const ResolverPlan& plan, const json& earlier) {
  std::vector<FileChange> changes = plan.files;
  std::erase_if(changes,
                [](const FileChange& file) { return ReadText(file.path) == file.content; });
  for (const json& entry : earlier.value("Files", json::array())) {
    const std::string path = entry.value("Path", "");
    if (std::ranges::count(plan.files, path, &FileChange::path) > 0) continue;
    if (path != kResolvConf || !WasEdited(entry))
      changes.push_back({path, entry.value("Content", "")});
  }
  return changes;
}

// An edited resolv.conf is no obstacle: the plan starts from its present content.
absl::Status CheckUnedited(const json& earlier) {
  for (const json& entry : earlier.value("Files", json::array())) {
    const std::string path = entry.value("Path", "");
    if (path == kResolvConf || !WasEdited(entry)) continue;
    return absl::FailedPreconditionError(absl::StrFormat(
        "%s was modified after setup, so it is not replaced. Update it manually (`pharos dnssec "
        "ds` prints any trust anchors), or run `pharos setup -undo` first",
        path));
  }
  return absl::OkStatus();
}

// Follows a query from the agent to the programs, and names the first step that fails.
std::string WhyNotResolved(const ResolverPlan& plan, const ResolverSituation& situation) {
  const SocketAddress agent{.ip = IpAddress::Parse(situation.dns_address).value_or(IpAddress()),
                            .port = static_cast<uint16_t>(situation.dns_port)};
  if (const DomainProbe probe = ProbeDomain(agent, situation.domain); !probe.resolves) {
    return absl::StrFormat("the agent at %s %s; `pharos explain %s` says why", agent.ToString(),
                           probe.what, ShellWord("consul.service." + situation.domain));
  }
  const ResolverFiles files = ReadResolverFiles();
  std::string conflict = FindResolverConflict(files, situation.domain);
  if (!conflict.empty()) return conflict;
  const SocketAddress first = NameserversInUse(TextOf(files, kResolvConf))[0];
  const DomainProbe probe = ProbeDomain(first, situation.domain);
  if (probe.resolves) {
    return absl::StrFormat(
        "the name server %s %s, but programs do not; check `hosts` in /etc/nsswitch.conf, and nscd",
        first.ip.ToString(), probe.what);
  }
  return absl::StrFormat("the name server %s %s, although the agent resolves it; %s",
                         first.ip.ToString(), probe.what,
                         plan.hint.empty() ? "see `pharos doctor`" : plan.hint);
}

absl::Status WritePlan(const ResolverPlan& plan, const json& earlier, json& journal) {
  for (const json& entry : earlier.value("Files", json::array())) RETURN_IF_ERROR(TakeBack(entry));
  json& files = journal["Files"] = json::array();
  for (const FileChange& change : plan.files) files.push_back(Remember(change));
  RETURN_IF_ERROR(CreateDirectories(std::filesystem::path(kJournal).parent_path()));
  RETURN_IF_ERROR(ReplaceFile(kJournal, journal.dump(2)));
  for (size_t i = 0; i < plan.files.size(); ++i) {
    RETURN_IF_ERROR(WriteConfigText(plan.files[i].path, plan.files[i].content,
                                    files[i].value("Mode", kModeOfNewFile)));
  }
  return absl::OkStatus();
}

absl::Status Verify(const ResolverPlan& plan, const ResolverSituation& situation,
                    bool had_external_names) {
  const auto works = [&] { return Works(situation.domain); };
  if (!HoldsSoon(works)) return absl::UnavailableError(WhyNotResolved(plan, situation));
  if (had_external_names && !HoldsSoon(ExternalNamesResolve)) {
    return absl::UnavailableError(
        "external names no longer resolve. If they now pass through the agent, check that it reads "
        "/etc/pharos.d, and its recursors and dns_config.allow_recursion");
  }
  // An external name can make a resolver change servers, or cache the root's denial of the domain.
  if (!works() || !FindResolverConflict(ReadResolverFiles(), situation.domain).empty()) {
    return absl::UnavailableError(WhyNotResolved(plan, situation));
  }
  return absl::OkStatus();
}

// Setup keeps an operator's rule that forwards the domain to another agent. Empty without one.
std::string DescribeDetour(const ResolverSituation& situation, const ApiClient& client) {
  const SocketAddress first = NameserversInUse(ReadText(kResolvConf).value_or(""))[0];
  if (!ResolvesElsewhere(first, situation.domain, client)) return "";
  return absl::StrFormat(
      "The resolver at %s already gets these names from another machine, and loses them when that "
      "fails. Make its rule for %s forward to %s port %d.\n",
      first.ip.ToString(), situation.domain, situation.dns_address, situation.dns_port);
}

// After a failure the machine is as before this run, with any earlier setup.
absl::StatusOr<int> Apply(const ResolverPlan& plan, const ResolverSituation& situation,
                          const json& earlier, const ApiClient& client, std::ostream& out) {
  const bool had_external_names = ExternalNamesResolve();
  json before = json::array();
  for (const FileChange& change : plan.files) before.push_back(Remember(change));
  for (const json& entry : earlier.value("Files", json::array())) {
    before.push_back(Remember({entry.value("Path", ""), ""}));
  }
  before.push_back(Remember({kJournal, ""}));
  json journal = {{"Units", plan.units},
                  {"ReloadsAgent", plan.reloads_agent || earlier.value("ReloadsAgent", false)},
                  {"Anchors", situation.anchors},
                  {"ForwardedBefore", situation.forwards},
                  {"ImplicitServers", situation.implicit_servers}};
  absl::Status done = WritePlan(plan, earlier, journal);
  if (done.ok()) done = Restart(journal, client, out);
  if (done.ok()) done = Verify(plan, situation, had_external_names);
  if (done.ok()) {
    out << "Programs on this machine can now resolve NAME.service." << situation.domain << ".\n"
        << DescribeDetour(situation, client);
    return kExitOk;
  }
  out << "Setup failed, reverting the changes: " << std::string(done.message()) << "\n";
  absl::Status reverted;
  for (const json& entry : before) reverted.Update(RestoreFile(entry));
  reverted.Update(Restart(journal, client, out));
  RETURN_IF_ERROR(reverted);
  return kExitError;
}

// For a machine whose programs resolve the domain.
bool IsUpToDate(const absl::StatusOr<ResolverPlan>& plan, const ResolverSituation& situation,
                const json& earlier) {
  if (earlier.empty())
    return situation.forwards && (situation.kind == ResolverKind::kOther || HasAnchors(situation));
  if (AnchorsChanged(earlier, situation)) return false;
  const json files = earlier.value("Files", json::array());
  return !plan.ok() || std::any_of(files.begin(), files.end(), WasEdited) ||
         ChangesOf(*plan, earlier).empty();
}

absl::StatusOr<int> SetUpResolver(const ApiClient& client, const ParsedFlags& parsed,
                                  std::ostream& out) {
  if (parsed.Has("uninstall")) {
    absl::StatusOr<int> undone = Undo(client, out);
    RETURN_IF_ERROR(RemoveAgentAsOnlyResolver(out));
    return undone;
  }
  if (parsed.Has("undo")) return Undo(client, out);
  ASSIGN_OR_RETURN(ResolverSituation situation, LookAround(client));
  ASSIGN_OR_RETURN(const json earlier, ReadJournal());
  situation.files = ReadResolverFiles();
  const std::string conflict = FindResolverConflict(situation.files, situation.domain);
  const bool works = conflict.empty() && Works(situation.domain);
  const absl::StatusOr<ResolverPlan> plan = MakePlan(earlier, works, client, situation);
  if (works && IsUpToDate(plan, situation, earlier)) {
    const std::string detour = DescribeDetour(situation, client);
    out << (detour.empty() ? "This machine's resolver already forwards queries to the agent.\n"
                           : detour);
    if (situation.kind == ResolverKind::kOther && !situation.anchors.empty()) {
      out << "No trust anchor was installed. If the resolver at "
          << situation.resolver.ip.ToString()
          << " validates DNSSEC, give it the output of `pharos dnssec ds`.\n";
    }
    return kExitOk;
  }
  if (!conflict.empty()) out << "Found: " << conflict << ".\n";
  RETURN_IF_ERROR(plan.status());
  const std::vector<FileChange> changes = ChangesOf(*plan, earlier);
  if (changes.empty() && !works) {
    return absl::FailedPreconditionError("the resolver is set up, but " +
                                         WhyNotResolved(*plan, situation));
  }
  RETURN_IF_ERROR(CheckUnedited(earlier));
  out << "Detected resolver: " << plan->name << "\n\n";
  for (const FileChange& change : changes) ShowChange(change, out);
  out << "\n";
  for (const std::string& warning : plan->warnings) out << "Warning: " << warning << "\n\n";
  if (!parsed.Has("yes")) {
    out << "Nothing was changed. Run `pharos setup -yes` to apply these changes; `pharos setup "
           "-undo` reverts them.\n";
    return kExitOk;
  }
  if (geteuid() != 0)
    return absl::PermissionDeniedError("-yes modifies system files; run it as root");
  return Apply(*plan, situation, earlier, client, out);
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
