#include "cli/sync/ownership.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "absl/strings/escaping.h"
#include "cli/sync/json_fields.h"

namespace pharos::agent::k8s {
namespace {

TEST(DecideOwner, AcceptsOnlyTheSameClusterAndRelease) {
  const Owner release = {"c1", "u1", "a", "o1"}, with_roles = {"", "u1", "a", "o1"};
  const Owner old = {"c1", "", "", ""};
  const struct {
    const char* description;
    Owner stored, self;
    const char* advice;  // Null: accepted.
    bool is_running = false, is_in_pod = true;
    Overlap overlap = {};
    const char* cluster_id = "";
  } kRows[] = {
      {"a new node", {}, release, nullptr},
      {"a replica", release, release, nullptr, true},
      {"a replica with Roles", with_roles, with_roles, nullptr, true},
      {"a rolling change of options", release, {"c1", "u1", "a", "o2"}, nullptr, true},
      {"a rolling change to Roles", release, {"", "u1", "a", "o2"}, nullptr, true},
      {"a change from Roles", with_roles, {"c1", "u1", "a", "o2"}, nullptr},
      {"other options outside a pod", release, {"c1", "u1", "a", "o2"}, "stop that", true, false},
      {"the same after a stop", release, {"c1", "u1", "a", "o2"}, nullptr, false, false},
      {"another account, same options", release, {"c1", "u2", "b", "o1"}, nullptr, true},
      {"another release", release, {"c1", "u2", "b", "o2"}, "-cluster-id=u1"},
      {"another release with Roles", with_roles, {"", "u2", "b", "o2"}, "-cluster-id=u1"},
      {"a reinstallation", release, {"c1", "u2", "a", "o2"}, nullptr},
      {"a new default/kubernetes", release, {"c2", "u1", "a", "o1"}, nullptr},
      {"another cluster", release, {"c2", "u2", "a", "o1"}, "-cluster-id=u1"},
      {"another at the same URL", {"c1", "url", "", "o1"}, {"c2", "url", "", "o1"}, "-cluster-id"},
      {"another with Roles",
       with_roles,
       {"", "u2", "a", "o1"},
       "-cluster-id=u1",
       false,
       true,
       {4, 4, 1}},
      {"a reinstallation with Roles",
       with_roles,
       {"", "u2", "a", "o1"},
       nullptr,
       false,
       true,
       {4, 4, 3}},
      {"a rebuilt cluster", release, {"", "u2", "b", "o2"}, nullptr, false, true, {}, "u1"},
      {"the same by the cluster's UID",
       release,
       {"", "u2", "a", "o1"},
       nullptr,
       false,
       true,
       {},
       "c1"},
      {"a shared -cluster-id",
       release,
       {"", "u2", "b", "o2"},
       "-cluster-id=u1",
       false,
       true,
       {},
       "c1"},
      {"another -cluster-id", release, with_roles, "-cluster-id=u1", false, true, {}, "c2"},
      {"an upgrade", old, release, nullptr, true, true, {4, 1, 0}},
      {"an upgrade to Roles", old, with_roles, nullptr, true, true, {4, 4, 3}},
      {"no account, unknown cluster", old, with_roles, "-cluster-id=c1", true, true, {4, 4, 0}},
      {"no account, other namespaces", old, release, "stop that", true, true, {4, 0, 0}},
  };
  for (const auto& row : kRows) {
    SCOPED_TRACE(row.description);
    const Claimant claimant = {row.self, row.cluster_id, row.is_in_pod,
                               [&] { return row.overlap; }};
    const absl::StatusOr<Owner> owner = DecideOwner("n", row.stored, claimant, row.is_running);
    if (row.advice != nullptr) {
      EXPECT_TRUE(absl::IsAlreadyExists(owner.status()));
      EXPECT_THAT(owner.status().ToString(), ::testing::HasSubstr(row.advice));
      EXPECT_THAT(owner.status().ToString(), ::testing::HasSubstr("-consul-node-name"));
      continue;
    }
    ASSERT_TRUE(owner.ok()) << owner.status();
    Json meta;
    WriteOwner(*owner, meta);
    EXPECT_EQ(DecideOwner("n", ReadOwner(meta), claimant, true).value_or(Owner()), *owner);
  }
}

TEST(ReadOwner, DoesNotTakeTheAccountForTheCluster) {
  const Json meta = {{"external-k8s-cluster", "u1"}, {"external-k8s-account", "u1"}};
  EXPECT_EQ(ReadOwner(meta), (Owner{"", "u1", "", ""}));
}

TEST(AccountOf, IsTheServiceAccountOrElseTheServer) {
  const auto account = [](const std::string& claims, const char* url = "https://a") {
    net::HttpRequest request;
    request.url = url;
    request.headers = {"Authorization: Bearer e30." + absl::WebSafeBase64Escape(claims) + ".c2ln"};
    return AccountOf(request);
  };
  const Owner want = {"", "u1", "a", ""};
  EXPECT_EQ(account(R"({"sub": "a", "kubernetes.io": {"serviceaccount": {"uid": "u1"}}})"), want);
  EXPECT_EQ(account(R"({"sub": "a", "kubernetes.io/serviceaccount/service-account.uid": "u1"})"),
            want);
  for (const char* claims : {R"({"sub": "person"})", R"({"sub": 1})", "[", ""}) {
    EXPECT_EQ(account(claims), account("{}"));
    EXPECT_NE(account(claims), account(claims, "https://b"));
  }
}

}  // namespace
}  // namespace pharos::agent::k8s
