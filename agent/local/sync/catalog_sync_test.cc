#include "agent/local/sync/catalog_sync.h"

#include <gtest/gtest.h>
#include <chrono>
#include <future>

#include "cluster/catalog/server_catalog.h"

namespace pharos::agent {
namespace {

TEST(CatalogSync, ALaterRequestDoesNotPostponeAnEarlierOne) {
  const RealClock clock;
  cluster::ServerCatalog servers("dc1", clock);
  catalog::v1::Register node;
  node.mutable_node()->set_name("alpha");
  node.mutable_node()->set_address("10.0.0.5");
  node.add_services()->set_id("web");
  node.mutable_services(0)->set_name("web");
  catalog::v1::Command command;
  *command.mutable_register_() = node;
  ASSERT_TRUE(servers.ProposeAndWait(command).ok());
  LocalState state;
  RegistrationTokens tokens(nullptr, state, true);
  std::promise<void> compared;
  const std::future<void> has_compared = compared.get_future();
  Loop loop("checks");
  const auto mailbox = std::make_shared<LoopMailbox>(loop);
  std::optional<CatalogSync> sync;
  loop.PostAndWait([&] {
    const auto adopt = [&compared](const registry::Service&) { compared.set_value(); };
    sync.emplace(CatalogSync::Parts{loop, servers, clock, node, state, tokens, adopt}, mailbox);
    sync->SyncIn(absl::ZeroDuration());
    sync->SyncIn(absl::Hours(1));
  });
  EXPECT_EQ(has_compared.wait_for(std::chrono::seconds(30)), std::future_status::ready);
  mailbox->Close();
  loop.PostAndWait([&] { sync.reset(); });
}

}  // namespace
}  // namespace pharos::agent
