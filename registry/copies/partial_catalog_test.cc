#include "registry/copies/partial_catalog.h"

#include <gtest/gtest.h>

#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "base/random.h"
#include "registry/snapshot/prepared_query.h"
#include "registry/snapshot/remote_catalogs.h"

namespace pharos::registry {
namespace {

catalog::v1::Command Register(const std::string& node, const std::string& service, int port,
                              catalog::v1::HealthStatus status) {
  catalog::v1::Command command;
  catalog::v1::Register& change = *command.mutable_register_();
  change.mutable_node()->set_name(node);
  change.mutable_node()->set_address("10.0.0.1");
  catalog::v1::Service& added = *change.add_services();
  added.set_name(service);
  added.set_port(static_cast<uint32_t>(port));
  catalog::v1::HealthCheck& check = *change.add_checks();
  check.set_id("check-" + service);
  check.set_service_id(service);
  check.set_status(status);
  return command;
}

size_t SetWhole(PartialCatalog& partial, const Topic& topic, catalog::v1::ImageChunk records) {
  peer::v1::PartUpdate update;
  update.set_first(true);
  *update.mutable_records() = std::move(records);
  return partial.Update(topic, update);
}

// The instances of a service as text, each with its health.
std::string InstancesOf(const Snapshot& snapshot, const std::string& service) {
  std::string text;
  const ServiceEntry* entry = snapshot.FindService(service);
  if (entry == nullptr) return text;
  for (const auto& instance : entry->instances) {
    absl::StrAppend(&text, instance->node->name, ":", instance->service->port, "/",
                    static_cast<int>(instance->health), " ");
  }
  return text;
}

TEST(PartialCatalog, HasANodeWithAllThatIsRegisteredOnIt) {
  Catalog whole("dc2");
  PartialCatalog partial("dc2", false);
  ASSERT_TRUE(whole.Apply(1, Register("a", "web", 1, catalog::v1::HEALTH_STATUS_PASSING)).ok());
  ASSERT_TRUE(whole.Apply(2, Register("a", "db", 2, catalog::v1::HEALTH_STATUS_CRITICAL)).ok());
  auto snapshot = whole.MakeSnapshot();
  const auto node = WholePart(*snapshot, Topic::WholeNode("a"));
  EXPECT_EQ(SetWhole(partial, Topic::WholeNode("a"), node), 0u);
  auto seen = partial.MakeSnapshot();
  ASSERT_NE(seen->FindNode("a"), nullptr);
  EXPECT_EQ(seen->FindNode("a")->services.size(), 2u);
  EXPECT_EQ(seen->FindNode("a")->checks.size(), 2u);
  EXPECT_EQ(partial.changes().service_names.size(), 2u);
  // What is changed here is seen until the part is told again.
  ASSERT_TRUE(partial.ApplyLocally(Register("a", "web", 1, catalog::v1::HEALTH_STATUS_CRITICAL)));
  seen = partial.MakeSnapshot();
  EXPECT_EQ(InstancesOf(*seen, "web"), "a:1/2 ");
  ASSERT_TRUE(partial.ApplyLocally(Register("a", "ghost", 9, catalog::v1::HEALTH_STATUS_PASSING)));
  SetWhole(partial, Topic::WholeNode("a"), node);
  seen = partial.MakeSnapshot();
  EXPECT_EQ(InstancesOf(*seen, "web"), "a:1/0 ");
  EXPECT_EQ(InstancesOf(*seen, "ghost"), "") << "nobody but this agent has heard of it";
  EXPECT_EQ(seen->FindNode("a")->checks.size(), 2u);
}

TEST(PartialCatalog, HasWhatItsPartsSayAndLetsGoOfWhatTheySayNoMore) {
  Catalog whole("dc2");
  PartialCatalog partial("dc2", false);
  ASSERT_TRUE(whole.Apply(1, Register("a", "web", 1, catalog::v1::HEALTH_STATUS_PASSING)).ok());
  ASSERT_TRUE(whole.Apply(2, Register("a", "db", 2, catalog::v1::HEALTH_STATUS_PASSING)).ok());
  auto snapshot = whole.MakeSnapshot();
  const auto web = WholePart(*snapshot, Topic::Service("web"));
  const auto db = WholePart(*snapshot, Topic::Service("db"));
  EXPECT_EQ(SetWhole(partial, Topic::Service("web"), web), 0u);
  EXPECT_EQ(SetWhole(partial, Topic::Service("db"), db), 0u);
  auto seen = partial.MakeSnapshot();
  EXPECT_EQ(InstancesOf(*seen, "web"), "a:1/0 ");
  EXPECT_EQ(seen->datacenter(), "dc2");
  SetWhole(partial, Topic::Service("web"), {});
  seen = partial.MakeSnapshot();
  EXPECT_EQ(InstancesOf(*seen, "web"), "");
  EXPECT_EQ(InstancesOf(*seen, "db"), "a:2/0 ");
  partial.Remove(Topic::Service("db"));
  seen = partial.MakeSnapshot();
  EXPECT_EQ(seen->node_count(), 0u);
  EXPECT_EQ(partial.bytes(), 0u);
  EXPECT_GT(seen->index(), 0u);
}

TEST(PartialCatalog, HasTheIngressGatewaysThatItWasToldOfLast) {
  const auto gateway = [](const std::string& name, const std::string& service) {
    catalog::v1::Command command;
    command.mutable_set_ingress_gateway()->set_name(name);
    auto& listener = *command.mutable_set_ingress_gateway()->add_listeners();
    listener.set_port(8443);
    listener.add_services()->set_name(service);
    return command;
  };
  Catalog whole("dc2");
  PartialCatalog partial("dc2", false);
  const auto tell = [&] {
    const auto part = WholePart(*whole.MakeSnapshot(), Topic::Entries());
    EXPECT_EQ(SetWhole(partial, Topic::Entries(), part), 0u);
    return partial.MakeSnapshot();
  };
  ASSERT_TRUE(whole.Apply(1, gateway("edge", "web")).ok());
  ASSERT_TRUE(whole.Apply(2, gateway("Gate", "web")).ok());
  EXPECT_EQ(IngressGateways(*tell(), "web"), (std::vector<std::string>{"edge", "gate"}));
  ASSERT_TRUE(whole.Apply(3, gateway("edge", "api")).ok());
  // One that is spelled otherwise is the same.
  ASSERT_TRUE(whole.Apply(4, gateway("gate", "web")).ok());
  EXPECT_EQ(IngressGateways(*tell(), "web"), (std::vector<std::string>{"gate"}));
  catalog::v1::Command gone;
  gone.mutable_delete_ingress_gateway()->set_name("gate");
  ASSERT_TRUE(whole.Apply(5, gone).ok());
  const auto seen = tell();
  EXPECT_TRUE(IngressGateways(*seen, "web").empty());
  EXPECT_EQ(IngressGateways(*seen, "api"), (std::vector<std::string>{"edge"}));
  partial.Remove(Topic::Entries());
  EXPECT_TRUE(IngressGateways(*partial.MakeSnapshot(), "api").empty());
}

TEST(PartialCatalog, AChangeOfAclsTouchesOnlyItsRecords) {
  PartialCatalog partial("dc1", false);
  std::unique_ptr<const Snapshot> snapshot = partial.MakeSnapshot();
  const auto changed_by = [&](const peer::v1::PartUpdate& update) {
    EXPECT_EQ(partial.Update(Topic::Acl(), update), 0u);
    const auto before = std::exchange(snapshot, partial.MakeSnapshot());
    EXPECT_GT(snapshot->acl().index(), before->acl().index());
    std::set<std::string> ids;
    ForEachPartChange(*before, *snapshot, [&](const PartChange& each) { ids.insert(each.key.id); });
    return ids;
  };
  const auto add_policy = [](peer::v1::PartUpdate& update, const char* id, const char* name) {
    acl::v1::Policy& policy =
        *update.mutable_records()->add_records()->mutable_acl()->mutable_policy();
    policy.set_id(id);
    policy.set_name(name);
  };
  peer::v1::PartUpdate whole, swap, removal;
  whole.set_first(true);
  add_policy(whole, "p1", "a");
  add_policy(whole, "p2", "b");
  acl::v1::Token& token = *whole.mutable_records()->add_records()->mutable_acl()->mutable_token();
  token.set_accessor_id("t1");
  token.set_secret_digest("digest");
  using Ids = std::set<std::string>;
  EXPECT_EQ(changed_by(whole), (Ids{"p1", "p2", "t1"}));
  EXPECT_EQ(changed_by(whole), Ids());

  add_policy(swap, "p1", "b");
  add_policy(swap, "p2", "a");
  EXPECT_EQ(changed_by(swap), (Ids{"p1", "p2"}));
  EXPECT_EQ(snapshot->acl().FindPolicyByName("a"), snapshot->acl().FindPolicy("p2"));
  EXPECT_EQ(snapshot->acl().FindPolicyByName("b"), snapshot->acl().FindPolicy("p1"));

  peer::v1::PartUpdate::Key& removed = *removal.add_removed();
  removed.set_group(kPolicyGroup);
  removed.set_id("p1");
  EXPECT_EQ(changed_by(removal), Ids{"p1"});
  EXPECT_EQ(snapshot->acl().FindPolicyByName("b"), nullptr);
  whole.clear_records();
  EXPECT_EQ(changed_by(whole), (Ids{"p2", "t1"}));
  EXPECT_EQ(snapshot->acl().FindTokenByDigest("digest"), nullptr);
}

TEST(PartialCatalog, TranslatesToWhatIsReachedFromOutside) {
  Catalog whole("dc2");
  catalog::v1::Command command = Register("a", "web", 1, catalog::v1::HEALTH_STATUS_PASSING);
  auto& node = *command.mutable_register_()->mutable_node();
  (*node.mutable_tagged_addresses())["lan_ipv4"] = "10.0.0.1";
  (*node.mutable_tagged_addresses())["wan"] = "198.51.100.1";
  auto& service = *command.mutable_register_()->mutable_services(0);
  service.set_address("10.0.0.2");
  (*service.mutable_tagged_addresses())["wan"].set_address("198.51.100.2");
  (*service.mutable_tagged_addresses())["wan"].set_port(8080);
  // As agents fill it where nobody says otherwise.
  (*service.mutable_tagged_addresses())["wan_ipv4"].set_address("10.0.0.2");
  ASSERT_TRUE(whole.Apply(1, command).ok());
  auto snapshot = whole.MakeSnapshot();
  const auto web = WholePart(*snapshot, Topic::Service("web"));
  for (const bool translate : {false, true}) {
    PartialCatalog partial("dc2", translate);
    SetWhole(partial, Topic::Service("web"), web);
    auto seen = partial.MakeSnapshot();
    const ServiceEntry* entry = seen->FindService("web");
    ASSERT_NE(entry, nullptr);
    const Instance& instance = *entry->instances[0];
    EXPECT_EQ(instance.service->port, translate ? 8080 : 1);
    EXPECT_EQ(instance.dns.v4[3], 2);
    EXPECT_EQ(instance.dns.v4[0], translate ? 198 : 10);
    EXPECT_EQ(instance.node->dns.v4[0], translate ? 198 : 10);
  }
}

// Whatever happens to a catalog, its parts tell the same of what they are about.
TEST(PartialCatalog, IsAsTheWholeAfterEveryChange) {
  const uint64_t seed = SecureRandomU64();
  SCOPED_TRACE(absl::StrCat("seed ", seed));
  Random random(seed);
  Catalog whole("dc2");
  PartialCatalog partial("dc2", false);
  const std::vector<std::string> services = {"s0", "s1", "s2"};
  for (uint64_t index = 1; index <= 500; ++index) {
    const std::string node = absl::StrCat("n", random.Below(4));
    const std::string& service = services[random.Below(3)];
    if (random.Below(3) > 0) {
      const auto status = static_cast<catalog::v1::HealthStatus>(1 + random.Below(3));
      ASSERT_TRUE(
          whole.Apply(index, Register(node, service, static_cast<int>(random.Below(9)), status))
              .ok());
    } else {
      catalog::v1::Command command;
      command.mutable_deregister()->set_node(node);
      if (random.Below(2) > 0) {
        command.mutable_deregister()->set_service_id(service);
      } else if (random.Below(2) > 0) {
        command.mutable_deregister()->set_check_id("check-" + service);
      }
      ASSERT_TRUE(whole.Apply(index, command).ok());
    }
    auto snapshot = whole.MakeSnapshot();
    for (const std::string& name : services) {
      const auto part = WholePart(*snapshot, Topic::Service(name));
      EXPECT_EQ(SetWhole(partial, Topic::Service(name), part), 0u);
    }
    auto seen = partial.MakeSnapshot();
    for (const std::string& name : services) {
      ASSERT_EQ(InstancesOf(*seen, name), InstancesOf(*snapshot, name)) << index;
    }
  }
}

}  // namespace
}  // namespace pharos::registry
