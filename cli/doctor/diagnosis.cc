#include "cli/doctor/diagnosis.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <set>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "base/log/cause_code.h"
#include "base/log/fault.h"
#include "base/sockets/ip_address.h"
#include "base/text/shell_word.h"
#include "cli/doctor/dnssec_findings.h"
#include "cli/doctor/security_findings.h"
#include "cli/doctor/server_findings.h"
#include "dns/forward/upstreams/upstream.h"
#include "dns/transfer/zone_problem.h"

namespace pharos::agent {
namespace {

constexpr int64_t kRoomOctets = int64_t{256} << 20;
constexpr double kFilesNearLimit = 0.9;
constexpr char kShowLog[] = "journalctl -u pharos -n 20";

using Findings = std::vector<Finding>;

std::string DataDirWord(const Evidence& seen) {
  return seen.data_dir.empty() ? "/var/lib/pharos" : ShellPath(seen.data_dir);
}

// dig and rndc would read a leading `-`, `+` or `@` as an option, unless it has DNS's own escape.
std::string ZoneWord(const std::string& zone) {
  return ShellWord(zone.find_first_of("-+@") == 0 ? "\\" + zone : zone);
}

// The command for the fault of the disk that `error` describes, or else `otherwise`.
std::string FixForDisk(const Evidence& seen, const std::string& error, std::string otherwise) {
  const std::string text = absl::AsciiStrToLower(error);
  const auto says = [&text](std::initializer_list<const char*> phrases) {
    return std::ranges::any_of(phrases,
                               [&text](const char* each) { return absl::StrContains(text, each); });
  };
  const std::string directory = DataDirWord(seen);
  if (says({"no space left", "disk is full", "quota exceeded", "mib free"})) {
    return absl::StrFormat("df -h %1$s; df -i %1$s  # free space or inodes", directory);
  }
  if (says({"read-only file system", "readonly database", "no longer mounted"})) {
    return absl::StrFormat(
        "findmnt -T %s; dmesg | tail  # repair the file system if it has errors, and mount it "
        "read-write",
        directory);
  }
  if (says({"has not finished", "disk is slow", "waiting for the disk"})) {
    return "cat /proc/pressure/io; dmesg | tail  # do not restart the agent while its disk hangs";
  }
  if (says({"input/output error", "i/o error", "does not keep what is written",
            "could not be read"})) {
    return absl::StrFormat("dmesg | tail; findmnt -T %s  # repair or replace that disk", directory);
  }
  return otherwise;
}

std::string FixForStartError(const Evidence& seen) {
  const std::string path = PathInError(seen.start_error);
  if (!path.empty() && SandboxHides(seen.unit, path)) {
    return absl::StrFormat("grep -rn %s %s  # the unit's sandbox hides this path; move it to %s",
                           ShellPath(path), ShellPath(seen.config_path),
                           ShellPath(seen.config_path));
  }
  if (!path.empty() &&
      absl::StrContains(absl::AsciiStrToLower(seen.start_error), "permission denied")) {
    return absl::StrFormat(
        "namei -l %1$s; chgrp pharos %1$s && chmod g+rX %1$s  # user pharos needs access",
        ShellPath(path));
  }
  return "journalctl -u pharos -n 20";
}

// What only the service runs into: doctor itself has another user, and no sandbox.
void JudgeService(const Evidence& seen, bool down, Findings& findings) {
  if (seen.unit_has_changed) {
    findings.push_back(
        {false, "unit-changed",
         absl::StrFormat("The ExecStart of %s.service has changed since the takeover",
                         seen.unit.name),
         "The agent starts with the previous options.",
         "systemctl cat pharos  # copy the options to zz-pharos.conf and "
         "/etc/pharos.d/consul.args"});
  }
  if ((down ? seen.unit.loaded : seen.unit.in_use) && seen.data_dir.starts_with('/') &&
      SandboxForbidsWriting(seen.unit, seen.data_dir)) {
    findings.push_back(
        {true, "sandbox",
         absl::StrFormat("data_dir %s is outside the sandbox of the systemd unit", seen.data_dir),
         "The service cannot keep its data there, whatever the permissions are.",
         SandboxHides(seen.unit, seen.data_dir)
             ? absl::StrFormat("grep -rn data_dir %s  # use /var/lib/pharos",
                               ShellPath(seen.config_path))
             : absl::StrFormat("install -d -o pharos -g pharos %1$s; systemctl edit pharos  # "
                               "[Service] ReadWritePaths=%1$s",
                               ShellPath(seen.data_dir))});
  } else if (!seen.start_error.empty() && seen.config_error.empty() && seen.listen_error.empty() &&
             seen.taken.empty() && seen.data_error.empty()) {
    findings.push_back({true, "start-error",
                        absl::StrCat("The service failed to start: ", seen.start_error),
                        "Service names do not resolve on this node.", FixForStartError(seen)});
  }
}

// The fix for a line of a script's output; empty if the sandbox is not the cause.
std::string FixForScript(const ServiceUnit& unit, const std::string& line) {
  const auto says = [&](const char* words) { return absl::StrContains(line, words); };
  if (says("no new privileges")) {
    return "systemctl cat pharos  # sudo cannot work here; use a TTL check that a timer updates";
  }
  if (says("Operation not permitted") || says("cap_net_raw")) {
    return "systemctl edit pharos  # for ping: [Service] CapabilityBoundingSet=CAP_NET_RAW and "
           "AmbientCapabilities=CAP_NET_RAW";
  }
  if (says("Read-only file system")) {
    return "systemctl edit pharos  # [Service] ReadWritePaths=DIRECTORY";
  }
  const std::string path = PathInError(line);
  return (says("Permission denied") || says("No such file")) && SandboxHides(unit, path)
             ? absl::StrFormat("cp %s /usr/local/bin  # and change the path in the check",
                               ShellPath(path))
             : "";
}

void JudgeScripts(const Evidence& seen, Findings& findings) {
  if (!seen.unit.in_use || seen.unit.name != "pharos") return;
  for (const Evidence::File& check : seen.script_outputs) {
    for (const absl::string_view line : absl::StrSplit(check.error, '\n')) {
      const std::string fix = FixForScript(seen.unit, std::string(line));
      if (fix.empty()) continue;
      findings.push_back(
          {false, "check-sandbox",
           absl::StrFormat("The sandbox of the systemd unit blocks check %s: %s", check.path, line),
           "Scripts have no privileges, cannot read /home or /tmp, and cannot write to most "
           "directories.",
           fix});
      break;
    }
  }
}

// What keeps an agent from starting. `down`: none answers.
void JudgeMachine(const Evidence& seen, bool down, Findings& findings) {
  if (!seen.config_error.empty()) {
    findings.push_back(
        {true, "configuration", absl::StrCat("The configuration is invalid: ", seen.config_error),
         "The agent cannot start with it, and a reload keeps the current configuration.",
         absl::StrCat("pharos validate ", ShellPath(seen.config_path))});
  }
  if (!seen.recursors_error.empty()) {
    findings.push_back({true, "dns-loop", seen.recursors_error,
                        "Queries for external names would fail in a forwarding loop.",
                        absl::StrFormat("grep -rn recursors %s", ShellPath(seen.config_path))});
  }
  if (!seen.listen_error.empty()) {
    findings.push_back({true, "listen-address", seen.listen_error,
                        "The agent cannot start until this machine has that address.",
                        absl::StrFormat("ip -brief address; grep -rnE 'client_addr|addresses' %s",
                                        ShellPath(seen.config_path))});
  }
  for (const Evidence::Port& port : seen.taken) {
    const std::string holder = port.holder.empty() ? "another process" : port.holder;
    const std::string program = holder.substr(0, holder.find(' '));
    std::string fix = absl::StrFormat("ss -lntup 'sport = :%d'  # stop that program, or change %s",
                                      port.port, port.key);
    if (program == "consul") fix = "systemctl disable --now consul";
    if (port.key == "ports.dns" && port.port == 53) fix = "pharos setup";
    findings.push_back({true, "port-taken",
                        absl::StrFormat("%s: port %d is in use by %s", port.key, port.port, holder),
                        "The agent cannot start because it cannot listen on that port.", fix});
  }
  if (!seen.data_error.empty()) {
    findings.push_back(
        {true, "data-dir", absl::StrFormat("data_dir %s: %s", seen.data_dir, seen.data_error),
         "A server cannot start, and a client agent loses its copy of the catalog when it stops.",
         FixForDisk(seen, seen.data_error,
                    absl::StrFormat("chown -R %1$s:%1$s %2$s", ShellWord(seen.unit.user),
                                    ShellPath(seen.data_dir)))});
  }
  if (seen.free_octets >= 0 && seen.free_octets < kRoomOctets) {
    findings.push_back(
        {seen.server, "disk-full",
         absl::StrFormat("The disk that holds %s has %d MiB free", seen.data_dir,
                         seen.free_octets >> 20),
         "A server cannot take part in the cluster without disk space for its Raft log.",
         absl::StrFormat("df -h %1$s; df -i %1$s; journalctl --vacuum-size=100M",
                         ShellPath(seen.data_dir))});
  }
  if (down) {
    findings.push_back({true, "agent-down",
                        absl::StrCat("The agent is not responding: ", seen.agent_error),
                        "Service names do not resolve on this node.",
                        "systemctl restart pharos; journalctl -u pharos -n 20"});
  }
  if (!seen.clock_synchronized) {
    findings.push_back(
        {false, "clock", "The clock is not synchronized",
         "Certificates may be rejected, and log timestamps will differ between nodes.",
         "timedatectl set-ntp true"});
  }
}

// Shows why a recursor fails. dig would not verify a certificate as the agent does.
std::string CommandForRecursor(const std::string& text, const std::string& query = "debian.org") {
  const absl::StatusOr<dns::Upstream> recursor = dns::ParseUpstream(text);
  if (!recursor.ok() || recursor->tls) return "journalctl -u pharos | grep agent.dns | tail";
  return absl::StrFormat("dig @%s -p %d %s", recursor->address.ip.ToString(),
                         recursor->address.port, query);
}

Finding DescribeBadRecursors(const Evidence& seen) {
  std::vector<std::string> silent, failing, parts;
  for (const std::string& address : seen.recursors_down) {
    const auto error = seen.recursor_errors.find(address);
    if (error == seen.recursor_errors.end()) {
      silent.push_back(address);
    } else {
      failing.push_back(absl::StrFormat("%s answers only %s", address, error->second));
    }
  }
  if (!silent.empty()) parts.push_back("not responding: " + absl::StrJoin(silent, ", "));
  if (!failing.empty()) parts.push_back("failing: " + absl::StrJoin(failing, ", "));
  const auto is_recursor = [&seen](const std::string& address) {
    return !seen.zone_only_servers.contains(address);
  };
  const auto bad = std::ranges::count_if(seen.recursors_down, is_recursor);
  const bool all = bad > 0 && bad >= std::ranges::count_if(seen.recursors, is_recursor);
  const char* const effect =
      seen.forward_zones.empty()
          ? "The remaining recursors answer, but queries may take longer."
          : "Names that have no other server resolve only if they are cached.";
  return {all, "recursors-down", "Recursors " + absl::StrJoin(parts, "; "),
          all ? "External names resolve only if they are cached." : effect,
          CommandForRecursor(seen.recursors_down[0])};
}

void JudgeDns(const Evidence& seen, Findings& findings) {
  if (!seen.dns_error.empty()) {
    findings.push_back({true, "dns-silent",
                        absl::StrCat("The agent is not answering DNS queries: ", seen.dns_error),
                        "The agent is running, but DNS clients cannot use it.",
                        "pharos info; journalctl -u pharos -n 20"});
  }
  if (!seen.dns_token_error.empty()) {
    // Another token does not help while the agent lacks the ACLs.
    const bool unverified = seen.causes.contains(cause_code::kAclsMissing);
    findings.push_back({true, "dns-token",
                        absl::StrCat("DNS has no read permission: ", seen.dns_token_error),
                        "Service names do not resolve on this node.",
                        unverified ? "pharos status; journalctl -u pharos -n 20"
                                   : "pharos acl set-agent-token dns SECRET"});
  }
  if (!seen.recursors_down.empty()) findings.push_back(DescribeBadRecursors(seen));
  for (const dns::ZoneStatus& zone : seen.forward_zones) {
    if (zone.problem.empty()) continue;
    findings.push_back(
        {false, "forward-zone",
         absl::StrFormat("Forward zone %s is failing: %s", zone.domain, zone.problem),
         "Its names may resolve only if they are cached.",
         CommandForRecursor(zone.servers.empty() ? "" : zone.servers[0],
                            ZoneWord(zone.domain) + " SOA")});
  }
  for (const std::string& address : seen.recursors_without_tcp) {
    findings.push_back({false, "recursor-tcp", "Recursor not responding over TCP: " + address,
                        "Large answers are truncated.",
                        CommandForRecursor(address, "debian.org +tcp")});
  }
  for (const std::string& zone : seen.looping_zones) {
    findings.push_back(
        {false, "dns-loop", absl::StrFormat("A recursor forwards %s back to this agent", zone),
         "Reverse lookups of unregistered addresses are slow or fail.",
         absl::StrFormat(R"(pharos setup  # or set forward_zones { "%s" = [] })", zone)});
  }
  if (!seen.unresolved_service.empty()) {
    findings.push_back(
        {false, "host-name",
         absl::StrFormat("The service %s has the host name %s as its address, and the agent has no "
                         "recursors to resolve it",
                         seen.unresolved_service, seen.unresolved_host),
         "The answer is a CNAME that this machine's resolver does not follow, so local programs "
         "get no address.",
         absl::StrFormat("echo 'recursors = [\"ADDRESS\"]' >%s/recursors.hcl; pharos reload  # a "
                         "name server for external names",
                         seen.config_path.ends_with(".hcl") || seen.config_path.ends_with(".json")
                             ? "CONFIG_DIR"
                             : ShellPath(seen.config_path))});
  }
  // If the agent cannot answer, a failed lookup says nothing about the resolver.
  const bool agent_answers =
      seen.dns_error.empty() && seen.dns_token_error.empty() && seen.catalog_served;
  if (agent_answers && !seen.resolver_asks_us) {
    findings.push_back(
        {false, "resolver",
         absl::StrFormat(
             "This machine's resolver (nameserver %s) does not forward queries to the agent",
             absl::StrJoin(seen.nameservers, ", ")),
         absl::StrFormat("Programs on this machine cannot resolve names under %s", seen.domain),
         "pharos setup"});
  } else if (agent_answers && !seen.remote_resolver.empty()) {
    findings.push_back(
        {false, "resolver",
         absl::StrFormat("Programs get service names from the name server %s, not from this agent",
                         seen.remote_resolver),
         "They lose those names when that server, or the agent that it asks, fails.",
         "pharos setup"});
  }
}

void JudgeCluster(const Evidence& seen, Findings& findings) {
  if (!seen.other_clusters.empty()) {
    findings.push_back({true, "split-cluster",
                        absl::StrCat("The cluster is split: ", seen.other_clusters),
                        "Each part has its own catalog, so services of the other part do not "
                        "resolve on this node.",
                        "pharos operator raft list-peers  # on both sides; then stop the servers "
                        "that do not belong, or "
                        "see the troubleshooting guide"});
  }
  if (!seen.other_primaries.empty()) {
    findings.push_back(
        {false, "two-primaries", seen.other_primaries,
         "Each primary datacenter has its own ACL tokens, which the others reject.",
         absl::StrFormat("grep -rn primary_datacenter %s  # use the same value in every datacenter",
                         ShellPath(seen.config_path))});
  }
  if (seen.causes.contains(cause_code::kNameTaken)) {
    findings.push_back(
        {true, "duplicate-name", absl::StrCat("The catalog rejects this node: ", seen.not_healthy),
         "Its services do not resolve.", FindingOf(seen, FaultKind::kDuplicateName, "").mend});
  }
  JudgeServers(seen, findings);
  const auto is_server = [](const Evidence::Member& member) {
    return member.server && member.alive;
  };
  const bool server_known = std::any_of(seen.members.begin(), seen.members.end(), is_server);
  const bool alone = !seen.join_error.empty();
  const bool not_understood =
      seen.gossip_refused > 0 || seen.causes.contains(cause_code::kJoinRejected);
  if (alone && not_understood) {
    findings.push_back(
        {true, "key",
         absl::StrFormat(
             "Cannot exchange gossip with other agents, because this agent %s: %s",
             seen.encrypts ? "uses a different encryption key" : "has no encryption key",
             seen.join_error),
         "This agent has not joined a cluster.",
         absl::StrFormat(
             "grep -rn encrypt %s  # use the same key on every node; it is also stored in %s/serf",
             ShellPath(seen.config_path), DataDirWord(seen))});
  } else if (alone) {
    findings.push_back({!seen.server, "join",
                        absl::StrCat("Could not join any agent: ", seen.join_error),
                        "This agent has not joined a cluster, or is the first member of a new one.",
                        absl::StrFormat("grep -rn retry_join %s; pharos join ADDRESS",
                                        ShellPath(seen.config_path))});
  }
  if (seen.in_pool && !seen.server && !server_known) {
    const bool is_cut_off = !seen.catalog_why.empty() || seen.leader.empty();
    findings.push_back({is_cut_off, "no-server", "This agent's gossip pool contains no server",
                        is_cut_off
                            ? "Nothing can be registered; DNS answers from the last known catalog."
                            : "It still follows one, but misses events and key rotations. Check "
                              "that ports.serf_lan is open for UDP and TCP.",
                        "pharos members; pharos join ADDRESS  # the address of a server"});
  } else if (seen.leader.empty() && !MissesQuorum(seen)) {
    findings.push_back(NoLeaderFinding(seen));
  }
  if (seen.joins_others && seen.advertises_loopback) {
    findings.push_back(
        {true, "loopback", "This agent advertises a loopback address",
         "Other nodes cannot reach it and will mark it as failed.",
         absl::StrFormat("grep -rn bind_addr %s  # bind_addr = \"{{ GetPrivateIP }}\"",
                         ShellPath(seen.config_path))});
  }
  if (!seen.catalog_why.empty()) {
    findings.push_back({false, "catalog-stale",
                        absl::StrCat("The catalog is stale: ", seen.catalog_why),
                        seen.catalog_served ? "DNS answers from the last known catalog."
                                            : "DNS returns SERVFAIL for services and nodes.",
                        "pharos status"});
  }
}

// These explain most other findings, so they come first.
bool IsRootCause(FaultKind kind) {
  return StopsStoring(kind) || IsAboutCredentials(kind) ||
         kind == FaultKind::kAdvertisedAddressLost;
}

// Whether another finding says the same in more detail.
bool IsCovered(const Evidence& seen, const Fault& fault, const Findings& findings) {
  const auto is_subject = [&](const Evidence::File& file) {
    return absl::StrContains(fault.subject, file.path);
  };
  switch (fault.kind) {
    case FaultKind::kXdpUnused:
    case FaultKind::kKernelCacheUnused:
      return true;
    case FaultKind::kLanKeysDiffer:
      return std::ranges::count(findings, "key", &Finding::name) > 0;
    case FaultKind::kAclsAllowByDefault:
      return std::ranges::count(seen.probed, "anonymous-write", &Finding::name) > 0;
    case FaultKind::kAclsWithoutPeerGuard:
      return std::ranges::count(seen.probed, "no-certificate", &Finding::name) > 0;
    case FaultKind::kCertificateExpires:
    case FaultKind::kCertificateInvalid:
      return std::ranges::any_of(seen.certificates, is_subject) ||
             std::ranges::any_of(seen.authorities, is_subject);
    default:
      return false;
  }
}

void JudgeAgent(const Evidence& seen, Findings& findings) {
  if (seen.open_files_max > 0 && static_cast<double>(seen.open_files) >
                                     kFilesNearLimit * static_cast<double>(seen.open_files_max)) {
    findings.push_back({false, "descriptors",
                        absl::StrFormat("%d of %d file descriptors are in use", seen.open_files,
                                        seen.open_files_max),
                        "New connections are refused when the limit is reached.",
                        "systemctl edit pharos  # [Service] LimitNOFILE=65536"});
  }
  if (seen.node_in_maintenance) {
    findings.push_back({false, "maintenance", "The node is in maintenance mode",
                        "Its services are excluded from DNS answers.", "pharos maint -disable"});
  }
  if (!seen.failing_checks.empty()) {
    findings.push_back({false, "checks",
                        absl::StrCat("Failing checks: ", absl::StrJoin(seen.failing_checks, ", ")),
                        "The affected services are excluded from DNS answers.", "pharos status"});
  }
  for (const auto& [fault, cause] : seen.faults) {
    if (!IsRootCause(fault.kind) && !IsCovered(seen, fault, findings))
      findings.push_back(FindingOf(seen, fault, cause));
  }
}

void JudgeZones(const Evidence& seen, Findings& findings) {
  using dns::ZoneProblem;
  for (const Evidence::File& problem : seen.zone_problems) {
    std::vector<std::string> words = absl::StrSplit(problem.path, ' ');
    words.resize(3);
    const std::string &kind = words[0], zone = ZoneWord(words[2]);
    const auto has_cause = [&](const char* code) {
      return seen.causes.contains(absl::StrCat(code, " ", problem.path));
    };
    const SocketAddress server = ParseSocketAddress(words[1], 0).value_or(SocketAddress());
    Finding finding{false, kind, problem.error, "Its clients may get outdated addresses.",
                    absl::StrFormat("dig @%s -p %d %s SOA  # and read that server's log",
                                    server.ip.ToString(), server.port, zone)};
    if (kind == ZoneProblem::kMissing) {
      finding.means = "Other name servers get no changes from this agent.";
      finding.mend = has_cause(cause_code::kZoneToken)
                         ? "pharos acl set-agent-token dns SECRET  # a token that can read "
                           "node_prefix \"\" and service_prefix \"\""
                         : absl::StrFormat("pharos status; grep -rnE 'zone_(transfer|update)' %s",
                                           ShellPath(seen.config_path));
    } else if (kind == ZoneProblem::kNotify) {
      finding.means =
          "It gets changes only at the SOA refresh interval. It must have the zone, list this "
          "agent's DNS address as a primary, and have the key that zone_transfer.notify names.";
    } else if (kind == ZoneProblem::kSerial) {
      finding.means = "It ignores all changes until it is made to transfer the whole zone.";
      finding.mend = absl::StrFormat(
          "rndc retransfer %s  # on the secondary; or nsd-control force_transfer, knotc "
          "zone-retransfer, or with IXFR off, pdns_control retrieve",
          zone);
    } else if (has_cause(cause_code::kZoneSettings)) {
      finding.mend = absl::StrFormat(
          "grep -rnE -A8 'zone_(transfer|update)' %s  # and compare with that server's settings",
          ShellPath(seen.config_path));
    } else if (kind == ZoneProblem::kRefused) {
      finding.means = "Those records are missing from the zone. Pharos keeps retrying.";
      finding.mend = "journalctl -u named -g 'update'  # on the primary, for the reason";
    }
    findings.push_back(std::move(finding));
  }
}

std::string DescribePassed(const dns::XdpStatus& status) {
  std::vector<std::string> parts;
  for (size_t i = 0; i < status.passed.size(); ++i) {
    if (status.passed[i] == 0) continue;
    const dns::XdpReasonText& text = dns::kXdpReasonTexts[i];
    parts.push_back(absl::StrFormat("%d %s (%s)", status.passed[i], text.name, text.meaning));
  }
  return parts.empty() ? "none" : absl::StrJoin(parts, ", ");
}

void JudgeXdp(const Evidence& seen, Findings& findings) {
  for (const dns::XdpStatus& status : seen.xdp) {
    const bool in_use = status.mode != dns::kXdpFallback;
    if (!status.problem.reason.empty()) {
      findings.push_back(
          {false, "xdp-fallback",
           absl::StrFormat("AF_XDP is %s on %s: %s", in_use ? "only partly in use" : "not in use",
                           status.interface, status.problem.reason),
           "Queries that reach a DNS address are answered by sockets, with less throughput.",
           status.problem.fix});
    }
    if (!in_use) continue;
    findings.push_back(
        {.name = "xdp",
         .what = absl::StrFormat("AF_XDP has taken %d queries on %s (%s mode, %d of %d queues)",
                                 status.queries, status.interface, status.mode, status.bound_queues,
                                 status.queues),
         .means = absl::StrCat("Warning: these queries bypass the firewall, NAT and tcpdump. "
                               "Packets passed to the kernel: ",
                               DescribePassed(status), "."),
         .mend = "curl -s 'localhost:8500/v1/agent/metrics?format=prometheus' | grep xdp",
         .is_note = true});
  }
}

void JudgeKernelCache(const dns::KernelCacheStatus& status, Findings& findings) {
  std::vector<std::string> in_use;
  for (const dns::KernelCacheInterface& interface : status.interfaces) {
    if (interface.problem.reason.empty()) {
      if (interface.attached == 0) continue;  // A pattern that matches no interface yet.
      in_use.push_back(
          interface.attached == 1
              ? interface.name
              : absl::StrFormat("%s (%d interfaces)", interface.name, interface.attached));
      if (interface.exceptions.empty()) continue;
      findings.push_back(
          {.name = "kernel-cache-partial",
           .what = absl::StrFormat("The kernel cache stands aside on %s %s", interface.name,
                                   interface.exceptions),
           .means = "It might not give the same result there, so the sockets answer those queries.",
           .mend = "bpftool net show; nft list ruleset",
           .is_note = true});
      continue;
    }
    findings.push_back({false, "kernel-cache-unused",
                        absl::StrFormat("The kernel cache is not in use on %s: %s", interface.name,
                                        interface.problem.reason),
                        "The sockets answer those queries, which takes longer.",
                        interface.problem.fix});
  }
  if (in_use.empty()) return;
  findings.push_back({.name = "kernel-cache",
                      .what = absl::StrFormat("The kernel cache has answered %d queries on %s",
                                              status.answers, absl::StrJoin(in_use, ", ")),
                      .means = absl::StrFormat(
                          "These queries bypass the firewall's input rules. Left to the "
                          "agent: %d not cached yet, %d that cannot be cached, %d from "
                          "clients outside allow_recursion, %d repeated after a lost response.",
                          status.missed, status.uncacheable, status.no_recursion, status.lost),
                      .mend = "pharos explain NAME  # says whether the kernel answers a name",
                      .is_note = true});
}

}  // namespace

Finding FindingOf(const Evidence& seen, const Fault& fault, const std::string& cause) {
  const FaultAdvice& advice = fault.type().advice;
  const std::string what = absl::StrCat(fault.title(), ": ", cause);
  std::string remedy(advice.remedy);
  // The agent names a recovery only if no other server has its data.
  if (StopsStoring(fault.kind) && seen.causes.contains(cause_code::kNeedsRecovery)) {
    remedy =
        "systemctl stop pharos && pharos operator raft recover -data-dir {data_dir} -yes && "
        "systemctl start pharos  # loses the changes after the damage";
  }
  absl::StrReplaceAll(
      {{"{data_dir}", DataDirWord(seen)}, {"{config}", ShellPath(seen.config_path)}}, &remedy);
  const bool is_about_disk = StopsStoring(fault.kind) || fault.kind == FaultKind::kDiskSlow ||
                             (!seen.data_dir.empty() && absl::StrContains(what, seen.data_dir));
  if (remedy.empty()) remedy = is_about_disk ? FixForDisk(seen, what, kShowLog) : kShowLog;
  return {fault.type().severity == FaultSeverity::kCritical,
          std::string(advice.name),
          what,
          std::string(advice.impact),
          remedy,
          /*is_note=*/fault.kind == FaultKind::kCheckWaits};
}

std::vector<Finding> Diagnose(const Evidence& seen) {
  Findings findings;
  const bool down = !seen.agent_error.empty();
  JudgeService(seen, down, findings);
  JudgeScripts(seen, findings);
  for (const auto& [fault, cause] : seen.faults) {
    if (IsRootCause(fault.kind) && !IsCovered(seen, fault, findings))
      findings.push_back(FindingOf(seen, fault, cause));
  }
  const bool has_address = !seen.faults.contains(FaultKind::kAdvertisedAddressLost);
  if (!down) JudgeBootstrap(seen, findings);
  JudgeMachine(seen, down, findings);
  JudgeCredentials(seen, findings);
  if (!seen.cannot_verify.empty()) {
    findings.push_back({true, "no-tokens",
                        absl::StrCat("The agent is running. ", seen.cannot_verify),
                        "The token may be valid. The agent needs a server that has a leader: check "
                        "retry_join, encrypt, the certificates and the servers.",
                        "journalctl -u pharos -n 20; pharos doctor -token AGENT_RECOVERY_TOKEN"});
  } else if (!seen.refusal.empty() && !seen.refusal.starts_with("Permission denied") &&
             !seen.refusal.starts_with("ACL not found")) {
    findings.push_back(
        {false, "api-closed",
         absl::StrCat("The agent is running but refuses requests: ", seen.refusal),
         "No token gives access, so only this machine can be checked.",
         "journalctl -u pharos -n 20  # correct the configuration, and restart the agent"});
  } else if (!seen.refusal.empty()) {
    findings.push_back({false, "token",
                        absl::StrCat("The agent is running but denied the request: ", seen.refusal),
                        "Without a token that has agent:read, only this machine can be checked.",
                        "pharos doctor -token-file FILE"});
  } else if (!seen.overload.empty()) {
    findings.push_back(
        {false, "agent-busy",
         absl::StrCat("The agent is running but refuses more connections: ", seen.overload),
         "Only this machine could be checked. The limit does not apply to DNS.",
         "ss -tnp | grep :8500  # find the program, or raise limits.http_max_conns_per_client"});
  } else if (!down) {
    JudgeDns(seen, findings);
    if (has_address) JudgeCluster(seen, findings);  // Otherwise it would blame the others.
    JudgeAgent(seen, findings);
    JudgeZones(seen, findings);
    JudgeDnssec(seen, findings);
    JudgeXdp(seen, findings);
    JudgeKernelCache(seen.kernel_cache, findings);
  }
  JudgeSecurity(seen, findings);
  std::stable_partition(findings.begin(), findings.end(),
                        [](const Finding& finding) { return finding.critical; });
  return findings;
}

}  // namespace pharos::agent
