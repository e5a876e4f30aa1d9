#include "cluster/raft/state/server_names.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "registry/catalog.h"
#include "registry/command.h"

namespace pharos::cluster {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

class ServerNamesTest : public testing::Test {
 protected:
  void Apply(catalog::v1::Command command) {
    AddServerRenames(*catalog_.MakeSnapshot(), command);
    ASSERT_TRUE(catalog_.Apply(++index_, command).ok());
  }
  void Register(const std::string& node, const char* id, const char* version = "1.8.7+pharos.0") {
    catalog::v1::Command command;
    command.mutable_register_()->mutable_node()->set_name(node);
    command.mutable_register_()->mutable_node()->set_address("10.0.0.1");
    catalog::v1::Service& service = *command.mutable_register_()->add_services();
    service.set_id(id);
    service.set_name("consul");
    (*service.mutable_meta())["version"] = version;
    Apply(command);
  }
  std::vector<std::string> NodesOf(const char* service) {
    std::vector<std::string> nodes;
    const std::unique_ptr<const registry::Snapshot> snapshot = catalog_.MakeSnapshot();
    if (const registry::ServiceEntry* const entry = snapshot->FindService(service)) {
      for (const auto& instance : entry->instances) nodes.push_back(instance->node->name);
    }
    return nodes;
  }

  uint64_t index_ = 0;
  registry::Catalog catalog_{"dc1"};
};

TEST_F(ServerNamesTest, TheNameChangesHandsWithTheFirstCopyAndTheLast) {
  Register("own-1", "consul");
  Register("copy-1", "imported-consul");
  EXPECT_THAT(NodesOf("consul"), ElementsAre("copy-1"));
  Register("copy-2", "imported-consul");
  Register("own-2", "consul");
  Apply(registry::DeregisterOf("COPY-1", "", ""));
  Apply(registry::DeregisterOf("copy-2", "", "imported-serfHealth"));
  EXPECT_THAT(NodesOf("consul"), ElementsAre("copy-2"));
  EXPECT_THAT(NodesOf("pharos-server"), ElementsAre("own-1", "own-2"));
  Apply(registry::DeregisterOf("copy-2", "imported-consul", ""));
  EXPECT_THAT(NodesOf("consul"), ElementsAre("own-1", "own-2"));
  EXPECT_THAT(NodesOf("pharos-server"), IsEmpty());
}

TEST_F(ServerNamesTest, AServerThatIsRemovedWithTheLastCopyStaysRemoved) {
  Register("own-1", "consul");
  Register("own-2", "consul");
  Register("copy", "imported-consul");
  catalog::v1::Command both;
  *both.mutable_batch()->add_commands() = registry::DeregisterOf("own-1", "", "");
  *both.mutable_batch()->add_commands() = registry::DeregisterOf("copy", "", "");
  Apply(both);
  EXPECT_THAT(NodesOf("consul"), ElementsAre("own-2"));
}

TEST_F(ServerNamesTest, AUsersInstanceKeepsItsName) {
  Register("external", "consul", "1.20.0");
  Register("copy", "imported-consul");
  EXPECT_THAT(NodesOf("consul"), ElementsAre("copy", "external"));
}

}  // namespace
}  // namespace pharos::cluster
