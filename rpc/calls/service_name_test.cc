#include "rpc/calls/service_name.h"

#include <gtest/gtest.h>

#include <string>

#include "absl/strings/str_cat.h"

namespace pharos::rpc {
namespace {

// `SERVICE#TAG` for each reading, then `@DATACENTER`, `/PORT_NAME` and `:PORT` if there are any.
std::string DescribeName(const std::optional<ServiceName>& name) {
  if (!name) return "invalid";
  std::string text;
  for (const ServiceName::Reading& reading : name->readings) {
    absl::StrAppend(&text, text.empty() ? "" : " ", reading.service, reading.tag.empty() ? "" : "#",
                    reading.tag);
  }
  if (!name->datacenter.empty()) absl::StrAppend(&text, " @", name->datacenter);
  if (!name->port_name.empty()) absl::StrAppend(&text, " /", name->port_name);
  if (name->port != 0) absl::StrAppend(&text, " :", name->port);
  return text;
}

TEST(ParseServiceName, ReadsWhatPeopleType) {
  const NameScope scope = {.datacenter = "dc1", .domains = {"consul.", "corp.example."}};
  const struct {
    std::string name, want;
  } kRows[] = {
      {"Orders", "orders"},
      {"orders:8080", "orders :8080"},
      {"orders:99999", "orders:99999"},
      {"v1.orders", "orders#v1 v1.orders"},
      {"shop.v1.Orders", "orders#shop.v1 shop.v1.orders"},
      {"orders.service.consul", "orders"},
      {"orders.service.consul.:443", "orders :443"},
      {"orders.service.corp.example", "orders"},
      {"service.service.consul", "service"},
      {"orders.service.dc1.consul", "orders"},
      {"v1.orders.service.DC2.consul", "orders#v1 v1.orders @dc2"},
      {"orders.service.dc2.dc.consul", "orders @dc2"},
      {"orders.service.admin.port.consul", "orders /admin"},
      {"orders.service.admin.port.dc2.consul", "orders @dc2 /admin"},
      {"_orders._tcp.service.consul", "orders"},
      {"_orders._v1.service.consul", "orders#v1 v1.orders"},
      {"v1.consul", "consul#v1 v1.consul"},
      {"", "invalid"},
      {":80", "invalid"},
      {".service.consul", "invalid"},
      {"*", "invalid"},
      {"grpc/server?xds.resource.listening_address=0.0.0.0:80", "invalid"},
      {std::string(513, 'a'), "invalid"},
  };
  for (const auto& row : kRows) {
    EXPECT_EQ(DescribeName(ParseServiceName(row.name, scope)), row.want) << row.name;
  }
}

}  // namespace
}  // namespace pharos::rpc
