#include "cli/import/dns_comparison.h"

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <set>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "base/status_macros.h"
#include "base/text/text.h"
#include "base/times.h"
#include "cli/client/dns_client.h"
#include "cli/import/import_json.h"
#include "cli/import/import_kind.h"
#include "cli/import/server_copies.h"
#include "net/host_lookup.h"
#include "net/http/url.h"
#include "registry/snapshot/server_service.h"

namespace pharos::agent {
namespace {

struct ServiceAnswer {
  std::set<std::string> records;  // Their data.
  bool has_failed = false;
  bool is_sample = false;  // There may be more records.

  std::string Describe(const ServiceAnswer& other) const {
    constexpr size_t kShownMax = 3;
    if (has_failed) return "answers with an error";
    std::vector<std::string> own;
    std::ranges::set_difference(records, other.records, std::back_inserter(own));
    if (own.size() > kShownMax) {
      own.resize(kShownMax);
      own.emplace_back("...");
    }
    return absl::StrFormat("has %d%s", records.size(),
                           own.empty() ? "" : " (only there: " + absl::StrJoin(own, ", ") + ")");
  }
};

class ServiceResolver {
 public:
  static absl::StatusOr<ServiceResolver> Make(const DnsSide& side) {
    ASSIGN_OR_RETURN(const nlohmann::json self, side.client.GetSelf());
    const nlohmann::json& config = FieldOf(self, "DebugConfig");
    ServiceResolver resolver;
    resolver.option_ = side.option;
    resolver.address_limit_ = NumberField(config, "DNSARecordLimit");
    std::string datacenter = side.client.options().datacenter;
    if (datacenter.empty()) datacenter = TextField(FieldOf(self, "Config"), "Datacenter");
    const std::string domain = TextField(config, "DNSDomain");
    resolver.suffix_ = absl::AsciiStrToLower(
        absl::StrCat(".", datacenter, ".", absl::StripSuffix(domain, "."), "."));

    const net::Url url(side.address.empty() ? side.client.options().base_url
                                            : "http://" + side.address);
    std::string host = url.host();
    const bool has_port = !side.address.empty() && side.address.ends_with(":" + url.port());
    uint16_t port = 0;
    std::erase_if(host, [](char c) { return c == '[' || c == ']'; });
    const HostAddresses found = LookUpHostNow(host == "localhost" ? "127.0.0.1" : host);
    if (found.addresses.empty() ||
        !ParseInteger(has_port ? url.port() : FieldOf(config, "DNSPort").dump(), port) ||
        port == 0) {
      return absl::InvalidArgumentError(
          absl::StrFormat("cannot find the DNS server at \"%s\"; expected HOST:PORT in %s",
                          side.address.empty() ? host : side.address, side.option));
    }
    resolver.server_ = SocketAddress::FromSockaddr(found.addresses[0]);
    resolver.server_.port = port;
    return resolver;
  }

  absl::StatusOr<ServiceAnswer> Ask(const std::string& service, std::string_view type) const {
    // Consul's limits over TCP, which it does not mark as truncation.
    constexpr size_t kAddressesMax = 4096, kSrvRecordsMax = 1024;
    bool over_tcp = true;  // Over UDP, an answer has three records.
    const absl::StatusOr<LookupReply> reply = AskDns({.server = server_,
                                                      .name = service + ".service" + suffix_,
                                                      .type = std::string(type),
                                                      .timeout = absl::Seconds(10),
                                                      .short_form = true},
                                                     over_tcp);
    if (!reply.ok()) {
      return absl::UnavailableError(
          absl::StrFormat("cannot compare DNS answers: %s (another address can be given with %s)",
                          std::string(reply.status().message()), option_));
    }
    ServiceAnswer answer{.records = {}, .has_failed = !reply->no_error && !reply->no_name};
    size_t count = 0;
    for (const absl::string_view line : absl::StrSplit(reply->text, '\n', absl::SkipEmpty())) {
      // The target of an SRV record ends in its own cluster's datacenter and domain.
      answer.records.emplace(absl::StripSuffix(absl::AsciiStrToLower(line), suffix_));
      ++count;
    }
    const size_t limit = type == "SRV"         ? kSrvRecordsMax
                         : address_limit_ != 0 ? address_limit_
                                               : kAddressesMax;
    answer.is_sample = reply->truncated || count >= limit;
    return answer;
  }

 private:
  SocketAddress server_;
  std::string suffix_;  // Such as `.dc1.consul.`.
  size_t address_limit_ = 0;
  const char* option_ = "";
};

// How the two answers to one query differ.
struct AnswerDifference {
  std::string service;
  const char* type;
  std::string line = {};
  // Each record that only one side has, and each failure, with the side.
  std::set<std::pair<bool, std::string>> parts = {};

  // With `narrows`, only parts that differed before count. So a service whose instances change all
  // the time agrees once each of its records has agreed.
  void Update(const ServiceAnswer& a, const ServiceAnswer& b, bool narrows) {
    std::set<std::pair<bool, std::string>> now;
    for (const bool is_source : {true, false}) {
      const ServiceAnswer &own = is_source ? a : b, &other = is_source ? b : a;
      if (own.has_failed) now.emplace(is_source, "");
      for (const std::string& record : own.records) {
        if (!other.records.contains(record)) now.emplace(is_source, record);
      }
    }
    if (narrows) std::erase_if(now, [this](const auto& part) { return !parts.contains(part); });
    parts = std::move(now);
    line = absl::StrFormat(
        "Difference in DNS for service \"%s\", type %s: the source %s; the target %s\n",
        absl::Utf8SafeCEscape(service), type, a.Describe(b), b.Describe(a));
  }
};

// Removes the differences that end while an import has time to copy them.
absl::Status AwaitAgreement(const ServiceResolver& source, const ServiceResolver& target,
                            std::vector<AnswerDifference>& differences) {
  const MonotonicTime deadline = MonotonicTime::Now() + kVerifyPatience;
  while (!differences.empty() && MonotonicTime::Now() < deadline) {
    absl::SleepFor(kImportInterval);
    for (AnswerDifference& each : differences) {
      ASSIGN_OR_RETURN(const ServiceAnswer a, source.Ask(each.service, each.type));
      ASSIGN_OR_RETURN(const ServiceAnswer b, target.Ask(each.service, each.type));
      each.Update(a, b, true);
    }
    std::erase_if(differences, [](const AnswerDifference& each) { return each.parts.empty(); });
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<size_t> CompareDns(const DnsSide& source, const DnsSide& target, std::ostream& out) {
  ASSIGN_OR_RETURN(const ServiceResolver in_source, ServiceResolver::Make(source));
  ASSIGN_OR_RETURN(const ServiceResolver in_target, ServiceResolver::Make(target));
  std::set<std::string> services;
  for (const DnsSide* side : {&source, &target}) {
    ASSIGN_OR_RETURN(const nlohmann::json listed,
                     ReadWhole(side->client, "catalog/services", nlohmann::json::value_t::object));
    for (const auto& [name, tags] : listed.items()) services.insert(absl::AsciiStrToLower(name));
  }
  // Each cluster's own servers differ.
  ASSIGN_OR_RETURN(const bool has_server_copies, HasServerCopies(target.client));
  services.erase(registry::kServerServiceAside);
  if (!has_server_copies) services.erase(registry::kServerService);
  size_t compared = 0, empty = 0;
  std::vector<AnswerDifference> differences;
  for (const std::string& service : services) {
    const std::string name = absl::Utf8SafeCEscape(service);
    if (!MakeLookupQuery(service + ".service.consul", "A", 0).ok()) {
      out << "Not compared in DNS: service \"" << name << "\", as no query can have that name\n";
      continue;
    }
    bool is_same = true, is_empty = true;
    for (const char* type : {"A", "AAAA", "SRV"}) {
      ASSIGN_OR_RETURN(const ServiceAnswer a, in_source.Ask(service, type));
      ASSIGN_OR_RETURN(const ServiceAnswer b, in_target.Ask(service, type));
      is_empty = is_empty && a.records.empty();
      if (a.is_sample && b.is_sample) {
        out << absl::StrFormat(
            "Not compared in DNS: the %s records of service \"%s\", as both answers are random "
            "subsets\n",
            type, name);
      } else if (a.records != b.records || a.has_failed || b.has_failed) {
        differences.push_back({.service = service, .type = type});
        differences.back().Update(a, b, false);
        is_same = false;
      }
    }
    ++compared;
    if (is_same && is_empty) ++empty;
  }
  RETURN_IF_ERROR(AwaitAgreement(in_source, in_target, differences));
  std::set<std::string> different;
  for (const AnswerDifference& each : differences) {
    out << each.line;
    different.insert(each.service);
  }
  out << absl::StrFormat("services in DNS: %d equal (%d without records), %d different\n",
                         compared - different.size(), empty, different.size());
  return different.size();
}

}  // namespace pharos::agent
