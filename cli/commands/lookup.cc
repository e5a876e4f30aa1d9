#include "absl/strings/numbers.h"
#include "absl/strings/str_format.h"
#include "base/sockets/ip_address.h"
#include "base/status_macros.h"
#include "base/text/go_duration.h"
#include "base/times.h"
#include "cli/client/command.h"
#include "cli/client/dns_client.h"

namespace pharos::agent {
namespace {

constexpr Flag kLookupFlags[] = {
    {"port", "number", "Port of the DNS server. Default: 8600."},
    {"server", "address", "IP address of the DNS server. Default: 127.0.0.1."},
    {"short", "", "Print only the data of the answer records."},
    {"tcp", "", "Send the query over TCP."},
    {"timeout", "duration", "Time to wait for a response. Default: 5s."},
};

// Asks and prints; whether the answer is NOERROR.
absl::StatusOr<bool> Lookup(const ParsedFlags& parsed, std::ostream& out) {
  const std::string server_text = std::string(parsed.Last("server", "127.0.0.1"));
  const std::string port_text = std::string(parsed.Last("port", "8600"));
  const auto ip = IpAddress::Parse(server_text);
  if (!ip) {
    return BadFlag("server", server_text, "an IP address");
  }
  int port = 0;
  if (!absl::SimpleAtoi(port_text, &port) || port < 1 || port > 65535) {
    return BadFlag("port", port_text, "a port from 1 to 65535");
  }
  ASSIGN_OR_RETURN(const absl::Duration timeout, ParseGoDuration(parsed.Last("timeout", "5s")));
  const DnsQuery query{.server = {*ip, static_cast<uint16_t>(port)},
                       .name = parsed.arguments[0],
                       .type = parsed.arguments.size() > 1 ? parsed.arguments[1] : "",
                       .timeout = timeout,
                       .short_form = parsed.Has("short")};
  bool tcp = parsed.Has("tcp");
  const MonotonicTime start = MonotonicTime::Now();
  ASSIGN_OR_RETURN(const LookupReply reply, AskDns(query, tcp));
  out << reply.text;
  if (!query.short_form) {
    out << absl::StrFormat("\n;; %.1f ms from %s over %s\n",
                           absl::ToDoubleMilliseconds(MonotonicTime::Now() - start),
                           query.server.ToString(), tcp ? "tcp" : "udp");
  }
  return reply.no_error;
}

}  // namespace

int RunLookup(Arguments arguments, const Streams& streams) {
  ParsedFlags parsed;
  const auto done = ReadCommandFlags(
      "Usage: pharos lookup [options] NAME [TYPE]\n\n"
      "  Queries a DNS server. If NAME is an IP address, looks up its PTR record.",
      kLookupFlags, arguments, streams, parsed, Operands::kAnywhere);
  if (done) return *done;
  if (parsed.arguments.empty() || parsed.arguments.size() > 2) {
    streams.err << "expected NAME and an optional TYPE, for example: pharos lookup "
                   "web.service.consul SRV\n";
    return kExitError;
  }
  const absl::StatusOr<bool> no_error = Lookup(parsed, streams.out);
  if (no_error.ok()) return *no_error ? kExitOk : kExitError;
  streams.err << std::string(no_error.status().message()) << "\n";
  return kExitError;
}

}  // namespace pharos::agent
