// Instances of EC2 by a tag, as https://docs.aws.amazon.com/AWSEC2/latest/APIReference/ has it for
// DescribeInstances.

#include <pugixml.hpp>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "base/status_macros.h"
#include "base/url.h"
#include "net/discover/aws_credentials.h"
#include "net/discover/discover.h"
#include "net/discover/request.h"

namespace pharos::net {
namespace {

constexpr char kEc2Version[] = "2016-11-15";
constexpr int kPagesMax = 1000;

std::string Word(const DiscoverWords& words, std::string_view key) {
  const auto found = words.find(key);
  return found == words.end() ? "" : found->second;
}

absl::Status Failed(std::string_view what, const absl::Status& why) {
  return absl::Status(why.code(), absl::StrFormat("discover-aws: %s: %s", what, why.message()));
}

absl::StatusOr<AwsCredentials> FindCredentials(const DiscoverWords& words,
                                               const std::string& region, AwsMetadata& metadata,
                                               const StillWanted& wanted) {
  AwsCredentials given{.key = Word(words, "access_key_id"),
                       .secret = Word(words, "secret_access_key"),
                       .session = Word(words, "session_token")};
  if (given.complete()) return given;
  absl::StatusOr<AwsCredentials> found = FindAwsCredentials(region, metadata, wanted);
  if (found.ok()) return found;
  return Failed("no credentials", found.status());
}

absl::StatusOr<std::string> FindRegion(const DiscoverWords& words, AwsMetadata& metadata) {
  for (const std::string& region :
       {Word(words, "region"), Environment("AWS_REGION"), Environment("AWS_DEFAULT_REGION"),
        AwsProfileSetting("region")}) {
    if (!region.empty()) return region;
  }
  absl::StatusOr<std::string> region = metadata.Get("meta-data/placement/region");
  if (region.ok()) return region;
  return Failed(
      "no region: neither region nor AWS_REGION is set, and instance metadata does not provide one",
      region.status());
}

std::string FindEndpoint(const DiscoverWords& words, const std::string& region) {
  const std::string given = Word(words, "endpoint");
  return given.empty() ? AwsEndpoint("ec2", "AWS_ENDPOINT_URL_EC2", region)
                       : absl::StrCat(absl::StripSuffix(given, "/"), "/");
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
std::string Reason(const HttpReply& reply, const pugi::xml_document& document) {
  const pugi::xml_node error = document.select_node("/Response/Errors/Error").node();
  if (!error) return absl::StrFormat("status %d", reply.code);
  return absl::StrFormat("%s: %s", error.child("Code").text().get(),
                         error.child("Message").text().get());
}

}  // namespace

absl::StatusOr<std::vector<std::string>> DiscoverAws(const DiscoverWords& words,
                                                     const StillWanted& wanted) {
  AwsMetadata metadata(wanted);
  ASSIGN_OR_RETURN(const std::string region, FindRegion(words, metadata));
  ASSIGN_OR_RETURN(const AwsCredentials credentials,
                   FindCredentials(words, region, metadata, wanted));
  HttpRequest request = ProviderRequest(FindEndpoint(words, region));
  request.method = "POST";
  request.aws_signature = absl::StrCat("aws:amz:", region, ":ec2");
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
    const absl::StatusOr<HttpReply> reply = SendRequest(request, wanted);
    if (!reply.ok()) return Failed("DescribeInstances", reply.status());
    pugi::xml_document document;
    const bool read =
        static_cast<bool>(document.load_buffer(reply->body.data(), reply->body.size()));
    if (reply->code != 200 || !read || !document.child("DescribeInstancesResponse")) {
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

}  // namespace pharos::net
