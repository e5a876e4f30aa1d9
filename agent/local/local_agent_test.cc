#include "agent/local/local_agent.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <fcntl.h>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <latch>
#include <string>
#include <vector>

#include "agent/local/body.h"
#include "agent/local/state/store.h"
#include "base/check.h"
#include "cluster/catalog/server_catalog.h"

namespace pharos::agent {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

// An agent with a data directory, and the catalog that it keeps in step.
class LocalAgentTest : public testing::Test {
 protected:
  LocalAgentTest()
      : folder_(std::filesystem::temp_directory_path() /
                ("pharos-local-" + std::to_string(getpid()))),
        catalog_("dc1", clock_) {
    config_.node_name = "alpha";
    config_.datacenter = "dc1";
    config_.data_dir = folder_.string();
    config_.advertise_addr = *IpAddress::Parse("10.0.0.5");
    Start();
  }
  ~LocalAgentTest() override {
    agent_.reset();
    std::filesystem::remove_all(folder_);
  }

  void Start() {
    agent_.reset();
    auto started = LocalAgent::Start(control_, config_, "id-1", catalog_, clock_);
    CHECK(started.ok());
    agent_ = *std::move(started);
  }

  // Runs `work` on the agent's thread and waits for what it calls when it is done.
  absl::Status Do(const std::function<void(LocalAgent&, LocalAgent::Done)>& work) {
    std::latch finished(1);
    absl::Status result;
    agent_->loop().Post([&] {
      work(*agent_, [&](const absl::Status& status) {
        result = status;
        finished.count_down();
      });
    });
    finished.wait();
    return result;
  }
  absl::Status RegisterService(const std::string& body, bool replace = false) {
    auto service = ParseServiceBody(body, false);
    CHECK(service.ok());
    return Do([&](LocalAgent& agent, LocalAgent::Done done) {
      agent.RegisterService(*service, body, replace, std::move(done));
    });
  }
  absl::Status Tell(const std::string& check, registry::Health status) {
    return Do([&](LocalAgent& agent, LocalAgent::Done done) {
      agent.UpdateTtl(check, status, "told", std::move(done));
    });
  }
  absl::Status Maintain(const std::string& service, bool enable) {
    return Do([&](LocalAgent& agent, LocalAgent::Done done) {
      agent.SetMaintenance(service, enable, "", std::move(done));
    });
  }

  absl::Status RegisterCheck(const std::string& body) {
    const auto check = ParseCheckBody(body, false);
    CHECK(check.ok());
    return Do([&](LocalAgent& agent, LocalAgent::Done done) {
      agent.RegisterCheck(*check, body, std::move(done));
    });
  }
  absl::Status DeregisterService(const std::string& id) {
    return Do([&](LocalAgent& agent, LocalAgent::Done done) {
      agent.DeregisterService(id, std::move(done));
    });
  }
  // Checks at the agent as `id of service`.
  std::vector<std::string> Owners() {
    std::vector<std::string> owners;
    agent_->loop().PostAndWait([&] {
      for (const auto& [id, check] : agent_->state().checks) {
        owners.push_back(id + " of " + check.definition.service_id);
      }
    });
    return owners;
  }
  // Takes the folder of a kind of registrations away, and puts something there that takes no file.
  void FillDisk(const std::string& folder) {
    std::filesystem::rename(folder_ / folder, folder_ / (folder + ".away"));
    std::ofstream(folder_ / folder) << "full";
  }
  void FreeDisk(const std::string& folder) {
    // In one step, or a retry could create the folder in between.
    ASSERT_EQ(renameat2(AT_FDCWD, (folder_ / (folder + ".away")).c_str(), AT_FDCWD,
                        (folder_ / folder).c_str(), RENAME_EXCHANGE),
              0);
  }

  // What the catalog says, as `id` of services and `id=status` of checks but serfHealth.
  std::vector<std::string> Services() {
    std::vector<std::string> ids;
    const Published<registry::Snapshot>::ReadGuard snapshot(catalog_.published());
    for (const auto& service : snapshot->FindNode("alpha")->services) ids.emplace_back(service->id);
    return ids;
  }
  std::vector<std::string> Checks() {
    static constexpr const char* kWords[] = {"passing", "warning", "critical"};
    std::vector<std::string> checks;
    const Published<registry::Snapshot>::ReadGuard snapshot(catalog_.published());
    for (const auto& check : snapshot->FindNode("alpha")->checks) {
      if (check->id == "serfHealth") continue;
      checks.push_back(check->id + "=" + kWords[static_cast<size_t>(check->status)]);
    }
    return checks;
  }

  std::filesystem::path folder_;
  RealClock clock_;
  cluster::ServerCatalog catalog_;
  Config config_;
  Loop control_{"control"};
  std::unique_ptr<LocalAgent> agent_;
};

TEST_F(LocalAgentTest, PutsWhatIsRegisteredIntoTheCatalogBeforeItAnswers) {
  ASSERT_TRUE(RegisterService(R"({"Name":"web","Check":{"TTL":"1h"}})").ok());
  EXPECT_THAT(Services(), ElementsAre("web"));
  EXPECT_THAT(Checks(), ElementsAre("service:web=critical"));
  ASSERT_TRUE(Tell("service:web", registry::Health::kPassing).ok());
  EXPECT_THAT(Checks(), ElementsAre("service:web=passing"));
  EXPECT_TRUE(absl::IsNotFound(Tell("nope", registry::Health::kPassing)));

  ASSERT_TRUE(Do([](LocalAgent& agent, LocalAgent::Done done) {
                agent.DeregisterService("web", std::move(done));
              }).ok());
  EXPECT_THAT(Services(), IsEmpty());
  EXPECT_THAT(Checks(), IsEmpty());
}

TEST_F(LocalAgentTest, KeepsRegistrationsAndTtlStateOverARestart) {
  ASSERT_TRUE(RegisterService(R"({"Name":"web","Check":{"TTL":"1h"}})").ok());
  ASSERT_TRUE(Tell("service:web", registry::Health::kWarning).ok());
  ASSERT_TRUE(Maintain("web", true).ok());
  Start();
  EXPECT_THAT(Services(), ElementsAre("web"));
  EXPECT_THAT(Checks(), ElementsAre("_service_maintenance:web=critical", "service:web=warning"));

  ASSERT_TRUE(Maintain("web", false).ok());
  Start();
  EXPECT_THAT(Checks(), ElementsAre("service:web=warning"));
}

TEST_F(LocalAgentTest, RegisteringAgainKeepsTheStateOfItsChecks) {
  ASSERT_TRUE(RegisterService(R"({"Name":"web","Check":{"TTL":"1h"}})").ok());
  ASSERT_TRUE(Tell("service:web", registry::Health::kPassing).ok());
  ASSERT_TRUE(RegisterService(R"({"Name":"web","Port":81,"Check":{"TTL":"1h"}})").ok());
  EXPECT_THAT(Checks(), ElementsAre("service:web=passing"));
}

TEST_F(LocalAgentTest, ReplacesChecksOnlyWhenAsked) {
  ASSERT_TRUE(RegisterService(R"({"Name":"web","Checks":[{"CheckID":"a","TTL":"1h"},)"
                              R"({"CheckID":"b","TTL":"1h"}]})")
                  .ok());
  const std::string only_a = R"({"Name":"web","Checks":[{"CheckID":"a","TTL":"1h"}]})";
  ASSERT_TRUE(RegisterService(only_a).ok());
  EXPECT_THAT(Checks(), ElementsAre("a=critical", "b=critical"));
  ASSERT_TRUE(RegisterService(only_a, true).ok());
  EXPECT_THAT(Checks(), ElementsAre("a=critical"));
}

TEST_F(LocalAgentTest, AReloadTakesAndGivesOnlyWhatIsOfTheFiles) {
  ASSERT_TRUE(RegisterService(R"({"Name":"by-request"})").ok());
  ServiceDefinition service;
  service.id = service.name = "by-file";
  config_.services = {service};
  agent_->Reload(config_);
  EXPECT_THAT(Services(), ElementsAre("by-file", "by-request"));
  config_.services.clear();
  agent_->Reload(config_);
  EXPECT_THAT(Services(), ElementsAre("by-request"));
}

TEST_F(LocalAgentTest, AReloadUndoesWhatOthersDidToTheNode) {
  ASSERT_TRUE(RegisterService(R"({"Name":"web"})").ok());
  catalog::v1::Command foreign;
  foreign.mutable_deregister()->set_node("alpha");
  ASSERT_TRUE(catalog_.ProposeAndWait(foreign).ok());
  agent_->Reload(config_);
  EXPECT_THAT(Services(), ElementsAre("web"));
}

TEST_F(LocalAgentTest, TakesTagsOfTheCatalogWhereTheyMayBeOverridden) {
  ASSERT_TRUE(RegisterService(R"({"Name":"web","Tags":["a"],"EnableTagOverride":true})").ok());
  catalog::v1::Command foreign;
  catalog::v1::Register& change = *foreign.mutable_register_();
  change.mutable_node()->set_name("alpha");
  change.set_skip_node_update(true);
  catalog::v1::Service& web = *change.add_services();
  web.set_name("web");
  web.add_tags("b");
  web.set_enable_tag_override(true);
  ASSERT_TRUE(catalog_.ProposeAndWait(foreign).ok());
  agent_->Reload(config_);
  const Published<registry::Snapshot>::ReadGuard snapshot(catalog_.published());
  EXPECT_THAT(snapshot->FindNode("alpha")->services[0]->tags.get(), ElementsAre("b"));
}

TEST_F(LocalAgentTest, AliasesFollowWhatTheyStandFor) {
  ASSERT_TRUE(RegisterService(R"({"Name":"db","Check":{"TTL":"1h","Status":"passing"}})").ok());
  ASSERT_TRUE(RegisterService(R"({"Name":"web","Check":{"AliasService":"db"}})").ok());
  std::latch failed(1);
  bool seen = false;
  Subscription subscription = catalog_.Subscribe([&](const registry::Changes&) {
    const auto checks = Checks();
    if (!seen &&
        checks == std::vector<std::string>{"service:db=critical", "service:web=critical"}) {
      seen = true;
      failed.count_down();
    }
  });
  const auto tell = [&](registry::Health health) { ASSERT_TRUE(Tell("service:db", health).ok()); };
  tell(registry::Health::kPassing);
  tell(registry::Health::kCritical);
  failed.wait();
  subscription.End();
}

TEST_F(LocalAgentTest, AnAliasOfAMissingServiceIsCritical) {
  const auto becomes = [this](const std::string& wanted) {
    const MonotonicTime deadline = MonotonicTime::Now() + absl::Seconds(20);
    while (Checks() != std::vector{wanted} && MonotonicTime::Now() < deadline)
      agent_->loop().PostAndWait([] {});
    return Checks() == std::vector{wanted};
  };
  ASSERT_TRUE(
      RegisterService(R"({"Name":"web","Check":{"AliasService":"DB","Status":"passing"}})").ok());
  EXPECT_TRUE(becomes("service:web=critical"));
  ASSERT_TRUE(RegisterService(R"({"Name":"db"})").ok());
  EXPECT_TRUE(becomes("service:web=passing"));
}

TEST_F(LocalAgentTest, HoldsOutputAloneBackForAsLongAsItIsTold) {
  const auto output = [this] {
    // A turn of its own for a timer that is due, and one command behind whatever that proposed.
    for (int turn = 0; turn < 3; ++turn) agent_->loop().PostAndWait([] {});
    catalog::v1::Command other;
    other.mutable_register_()->mutable_node()->set_name("other");
    other.mutable_register_()->mutable_node()->set_address("10.0.0.9");
    CHECK(catalog_.ProposeAndWait(other).ok());
    const Published<registry::Snapshot>::ReadGuard snapshot(catalog_.published());
    for (const auto& check : snapshot->FindNode("alpha")->checks) {
      if (check->id == "service:web") return check->output.get();
    }
    return std::string("none");
  };
  config_.checks_config.update_interval = absl::Hours(1);
  Start();
  ASSERT_TRUE(RegisterService(R"({"Name":"web","Check":{"TTL":"1h","Status":"passing"}})").ok());
  ASSERT_TRUE(Tell("service:web", registry::Health::kPassing).ok());
  EXPECT_EQ(output(), "");
  config_.checks_config.update_interval = absl::ZeroDuration();
  Start();
  ASSERT_TRUE(RegisterService(R"({"Name":"web","Check":{"TTL":"1h"}})").ok());
  ASSERT_TRUE(Tell("service:web", registry::Health::kWarning).ok());
  ASSERT_TRUE(Do([](LocalAgent& agent, LocalAgent::Done done) {
                agent.UpdateTtl("service:web", registry::Health::kWarning, "more", std::move(done));
              }).ok());
  EXPECT_EQ(output(), "more");
}

TEST_F(LocalAgentTest, TellsWhoWaitsForAService) {
  ASSERT_TRUE(RegisterService(R"({"Name":"web"})").ok());
  std::latch told(1);
  agent_->loop().PostAndWait(
      [&] { agent_->WaitForService("web", absl::Hours(1), [&] { told.count_down(); }); });
  ASSERT_TRUE(RegisterService(R"({"Name":"other"})").ok());
  EXPECT_FALSE(told.try_wait());
  ASSERT_TRUE(RegisterService(R"({"Name":"web","Port":81})").ok());
  told.wait();
}

TEST_F(LocalAgentTest, KnowsItsServices) {
  EXPECT_TRUE(absl::IsNotFound(Maintain("nope", true)));
  EXPECT_TRUE(absl::IsNotFound(Do([](LocalAgent& agent, LocalAgent::Done done) {
    agent.DeregisterService("nope", std::move(done));
  })));
  const auto check = ParseCheckBody(R"({"Name":"c","TTL":"1h","ServiceID":"nope"})", false);
  EXPECT_TRUE(absl::IsNotFound(Do([&](LocalAgent& agent, LocalAgent::Done done) {
    agent.RegisterCheck(*check, "", std::move(done));
  })));
}

TEST_F(LocalAgentTest, NoServiceLosesItsCheckToAnother) {
  const std::string check = R"("Check":{"CheckID":"alive","TCP":"127.0.0.1:1","Interval":"1h"}})";
  ASSERT_TRUE(RegisterService(R"({"Name":"redis",)" + check).ok());
  ASSERT_TRUE(RegisterService(R"({"Name":"mysql",)" + check).ok());
  EXPECT_THAT(Owners(), ElementsAre("alive of redis", "alive:mysql of mysql"));
  // Whoever registers again goes on with the same check.
  ASSERT_TRUE(RegisterService(R"({"Name":"mysql",)" + check).ok());
  ASSERT_TRUE(DeregisterService("redis").ok());
  ASSERT_TRUE(RegisterService(R"({"Name":"mysql",)" + check, true).ok());
  EXPECT_THAT(Owners(), ElementsAre("alive:mysql of mysql"));
}

TEST_F(LocalAgentTest, RefusesACheckThatIsToldByTheIdOfAnother) {
  ASSERT_TRUE(RegisterService(R"({"Name":"redis","Check":{"CheckID":"alive","TTL":"1h"}})").ok());
  ASSERT_TRUE(RegisterService(R"({"Name":"web"})").ok());
  const absl::Status refused[] = {
      RegisterService(R"({"Name":"mysql","Check":{"CheckID":"Alive","TTL":"1h"}})"),
      RegisterCheck(R"({"CheckID":"alive","Name":"a","TTL":"1h","ServiceID":"web"})"),
      RegisterCheck(R"({"CheckID":"alive","Name":"a","TTL":"1h"})"),
  };
  for (const absl::Status& status : refused) {
    EXPECT_TRUE(absl::IsInvalidArgument(status));
    EXPECT_THAT(std::string(status.message()), testing::HasSubstr("service \"redis\""));
  }
  EXPECT_THAT(std::string(refused[0].message()), testing::HasSubstr("service \"mysql\""));
  EXPECT_THAT(Services(), ElementsAre("redis", "web"));
  EXPECT_THAT(Owners(), ElementsAre("alive of redis"));
}

TEST_F(LocalAgentTest, LoadsChecksOfOneIdThatWereKeptForTwoServices) {
  Store store(folder_.string());
  for (const std::string name : {"mysql", "redis"}) {
    const std::string body =
        R"({"Name":")" + name + R"(","Check":{"CheckID":"alive","TTL":"1h","Status":"passing"}})";
    store.Put(Kept::kService, name, body);
  }
  Start();
  EXPECT_THAT(Services(), ElementsAre("mysql", "redis"));
  EXPECT_THAT(Owners(), ElementsAre("alive of mysql", "alive:redis of redis"));
  // Its program tells `alive` as ever, and registers itself once there is no other of that id.
  ASSERT_TRUE(DeregisterService("mysql").ok());
  ASSERT_TRUE(RegisterService(R"({"Name":"redis","Check":{"CheckID":"alive","TTL":"1h"}})").ok());
  EXPECT_THAT(Owners(), ElementsAre("alive of redis"));
}

TEST_F(LocalAgentTest, FilesWithChecksOfOneIdKeepThemApart) {
  for (const char* name : {"redis", "mysql"}) {
    ServiceDefinition service;
    service.id = service.name = name;
    CheckDefinition& check = service.checks.emplace_back();
    check.id = check.name = "alive";
    check.service_id = name;
    check.ttl = absl::Hours(1);
    config_.services.push_back(service);
  }
  for (int i = 0; i < 2; ++i) {
    agent_->Reload(config_);
    EXPECT_THAT(Owners(), ElementsAre("alive of redis", "alive:mysql of mysql"));
  }
}

TEST_F(LocalAgentTest, ACheckOfTheFilesWaitsForItsService) {
  CheckDefinition& check = config_.checks.emplace_back();
  check.id = check.name = "by-file";
  check.service_id = "web";
  check.ttl = absl::Hours(1);
  agent_->Reload(config_);
  EXPECT_THAT(Owners(), IsEmpty());
  ASSERT_TRUE(RegisterService(R"({"Name":"web"})", true).ok());
  EXPECT_THAT(Owners(), ElementsAre("by-file of web"));
  ASSERT_TRUE(RegisterService(R"({"Name":"web","Port":1})", true).ok());
  EXPECT_THAT(Owners(), ElementsAre("by-file of web"));
}

TEST_F(LocalAgentTest, KeepsWhatWasRequestedForAServiceOfTheFiles) {
  ServiceDefinition service;
  service.id = service.name = "by-file";
  config_.services = {service};
  Start();
  ASSERT_TRUE(RegisterCheck(R"({"Name":"c","TTL":"1h","ServiceID":"by-file"})").ok());
  ASSERT_TRUE(Maintain("by-file", true).ok());
  Start();
  EXPECT_THAT(Owners(), ElementsAre("_service_maintenance:by-file of by-file", "c of by-file"));
}

TEST_F(LocalAgentTest, ARestartChangesNothingOfAServicesChecks) {
  const auto deregister = [this](const std::string& id) {
    return Do([&](LocalAgent& agent, LocalAgent::Done done) {
      agent.DeregisterCheck(id, std::move(done));
    });
  };
  ASSERT_TRUE(RegisterService(R"({"Name":"web","Checks":[{"TTL":"1h"},{"TTL":"2h"},)"
                              R"({"CheckID":"c","TTL":"3h"}]})")
                  .ok());
  ASSERT_TRUE(deregister("service:web:1").ok());
  ASSERT_TRUE(Tell("c", registry::Health::kPassing).ok());
  Start();
  EXPECT_THAT(Checks(), ElementsAre("c=passing", "service:web:2=critical"));
  // One that is not named again stays, and so it does over a restart.
  ASSERT_TRUE(RegisterService(R"({"Name":"web","Check":{"CheckID":"d","TTL":"1h"}})").ok());
  Start();
  EXPECT_THAT(Checks(), ElementsAre("c=passing", "d=critical", "service:web:2=critical"));
  ASSERT_TRUE(RegisterService(R"({"Name":"web"})", true).ok());
  Start();
  EXPECT_THAT(Checks(), IsEmpty());
}

TEST_F(LocalAgentTest, WhatTheFilesTookOverGoesWithThem) {
  ASSERT_TRUE(RegisterService(R"({"Name":"web"})").ok());
  ServiceDefinition service;
  service.id = service.name = "web";
  config_.services = {service};
  agent_->Reload(config_);
  config_.services.clear();
  Start();
  EXPECT_THAT(Services(), IsEmpty());
}

TEST_F(LocalAgentTest, TellsTheCatalogAtOnceWhatOthersTookAway) {
  ASSERT_TRUE(RegisterService(R"({"Name":"web","Check":{"TTL":"1h"}})").ok());
  for (const char* service : {"", "web"}) {
    std::latch back(1);
    bool seen = false;
    Subscription subscription = catalog_.Subscribe([&](const registry::Changes&) {
      const Published<registry::Snapshot>::ReadGuard snapshot(catalog_.published());
      const registry::NodeEntry* const node = snapshot->FindNode("alpha");
      if (seen || node == nullptr || node->services.empty()) return;
      seen = true;
      back.count_down();
    });
    catalog::v1::Command foreign;
    foreign.mutable_deregister()->set_node("alpha");
    foreign.mutable_deregister()->set_service_id(service);
    ASSERT_TRUE(catalog_.ProposeAndWait(foreign).ok());
    back.wait();
    subscription.End();
  }
  EXPECT_THAT(Checks(), ElementsAre("service:web=critical"));
}

TEST_F(LocalAgentTest, LeavesTheCatalogAloneOnceItLeaves) {
  ASSERT_TRUE(RegisterService(R"({"Name":"web","Check":{"TTL":"1h"}})").ok());
  agent_->Leave();
  catalog::v1::Command foreign;
  foreign.mutable_deregister()->set_node("alpha");
  ASSERT_TRUE(catalog_.ProposeAndWait(foreign).ok());
  EXPECT_TRUE(absl::IsUnavailable(RegisterService(R"({"Name":"other"})")));
  const Published<registry::Snapshot>::ReadGuard snapshot(catalog_.published());
  EXPECT_EQ(snapshot->FindNode("alpha"), nullptr);
}

TEST_F(LocalAgentTest, AppliesWhatItCannotStoreSaysSoAndStoresItLater) {
  ASSERT_TRUE(RegisterService(R"({"Name":"web","Port":1})").ok());
  ASSERT_TRUE(RegisterCheck(R"({"Name":"c","TTL":"1h"})").ok());
  ASSERT_TRUE(Maintain("web", true).ok());
  for (const char* folder : {"services", "checks", "maintenance"}) FillDisk(folder);
  const absl::Status refused[] = {
      RegisterService(R"({"Name":"late"})"),
      RegisterService(R"({"Name":"web","Port":2})"),
      RegisterCheck(R"({"Name":"late","TTL":"1h"})"),
      Do([](LocalAgent& agent, LocalAgent::Done done) {
        agent.DeregisterCheck("c", std::move(done));
      }),
      Maintain("", true),
      Maintain("", true),
      Maintain("web", false),
      DeregisterService("web"),
  };
  for (const absl::Status& status : refused) {
    EXPECT_TRUE(absl::IsInternal(status)) << status;
    EXPECT_THAT(std::string(status.message()), testing::HasSubstr(folder_.string()));
  }
  const auto services = Services(), checks = Checks();
  EXPECT_THAT(services, ElementsAre("late"));
  EXPECT_THAT(checks, testing::UnorderedElementsAre("_node_maintenance=critical", "late=critical"));
  for (const char* folder : {"services", "checks", "maintenance"}) FreeDisk(folder);
  Start();
  EXPECT_EQ(Services(), services);
  EXPECT_EQ(Checks(), checks);
}

TEST_F(LocalAgentTest, RefusesWhatTheCatalogWouldNotTakeBeforeAnythingIsKept) {
  const std::string tag(70'000, 'x');
  EXPECT_TRUE(
      absl::IsInvalidArgument(RegisterService(R"({"Name":"web","Tags":[")" + tag + R"("]})")));
  EXPECT_THAT(Services(), IsEmpty());
  Start();
  EXPECT_THAT(Services(), IsEmpty());
}

TEST_F(LocalAgentTest, RefusesIdsWithControlCharactersAndRemovesThoseThatItHas) {
  const std::string body = R"({"ID":"web\n1","Name":"web"})";
  EXPECT_TRUE(absl::IsInvalidArgument(RegisterService(body)));
  EXPECT_TRUE(absl::IsInvalidArgument(RegisterCheck(R"({"ID":"a\tb","Name":"c","TTL":"1h"})")));
  EXPECT_THAT(Services(), IsEmpty());
  Store(folder_.string()).Put(Kept::kService, "web\n1", body);
  Start();
  EXPECT_THAT(Services(), ElementsAre("web\n1"));
  EXPECT_TRUE(DeregisterService("web\n1").ok());
  EXPECT_THAT(Services(), IsEmpty());
}

}  // namespace
}  // namespace pharos::agent
