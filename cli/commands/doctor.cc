// `pharos doctor`: looks at the configuration, the machine and the agent, and says what is wrong.

#include <fcntl.h>
#include <grp.h>
#include <poll.h>
#include <pwd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/timex.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>
#include <optional>
#include <sstream>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/strip.h"
#include "acl/access_control.h"
#include "agent/dnssec/signing_status.h"
#include "agent/expiry/credentials.h"
#include "agent/listen/absent_addresses.h"
#include "agent/listen/dns_setup.h"
#include "agent/listen/kernel_cache_texts.h"
#include "agent/listen/xdp_texts.h"
#include "agent/start_check.h"
#include "base/files/file.h"
#include "base/json/json_writer.h"
#include "base/lifecycle/service_manager.h"
#include "base/machine/name_service.h"
#include "base/sockets/socket.h"
#include "base/text/shell_word.h"
#include "base/text/text.h"
#include "base/times.h"
#include "cli/client/act_as_user.h"
#include "cli/client/agent_faults.h"
#include "cli/client/api_command.h"
#include "cli/client/local_api.h"
#include "cli/client/moved_node.h"
#include "cli/client/systemd.h"
#include "cli/doctor/diagnosis.h"
#include "cli/doctor/import_findings.h"
#include "cli/doctor/port_holder.h"
#include "cli/doctor/primaries.h"
#include "cli/doctor/recursor_lacks.h"
#include "cli/doctor/security_probes.h"
#include "cli/setup/resolver_probe.h"
#include "cli/setup/resolver_setup.h"
#include "cli/setup/secure_steps.h"
#include "cli/takeover/boot_findings.h"
#include "dns/forward/upstreams/resolv_conf.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

constexpr size_t kFileOctetsMax = size_t{1} << 20;
constexpr int kConnectMs = 1000;
constexpr size_t kMembersAsked = 32;  // One after the other; a firewall shows at the first.

constexpr int kExitWarning = 1, kExitCritical = 2;

json Ask(const ApiClient& client, const std::string& path) {
  return client.GetJson(path).value_or(json());
}

// Text of a member of an object that may be missing, or be no object.
std::string Text(const json& value, const char* section, const char* name) {
  const json part = value.is_object() ? value.value(section, json::object()) : json::object();
  return part.is_object() ? part.value(name, "") : "";
}

int64_t Number(const std::string& text) {
  int64_t number = 0;
  return absl::SimpleAtoi(text, &number) ? number : 0;
}

// The first sample of a metric in the text of Prometheus, summed over its labels; 0: none.
int64_t Metric(const std::string& metrics, const std::string& name) {
  double sum = 0;
  std::istringstream lines(metrics);
  std::string line;
  while (std::getline(lines, line)) {
    double value = 0;
    const bool named = line.starts_with(name + " ") || line.starts_with(name + "{");
    if (named && absl::SimpleAtod(line.substr(line.rfind(' ') + 1), &value)) sum += value;
  }
  return static_cast<int64_t>(sum);
}

void LookAtPorts(const Config& config, Evidence& seen) {
  seen.listen_error = std::string(CheckListenersHaveAnAddress(config).message());
  const auto look = [&](const std::string& key, int port, const IpAddress& ip,
                        Transport transport) {
    if (port <= 0) return;
    const bool for_clients = key.starts_with("ports.dns") || key == "ports.http";
    if (IsAbsentAddress(ip)) {
      // Unlike the listeners for clients, those for other agents have only this address.
      if (seen.listen_error.empty() && !for_clients) {
        seen.listen_error =
            absl::StrFormat("%s: %s is not an address of this machine", key, ip.ToString());
      }
      return;
    }
    const SocketAddress address{.ip = ip, .port = static_cast<uint16_t>(port)};
    const absl::Status free = CheckAddressIsFree(transport, address);
    if (free.ok() || absl::IsPermissionDenied(free)) return;
    seen.taken.push_back({.key = key, .port = port, .holder = FindPortHolder(port)});
  };
  for (const IpAddress& ip : config.addresses.dns) {
    for (const int port : config.ports.AllDns()) {
      look(port == config.ports.dns ? "ports.dns" : "ports.dns_alt", port, ip, Transport::kUdp);
    }
    look("ports.dns_tls", config.ports.dns_tls, ip, Transport::kTcp);
    look("ports.dns_https", config.ports.dns_https, ip, Transport::kTcp);
  }
  for (const ListenAddress& address : config.addresses.http) {
    if (address.unix_path.empty())
      look("ports.http", config.ports.http, address.ip, Transport::kTcp);
  }
  look("ports.serf_lan", config.ports.serf_lan, config.gossip.lan.bind, Transport::kUdp);
  if (config.server) look("ports.server", config.ports.server, config.bind_addr, Transport::kTcp);
}

// Whether the agent's user can write to the directory: the one of that name, else
// whoever asks.
std::string WhyNotWritable(const std::string& directory, const std::string& name) {
  struct stat status {};
  if (stat(directory.c_str(), &status) != 0) {
    return errno == ENOENT ? "" : std::strerror(errno);  // The agent makes it.
  }
  if (!S_ISDIR(status.st_mode)) return "not a directory";
  const passwd* const user = getpwnam(name.c_str());
  if (user == nullptr || user->pw_uid == 0 || geteuid() != 0) {
    return access(directory.c_str(), W_OK) == 0 ? "" : std::strerror(errno);
  }
  if (user->pw_uid == status.st_uid && (status.st_mode & S_IWUSR) != 0) return "";
  if (user->pw_gid == status.st_gid && (status.st_mode & S_IWGRP) != 0) return "";
  if ((status.st_mode & S_IWOTH) != 0) return "";
  const passwd* const owner = getpwuid(status.st_uid);
  return absl::StrFormat("owned by %s and not writable by user %s",
                         owner != nullptr ? owner->pw_name : absl::StrCat(status.st_uid), name);
}

void LookAtDisk(const Config& config, Evidence& seen) {
  seen.data_dir = config.data_dir;
  if (config.data_dir.empty()) return;
  seen.data_error = WhyNotWritable(config.data_dir, seen.unit.user);
  struct statvfs disk {};
  std::filesystem::path there = config.data_dir;
  while (statvfs(there.c_str(), &disk) != 0 && there.has_relative_path())
    there = there.parent_path();
  seen.free_octets = static_cast<int64_t>(disk.f_bavail) * static_cast<int64_t>(disk.f_frsize);
}

ConfigRequest RequestedFiles(const ParsedFlags& parsed) {
  ConfigRequest request;
  for (const auto& [flag, value] : parsed.values) {
    if (flag == "config-dir" || flag == "config-file") request.paths.push_back(value);
  }
  if (request.paths.empty()) request.paths.emplace_back(kDefaultConfigDir);
  return request;
}

// At the address of the configuration, unless an option or the environment names one.
ApiClient FindAgent(const ApiClient& given, const ParsedFlags& parsed) {
  const bool named = !parsed.Last("http-addr").empty() ||
                     !ReadProcessEnvironment("PHAROS_HTTP_ADDR").empty() ||
                     !ReadProcessEnvironment("CONSUL_HTTP_ADDR").empty();
  if (named) return given;
  const absl::StatusOr<LoadedConfig> loaded = LoadNodeConfig(RequestedFiles(parsed));
  return loaded.ok() ? LocalApi(loaded->config, given.options()) : given;
}

// Asks the kernel, so groups, ACLs and the directories above the file count. True if it cannot
// tell.
bool UserMayRead(const passwd& user, std::vector<gid_t> groups, const std::string& path) {
  int count = 256;
  std::vector<gid_t> listed(count);
  if (getgrouplist(user.pw_name, user.pw_gid, listed.data(), &count) < 0) return true;
  groups.insert(groups.end(), listed.begin(), listed.begin() + count);
  const ActAsUser acting(user.pw_uid, user.pw_gid, groups);
  return faccessat(AT_FDCWD, path.c_str(), R_OK, AT_EACCESS) == 0 || errno != EACCES;
}

// Root can read a file that the package's user cannot, so the agent would fail at its next start.
void LookAtAccess(const std::string& path, Evidence& seen) {
  const passwd* const user = getpwnam(seen.unit.user.c_str());
  if (user == nullptr || geteuid() != 0 || seen.config_path != kDefaultConfigDir || !Exists(path))
    return;
  if (!UserMayRead(*user, seen.unit.groups, path) && std::ranges::count(seen.unreadable, path) == 0)
    seen.unreadable.push_back(path);
}

void LookAtTlsFiles(const Config& config, Evidence& seen) {
  const std::vector<PortTls> ports = TlsInUse(config);
  for (const PortTls& port : ports) {
    if (port.files.issued) continue;
    for (const std::string& path :
         {port.files.ca_file, port.files.cert_file, port.files.key_file}) {
      LookAtAccess(path, seen);
    }
    const std::string& path = port.files.cert_file;
    if (port.files.has_certificate() && !ReadFile(path, kFileOctetsMax).ok() &&
        std::ranges::count(seen.certificates, path, &Evidence::File::path) == 0) {
      seen.certificates.push_back({.path = path, .error = "cannot be read"});
    }
  }
  for (const Credential& credential : ReadCertificateFiles(ports, WallTime::Now())) {
    const ExpiryVerdict verdict = JudgeExpiry(credential, WallTime::Now());
    if (verdict.text.empty()) continue;
    auto& files =
        credential.kind == Credential::Kind::kAuthority ? seen.authorities : seen.certificates;
    files.push_back(
        {.path = credential.file, .error = verdict.text, .is_expired = !verdict.is_valid});
  }
}

void LookAtConfiguration(const ParsedFlags& parsed, bool agent_answers,
                         const std::string& data_dir_in_use, Evidence& seen) {
  ConfigRequest request = RequestedFiles(parsed);
  // An agent that runs without files in this folder has another configuration, which is fine.
  if (std::error_code unknown; agent_answers && request.paths[0] == kDefaultConfigDir &&
                               (!std::filesystem::exists(kDefaultConfigDir) ||
                                std::filesystem::is_empty(kDefaultConfigDir, unknown)))
    return;
  seen.config_path = request.paths[0];
  absl::StatusOr<LoadedConfig> loaded = LoadNodeConfig(request);
  // Outside the unit, as in the container image, the data directory may come from a flag.
  if (!loaded.ok() && !seen.unit.in_use && !data_dir_in_use.empty()) {
    request.flags.push_back({"-data-dir", "data_dir", Value::Text({}, data_dir_in_use)});
    loaded = LoadNodeConfig(request);
  }
  if (!loaded.ok()) {
    seen.config_error = std::string(loaded.status().message());
    return;
  }
  for (const std::string& warning : loaded->warnings) {
    if (absl::StrContains(warning, "is not enforced") || absl::StrContains(warning, "auto_config"))
      seen.unenforced.push_back(warning);
  }
  const Config& config = loaded->config;
  // A script or supervisor may choose the user of a moved node, whatever the unit says.
  if (struct stat data{};
      IsMovedNode(seen.config_path) && stat(config.data_dir.c_str(), &data) == 0) {
    const passwd* const owner = getpwuid(data.st_uid);
    if (owner != nullptr && IsOneOf(seen.unit.user, {"pharos", "root"}))
      seen.unit.user = owner->pw_name;
    // The move has given the agent this group.
    if (stat(seen.config_path.c_str(), &data) == 0 && data.st_gid != 0)
      seen.unit.groups = {data.st_gid};
  }
  seen.server = config.server;
  seen.lacks_bootstrap = config.server && !config.bootstrap && config.bootstrap_expect == 0;
  seen.dns_port = config.ports.dns;
  seen.domain = config.dns.domain;
  seen.joins_others =
      !config.gossip.lan.retry_join.empty() || !config.gossip.lan.start_join.empty();
  seen.advertises_loopback = config.advertise_addr.IsLoopback();
  const dns::ServerOptions dns = MakeServerOptions(config);
  const absl::Status upstreams =
      dns.addresses.empty()
          ? absl::OkStatus()
          : CheckUpstreams(MakeResolverOptions(config), dns.addresses, LocalAddresses());
  seen.recursors_error = std::string(upstreams.message());
  if (upstreams.ok()) seen.config_error = std::string(CheckCanStart(config).message());
  LookAtTlsFiles(config, seen);
  for (const std::string& path : loaded->names) LookAtAccess(path, seen);
  LookAtDisk(config, seen);
  if (!agent_answers) LookAtPorts(config, seen);
}

// A resolver in front of the agent may follow the CNAME itself, so the fault is tested for.
void LookAtHostNames(const json& self, Evidence& seen) {
  const json statistics = self.value("Stats", json::object());
  const std::string service = Text(statistics, "dns", "unresolved_service");
  const std::string host = Text(statistics, "dns", "unresolved_host");
  if (service.empty() || !seen.resolver_asks_us) return;
  if (MachineResolves(absl::StrCat(service, ".service.", seen.domain))) return;
  seen.unresolved_service = service;
  seen.unresolved_host = host;
}

void LookAtService(Evidence& seen) {
  if (!HasSystemd()) return;
  seen.unit = ParseServiceUnit(AskSystemctl({"show", kPharosUnit}));
  if (!seen.unit.loaded) return;
  if (!seen.agent_error.empty()) seen.start_error = LastStartError(UnitOutput(seen.unit.name, 200));
  if (!IsMovedNode()) return;
  const auto commands = ParseStartCommands(AskSystemctl({"cat", kPharosUnit}));
  seen.unit_has_changed =
      commands.size() > 1 && absl::StrContains(commands.back().arguments, kDefaultConfigDir) &&
      !commands.back().arguments.starts_with(commands[commands.size() - 2].arguments + " \"");
}

void LookAtMachine(Evidence& seen) {
  timex clock{};
  seen.clock_synchronized = adjtimex(&clock) != TIME_ERROR;
  seen.nameservers = dns::NameserversOf(ReadFile("/etc/resolv.conf", kFileOctetsMax).value_or(""));
  seen.resolver_asks_us = MachineResolves(absl::StrCat("consul.service.", seen.domain));
  // In a container, the runtime chooses the resolver.
  if (seen.resolver_asks_us && seen.unit.loaded) {
    seen.remote_resolver =
        FindRemoteResolver(ReadResolverFiles(), std::string(absl::StripSuffix(seen.domain, ".")));
  }
}

// The errno of an attempt to connect; 0 if it succeeds. The kernel accepts connections for a
// stalled process too, so with `needs_process` the other side must also notice that this one
// closes.
int TryToConnect(const SocketAddress& target, bool needs_process = false) {
  sockaddr_storage storage{};
  const socklen_t size = target.ToSockaddr(storage);
  const Socket socket(::socket(storage.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  int error =
      connect(socket.fd(), reinterpret_cast<const sockaddr*>(&storage), size) == 0 ? 0 : errno;
  pollfd waiting{.fd = socket.fd(), .events = POLLOUT, .revents = 0};
  if (error == EINPROGRESS) {
    if (poll(&waiting, 1, kConnectMs) == 0) return ETIMEDOUT;
    socklen_t octets = sizeof(error);
    getsockopt(socket.fd(), SOL_SOCKET, SO_ERROR, &error, &octets);
  }
  if (error != 0 || !needs_process) return error;
  shutdown(socket.fd(), SHUT_WR);
  waiting.events = POLLIN;
  return poll(&waiting, 1, kConnectMs) == 0 ? ETIMEDOUT : 0;
}

// Why no connection can be made; empty: one can, or is refused by the machine itself, as when only
// the agent is gone.
std::string WhyUnreachable(const std::string& ip, int port) {
  const std::optional<IpAddress> address = IpAddress::Parse(ip);
  if (!address || port <= 0) return "";
  const int error = TryToConnect({.ip = *address, .port = static_cast<uint16_t>(port)});
  if (error == ETIMEDOUT) return absl::StrFormat("connection to TCP port %d timed out", port);
  return error == 0 || error == ECONNREFUSED
             ? ""
             : absl::StrFormat("TCP port %d: %s", port, std::strerror(error));
}

void LookAtMembers(const ApiClient& client, Evidence& seen) {
  const json members = Ask(client, "agent/members");
  if (!members.is_array()) return;
  size_t asked = 0;
  for (const json& entry : members) {
    const int status = entry.value("Status", 0);
    if (status == kLeft) continue;
    const std::string role = Text(entry, "Tags", "role");
    const std::string build = Text(entry, "Tags", "build");
    Evidence::Member member{.name = entry.value("Name", ""),
                            .address = entry.value("Addr", ""),
                            .version = build.substr(0, build.find(':')),
                            .server = role == "consul",
                            .alive = status == kAlive,
                            .bootstrap = Text(entry, "Tags", "bootstrap") == "1",
                            .expect = static_cast<int>(Number(Text(entry, "Tags", "expect"))),
                            .unreachable = ""};
    if (member.alive && ++asked <= kMembersAsked) {
      member.unreachable = WhyUnreachable(member.address, entry.value("Port", 0));
      if (member.server && member.unreachable.empty()) {
        member.unreachable =
            WhyUnreachable(member.address, static_cast<int>(Number(Text(entry, "Tags", "port"))));
      }
    }
    seen.members.push_back(std::move(member));
  }
}

void LookAtVoters(const ApiClient& client, Evidence& seen) {
  const json raft = Ask(client, "operator/raft/configuration?stale");
  if (!raft.is_object()) return;
  for (const json& server : raft.value("Servers", json::array())) {
    if (!server.value("Voter", false)) continue;
    using State = Evidence::Voter::State;
    Evidence::Voter voter{.name = server.value("Node", ""), .address = server.value("Address", "")};
    if (std::ranges::none_of(seen.members, [&](const auto& member) {
          return member.alive && member.name == voter.name;
        })) {
      const absl::StatusOr<SocketAddress> address = ParseSocketAddress(voter.address, 0);
      const int error = address.ok() ? TryToConnect(*address, true) : EINVAL;
      if (error != 0) voter.state = error == ECONNREFUSED ? State::kStopped : State::kSilent;
    }
    seen.voters.push_back(std::move(voter));
  }
}

// Asks for the cluster's own name, where the agent says that it answers.
void LookAtDns(const json& self, Evidence& seen) {
  const json urls = self.value("DebugConfig", json::object()).value("DNSAddrs", json::array());
  std::optional<SocketAddress> address;
  for (const json& entry : urls) {
    const std::string url = entry;
    const absl::StatusOr<SocketAddress> parsed =
        ParseSocketAddress(url.substr(url.rfind('/') + 1), 0);
    // One that is absent is among the agent's own warnings.
    if (parsed.ok() && (!address || IsAbsentAddress(address->ip))) address = *parsed;
  }
  if (!address) return;
  std::ostringstream out, err;
  const std::string server = absl::StrCat("-server=", address->ip.ToString());
  const std::string port = absl::StrCat("-port=", address->port);
  const std::string name = absl::StrCat("consul.service.", seen.domain);
  const std::string_view arguments[] = {server, port, "-timeout=2s", name};
  if (RunLookup(arguments, {.out = out, .err = err}) == kExitOk) return;
  seen.dns_error = std::string(absl::StripAsciiWhitespace(err.str()));
}

void LookAtChecks(const ApiClient& client, Evidence& seen) {
  const json checks = Ask(client, "agent/checks");
  if (!checks.is_object()) return;
  for (const auto& [id, check] : checks.items()) {
    if (id == "_node_maintenance") {
      seen.node_in_maintenance = true;
    } else if (check.value("Status", "") == "critical") {
      seen.failing_checks.push_back(id);
    }
    if (check.value("Type", "") == "script" && check.value("Status", "") != "passing") {
      seen.script_outputs.push_back({.path = id, .error = check.value("Output", "")});
    }
  }
}

// Of the process that answers DNS; only root and the agent's own user may look.
void LookAtFiles(Evidence& seen) {
  const std::string holder = FindPortHolder(seen.dns_port);
  const size_t pid = holder.find("(pid ");
  if (pid == std::string::npos) return;
  const std::string process =
      absl::StrCat("/proc/", holder.substr(pid + 5, holder.size() - pid - 6));
  std::error_code ignored;
  for (const auto& file : std::filesystem::directory_iterator(process + "/fd", ignored)) {
    if (file.path().has_filename()) ++seen.open_files;
  }
  std::ifstream limits(process + "/limits");
  std::string line;
  while (std::getline(limits, line)) {
    constexpr std::string_view kName = "Max open files";
    if (line.starts_with(kName))
      std::istringstream(line.substr(kName.size())) >> seen.open_files_max;
  }
}

void LookAtAgent(const ApiClient& client, const json& self, Evidence& seen) {
  const json config = self.value("DebugConfig", json::object());
  seen.server = config.value("ServerMode", seen.server);
  seen.lacks_bootstrap =
      seen.server && !config.value("Bootstrap", true) && config.value("BootstrapExpect", 1) == 0;
  seen.dns_port = config.value("DNSPort", seen.dns_port);
  seen.domain = config.value("DNSDomain", seen.domain);
  seen.data_dir = config.value("DataDir", seen.data_dir);
  seen.encrypts = !config.value("EncryptKey", "").empty();
  const json statistics = self.value("Stats", json::object());
  seen.in_pool = !Text(statistics, "serf_lan", "members").empty();
  seen.join_error = Text(statistics, "serf_lan", "join_error");
  seen.dns_token_error = Text(statistics, "agent", "dns_token_error");
  seen.not_healthy = Text(statistics, "agent", "not_healthy");
  seen.other_primaries = DescribeOtherPrimaries(client, self);
  seen.permission_error = Text(statistics, "agent", "permission_error");
  const std::string catalog_state = Text(statistics, "catalog", "state");
  seen.catalog_served = catalog_state != "absent" && catalog_state != "expired";
  seen.other_clusters = Text(statistics, "catalog", "other_clusters");
  seen.catalog_why = Text(statistics, "catalog", "why");
  seen.causes = CauseCodesOf(self);
  seen.faults = FaultsOf(self);
  // It has a name, as `items` only refers to it.
  const json zone_problems = statistics.value("zone_problems", json::object());
  for (const auto& [key, text] : zone_problems.items()) {
    seen.zone_problems.push_back({.path = key, .error = text.get<std::string>()});
  }
  seen.signing = statistics.value(kSigningSection, seen.signing);
  const bool servers_deny =
      seen.server
          ? config.value("ACLsEnabled", false) && config.value("ACLDefaultPolicy", "") == "deny"
          : Text(statistics, "catalog", "servers_acl_policy") == "deny";
  seen.protects_zone_key =
      config.value("DevMode", false) || (servers_deny && config.value("VerifyOutgoing", false));
  for (const auto& [section, texts] : statistics.items()) {
    if (section == kKernelCacheSection)
      seen.kernel_cache = KernelCacheStatusOf(texts.get<XdpTexts>());
    if (!section.starts_with(kXdpSectionPrefix)) continue;
    seen.xdp.push_back(XdpStatusOf(texts.get<XdpTexts>()));
  }
  LookAtMembers(client, seen);
  LookAtVoters(client, seen);
  LookAtChecks(client, seen);
  const json cache = Ask(client, "dns/cache");
  if (cache.is_object()) {
    for (const json& zone : cache.value("ForwardZones", json::array())) {
      seen.forward_zones.push_back({zone.value("Domain", ""),
                                    zone.value("Servers", std::vector<std::string>()),
                                    zone.value("Problem", "")});
    }
    for (const json& upstream : cache.value("Upstreams", json::array())) {
      const std::string address = upstream.value("Address", "");
      seen.recursors.push_back(address);
      if (!upstream.value("IsRecursor", true)) seen.zone_only_servers.insert(address);
      if (const std::string error = upstream.value("Error", ""); !error.empty())
        seen.recursor_errors[address] = error;
      if (upstream.value("State", "up") != "up") {
        seen.recursors_down.push_back(address);
      } else if (RecursorLacks(upstream, kNoTcp)) {
        seen.recursors_without_tcp.push_back(address);
      }
    }
  }
  const absl::StatusOr<ApiReply> metrics = client.Get("agent/metrics", {{"format", "prometheus"}});
  if (metrics.ok()) {
    seen.gossip_refused = Metric(metrics->body, "pharos_gossip_refused_total");
    if (Metric(metrics->body, "pharos_forwarder_loops_total") > 0) {
      std::vector<std::string> zones(seen.forward_zones.size());
      std::ranges::transform(seen.forward_zones, zones.begin(), &dns::ZoneStatus::domain);
      seen.looping_zones = FindLoopingZones(seen.recursors, zones, client);
    }
  }
}

// Only what is claimed is tried: a cluster without protection is no fault.
void LookAtSecurity(const ApiClient& client, const json& self, Evidence& seen) {
  const json config = self.value("DebugConfig", json::object());
  const bool was_secured = Text(config, "NodeMeta", kSecureMeta) == absl::StrCat(kSecureSteps);
  const bool denies =
      config.value("ACLsEnabled", false) && config.value("ACLDefaultPolicy", "") == "deny";
  // A client agent would hold the write until a leader is back.
  const bool would_wait =
      seen.leader_asked && seen.leader.empty() && !config.value("ServerMode", false);
  if (was_secured || denies) {
    seen.probed = would_wait ? std::vector{WriteNotProbed("no leader is known")}
                             : ProbeAnonymousWrite(client.options(), self);
  }
  if (was_secured && !config.value("VerifyServerHostname", false)) {
    seen.probed.push_back(
        {false, "server-names", "verify_server_hostname is off",
         "Any machine with a certificate from the CA can impersonate a server and read all tokens.",
         "grep -rn verify_ /etc/pharos.d  # add verify_server_hostname = true, and restart the "
         "agent"});
  }
  if (!was_secured && !config.value("VerifyOutgoing", false) &&
      !config.value("VerifyIncomingRPC", false))
    return;
  if (!seen.in_pool) return;
  std::ranges::move(ProbeWithoutCertificate(LivingServersOf(Ask(client, "agent/members"))),
                    std::back_inserter(seen.probed));
}

Evidence Look(const ApiClient& client, const ParsedFlags& parsed) {
  Evidence seen;
  const absl::StatusOr<ApiReply> reply = client.Ask("GET", "agent/self");
  const json self =
      reply.ok() && reply->status == 200 ? json::parse(reply->body, nullptr, false) : json();
  if (reply.ok() && reply->status == 403) {
    seen.refusal = reply->body;
  } else if (reply.ok() && reply->body.starts_with(acl::kCannotVerifyToken)) {
    seen.cannot_verify = reply->body;
  } else if (reply.ok() && reply->status == 429) {
    seen.overload = absl::StrCat("HTTP 429: ", absl::StripAsciiWhitespace(reply->body));
  } else if (!self.is_object()) {
    seen.agent_error =
        reply.ok() ? absl::StrFormat("the response (HTTP %d) is not from an agent", reply->status)
                   : std::string(reply.status().message());
  }
  // The unit runs with the package's configuration, and no other.
  if (RequestedFiles(parsed).paths[0] == kDefaultConfigDir) LookAtService(seen);
  const std::string data_dir_in_use = Text(self, "DebugConfig", "DataDir");
  LookAtConfiguration(parsed, seen.agent_error.empty(), data_dir_in_use, seen);
  // The remedy would take the directory away from Consul.
  if (seen.data_dir == data_dir_in_use &&
      !absl::StrContains(Text(self, "Config", "Version"), "pharos"))
    seen.data_error.clear();
  if (seen.agent_error.empty()) {
    const json leader = Ask(client, "status/leader");
    seen.leader_asked = leader.is_string();
    if (seen.leader_asked) seen.leader = leader.get<std::string>();
  }
  if (self.is_object()) {
    LookAtAgent(client, self, seen);
    LookAtDns(self, seen);
    LookAtFiles(seen);
    LookAtSecurity(client, self, seen);
    std::ranges::move(FindImportFindings(client, self), std::back_inserter(seen.probed));
  }
  LookAtMachine(seen);
  if (self.is_object()) LookAtHostNames(self, seen);
  return seen;
}

// One lookup, as Diagnose judges it, may succeed by chance and shows no cause.
void JudgeResolverConflict(const Evidence& seen, std::vector<Finding>& findings) {
  const std::string domain(absl::StripSuffix(seen.domain, "."));
  const std::string conflict = FindResolverConflict(ReadResolverFiles(), domain);
  if (conflict.empty()) return;
  std::erase_if(findings, [](const Finding& finding) { return finding.name == "resolver"; });
  findings.push_back(
      {false, "resolver", conflict,
       absl::StrFormat("Some or all lookups of names under %s fail on this machine.", domain),
       "pharos setup"});
}

// The suggested commands must also search Consul's files, and journalctl does not know aliases.
void AdaptToMovedNode(const Evidence& seen, std::vector<Finding>& findings) {
  const ConfigRequest consul =
      ResolveOverrides({.paths = {seen.config_path}}).value_or(ConfigRequest());
  const std::string own = ShellPath(seen.config_path);
  std::string others;
  for (const std::string& path : consul.paths) absl::StrAppend(&others, ShellPath(path), " ");
  for (Finding& finding : findings) {
    absl::StrReplaceAll({{"journalctl -u pharos", "journalctl -u " + ShellWord(seen.unit.name)}},
                        &finding.mend);
    if (finding.name == "agent-down" && seen.unit.name == "pharos")
      finding.mend = "cat " + ShellPath(ConsulCommandPath(seen.config_path)) +
                     "  # start the agent as you started Consul";
    const size_t at = finding.mend.find(" " + own, finding.mend.find("grep -r"));
    if (at != std::string::npos) finding.mend.insert(at + 1, others);
  }
}

void AddBootFindings(const Evidence& seen, std::vector<Finding>& findings) {
  for (Finding& finding : FindBootFindings(seen.config_path)) {
    // Their remedies would end the node's only agent.
    std::erase_if(findings, [&finding](const Finding& other) {
      return finding.name == "consul-runs" && IsOneOf(other.name, {"port-taken", "agent-down"});
    });
    findings.insert(finding.critical ? findings.begin() : findings.end(), std::move(finding));
  }
}

std::string LevelOf(const Finding& finding) {
  if (finding.is_note) return "note";
  return finding.critical ? "critical" : "warning";
}

void PrintJson(const std::vector<Finding>& findings, std::ostream& out) {
  JsonWriter writer;
  writer.BeginArray();
  for (const Finding& finding : findings) {
    writer.BeginObject();
    writer.Field("Name", finding.name);
    writer.Field("Status", LevelOf(finding));
    writer.Field("What", finding.what);
    writer.Field("Means", finding.means);
    writer.Field("Mend", finding.mend);
    writer.EndObject();
  }
  writer.EndArray();
  Verbatim(out) << writer.Take() << "\n";
}

absl::StatusOr<int> Examine(const ApiClient& client, const ParsedFlags& parsed, std::ostream& out) {
  const absl::StatusOr<bool> as_json = WantsJson(parsed);
  if (!as_json.ok()) return as_json.status();
  const Evidence seen = Look(FindAgent(client, parsed), parsed);
  std::vector<Finding> findings = Diagnose(seen);
  JudgeResolverConflict(seen, findings);
  if (IsMovedNode(seen.config_path)) AdaptToMovedNode(seen, findings);
  AddBootFindings(seen, findings);
  const bool critical = !findings.empty() && findings[0].critical;
  const bool is_fine = std::ranges::all_of(findings, &Finding::is_note);
  if (*as_json) PrintJson(findings, out);
  for (const Finding& finding : *as_json ? std::vector<Finding>() : findings) {
    const std::string level =
        finding.critical ? "CRITICAL" : absl::StrFormat("%-8s", LevelOf(finding));
    // A terminal would show the newlines in a list of configuration errors as escapes.
    const std::string what =
        IsTerminal(out) ? absl::StrReplaceAll(finding.what, {{"\n  * ", " * "}}) : finding.what;
    out << FormatProse({{level, finding.name + ": " + what}, {"        ", finding.means}});
    // In one line, to be copied.
    PrintLine(out, "          $ ", finding.mend);
    out << "\n";
  }
  if (is_fine && !*as_json) out << "No problems found on this node.\n";
  if (is_fine) return kExitOk;
  return critical ? kExitCritical : kExitWarning;
}

}  // namespace

int RunDoctor(Arguments arguments, const Streams& streams) {
  return RunApiCommand(
      "Usage: pharos doctor [options]\n\n"
      "  Checks this node for common problems. For each one, explains the impact and\n"
      "  suggests a command to fix it. The exit status is 0 if there are no problems, 1\n"
      "  for warnings, and 2 if names do not resolve or nothing can be registered.",
      {{"config-dir", "path",
        "The agent's configuration directory. Repeatable. Default: /etc/pharos.d."},
       {"config-file", "path", "One of the agent's configuration files. Repeatable."},
       kFormatFlag},
      "FAILED", arguments, streams, Examine);
}

}  // namespace pharos::agent
