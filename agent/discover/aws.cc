// Instances of EC2 by a tag, as https://docs.aws.amazon.com/AWSEC2/latest/APIReference/ has it for
// DescribeInstances, with keys that are given, or those of the instance's role, which its metadata
// service tells (version 2, with a session token).

#include <nlohmann/json.hpp>
#include <pugixml.hpp>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "agent/discover/discover.h"
#include "agent/discover/request.h"
#include "base/status_macros.h"
#include "base/url.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

constexpr char kEc2Version[] = "2016-11-15";
constexpr int kPagesMax = 1000;
// Beyond this a machine is none of AWS: there the metadata service answers at once.
constexpr absl::Duration kMetadataTakes = absl::Seconds(2);

std::string Word(const DiscoverWords& words, std::string_view key) {
  const auto found = words.find(key);
  return found == words.end() ? "" : found->second;
}

absl::Status Failed(std::string_view what, const absl::Status& why) {
  return absl::Status(why.code(), absl::StrFormat("discover-aws: %s: %s", what, why.message()));
}

// What the machine itself tells about it.
class Metadata {
 public:
  explicit Metadata(const StillWanted& wanted)
      : base_(absl::StrCat(
            absl::StripSuffix(
                Environment("AWS_EC2_METADATA_SERVICE_ENDPOINT", "http://169.254.169.254"), "/"),
            "/latest/")),
        wanted_(wanted) {}

  absl::StatusOr<std::string> Get(const std::string& path) {
    if (absl::EqualsIgnoreCase(Environment("AWS_EC2_METADATA_DISABLED"), "true")) {
      return absl::FailedPreconditionError("AWS_EC2_METADATA_DISABLED is set");
    }
    if (token_.empty()) {
      ASSIGN_OR_RETURN(token_, Ask("PUT", "api/token", "X-aws-ec2-metadata-token-ttl-seconds: 60"));
    }
    return Ask("GET", path, absl::StrCat("X-aws-ec2-metadata-token: ", token_));
  }

 private:
  absl::StatusOr<std::string> Ask(const char* method, const std::string& path, std::string header) {
    DiscoverRequest request;
    request.method = method;
    request.url = absl::StrCat(base_, path);
    request.headers = {std::move(header)};
    request.direct = true;  // A proxy would tell of its own instance.
    request.connect_timeout = request.timeout = kMetadataTakes;
    ASSIGN_OR_RETURN(DiscoverReply reply, SendRequest(request, wanted_));
    if (reply.status == 200) return std::move(reply.body);
    return absl::UnavailableError(
        absl::StrFormat("%s %s returned status %d", method, request.url, reply.status));
  }

  std::string base_, token_;
  const StillWanted& wanted_;
};

// A text of an object; empty if it is not there, or is none.
std::string Text(const json& value, const char* name) {
  const auto found = value.is_object() ? value.find(name) : value.end();
  return found != value.end() && found->is_string() ? found->get<std::string>() : "";
}

struct Credentials {
  std::string key, secret, session;
};

absl::StatusOr<Credentials> FindCredentials(const DiscoverWords& words, Metadata& metadata) {
  Credentials found{.key = Word(words, "access_key_id"),
                    .secret = Word(words, "secret_access_key"),
                    .session = Word(words, "session_token")};
  if (!found.key.empty() && !found.secret.empty()) return found;
  found = {.key = Environment("AWS_ACCESS_KEY_ID"),
           .secret = Environment("AWS_SECRET_ACCESS_KEY"),
           .session = Environment("AWS_SESSION_TOKEN")};
  if (!found.key.empty() && !found.secret.empty()) return found;
  constexpr char kRoles[] = "meta-data/iam/security-credentials/";
  const absl::StatusOr<std::string> roles = metadata.Get(kRoles);
  if (!roles.ok()) {
    return Failed(
        "no credentials: neither access_key_id and secret_access_key nor AWS_ACCESS_KEY_ID and "
        "AWS_SECRET_ACCESS_KEY are set, and the instance has no role",
        roles.status());
  }
  const std::string role = roles->substr(0, roles->find('\n'));
  const absl::StatusOr<std::string> text = metadata.Get(absl::StrCat(kRoles, role));
  if (!text.ok()) return Failed("fetching role credentials", text.status());
  const json keys = json::parse(*text, nullptr, false);
  Credentials told{.key = Text(keys, "AccessKeyId"),
                   .secret = Text(keys, "SecretAccessKey"),
                   .session = Text(keys, "Token")};
  if (!told.key.empty() && !told.secret.empty()) return told;
  return Failed(
      "fetching role credentials",
      absl::UnavailableError(absl::StrCat("instance metadata has no credentials for ", role)));
}

absl::StatusOr<std::string> FindRegion(const DiscoverWords& words, Metadata& metadata) {
  for (const std::string& region :
       {Word(words, "region"), Environment("AWS_REGION"), Environment("AWS_DEFAULT_REGION")}) {
    if (!region.empty()) return region;
  }
  absl::StatusOr<std::string> region = metadata.Get("meta-data/placement/region");
  if (region.ok()) return region;
  return Failed(
      "no region: neither region nor AWS_REGION is set, and instance metadata does not provide one",
      region.status());
}

std::string FindEndpoint(const DiscoverWords& words, const std::string& region) {
  for (const std::string& endpoint : {Word(words, "endpoint"), Environment("AWS_ENDPOINT_URL_EC2"),
                                      Environment("AWS_ENDPOINT_URL")}) {
    if (!endpoint.empty()) return absl::StrCat(absl::StripSuffix(endpoint, "/"), "/");
  }
  return absl::StrCat("https://ec2.", region, ".amazonaws.com",
                      region.starts_with("cn-") ? ".cn/" : "/");
}

// Adds what an instance has of the type that was asked for.
void AddAddresses(const pugi::xml_node& instance, std::string_view type,
                  std::vector<std::string>& addresses) {
  if (type == "public_v6") {
    for (const pugi::xpath_node& address :
         instance.select_nodes("networkInterfaceSet/item/ipv6AddressesSet/item/ipv6Address")) {
      addresses.emplace_back(address.node().text().get());
    }
    return;
  }
  const std::string_view address =
      instance.child(type == "public_v4" ? "ipAddress" : "privateIpAddress").text().get();
  if (!address.empty()) addresses.emplace_back(address);
}

// What an error says of itself: `CODE: MESSAGE`.
std::string Reason(const DiscoverReply& reply, const pugi::xml_document& document) {
  const pugi::xml_node error = document.select_node("/Response/Errors/Error").node();
  if (!error) return absl::StrFormat("status %d", reply.status);
  return absl::StrFormat("%s: %s", error.child("Code").text().get(),
                         error.child("Message").text().get());
}

}  // namespace

absl::StatusOr<std::vector<std::string>> DiscoverAws(const DiscoverWords& words,
                                                     const StillWanted& wanted) {
  Metadata metadata(wanted);
  ASSIGN_OR_RETURN(const std::string region, FindRegion(words, metadata));
  ASSIGN_OR_RETURN(const Credentials credentials, FindCredentials(words, metadata));
  DiscoverRequest request;
  request.method = "POST";
  request.url = FindEndpoint(words, region);
  request.sign = absl::StrCat("aws:amz:", region, ":ec2");
  request.credentials = absl::StrCat(credentials.key, ":", credentials.secret);
  request.headers = {"Content-Type: application/x-www-form-urlencoded; charset=utf-8"};
  if (!credentials.session.empty()) {
    request.headers.push_back(absl::StrCat("X-Amz-Security-Token: ", credentials.session));
  }
  const std::string query =
      absl::StrCat("Action=DescribeInstances&Version=", kEc2Version,
                   "&Filter.1.Name=", EncodePathPart(absl::StrCat("tag:", Word(words, "tag_key"))),
                   "&Filter.1.Value.1=", EncodePathPart(Word(words, "tag_value")),
                   "&Filter.2.Name=instance-state-name&Filter.2.Value.1=running");
  std::vector<std::string> addresses;
  std::string next;
  for (int page = 0; page < kPagesMax; ++page) {
    request.body = next.empty() ? query : absl::StrCat(query, "&NextToken=", EncodePathPart(next));
    const absl::StatusOr<DiscoverReply> reply = SendRequest(request, wanted);
    if (!reply.ok()) return Failed("DescribeInstances", reply.status());
    pugi::xml_document document;
    const bool read =
        static_cast<bool>(document.load_buffer(reply->body.data(), reply->body.size()));
    if (reply->status != 200 || !read || !document.child("DescribeInstancesResponse")) {
      return Failed("DescribeInstances", absl::UnavailableError(Reason(*reply, document)));
    }
    const pugi::xml_node response = document.child("DescribeInstancesResponse");
    for (const pugi::xpath_node& instance :
         response.select_nodes("reservationSet/item/instancesSet/item")) {
      AddAddresses(instance.node(), Word(words, "addr_type"), addresses);
    }
    next = response.child("nextToken").text().get();
    if (next.empty()) return addresses;
  }
  return Failed("DescribeInstances",
                absl::ResourceExhaustedError(absl::StrFormat("more than %d pages", kPagesMax)));
}

}  // namespace pharos::agent
