// Instances of EC2 by a tag, as https://docs.aws.amazon.com/AWSEC2/latest/APIReference/ has it for
// DescribeInstances.

#include <pugixml.hpp>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "base/status_macros.h"
#include "base/text/url.h"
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

absl::StatusOr<std::string> FindRegion(const DiscoverWords& words, const AwsSettings& settings,
                                       AwsMetadata& metadata) {
  for (const std::string& region :
       {Word(words, "region"), Environment("AWS_REGION"), Environment("AWS_DEFAULT_REGION"),
        settings.OfProfile("region")}) {
    if (!region.empty()) return region;
  }
  if (!settings.profile_status().ok()) return Failed("no region", settings.profile_status());
  absl::StatusOr<std::string> region = metadata.Get("meta-data/placement/region");
  if (region.ok()) return region;
  return Failed(
      "no region: neither region nor AWS_REGION is set, and instance metadata does not provide one",
      region.status());
}

// A signed request without its body.
absl::StatusOr<HttpRequest> Ec2Request(const DiscoverWords& words, const StillWanted& wanted) {
  const AwsSettings settings;
  AwsMetadata metadata(settings, wanted);
  ASSIGN_OR_RETURN(const std::string region, FindRegion(words, settings, metadata));
  const absl::StatusOr<AwsCredentials> credentials =
      FindAwsCredentials({Word(words, "access_key_id"), Word(words, "secret_access_key"),
                          Word(words, "session_token")},
                         settings, region, metadata, wanted);
  if (!credentials.ok()) return Failed("no credentials", credentials.status());
  const std::string endpoint = Word(words, "endpoint");
  absl::StatusOr<HttpRequest> request =
      settings.Request(endpoint.empty() ? settings.Endpoint("ec2", region)
                                        : absl::StrCat(absl::StripSuffix(endpoint, "/"), "/"));
  if (!request.ok()) return Failed("DescribeInstances", request.status());
  request->aws_signature = absl::StrCat("aws:amz:", region, ":ec2");
  request->credentials = absl::StrCat(credentials->key, ":", credentials->secret);
  if (!credentials->session.empty()) {
    request->headers.push_back(absl::StrCat("X-Amz-Security-Token: ", credentials->session));
  }
  return request;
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
  ASSIGN_OR_RETURN(HttpRequest request, Ec2Request(words, wanted));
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
