#include "agent/api/service_metrics.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "absl/strings/str_format.h"
#include "http/testing/test_catalog.h"

namespace pharos::agent {
namespace {

using testing::HasSubstr;
using testing::Not;

class ServiceMetricsTest : public testing::Test {
 protected:
  void Register(const char* node, const char* service, const char* status,
                const char* check = "ready") {
    catalog_.Apply(absl::StrFormat(
        R"(register { node { name: "%1$s" address: "10.0.0.1" } services { name: "%2$s" }
             checks { id: "%4$s:%2$s" service_id: "%2$s" status: HEALTH_STATUS_%3$s } })",
        node, service, status, check));
  }
  std::string Text(const http::Access& access, ServiceMetricsLimits limits = {}) const {
    return ServiceMetricsText(catalog_.now(), access, limits);
  }

  http::TestCatalog catalog_;
  const http::Access& everything_ = *http::Access::Everything();
};

TEST_F(ServiceMetricsTest, CountsEachInstanceInOneState) {
  Register("a", "Web", "PASSING");
  Register("b", "web", "CRITICAL");
  Register("c", "web", "CRITICAL");
  Register("d", "web", "CRITICAL");
  Register("d", "web", "CRITICAL", "_service_maintenance");
  EXPECT_THAT(Text(everything_), HasSubstr(R"(
pharos_service_instances{service="web",state="passing"} 1
pharos_service_instances{service="web",state="warning"} 0
pharos_service_instances{service="web",state="critical"} 2
pharos_service_instances{service="web",state="maintenance"} 1
)"));
  EXPECT_THAT(Text(everything_), HasSubstr("\npharos_services_hidden 0\n"));
  EXPECT_THAT(Text(everything_), HasSubstr("\npharos_services_omitted 0\n"));
}

TEST_F(ServiceMetricsTest, OmitsHealthyServicesFirst) {
  Register("a", "aaa", "PASSING");
  Register("a", "bbb", "WARNING");
  Register("a", "zzz", "CRITICAL");
  for (const ServiceMetricsLimits limits :
       {ServiceMetricsLimits{.services = 1}, ServiceMetricsLimits{.name_bytes = 5}}) {
    const std::string text = Text(everything_, limits);
    EXPECT_THAT(text, HasSubstr(R"({service="zzz",state="critical"} 1)"));
    EXPECT_THAT(text, HasSubstr("\npharos_services_omitted 2\n"));
  }
}

TEST_F(ServiceMetricsTest, SaysThatAclsHideSomethingButNotWhat) {
  const acl::Authorizer rules(
      std::vector<acl::Rule>{{acl::Resource::kService, false, "web", acl::Level::kRead},
                             {acl::Resource::kNode, false, "a", acl::Level::kRead}},
      acl::Authorizer::Otherwise::kDeny, "id");
  const http::Access reader(rules, "secret"), anonymous(rules);
  Register("a", "web", "PASSING");
  EXPECT_THAT(Text(reader), HasSubstr("\npharos_services_hidden 0\n"));
  EXPECT_THAT(Text(anonymous), HasSubstr("\npharos_services_hidden 1\n"));
  Register("b", "web", "CRITICAL");
  EXPECT_THAT(Text(reader), HasSubstr("\npharos_services_hidden 1\n"));
  EXPECT_THAT(Text(reader), HasSubstr(R"({service="web",state="critical"} 0)"));
  catalog_.Apply(R"(deregister { node: "b" })");
  Register("a", "ledger", "PASSING");
  EXPECT_THAT(Text(reader), HasSubstr("\npharos_services_hidden 1\n"));
  EXPECT_THAT(Text(reader), Not(HasSubstr("ledger")));
}

}  // namespace
}  // namespace pharos::agent
