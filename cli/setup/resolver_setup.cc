#include "cli/setup/resolver_setup.h"

#include <algorithm>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "base/status_macros.h"
#include "dns/forward/upstreams/resolv_conf.h"
#include "dns/wire/types.h"
#include "re2/re2.h"

namespace pharos::agent {
namespace {

constexpr char kHead[] = "Written by `pharos setup`; `pharos setup -undo` takes it back.\n";
constexpr char kBindLocal[] = "/etc/bind/named.conf.local";
constexpr char kBindOptions[] = "/etc/bind/named.conf.options";
constexpr char kRotateOption[] = R"((?m)^(options(?:[ \t].*)?)[ \t]rotate\b)";
constexpr char kDockerAdvice[] =
    "Docker would fall back to public name servers for new containers. Set \"dns\" in "
    "/etc/docker/daemon.json; see docs/guides/dns-forwarding.md";
// systemd-resolved exempts these from validation only while no file exempts any domain.
constexpr char kResolvedExemptions[] =
    "corp\nhome\nhome.arpa\ninternal\nintranet\nlan\nlocal\nprivate\ntest\nipv4only.arpa\n"
    "resolver.arpa\nd.f.ip6.arpa\n10.in-addr.arpa\n168.192.in-addr.arpa\n";
constexpr int kPrivate172First = 16, kPrivate172Last = 31;
constexpr size_t kGlibcServersMax = 3;

// The text with spaces in place of its comments, so that offsets are those of the file.
std::string WithoutComments(std::string text) {
  const RE2 string_or_comment(R"(("[^"\n]*"|#.*|//.*|/\*(?s:.*?)\*/))", RE2::Latin1);
  re2::StringPiece rest = text, token;
  while (RE2::FindAndConsume(&rest, string_or_comment, &token)) {
    if (token[0] == '"') continue;
    std::fill_n(text.begin() + (token.data() - text.data()), token.size(), ' ');
  }
  return text;
}

struct ConfigMatch {
  std::string path, text;
  size_t offset = 0;
};

// The first group of the first match of `pattern` outside of comments.
std::optional<ConfigMatch> FindInConfig(const ResolverFiles& files, const std::string& pattern) {
  const RE2 expression("(?i)" + pattern, RE2::Latin1);
  for (const auto& [path, content] : files) {
    const std::string text = WithoutComments(content);
    re2::StringPiece group;
    if (!RE2::PartialMatch(text, expression, &group)) continue;
    return ConfigMatch{path, std::string(group), static_cast<size_t>(group.data() - text.data())};
  }
  return std::nullopt;
}

// The domain as a word of a configuration file, with or without quotes and the final dot.
std::string DomainPattern(const ResolverSituation& situation) {
  return absl::StrCat("\"?", RE2::QuoteMeta(situation.domain), "\\.?\"?");
}

// The files that the resolver reads, as Debian installs it.
ResolverFiles ConfigOf(const ResolverSituation& situation) {
  const ResolverFiles& all = situation.files;
  ResolverFiles files;
  const auto add = [&](const std::string& path) { files.emplace(path, TextOf(all, path)); };
  if (situation.kind == ResolverKind::kResolved) {
    for (const auto& [name, path] : SystemdDropIns(all, "dnssec-trust-anchors.d", ".positive")) {
      add(path);
    }
  } else if (situation.kind == ResolverKind::kDnsmasq) {
    files = FilesIn(all, "/etc/dnsmasq.d", "");
    add("/etc/dnsmasq.conf");
  } else if (situation.kind == ResolverKind::kUnbound) {
    files = FilesIn(all, "/etc/unbound/unbound.conf.d", ".conf");
    add("/etc/unbound/unbound.conf");
  } else if (situation.kind == ResolverKind::kBind) {
    for (const char* path : {"/etc/bind/named.conf", kBindLocal, kBindOptions}) add(path);
    for (const auto& [path, text] : FilesIn(all, "/etc/bind", "")) {
      if (FindInConfig(files, absl::StrCat(R"((include)\s*")", RE2::QuoteMeta(path), "\""))) {
        add(path);
      }
    }
  }
  return files;
}

// The content that the plan gives a file; at first, what the file has now.
std::string& ContentFor(const std::string& path, const ResolverSituation& situation,
                        ResolverPlan& plan) {
  const auto found = std::ranges::find(plan.files, path, &FileChange::path);
  if (found != plan.files.end()) return found->content;
  plan.files.push_back({path, TextOf(situation.files, path)});
  return plan.files.back().content;
}

// Keeps what the file has, as an operator may have chosen the same name.
void AppendTo(const std::string& path, const std::string& text, const ResolverSituation& situation,
              ResolverPlan& plan) {
  std::string& content = ContentFor(path, situation, plan);
  if (!content.empty() && !content.ends_with('\n')) content += '\n';
  content += text;
}

// One line for each trust anchor.
std::string AnchorLines(const ResolverSituation& situation, auto make_line) {
  std::string lines;
  for (const std::string& anchor : situation.anchors)
    absl::StrAppend(&lines, make_line(anchor), "\n");
  return lines;
}

std::vector<std::string> OnlyValidatesWith(const ResolverSituation& situation,
                                           const char* setting) {
  if (situation.anchors.empty()) return {};
  return {absl::StrCat("the trust anchor has an effect only if this resolver has ", setting, ".")};
}

std::string HintForZone(const ResolverSituation& situation, const ConfigMatch& zone) {
  return absl::StrFormat("%s already defines the zone; make it forward to %s port %d, or remove it",
                         zone.path, situation.dns_address, situation.dns_port);
}

std::string RecursorText(const SocketAddress& server) {
  const bool is_simple = server.port == dns::kDnsPort && server.scope == 0;
  return is_simple ? server.ip.ToString() : server.ToString();
}

// Returns the agent's settings for them.
std::string UseRecursors(const std::vector<std::string>& recursors,
                         const ResolverSituation& situation, ResolverPlan& plan) {
  plan.recursors = recursors;
  if (recursors.empty()) return "recursors = []\n";
  std::string text = absl::StrCat("recursors = [\"", absl::StrJoin(recursors, "\", \""), "\"]\n");
  if (situation.looping_zones.empty()) return text;
  plan.warnings.push_back(absl::StrFormat(
      "the name servers forward %s to this agent. To prevent a forwarding loop, it will not ask "
      "them for those names. If they have records there, add that subzone to forward_zones.",
      absl::StrJoin(situation.looping_zones, ", ")));
  text += "forward_zones {\n";
  for (const std::string& zone : situation.looping_zones)
    absl::StrAppend(&text, "  \"", zone, "\" = []\n");
  return text + "}\n";
}

// Docker gives containers the machine's name servers, except for those on loopback.
constexpr char kKeepsEncryption[] =
    "the agent has a recursor over TLS, so this machine's name servers are not added as plain "
    "ones. Names that only they know need dns_config.forward_zones.";

bool DockerCopiesServers(const ResolverSituation& situation) {
  return situation.has_docker &&
         !absl::StrContains(TextOf(situation.files, kDockerConfig), "\"dns\"");
}

// systemd-resolved takes its global servers to be interchangeable, so the agent cannot share that
// list with servers that deny the domain. Those become its recursors.
absl::Status ForwardFromResolved(const ResolverSituation& situation, ResolverPlan& plan) {
  const ResolvedConfig config = ReadResolvedConfig(situation.files);
  const std::string agent = absl::StrCat(situation.dns_address, ":", situation.dns_port);
  std::vector<std::string> agents = {agent}, others, sources;
  for (const auto& [value, path] : config.servers) {
    const std::optional<SocketAddress> server = ParseResolvedServer(value);
    if (!server || server->ToString() == agent) continue;
    if (server->port == situation.dns_port && server->port != dns::kDnsPort) {
      agents.push_back(value);
      continue;
    }
    others.push_back(RecursorText(*server));
    sources.push_back(absl::StrFormat("DNS=%s in %s", value, path));
  }
  if (config.servers.empty()) sources = others = situation.implicit_servers;
  if (config.tls.value == "yes" || (!config.tls.value.empty() && !others.empty())) {
    return absl::FailedPreconditionError(absl::StrFormat(
        "%s sets DNSOverTLS=%s, and setup does not turn off encryption; see \"systemd-resolved\" "
        "in docs/reference/resolvers.md",
        config.tls.path, config.tls.value));
  }
  std::string name = "pharos.conf";
  if (!others.empty() || config.clears_list) {
    // It must be read last. `_` sorts after `.`.
    name = "zz-pharos.conf";
    if (name <= config.last_drop_in) {
      name = absl::StrCat(absl::StripSuffix(config.last_drop_in, ".conf"), "_pharos.conf");
    }
  }
  AppendTo(
      "/etc/systemd/resolved.conf.d/" + name,
      absl::StrFormat("# %s[Resolve]\n%sDNS=%s\nDomains=~%s\n", kHead,
                      others.empty() ? "" : "DNS=\n", absl::StrJoin(agents, " "), situation.domain),
      situation, plan);
  plan.hint =
      "check in `resolvectl status` that a link has a routable address, and that no link "
      "claims the domain";
  if (others.empty()) return absl::OkStatus();
  const std::string replaces =
      absl::StrCat("the agent replaces the global servers of systemd-resolved (",
                   absl::StrJoin(sources, ", "), ")");
  if (DockerCopiesServers(situation) && LinkServers(situation.files).empty()) {
    return absl::FailedPreconditionError(absl::StrCat("if ", replaces, ", ", kDockerAdvice));
  }
  if (situation.has_tls_recursor) {
    plan.warnings.push_back(absl::StrCat(replaces, ", and ", kKeepsEncryption));
    return absl::OkStatus();
  }
  // The name puts them before any other recursors, which may not know the same names.
  plan.files.push_back({"/etc/pharos.d/00-recursors.hcl",
                        absl::StrCat("# ", kHead, UseRecursors(others, situation, plan))});
  plan.reloads_agent = true;
  plan.warnings.push_back(
      replaces + " and forwards external names to them. Run setup again after you change them.");
  return absl::OkStatus();
}

void TrustInResolved(const ResolverSituation& situation, ResolverPlan& plan) {
  const std::string ours = "/etc/dnssec-trust-anchors.d/pharos";
  const RE2 exemption(absl::StrCat(R"((?im)^[ \t]*)", DomainPattern(situation), R"([ \t\r]*$\n?)"));
  bool has_exemptions = false;
  for (const auto& [name, path] :
       SystemdDropIns(situation.files, "dnssec-trust-anchors.d", ".negative")) {
    std::string text = situation.files.at(path);
    has_exemptions |= RE2::PartialMatch(text, R"((?m)^\s*[^#;\s])");
    // An exemption overrides an anchor. A file in /etc hides one of the same name elsewhere.
    if (!situation.anchors.empty() && RE2::GlobalReplace(&text, exemption, "") > 0) {
      plan.files.push_back({"/etc/dnssec-trust-anchors.d/" + name, text});
    }
  }
  if (!situation.anchors.empty()) {
    ContentFor(ours + ".positive", situation, plan) =
        AnchorLines(situation, [&](const std::string& anchor) {
          return absl::StrCat(situation.domain, ". IN DS ", anchor);
        });
    return;
  }
  std::string domains = situation.domain + "\n";
  if (!has_exemptions) {
    absl::StrAppend(&domains, "# The built-in exemptions, which this file replaces:\n",
                    kResolvedExemptions);
    for (int network = kPrivate172First; network <= kPrivate172Last; ++network) {
      absl::StrAppend(&domains, network, ".172.in-addr.arpa\n");
    }
  }
  AppendTo(ours + ".negative", domains, situation, plan);
}

absl::StatusOr<ResolverPlan> ForResolved(const ResolverSituation& situation) {
  ResolverPlan plan{.name = "systemd-resolved",
                    .units = {"systemd-resolved"},
                    .warnings = OnlyValidatesWith(situation, "DNSSEC=yes")};
  if (!situation.forwards) RETURN_IF_ERROR(ForwardFromResolved(situation, plan));
  TrustInResolved(situation, plan);
  return plan;
}

ResolverPlan ForDnsmasq(const ResolverSituation& situation) {
  std::string text = absl::StrCat("# ", kHead);
  if (!situation.forwards) {
    absl::StrAppendFormat(&text, "server=/%1$s/%2$s#%3$d\nrebind-domain-ok=/%1$s/\n",
                          situation.domain, situation.dns_address, situation.dns_port);
  }
  text += AnchorLines(situation, [&](const std::string& anchor) {
    return absl::StrCat("trust-anchor=", situation.domain, ",",
                        absl::StrReplaceAll(anchor, {{" ", ","}}));
  });
  ResolverPlan plan{
      .name = "dnsmasq",
      .units = {"dnsmasq"},
      .warnings = OnlyValidatesWith(situation, "the option dnssec"),
      .hint = "check that it reads /etc/dnsmasq.d, and has no other rule for the domain"};
  AppendTo("/etc/dnsmasq.d/pharos.conf", text, situation, plan);
  return plan;
}

// Without forward-no-cache, the root's cached denial of the domain would override an anchor. An
// anchor overrides domain-insecure.
ResolverPlan ForUnbound(const ResolverSituation& situation) {
  std::string trust = AnchorLines(situation, [&](const std::string& anchor) {
    return absl::StrFormat("  trust-anchor: \"%s. DS %s\"", situation.domain, anchor);
  });
  if (trust.empty()) trust = absl::StrFormat("  domain-insecure: \"%s\"\n", situation.domain);
  std::string text =
      absl::StrFormat("# %sserver:\n  do-not-query-localhost: no\n%s  private-domain: \"%s\"\n",
                      kHead, trust, situation.domain);
  ResolverPlan plan{
      .name = "unbound",
      .units = {"unbound"},
      .hint =
          "check that it includes /etc/unbound/unbound.conf.d, and has no local-zone or "
          "outdated trust anchor for the domain"};
  const std::string settings = R"((?:\s+(?:forward|stub)-[^z\s][\w-]*:\s*\S+)*)";
  const std::optional<ConfigMatch> zone = FindInConfig(
      ConfigOf(situation), absl::StrCat("((?:forward|stub)-zone:", settings, R"(\s+name:\s*)",
                                        DomainPattern(situation), settings, R"()(?:\s|$))"));
  if (zone) {
    plan.hint = HintForZone(situation, *zone);
    if (!situation.anchors.empty() && !RE2::PartialMatch(zone->text, R"(no-cache:\s*"?yes)")) {
      ContentFor(zone->path, situation, plan)
          .insert(
              zone->offset + zone->text.size(),
              absl::StrCat("\n  ", zone->text.substr(0, zone->text.find('-')), "-no-cache: yes"));
    }
  } else if (!situation.forwards) {
    absl::StrAppendFormat(&text,
                          "  infra-host-ttl: 1\n"
                          "forward-zone:\n"
                          "  name: \"%s.\"\n"
                          "  forward-addr: %s@%d\n"
                          "  forward-no-cache: yes\n",
                          situation.domain, situation.dns_address, situation.dns_port);
  }
  AppendTo("/etc/unbound/unbound.conf.d/pharos.conf", text, situation, plan);
  return plan;
}

// BIND refuses to start with a second zone of the same name, or a second validate-except.
absl::StatusOr<ResolverPlan> ForBind(const ResolverSituation& situation) {
  ResolverPlan plan{.name = "BIND",
                    .units = {"named"},
                    .hint = "check its allow-recursion, deny-answer-addresses and trust anchors"};
  const ResolverFiles config = ConfigOf(situation);
  const std::string domain = DomainPattern(situation);
  std::string added;
  if (const auto zone = FindInConfig(config, absl::StrCat(R"((\bzone)\s+)", domain, R"([\s{])"))) {
    plan.hint = HintForZone(situation, *zone);
  } else if (!situation.forwards) {
    added = absl::StrFormat(
        "zone \"%s\" {\n  type forward;\n  forward only;\n  forwarders { %s port %d; };\n};\n",
        situation.domain, situation.dns_address, situation.dns_port);
  }
  added += AnchorLines(situation, [&](const std::string& anchor) {
    const size_t digest = anchor.rfind(' ') + 1;
    return absl::StrFormat("trust-anchors { \"%s.\" static-ds %s\"%s\"; };", situation.domain,
                           anchor.substr(0, digest), anchor.substr(digest));
  });
  if (!added.empty()) AppendTo(kBindLocal, absl::StrCat("// ", kHead, added), situation, plan);
  const auto exemption = FindInConfig(
      config, absl::StrCat(R"(validate-except\s*\{(?:[^}]*;)?\s*()", domain, R"(\s*;))"));
  const auto insert_after = [&](const ConfigMatch& match, const std::string& text) {
    ContentFor(match.path, situation, plan).insert(match.offset + match.text.size(), text);
  };
  const std::string entry = absl::StrFormat(" \"%s\";", situation.domain);
  if (exemption && !situation.anchors.empty()) {
    ContentFor(exemption->path, situation, plan).erase(exemption->offset, exemption->text.size());
  } else if (exemption || !situation.anchors.empty()) {
    return plan;
  } else if (const auto list = FindInConfig(config, R"((validate-except\s*\{))")) {
    insert_after(*list, entry);
  } else if (const auto options = FindInConfig(config, R"((?:^|[\s;])(options\s*\{))")) {
    insert_after(*options, absl::StrCat("\n\tvalidate-except {", entry, " };"));
  } else {
    return absl::FailedPreconditionError(absl::StrFormat(
        "%s has no options block; add this to BIND's options: validate-except {%s };", kBindOptions,
        entry));
  }
  return plan;
}

bool IsGenerated(const ResolverSituation& situation) {
  return situation.resolv_conf_target.starts_with("/run/") ||
         situation.resolv_conf_target.starts_with("/var/run/");
}

// Keeps the program that maintains /etc/resolv.conf from undoing a change, or else warns. Returns
// the file in which that program then lists its name servers, if there is one.
std::string KeepResolvConf(const ResolverSituation& situation, ResolverPlan& plan) {
  if (IsGenerated(situation)) return situation.resolv_conf_target;
  const ResolverFiles leases = FilesIn(situation.files, "/var/lib/dhcp", ".leases");
  std::string writer;
  RE2::PartialMatch(TextOf(situation.files, kResolvConf),
                    R"((?im)^[#;].*(?:generated|created) by ([\w/-]+))", &writer);
  if (!writer.empty() && !absl::StrContains(writer, "dhclient")) {
    plan.warnings.push_back(absl::StrFormat(
        "%s wrote %s, and may overwrite this change. To prevent that, see \"resolv.conf\" in "
        "docs/reference/resolvers.md.",
        writer, kResolvConf));
  } else if (!writer.empty() || FindInConfig(leases, "(domain-name-servers)")) {
    constexpr char kServers[] = "/run/pharos-dhclient.conf";
    plan.files.push_back(
        {"/etc/dhcp/dhclient-enter-hooks.d/pharos",
         absl::StrFormat(
             "# %smake_resolv_conf() {\n"
             "  [ -z \"$new_domain_name_servers\" ] ||\n"
             "    (umask 022; printf 'nameserver %%s\\n' $new_domain_name_servers >%s)\n"
             "}\n",
             kHead, kServers)});
    return kServers;
  }
  return "";
}

// Without a resolver on the machine, the agent is one: at port 53, with the servers that the
// machine had.
ResolverPlan ForPlain(const ResolverSituation& situation) {
  ResolverPlan plan{.name = "none (the agent will act as the resolver)", .units = {"pharos"}};
  const std::string before = TextOf(situation.files, kResolvConf);
  std::vector<std::string> recursors;
  if (const std::string file = KeepResolvConf(situation, plan); !file.empty()) {
    recursors.push_back("file:" + file);
  }
  for (const SocketAddress& server : dns::ReadNameservers(before)) {
    if (!server.ip.IsLoopback()) recursors.push_back(RecursorText(server));
  }
  std::string resolv_conf = absl::StrCat("# ", kHead, "nameserver ", situation.dns_address, "\n");
  for (const absl::string_view line : absl::StrSplit(before, '\n', absl::SkipEmpty())) {
    if (dns::NameserversOf(std::string(line)).empty()) absl::StrAppend(&resolv_conf, line, "\n");
  }
  if (situation.has_tls_recursor) {
    recursors.clear();
    plan.warnings.emplace_back(kKeepsEncryption);
  } else if (recursors.empty()) {
    plan.warnings.emplace_back(
        "/etc/resolv.conf lists no name server on another machine, so external names will not "
        "resolve until you add recursors to /etc/pharos.d/resolver.hcl.");
  }
  if (DockerCopiesServers(situation)) plan.warnings.push_back(absl::StrCat(kDockerAdvice, "."));
  const std::string earlier_port =
      situation.dns_port == 53 ? "" : absl::StrCat("  dns_alt = ", situation.dns_port);
  plan.files.push_back(
      {kAgentAsResolver, absl::StrFormat("# %sports { dns = 53%s }\n%s", kHead, earlier_port,
                                         UseRecursors(recursors, situation, plan))});
  plan.files.push_back({kResolvConf, resolv_conf});
  return plan;
}

// Has glibc ask the resolver first. The other servers remain for when it fails.
absl::Status StopRotation(const ResolverSituation& situation, ResolverPlan& plan) {
  std::string text = TextOf(situation.files, kResolvConf);
  if (!Rotates(text) || NameserversInUse(text).size() < 2) return absl::OkStatus();
  if (IsGenerated(situation)) {
    return absl::FailedPreconditionError(absl::StrFormat(
        "`options rotate` spreads queries over all name servers, and %s is generated (%s); remove "
        "the option from the settings of the program that writes it",
        kResolvConf, situation.resolv_conf_target));
  }
  while (RE2::Replace(&text, kRotateOption, R"(\1)")) {
  }
  RE2::GlobalReplace(&text, R"((?m)^options[ \t\r]*$\n?)", "");
  std::vector<std::string> lines = absl::StrSplit(text, '\n');
  const auto first = std::ranges::find_if(
      lines, [](const auto& line) { return !dns::NameserversOf(line).empty(); });
  const auto resolver = std::find_if(first, lines.end(), [&](const std::string& line) {
    return dns::ReadNameservers(line) == std::vector{situation.resolver};
  });
  if (resolver != lines.end()) std::rotate(first, resolver, resolver + 1);
  plan.files.push_back({kResolvConf, absl::StrJoin(lines, "\n")});
  return absl::OkStatus();
}

absl::StatusOr<ResolverPlan> ForResolver(const ResolverSituation& situation) {
  switch (situation.kind) {
    case ResolverKind::kResolved:
      return ForResolved(situation);
    case ResolverKind::kDnsmasq:
      return ForDnsmasq(situation);
    case ResolverKind::kUnbound:
      return ForUnbound(situation);
    case ResolverKind::kBind:
      return ForBind(situation);
    case ResolverKind::kPlain:
      return ForPlain(situation);
    case ResolverKind::kOther:
      break;
  }
  return ResolverPlan{.name = situation.resolver.ip.ToString()};
}

}  // namespace

std::string WithoutAgent(const std::string& now, const std::string& written,
                         const std::string& before) {
  const std::vector<std::string> ours = dns::NameserversOf(written),
                                 present = dns::NameserversOf(now);
  std::string result;
  for (const absl::string_view piece : absl::StrSplit(absl::StripSuffix(now, "\n"), '\n')) {
    const std::string line = absl::StrCat(piece, "\n");
    if (line == absl::StrCat("# ", kHead)) continue;
    if (dns::NameserversOf(line) != ours) {
      result += line;
      continue;
    }
    for (const std::string& server : dns::NameserversOf(before)) {
      const bool stays = std::ranges::count(present, server) > std::ranges::count(ours, server);
      if (!stays) absl::StrAppend(&result, "nameserver ", server, "\n");
    }
  }
  return result;
}

std::string WithRecursorsInstead(const std::string& resolv_conf,
                                 const std::vector<std::string>& agent,
                                 const std::vector<std::string>& recursors) {
  std::string rest;
  for (const absl::string_view line : absl::StrSplit(absl::StripSuffix(resolv_conf, "\n"), '\n')) {
    const std::vector<std::string> server = dns::NameserversOf(std::string(line));
    if (server.empty()) {
      absl::StrAppend(&rest, line, "\n");
    } else if (std::ranges::count(agent, server[0]) == 0) {
      return resolv_conf;
    }
  }
  for (const std::string& server : recursors) absl::StrAppend(&rest, "nameserver ", server, "\n");
  return rest;
}

std::vector<std::string> ReverseZonesAround(const std::vector<IpAddress>& addresses) {
  std::vector<std::string> zones;
  const auto add = [&zones](const std::string& zone) {
    if (std::ranges::count(zones, zone) == 0) zones.push_back(zone);
  };
  for (const IpAddress& ip : addresses) {
    if (ip.IsLoopback() || ip.ToString().starts_with("fe80:")) continue;
    // Networks of whole bytes, up to the usual /24 and /64.
    std::string zone = ip.is_v4() ? "in-addr.arpa" : "ip6.arpa";
    for (const uint8_t byte : ip.octets().first(ip.is_v4() ? 3 : 8)) {
      zone = ip.is_v4() ? absl::StrFormat("%d.%s", byte, zone)
                        : absl::StrFormat("%x.%x.%s", byte % 16, byte / 16, zone);
      add(zone);
    }
  }
  add("10.in-addr.arpa");
  add("168.192.in-addr.arpa");
  for (int network = kPrivate172First; network <= kPrivate172Last; ++network)
    add(absl::StrCat(network, ".172.in-addr.arpa"));
  std::ranges::stable_sort(zones, {}, [](const std::string& zone) { return zone.size(); });
  return zones;
}

std::vector<SocketAddress> NameserversInUse(const std::string& resolv_conf) {
  std::vector<SocketAddress> servers = dns::ReadNameservers(resolv_conf);
  if (servers.empty()) return dns::ReadNameservers("nameserver 127.0.0.1");
  servers.resize(std::min(servers.size(), kGlibcServersMax));
  return servers;
}

bool Rotates(const std::string& resolv_conf) {
  return RE2::PartialMatch(resolv_conf, kRotateOption);
}

std::string TextOf(const ResolverFiles& files, const std::string& path) {
  const auto found = files.find(path);
  return found == files.end() ? "" : found->second;
}

std::vector<std::string> ImplicitServers(const ResolverFiles& files) {
  if (!ReadResolvedConfig(files).servers.empty()) return {};
  const std::vector<SocketAddress> of_links = LinkServers(files);
  std::vector<std::string> servers;
  for (const std::string& text : dns::NameserversOf(TextOf(files, kResolvedUplinks))) {
    const std::optional<SocketAddress> server = ParseResolvedServer(text);
    if (server && std::ranges::count(of_links, server->ip, &SocketAddress::ip) == 0) {
      servers.push_back(RecursorText(*server));
    }
  }
  return servers;
}

bool HasAnchors(const ResolverSituation& situation) {
  const ResolverFiles config = ConfigOf(situation);
  return std::ranges::all_of(situation.anchors, [&](const std::string& anchor) {
    const std::string digest = RE2::QuoteMeta(anchor.substr(anchor.rfind(' ') + 1));
    return FindInConfig(config, absl::StrCat("(", digest, ")")).has_value();
  });
}

absl::StatusOr<ResolverKind> DetectResolver(const IpAddress& server, std::string_view port_holder) {
  if (server.ToString() == kResolvedStub) return ResolverKind::kResolved;
  if (!server.IsLoopback()) return ResolverKind::kPlain;
  const std::string_view holder = port_holder.substr(0, port_holder.find(' '));
  if (holder == "systemd-resolve") return ResolverKind::kResolved;
  if (holder == "dnsmasq") return ResolverKind::kDnsmasq;
  if (holder == "unbound") return ResolverKind::kUnbound;
  if (holder == "named") return ResolverKind::kBind;
  if (holder.empty() || holder == "pharos") return ResolverKind::kPlain;
  return absl::FailedPreconditionError(
      absl::StrFormat("the resolver at %s is %s, which this command cannot configure; see \"Behind "
                      "another resolver\" in docs/guides/dns-forwarding.md",
                      server.ToString(), holder));
}

absl::StatusOr<ResolverPlan> PlanResolver(const ResolverSituation& situation) {
  ASSIGN_OR_RETURN(ResolverPlan plan, ForResolver(situation));
  if (situation.kind != ResolverKind::kPlain) RETURN_IF_ERROR(StopRotation(situation, plan));
  return plan;
}

}  // namespace pharos::agent
