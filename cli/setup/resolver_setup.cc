#include "cli/setup/resolver_setup.h"

#include <algorithm>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "base/ip_address.h"

namespace pharos::agent {
namespace {

constexpr std::string_view kResolvedStub = "127.0.0.53";
constexpr char kHead[] = "Written by `pharos setup`; `pharos setup -undo` takes it back.\n";

// One line for each trust anchor.
std::string AnchorLines(const ResolverSituation& situation, auto make_line) {
  std::string lines;
  for (const std::string& anchor : situation.anchors)
    absl::StrAppend(&lines, make_line(anchor), "\n");
  return lines;
}

std::string OnlyValidatesWith(const ResolverSituation& situation, const char* setting) {
  if (situation.anchors.empty()) return "";
  return absl::StrCat("the trust anchor has an effect only if this resolver has ", setting, ".");
}

ResolverPlan ForResolved(const ResolverSituation& situation) {
  const std::string anchors = AnchorLines(situation, [&](const std::string& anchor) {
    return absl::StrCat(situation.domain, ". IN DS ", anchor);
  });
  const std::string trust = "/etc/dnssec-trust-anchors.d/pharos";
  return {.name = "systemd-resolved",
          .files = {{"/etc/systemd/resolved.conf.d/pharos.conf",
                     absl::StrFormat("# %s[Resolve]\nDNS=%s:%d\nDomains=~%s\n", kHead,
                                     situation.dns_address, situation.dns_port, situation.domain)},
                    anchors.empty() ? FileChange{trust + ".negative", situation.domain + "\n"}
                                    : FileChange{trust + ".positive", anchors}},
          .units = {"systemd-resolved"},
          .warning = OnlyValidatesWith(situation, "DNSSEC=yes")};
}

ResolverPlan ForDnsmasq(const ResolverSituation& situation) {
  const std::string anchors = AnchorLines(situation, [&](const std::string& anchor) {
    return absl::StrCat("trust-anchor=", situation.domain, ",",
                        absl::StrReplaceAll(anchor, {{" ", ","}}));
  });
  return {.name = "dnsmasq",
          .files = {{"/etc/dnsmasq.d/pharos.conf",
                     absl::StrFormat("# %sserver=/%s/%s#%d\nrebind-domain-ok=/%s/\n%s", kHead,
                                     situation.domain, situation.dns_address, situation.dns_port,
                                     situation.domain, anchors)}},
          .units = {"dnsmasq"},
          .warning = OnlyValidatesWith(situation, "the option dnssec")};
}

// Without forward-no-cache, the root's cached denial of the domain would override an anchor.
ResolverPlan ForUnbound(const ResolverSituation& situation) {
  std::string trust = AnchorLines(situation, [&](const std::string& anchor) {
    return absl::StrFormat("  trust-anchor: \"%s. DS %s\"", situation.domain, anchor);
  });
  if (trust.empty()) trust = absl::StrFormat("  domain-insecure: \"%s\"\n", situation.domain);
  return {.name = "unbound",
          .files = {{"/etc/unbound/unbound.conf.d/pharos.conf",
                     absl::StrFormat("# %1$sserver:\n"
                                     "  do-not-query-localhost: no\n"
                                     "%5$s"
                                     "  private-domain: \"%2$s\"\n"
                                     "  infra-host-ttl: 1\n"
                                     "forward-zone:\n"
                                     "  name: \"%2$s.\"\n"
                                     "  forward-addr: %3$s@%4$d\n"
                                     "  forward-no-cache: yes\n",
                                     kHead, situation.domain, situation.dns_address,
                                     situation.dns_port, trust)}},
          .units = {"unbound"}};
}

absl::StatusOr<ResolverPlan> ForBind(const ResolverSituation& situation, const ReadText& read) {
  constexpr char kLocal[] = "/etc/bind/named.conf.local",
                 kOptions[] = "/etc/bind/named.conf.options";
  std::string local = read(kLocal).value_or("");
  std::string options = read(kOptions).value_or("");
  if (!local.empty() && !local.ends_with('\n')) local += '\n';
  absl::StrAppendFormat(
      &local,
      "// %szone \"%s\" {\n  type forward;\n  forward only;\n  forwarders { %s port "
      "%d; };\n};\n",
      kHead, situation.domain, situation.dns_address, situation.dns_port);
  const bool has_exceptions = absl::StrContains(options, "validate-except");
  if (!situation.anchors.empty()) {
    local += AnchorLines(situation, [&](const std::string& anchor) {
      const size_t digest = anchor.rfind(' ') + 1;
      return absl::StrFormat("trust-anchors { \"%s.\" static-ds %s\"%s\"; };", situation.domain,
                             anchor.substr(0, digest), anchor.substr(digest));
    });
    return ResolverPlan{
        .name = "BIND",
        .files = {{kLocal, local}},
        .units = {"named"},
        .warning = has_exceptions
                       ? "validate-except overrides the trust anchor if it lists the domain."
                       : ""};
  }
  const size_t begin = options.find("options {");
  if (begin == std::string::npos || has_exceptions) {
    return absl::FailedPreconditionError(
        absl::StrFormat("%s differs from the Debian default; add this to its options block: "
                        "validate-except { \"%s\"; };",
                        kOptions, situation.domain));
  }
  options.insert(options.find('{', begin) + 1,
                 absl::StrFormat("\n\tvalidate-except { \"%s\"; };", situation.domain));
  return ResolverPlan{
      .name = "BIND", .files = {{kLocal, local}, {kOptions, options}}, .units = {"named"}};
}

// Without a resolver on the machine, the agent is one: at port 53, with the servers that the
// machine had.
absl::StatusOr<ResolverPlan> ForPlain(const ResolverSituation& situation) {
  std::vector<std::string> recursors;
  for (const std::string& server : NameserversOf(situation.resolv_conf)) {
    const std::optional<IpAddress> ip = IpAddress::Parse(server);
    if (ip && !ip->IsLoopback()) recursors.push_back(absl::StrCat("\"", server, "\""));
  }
  std::string resolv_conf = absl::StrCat("# ", kHead, "nameserver ", situation.dns_address, "\n");
  for (const absl::string_view line :
       absl::StrSplit(situation.resolv_conf, '\n', absl::SkipEmpty())) {
    if (!absl::StartsWith(line, "nameserver")) absl::StrAppend(&resolv_conf, line, "\n");
  }
  ResolverPlan plan{
      .name = "none (the agent will act as the resolver)", .files = {}, .units = {"pharos"}};
  if (recursors.empty()) {
    plan.warning =
        "/etc/resolv.conf lists no name server on another machine, so external names will not "
        "resolve until you add recursors to /etc/pharos.d/resolver.hcl.";
  }
  const std::string earlier_port =
      situation.dns_port == 53 ? "" : absl::StrCat("  dns_alt = ", situation.dns_port);
  plan.files.push_back({"/etc/pharos.d/resolver.hcl",
                        absl::StrFormat("# %sports { dns = 53%s }\nrecursors = [%s]\n", kHead,
                                        earlier_port, absl::StrJoin(recursors, ", "))});
  plan.files.push_back({"/etc/resolv.conf", resolv_conf});
  return plan;
}

}  // namespace

std::vector<std::string> NameserversOf(const std::string& resolv_conf) {
  std::vector<std::string> found;
  for (const absl::string_view line : absl::StrSplit(resolv_conf, '\n')) {
    const std::vector<std::string> words =
        absl::StrSplit(line, absl::ByAnyChar(" \t"), absl::SkipEmpty());
    if (words.size() > 1 && words[0] == "nameserver") found.push_back(words[1]);
  }
  return found;
}

std::string WithoutAgent(const std::string& now, const std::string& written,
                         const std::string& before) {
  const std::vector<std::string> ours = NameserversOf(written), present = NameserversOf(now);
  std::string result;
  for (const absl::string_view piece : absl::StrSplit(absl::StripSuffix(now, "\n"), '\n')) {
    const std::string line = absl::StrCat(piece, "\n");
    if (line == absl::StrCat("# ", kHead)) continue;
    if (NameserversOf(line) != ours) {
      result += line;
      continue;
    }
    for (const std::string& server : NameserversOf(before)) {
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
    const std::vector<std::string> server = NameserversOf(std::string(line));
    if (server.empty()) {
      absl::StrAppend(&rest, line, "\n");
    } else if (std::ranges::count(agent, server[0]) == 0) {
      return resolv_conf;
    }
  }
  for (const std::string& server : recursors) absl::StrAppend(&rest, "nameserver ", server, "\n");
  return rest;
}

absl::StatusOr<ResolverKind> DetectResolver(const std::string& resolv_conf,
                                            std::string_view port_holder) {
  const std::vector<std::string> servers = NameserversOf(resolv_conf);
  const std::string first = servers.empty() ? "127.0.0.1" : servers[0];
  if (first == kResolvedStub) return ResolverKind::kResolved;
  const std::optional<IpAddress> ip = IpAddress::Parse(first);
  if (!ip || !ip->IsLoopback()) return ResolverKind::kPlain;
  const std::string_view holder = port_holder.substr(0, port_holder.find(' '));
  if (holder == "systemd-resolve") return ResolverKind::kResolved;
  if (holder == "dnsmasq") return ResolverKind::kDnsmasq;
  if (holder == "unbound") return ResolverKind::kUnbound;
  if (holder == "named") return ResolverKind::kBind;
  if (holder.empty()) return ResolverKind::kPlain;
  return absl::FailedPreconditionError(
      absl::StrFormat("the resolver at %s is %s, which this command cannot configure; see \"Behind "
                      "another resolver\" in docs/guides/dns-forwarding.md",
                      first, holder));
}

absl::StatusOr<ResolverPlan> PlanResolver(const ResolverSituation& situation,
                                          const ReadText& read) {
  switch (situation.kind) {
    case ResolverKind::kResolved:
      return ForResolved(situation);
    case ResolverKind::kDnsmasq:
      return ForDnsmasq(situation);
    case ResolverKind::kUnbound:
      return ForUnbound(situation);
    case ResolverKind::kBind:
      return ForBind(situation, read);
    case ResolverKind::kPlain:
      break;
  }
  return ForPlain(situation);
}

}  // namespace pharos::agent
