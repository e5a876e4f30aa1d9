#include "http/ui/history_keeper.h"

#include <gtest/gtest.h>

#include <optional>
#include <string>

#include "base/testing/manual_clock.h"
#include "cluster/catalog/server_catalog.h"

namespace pharos::http {
namespace {

TEST(HistoryKeeper, AReaderFindsAChangeAsSoonAsItIsPublished) {
  const absl::Time now = absl::FromUnixSeconds(1'700'000'000);
  const ManualClock clock(now);
  cluster::ServerCatalog catalog("dc1", clock);
  const auto add_service = [&catalog](const std::string& name) {
    catalog::v1::Command command;
    command.mutable_register_()->mutable_node()->set_name("app-1");
    command.mutable_register_()->mutable_node()->set_address("10.0.0.1");
    command.mutable_register_()->add_services()->set_name(name);
    return catalog.ProposeAndWait(command).status();
  };
  ASSERT_EQ(add_service("db"), absl::OkStatus());

  // Observers are called in order, so this one reads before the keeper is told of the change.
  std::optional<HistoryKeeper> keeper;
  std::optional<absl::Time> since;
  Subscription reader = catalog.Subscribe([&](const registry::Changes&) {
    if (!keeper) return;
    keeper->With([&](const History& history) { since = history.ServiceSince("web"); });
  });
  keeper.emplace(catalog, clock);
  ASSERT_EQ(add_service("web"), absl::OkStatus());
  reader.End();
  EXPECT_EQ(since, now);
}

}  // namespace
}  // namespace pharos::http
