// `pharos tls`: an authority and certificates for a cluster. `tls ca create` and `tls cert create`
// have the options, files and messages of Consul's; `tls create` does what a cluster needs at once.

#include <filesystem>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "base/files/file.h"
#include "base/random.h"
#include "base/status_macros.h"
#include "cli/client/api_command.h"
#include "net/tls/certificate_authority.h"

namespace pharos::agent {
namespace {

constexpr size_t kPemOctetsMax = size_t{1} << 20;
constexpr int kFilesMax = 100'000;
constexpr int kModeOfKey = 0600, kModeOfCertificate = 0644;
constexpr std::string_view kWarning =
    "==> WARNING: Server Certificates grants authority to become a\n"
    "    server and access all state in the cluster including root keys\n"
    "    and all ACL tokens. Do not distribute them to production hosts\n"
    "    that are not server nodes. Store them as securely as CA keys.\n";

constexpr Flag kDomain = {"domain", "string", "Domain of the cluster. Default: consul."};
constexpr Flag kDatacenter = {"dc", "string",
                              "Datacenter that the certificates are for. Default: dc1."};

absl::StatusOr<int> ReadNumber(const ParsedFlags& parsed, std::string_view name, int otherwise,
                               int least) {
  const std::string text(parsed.Last(name));
  int number = otherwise;
  if (!text.empty() && (!absl::SimpleAtoi(text, &number) || number < least)) {
    return absl::InvalidArgumentError(
        absl::StrFormat("-%s is \"%s\"; expected an integer of at least %d", name, text, least));
  }
  return number;
}

std::vector<std::string> ValuesOf(const ParsedFlags& parsed, std::string_view name) {
  std::vector<std::string> found;
  for (const auto& [flag, value] : parsed.values) {
    if (flag == name) found.push_back(value);
  }
  return found;
}

bool IsTaken(const std::string& path) {
  std::error_code ignored;
  return std::filesystem::exists(std::filesystem::symlink_status(path, ignored));
}

// Two files, NAME.pem and NAME-key.pem.
absl::Status SaveKeyFile(const std::string& name, const CertificateAndKey& pem, std::ostream& out) {
  const std::string certificate = name + ".pem", key = name + "-key.pem";
  RETURN_IF_ERROR(ReplaceFile(key, pem.key, kModeOfKey));
  RETURN_IF_ERROR(ReplaceFile(certificate, pem.certificate, kModeOfCertificate));
  out << "==> Saved " << certificate << "\n==> Saved " << key << "\n";
  return absl::OkStatus();
}

std::string AuthorityName(const std::string& domain) { return absl::StrCat(domain, "-agent-ca"); }

absl::Status SaveAuthority(AuthorityOptions options, const std::string& domain, std::ostream& out) {
  const std::string name = AuthorityName(domain);
  for (const std::string& path : {name + ".pem", name + "-key.pem"}) {
    if (IsTaken(path)) return absl::AlreadyExistsError(path + " already exists.");
  }
  if (options.common_name.empty()) {
    options.common_name = absl::StrFormat("Pharos Agent CA %x", SecureRandomU64());
  }
  ASSIGN_OR_RETURN(const CertificateAndKey pem, CreateAuthority(options));
  return SaveKeyFile(name, pem, out);
}

absl::StatusOr<CertificateAndKey> ReadAuthority(const std::string& certificate,
                                                const std::string& key) {
  CertificateAndKey authority;
  const auto read = [](std::string_view what, const std::string& path, std::string& target) {
    absl::StatusOr<std::string> text = ReadFile(path, kPemOctetsMax);
    if (!text.ok()) {
      return absl::Status(text.status().code(),
                          absl::StrFormat("Error reading %s: %s", what, text.status().message()));
    }
    target = *std::move(text);
    return absl::OkStatus();
  };
  RETURN_IF_ERROR(read("CA", certificate, authority.certificate));
  RETURN_IF_ERROR(read("CA key", key, authority.key));
  return authority;
}

// Whom a certificate is for. Consul's agents know a server by the name `server.DC.DOMAIN`.
struct Holder {
  std::string kind;  // server, client or cli
  std::string datacenter, domain, node;
};

// Returns the name of the files, without `.pem` and `-key.pem`.
absl::StatusOr<std::string> SaveCertificate(const CertificateAndKey& authority,
                                            const Holder& holder, CertificateOptions options,
                                            std::ostream& out) {
  options.common_name = absl::StrCat(holder.kind, ".", holder.datacenter, ".", holder.domain);
  if (!holder.node.empty()) {
    options.dns_names.push_back(absl::StrCat(holder.node, ".", options.common_name));
  }
  options.dns_names.push_back(options.common_name);
  options.dns_names.emplace_back("localhost");
  options.serves = holder.kind != "cli";
  if (options.serves) options.ip_addresses.emplace_back("127.0.0.1");
  ASSIGN_OR_RETURN(const CertificateAndKey pem, CreateCertificate(authority, options));
  for (int number = 0; number < kFilesMax; ++number) {
    std::string name =
        absl::StrFormat("%s-%s-%s-%d", holder.datacenter, holder.kind, holder.domain, number);
    if (IsTaken(name + ".pem") || IsTaken(name + "-key.pem")) continue;
    RETURN_IF_ERROR(SaveKeyFile(name, pem, out));
    return name;
  }
  return absl::ResourceExhaustedError(
      "cannot name the certificate file: all sequence numbers are in use");
}

Runner TlsCommand(std::string_view usage, std::vector<Flag> flags,
                  absl::Status (*run)(const ParsedFlags&, const Streams&)) {
  return [usage, flags = std::move(flags), run](Arguments arguments, const Streams& streams) {
    ParsedFlags parsed;
    if (const auto done = ReadCommandFlags(usage, flags, arguments, streams, parsed)) return *done;
    const absl::Status status = run(parsed, streams);
    if (!status.ok()) streams.err << std::string(status.message()) << "\n";
    return status.ok() ? kExitOk : kExitError;
  };
}

absl::Status DoAuthority(const ParsedFlags& parsed, const Streams& streams) {
  const std::string domain(parsed.Last("domain", "consul"));
  RETURN_IF_ERROR(CheckCertificateName(domain));
  AuthorityOptions options;
  ASSIGN_OR_RETURN(options.days, ReadNumber(parsed, "days", options.days, 1));
  options.common_name = parsed.Last("common-name");
  std::vector<std::string> more = ValuesOf(parsed, "additional-name-constraint");
  if (parsed.Has("name-constraint")) {
    options.domains = std::move(more);
    options.domains.push_back(domain);
    options.domains.emplace_back("localhost");
  } else if (!more.empty()) {
    return absl::InvalidArgumentError("-additional-name-constraint requires -name-constraint");
  }
  return SaveAuthority(std::move(options), domain, streams.out);
}

Runner CaCreateCommand() {
  return TlsCommand(
      "Usage: pharos tls ca create [options]\n\n"
      "  Creates a CA certificate, DOMAIN-agent-ca.pem, and its private key.",
      {{"additional-name-constraint", "value",
        "With -name-constraint, an additional domain that the CA may sign for. Repeatable."},
       {"cluster-id", "string", "Accepted for compatibility; has no effect."},
       {"common-name", "string", "Common name of the CA."},
       {"days", "int", "Validity of the CA in days. Default: 1825."},
       kDomain,
       {"name-constraint", "",
        "Restrict the CA to localhost, -domain and any -additional-name-constraint."}},
      DoAuthority);
}

absl::Status DoCertificate(const ParsedFlags& parsed, const Streams& streams) {
  Holder holder{.kind = "",
                .datacenter = std::string(parsed.Last("dc", "dc1")),
                .domain = std::string(parsed.Last("domain", "consul")),
                .node = std::string(parsed.Last("node"))};
  for (const char* const kind : {"server", "client", "cli"}) {
    if (!parsed.Has(kind)) continue;
    if (!holder.kind.empty()) holder.kind = "several";
    if (holder.kind.empty()) holder.kind = kind;
  }
  if (holder.kind.empty() || holder.kind == "several") {
    return absl::InvalidArgumentError("Please provide either -server, -client, or -cli");
  }
  if (!holder.node.empty() && holder.kind != "server") {
    return absl::InvalidArgumentError("-node requires -server");
  }
  CertificateOptions options;
  ASSIGN_OR_RETURN(options.days, ReadNumber(parsed, "days", options.days, 1));
  options.dns_names = ValuesOf(parsed, "additional-dnsname");
  options.ip_addresses = ValuesOf(parsed, "additional-ipaddress");
  std::string name = AuthorityName(holder.domain);
  // The names that `setup secure` uses.
  if (!parsed.Has("ca") && !parsed.Has("key") && !Exists(name + ".pem") && Exists("ca-key.pem"))
    name = "ca";
  const auto path = [&](std::string_view flag, const std::string& otherwise) {
    return absl::StrReplaceAll(std::string(parsed.Last(flag, otherwise)),
                               {{"#DOMAIN#", holder.domain}});
  };
  const std::string ca = path("ca", name + ".pem"), key = path("key", name + "-key.pem");
  ASSIGN_OR_RETURN(const CertificateAndKey authority, ReadAuthority(ca, key));
  if (holder.kind == "server") streams.err << kWarning;
  streams.out << "==> Using " << ca << " and " << key << "\n";
  return SaveCertificate(authority, holder, std::move(options), streams.out).status();
}

Runner CertCreateCommand() {
  return TlsCommand(
      "Usage: pharos tls cert create -server|-client|-cli [options]\n\n"
      "  Creates a certificate signed by the CA, DC-KIND-DOMAIN-NUMBER.pem, and its\n"
      "  private key, DC-KIND-DOMAIN-NUMBER-key.pem.",
      {{"additional-dnsname", "value", "Additional DNS name for the certificate. Repeatable."},
       {"additional-ipaddress", "value", "Additional IP address for the certificate. Repeatable."},
       {"ca", "file", "CA certificate file. Default: #DOMAIN#-agent-ca.pem, or else ca.pem."},
       {"cli", "", "Create a certificate for the CLI."},
       {"client", "", "Create a certificate for a client agent."},
       {"days", "int", "Validity of the certificate in days. Default: 365."},
       kDatacenter,
       kDomain,
       {"key", "file",
        "CA private key file. Default: #DOMAIN#-agent-ca-key.pem, or else ca-key.pem."},
       {"node", "name", "With -server, add NAME.server.DC.DOMAIN to the certificate."},
       {"server", "", "Create a certificate for a server."}},
      DoCertificate);
}

// Where the files belong, and the configuration that names them there. `server` and `client` name
// the first new certificate of each kind, or are empty.
std::string Advice(const Holder& holder, const std::string& server, const std::string& client) {
  const std::string authority = AuthorityName(holder.domain);
  std::string text = absl::StrFormat(
      "\nKeep %s-key.pem somewhere safe: anyone who has it can issue certificates.\n", authority);
  if (server.empty() && client.empty()) return text;
  for (const auto& [kind, name] : {std::pair("server", server), std::pair("client", client)}) {
    if (name.empty()) continue;
    absl::StrAppendFormat(&text,
                          "\n"
                          "Copy the CA and one certificate with its key to each %1$s, such as:\n"
                          "  %2$s.pem to /etc/pharos.d/ca.pem\n"
                          "  %3$s.pem to /etc/pharos.d/%1$s.pem\n"
                          "  %3$s-key.pem to /etc/pharos.d/%1$s-key.pem\n",
                          kind, authority, name);
  }
  const char* const kind = server.empty() ? "client" : "server";
  absl::StrAppendFormat(
      &text,
      "\nLet the agent's user read them (chmod 640), and add this to each %s's "
      "configuration%s:\n\n",
      kind,
      server.empty() || client.empty() ? "" : "\n(on clients, with client.pem and client-key.pem)");
  // Agents expect both in a server's certificate.
  if (holder.datacenter != "dc1")
    absl::StrAppend(&text, "datacenter = \"", holder.datacenter, "\"\n");
  if (holder.domain != "consul") absl::StrAppend(&text, "domain = \"", holder.domain, "\"\n");
  absl::StrAppendFormat(&text,
                        "tls {\n"
                        "  defaults {\n"
                        "    ca_file         = \"/etc/pharos.d/ca.pem\"\n"
                        "    cert_file       = \"/etc/pharos.d/%1$s.pem\"\n"
                        "    key_file        = \"/etc/pharos.d/%1$s-key.pem\"\n"
                        "    verify_outgoing = true\n"
                        "  }\n"
                        "  internal_rpc {\n"
                        "    verify_incoming        = true\n"
                        "    verify_server_hostname = true\n"
                        "  }\n"
                        "}\n",
                        kind);
  return text;
}

absl::Status DoAll(const ParsedFlags& parsed, const Streams& streams) {
  Holder holder{.kind = "",
                .datacenter = std::string(parsed.Last("dc", "dc1")),
                .domain = std::string(parsed.Last("domain", "consul")),
                .node = ""};
  RETURN_IF_ERROR(CheckCertificateName(holder.domain));
  RETURN_IF_ERROR(CheckCertificateName(holder.datacenter));
  CertificateOptions options;
  ASSIGN_OR_RETURN(options.days, ReadNumber(parsed, "days", options.days, 1));
  ASSIGN_OR_RETURN(const int servers, ReadNumber(parsed, "servers", 1, 0));
  ASSIGN_OR_RETURN(const int agents, ReadNumber(parsed, "agents", 1, 0));
  const std::string name = AuthorityName(holder.domain);
  if (IsTaken(name + ".pem")) {
    streams.out << "==> Using " << name << ".pem and " << name << "-key.pem\n";
  } else {
    AuthorityOptions lasting;
    lasting.days = std::max(lasting.days, options.days);
    RETURN_IF_ERROR(SaveAuthority(lasting, holder.domain, streams.out));
  }
  ASSIGN_OR_RETURN(const CertificateAndKey authority,
                   ReadAuthority(name + ".pem", name + "-key.pem"));
  std::map<std::string, std::string> first_of_kind;
  for (const auto& [kind, count] :
       {std::pair("server", servers), std::pair("client", agents), std::pair("cli", 1)}) {
    holder.kind = kind;
    for (int i = 0; i < count; ++i) {
      ASSIGN_OR_RETURN(const std::string saved,
                       SaveCertificate(authority, holder, options, streams.out));
      first_of_kind.try_emplace(kind, saved);
    }
  }
  streams.out << Advice(holder, first_of_kind["server"], first_of_kind["client"]);
  return absl::OkStatus();
}

Runner CreateCommand() {
  return TlsCommand(
      "Usage: pharos tls create [options]\n\n"
      "  Creates everything a cluster needs for TLS in the current directory: a CA\n"
      "  (unless one exists) and certificates for servers, client agents and the CLI.\n"
      "  Then prints where to install them, and the configuration that uses them.",
      {{"agents", "count", "Number of client agent certificates. Default: 1."},
       {"days", "int", "Validity of the certificates in days. Default: 365."},
       kDatacenter,
       kDomain,
       {"servers", "count", "Number of server certificates. Default: 1."}},
      DoAll);
}

}  // namespace

int RunTls(Arguments arguments, const Streams& streams) {
  return Subcommands(
      "tls", {{"ca", "Creates a certificate authority (CA)",
               Subcommands("tls ca", {{"create", "Creates a CA", CaCreateCommand()}})},
              {"cert", "Creates certificates signed by the CA",
               Subcommands("tls cert", {{"create", "Creates a certificate", CertCreateCommand()}})},
              {"create", "Creates a CA and all certificates for a cluster in one step",
               CreateCommand()}})(arguments, streams);
}

}  // namespace pharos::agent
