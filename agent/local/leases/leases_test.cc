#include "agent/local/leases/leases.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <latch>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "agent/local/body.h"
#include "agent/local/local_agent.h"
#include "agent/local/state/registration.h"
#include "base/check.h"
#include "base/clock.h"
#include "cluster/catalog/server_catalog.h"
#include "rpc/requests/validate.h"

namespace pharos::agent {
namespace {

using discovery::v1::HoldOpen;
using discovery::v1::HoldRequest;
using discovery::v1::InstanceSpec;
using discovery::v1::MaintenanceState;
using rpc::Registrar;
using testing::ElementsAre;
using testing::IsEmpty;

InstanceSpec Spec(const std::string& id, uint32_t port = 80) {
  InstanceSpec spec;
  spec.set_service("web");
  spec.set_id(id);
  spec.set_port(port);
  return spec;
}

// The machine's clocks, each of which can be set ahead.
class SetClock final : public Clock {
 public:
  WallTime Now() const override {
    return WallTime(absl::Now() + absl::Milliseconds(ahead_ms_.load()));
  }
  MonotonicTime Monotonic() const override {
    return MonotonicTime::Now() + absl::Milliseconds(passed_ms_.load());
  }
  void Set(absl::Duration ahead) { ahead_ms_ = absl::ToInt64Milliseconds(ahead); }
  void Pass(absl::Duration time) { passed_ms_ += absl::ToInt64Milliseconds(time); }

 private:
  std::atomic<int64_t> ahead_ms_ = 0, passed_ms_ = 0;
};

// An agent with a data directory, and the catalog that its leases show in.
class LeasesTest : public testing::Test {
 protected:
  LeasesTest()
      : folder_(std::filesystem::temp_directory_path() /
                ("pharos-leases-" + std::to_string(getpid()))),
        catalog_("dc1", clock_) {
    config_.node_name = "alpha";
    config_.data_dir = folder_.string();
    config_.advertise_addr = *IpAddress::Parse("10.0.0.5");
    Start();
  }
  ~LeasesTest() override {
    agent_.reset();
    std::filesystem::remove_all(folder_);
  }

  void Start() {
    agent_.reset();
    auto started = LocalAgent::Start(control_, config_, "id-1", catalog_, clock_);
    CHECK(started.ok());
    agent_ = *std::move(started);
  }

  template <typename T>
  absl::StatusOr<T> Do(
      const std::function<void(Leases&, std::function<void(const absl::StatusOr<T>&)>)>& work) {
    std::latch finished(1);
    absl::StatusOr<T> result;
    agent_->loop().Post([&] {
      work(agent_->leases(), [&](const absl::StatusOr<T>& outcome) {
        result = outcome;
        finished.count_down();
      });
    });
    finished.wait();
    return result;
  }

  absl::StatusOr<Registrar::Opened> Open(const std::vector<InstanceSpec>& instances,
                                         const std::string& lease_id = "", uint32_t grace_ms = 0,
                                         uint32_t ttl_ms = 60'000) {
    HoldOpen open;
    open.set_lease_id(lease_id);
    open.set_grace_ms(grace_ms);
    open.set_ttl_ms(ttl_ms);
    for (const InstanceSpec& instance : instances) *open.add_instances() = instance;
    return OpenWith(open);
  }
  absl::StatusOr<Registrar::Opened> OpenWith(const HoldOpen& open, const std::string& host = "") {
    Registrar::Holder holder;
    holder.host = host;
    holder.place.is_fallback = open.fallback();
    holder.taken = [this](const absl::Status& why) { taken_ = why; };
    const auto names = std::make_shared<rpc::HolderNames>(holder.place);
    if (open.has_maintenance()) {
      holder.on_maintenance = [this, names](MaintenanceState state) {
        names->OnReport(std::move(state));
        reported_ = names->TakeReport().value_or(reported_);
      };
    }
    HoldRequest request;
    *request.mutable_open() = open;
    const rpc::FactsByKey facts = names->Translate(request);
    names->OnAnswer(true);
    auto opened = Do<Registrar::Opened>([=](Leases& leases, Registrar::OpenDone done) {
      leases.Open(request.open(), facts, {}, holder, std::move(done));
    });
    if (opened.ok()) names_[opened->session] = names;
    return opened;
  }
  // As a library does it: with what the previous agent has reported.
  Registrar::Opened Arrive(const InstanceSpec& instance, const MaintenanceState& carried,
                           bool fallback, const std::string& lease_id = "") {
    HoldOpen open;
    *open.add_instances() = instance;
    *open.mutable_maintenance() = carried;
    open.set_fallback(fallback);
    open.set_lease_id(lease_id);
    return OpenWith(open).value();
  }
  MaintenanceState Reported() {
    MaintenanceState state;
    agent_->loop().PostAndWait([&] { state = reported_; });
    return state;
  }
  void SetMaintenance(const std::string& id, bool enable) {
    EXPECT_TRUE(ByHttp([&](LocalAgent& agent, LocalAgent::Done done) {
                  agent.SetMaintenance(id, enable, "disk", std::move(done));
                }).ok());
  }
  void Release(Registrar::Session session) {
    EXPECT_TRUE(Do<uint64_t>([&](Leases& leases, Registrar::Done done) {
                  leases.Release(session, std::move(done));
                }).ok());
  }
  absl::StatusOr<uint64_t> Register(Registrar::Session session, const InstanceSpec& instance) {
    HoldRequest request;
    *request.mutable_register_()->mutable_instance() = instance;
    return Change(session, request);
  }
  absl::StatusOr<uint64_t> Report(Registrar::Session session, const std::string& id,
                                  discovery::v1::Health health, const std::string& output = "") {
    HoldRequest request;
    request.mutable_health()->set_output(output);
    request.mutable_health()->set_id(id);
    request.mutable_health()->set_health(health);
    return Change(session, request);
  }
  absl::StatusOr<uint64_t> Change(Registrar::Session session, HoldRequest request) {
    rpc::HolderNames& names = *names_.at(session);
    return Do<uint64_t>([&](Leases& leases, const Registrar::Done& done) {
      HoldRequest translated = std::move(request);
      leases.Change(session, translated, names.Translate(translated), {},
                    [&names, done](const absl::StatusOr<uint64_t>& index) {
                      names.OnAnswer(index.ok());
                      done(index);
                    });
    });
  }
  void Lose(Registrar::Session session) {
    agent_->loop().PostAndWait([&] { agent_->leases().Lost(session); });
    Settle();
  }
  // Waits until the catalog has what was changed so far.
  void Settle() {
    const catalog::v1::Register node = MakeNodeRegistration(config_, "id-1");
    const absl::Time deadline = absl::Now() + absl::Seconds(20);
    for (bool differs = true; differs && absl::Now() < deadline;) {
      catalog_.ProposeAndWait(Nothing()).IgnoreError();
      agent_->loop().PostAndWait([&] {
        const Published<registry::Snapshot>::ReadGuard snapshot(catalog_.published());
        const registry::NodeEntry* const entry = FindOwnNode(*snapshot, node);
        differs = std::ranges::any_of(
            ListRecords(node, agent_->state(), entry),
            [&](const RecordKey& key) { return Differs(key, node, agent_->state(), entry); });
      });
    }
  }
  static catalog::v1::Command Nothing() {
    catalog::v1::Command command;
    command.mutable_deregister()->set_node("nobody");
    return command;
  }

  // `ID:PORT=STATUS` of the instances of `web`.
  std::vector<std::string> Found() {
    static constexpr const char* kWords[] = {"passing", "warning", "critical"};
    std::vector<std::string> found;
    const Published<registry::Snapshot>::ReadGuard snapshot(catalog_.published());
    const registry::ServiceEntry* web = snapshot->FindService("web");
    if (web == nullptr) return found;
    for (const auto& instance : web->instances) {
      found.push_back(instance->service->id.str() + ":" + std::to_string(instance->service->port) +
                      "=" + kWords[static_cast<size_t>(instance->health)]);
    }
    return found;
  }
  absl::Status ByHttp(const std::function<void(LocalAgent&, LocalAgent::Done)>& work) {
    std::latch finished(1);
    absl::Status result;
    agent_->loop().Post([&] {
      work(*agent_, [&](const absl::Status& outcome) {
        result = outcome;
        finished.count_down();
      });
    });
    finished.wait();
    return result;
  }
  absl::Status RegisterByHttp(const std::string& id) {
    const std::string body = R"({"Name":"web","Port":8,"ID":")" + id + R"("})";
    const auto service = ParseServiceBody(body, false);
    CHECK(service.ok());
    return ByHttp([&](LocalAgent& agent, LocalAgent::Done done) {
      agent.RegisterService(*service, body, false, std::move(done));
    });
  }
  absl::Status DeregisterByHttp(const std::string& id) {
    return ByHttp([&id](LocalAgent& agent, LocalAgent::Done done) {
      agent.DeregisterService(id, std::move(done));
    });
  }
  void WaitForLeases(uint64_t count) {
    const absl::Time deadline = absl::Now() + absl::Seconds(20);
    while (Counts().leases > count && absl::Now() < deadline) {
      absl::SleepFor(absl::Milliseconds(10));
    }
    Settle();
  }
  LeaseCounts Counts() {
    LeaseCounts counts;
    agent_->loop().PostAndWait([&] { counts = agent_->leases().counts(); });
    return counts;
  }

  std::filesystem::path folder_;
  SetClock clock_;
  cluster::ServerCatalog catalog_;
  Config config_;
  absl::Status taken_;
  MaintenanceState reported_;
  std::map<Registrar::Session, std::shared_ptr<rpc::HolderNames>> names_;
  Loop control_{"control"};
  std::unique_ptr<LocalAgent> agent_;
};

TEST_F(LeasesTest, HoldsInstancesWhileTheStreamLasts) {
  const auto opened = Open({Spec("a"), Spec("b", 81)});
  ASSERT_TRUE(opened.ok()) << opened.status();
  EXPECT_THAT(Found(), ElementsAre("a:80=passing", "b:81=passing"));
  EXPECT_TRUE(Register(opened->session, Spec("c", 82)).ok());
  EXPECT_TRUE(Report(opened->session, "b", discovery::v1::HEALTH_CRITICAL).ok());
  EXPECT_TRUE(Register(opened->session, Spec("b", 91)).ok());
  EXPECT_THAT(Found(), ElementsAre("a:80=passing", "b:91=critical", "c:82=passing"))
      << "registering again is no news of health";
  EXPECT_TRUE(
      absl::IsNotFound(Report(opened->session, "z", discovery::v1::HEALTH_CRITICAL).status()));
  Lose(opened->session);
  EXPECT_THAT(Found(), IsEmpty());
  EXPECT_EQ(Counts().leases, 0U);
  EXPECT_EQ(Counts().expired, 1U);
  EXPECT_TRUE(absl::IsAborted(Register(opened->session, Spec("d")).status()));
}

TEST_F(LeasesTest, GivesAllUpAtARelease) {
  const auto opened = Open({Spec("a")}, "", 60'000);
  const auto released = Do<uint64_t>([&](Leases& leases, Registrar::Done done) {
    leases.Release(opened->session, std::move(done));
  });
  EXPECT_TRUE(released.ok());
  EXPECT_THAT(Found(), IsEmpty());
}

TEST_F(LeasesTest, ResumesALeaseWithWhatIsNamedAgain) {
  const auto first = Open({Spec("a"), Spec("b")}, "", 60'000);
  Report(first->session, "a", discovery::v1::HEALTH_WARNING).IgnoreError();
  Lose(first->session);
  EXPECT_THAT(Found(), ElementsAre("a:80=warning", "b:80=passing"));
  EXPECT_EQ(Counts().orphans, 1U);
  const auto second = Open({Spec("a"), Spec("c")}, first->response.lease_id(), 60'000);
  EXPECT_TRUE(second->response.resumed());
  EXPECT_THAT(Found(), ElementsAre("a:80=warning", "c:80=passing"));
  Lose(first->session);
  EXPECT_EQ(Counts().orphans, 0U) << "the first stream has nothing to lose any more";

  // A third stream, while the second seems to be there.
  const auto third = Open({Spec("a")}, first->response.lease_id());
  EXPECT_TRUE(third->response.resumed());
  EXPECT_TRUE(absl::IsAborted(taken_));
  EXPECT_TRUE(absl::IsAborted(Register(second->session, Spec("d")).status()));
}

TEST_F(LeasesTest, LetsNobodyTakeWhatIsHeld) {
  const auto one = Open({Spec("a"), Spec("b")}, "", 60'000);
  EXPECT_TRUE(absl::IsAlreadyExists(Open({Spec("c"), Spec("A")}).status()));
  EXPECT_THAT(Found(), ElementsAre("a:80=passing", "b:80=passing")) << "all or nothing";
  const auto two = Open({Spec("c")});
  EXPECT_TRUE(absl::IsAlreadyExists(Register(two->session, Spec("a", 81)).status()));
  Lose(one->session);
  EXPECT_TRUE(Register(two->session, Spec("a", 99)).ok()) << "its holder is away";
  EXPECT_THAT(Found(), ElementsAre("a:99=passing", "b:80=passing", "c:80=passing"));
  const auto back = Open({Spec("b")}, one->response.lease_id());
  EXPECT_TRUE(back->response.resumed());
  EXPECT_THAT(Found(), ElementsAre("a:99=passing", "b:80=passing", "c:80=passing"));
}

TEST_F(LeasesTest, ASharedInstanceStaysUntilItsLastHolderHasGone) {
  const auto one = Open({Spec("a")}), two = Open({Spec("a")}), three = Open({Spec("b")});
  ASSERT_TRUE(Register(three->session, Spec("a")).ok());
  EXPECT_EQ(Counts().instances, 2U);
  EXPECT_TRUE(absl::IsAlreadyExists(Open({Spec("a", 81)}).status()));
  Lose(one->session);
  HoldRequest gone;
  gone.mutable_deregister()->set_id("a");
  ASSERT_TRUE(Change(three->session, gone).ok());
  EXPECT_THAT(Found(), ElementsAre("a:80=passing", "b:80=passing"));
  EXPECT_TRUE(absl::IsAlreadyExists(DeregisterByHttp("a")));
  EXPECT_TRUE(Register(two->session, Spec("a", 81)).ok()) << "the last holder may change it";
  Release(two->session);
  EXPECT_THAT(Found(), ElementsAre("b:80=passing"));
}

TEST_F(LeasesTest, AnyHolderChangesASharedInstanceAndARestartedOneDoesNotUndoThat) {
  const auto one = Open({Spec("a")}), two = Open({Spec("a")});
  ASSERT_TRUE(Register(two->session, Spec("a", 81)).ok());
  EXPECT_THAT(Found(), ElementsAre("a:81=passing"));
  Lose(one->session);
  const auto three = Open({Spec("a")});
  ASSERT_TRUE(Report(three->session, "a", discovery::v1::HEALTH_PASSING).ok());
  EXPECT_THAT(Found(), ElementsAre("a:81=passing"));
  Start();
  EXPECT_THAT(Found(), ElementsAre("a:81=passing"));
  const auto back = Open({Spec("a", 81)}, two->response.lease_id());
  ASSERT_TRUE(Open({Spec("a")}, three->response.lease_id()).ok() && Open({Spec("a")}).ok());
  EXPECT_THAT(Found(), ElementsAre("a:81=passing"));
  Release(back->session);
  EXPECT_THAT(Found(), ElementsAre("a:80=passing"));
}

TEST_F(LeasesTest, ANewVersionTakesOverWhileItIsHealthy) {
  const auto tags = [this] {
    std::vector<std::string> found;
    agent_->loop().PostAndWait([&] { found = agent_->state().FindService("a")->definition.tags; });
    return found;
  };
  InstanceSpec next = Spec("a");
  next.add_tags("v2");
  next.set_health(discovery::v1::HEALTH_CRITICAL);
  const auto old = Open({Spec("a")}), young = Open({next});
  ASSERT_TRUE(young.ok());
  for (const bool is_healthy : {false, true, false, true}) {
    const auto health = is_healthy ? discovery::v1::HEALTH_PASSING : next.health();
    ASSERT_TRUE(Report(young->session, "a", health).ok());
    EXPECT_EQ(tags().size(), is_healthy ? 1U : 0U);
    EXPECT_THAT(Found(), ElementsAre("a:80=passing"));
  }
  // A third version comes and goes, while a worker of the second restarts.
  next.clear_health();
  InstanceSpec third = next;
  third.add_tags("v3");
  const auto newest = Open({third});
  ASSERT_TRUE(Open({next}).ok());
  Release(young->session);
  Release(newest->session);
  EXPECT_THAT(tags(), ElementsAre("v2"));
  Release(old->session);
  EXPECT_THAT(tags(), ElementsAre("v2"));
}

TEST_F(LeasesTest, HoldersOnTwoHostsShareOnlyAnInstanceWithAnAddress) {
  HoldOpen open;
  *open.add_instances() = Spec("a");
  ASSERT_TRUE(OpenWith(open, "10.0.0.8").ok() && OpenWith(open, "10.0.0.8").ok());
  EXPECT_TRUE(absl::IsAlreadyExists(OpenWith(open, "10.0.0.9").status()));
  *open.mutable_instances(0) = Spec("b");
  open.mutable_instances(0)->set_address("192.0.2.1");
  EXPECT_TRUE(OpenWith(open, "10.0.0.8").ok() && OpenWith(open, "10.0.0.9").ok());
}

TEST_F(LeasesTest, ASharedInstanceHasTheBestHealthOfItsHolders) {
  const auto one = Open({Spec("a")}), two = Open({Spec("a")});
  ASSERT_TRUE(Report(one->session, "a", discovery::v1::HEALTH_CRITICAL).ok());
  EXPECT_THAT(Found(), ElementsAre("a:80=passing"));
  ASSERT_TRUE(Report(two->session, "a", discovery::v1::HEALTH_WARNING).ok());
  EXPECT_THAT(Found(), ElementsAre("a:80=warning"));
  Lose(two->session);
  EXPECT_THAT(Found(), ElementsAre("a:80=critical"));
}

TEST_F(LeasesTest, AllHoldersOfASharedInstanceSurviveARestart) {
  const auto one = Open({Spec("a")}), two = Open({Spec("a")});
  ASSERT_TRUE(Report(one->session, "a", discovery::v1::HEALTH_CRITICAL).ok());
  Start();
  EXPECT_THAT(Found(), ElementsAre("a:80=passing"));
  Release(Open({Spec("a")}, one->response.lease_id())->session);
  EXPECT_THAT(Found(), ElementsAre("a:80=passing")) << "the other holder has time to return";
  Release(Open({Spec("a")})->session);
  EXPECT_THAT(Found(), IsEmpty()) << "a new holder replaces those that are away";
}

TEST_F(LeasesTest, SharedLeasesThatExpireTogetherLeaveNothing) {
  for (int i = 0; i < 5; ++i) ASSERT_TRUE(Open({Spec("a")}, "", 0, 1000).ok());
  Start();
  WaitForLeases(0);
  EXPECT_THAT(Found(), IsEmpty());
}

TEST_F(LeasesTest, AFileTakesASharedInstanceFromAllHolders) {
  ASSERT_TRUE(Open({Spec("a")}).ok() && Open({Spec("a")}).ok());
  ServiceDefinition& defined = config_.services.emplace_back();
  defined.id = "a";
  defined.name = "web";
  agent_->Reload(config_);
  EXPECT_EQ(Counts().orphans, 2U);
  WaitForLeases(0);
  EXPECT_THAT(Found(), ElementsAre("a:0=passing"));
}

// One agent plays both parts below, as the instance has another ID at a fallback agent.
InstanceSpec AtFallback() {
  InstanceSpec spec = Spec("web@10.0.0.9");
  spec.set_address("10.0.0.9");
  return spec;
}

TEST_F(LeasesTest, MaintenanceAndItsEndFollowAnInstance) {
  const auto first = Arrive(Spec(""), {}, false);
  SetMaintenance("web", true);
  Lose(first.session);
  const auto second = Arrive(AtFallback(), Reported(), true);
  EXPECT_THAT(Found(), ElementsAre("web@10.0.0.9:80=critical"));
  SetMaintenance("web@10.0.0.9", false);
  Lose(second.session);
  const auto restarted = Arrive(Spec(""), {}, false);
  EXPECT_THAT(Found(), ElementsAre("web:80=critical")) << "a new process knows nothing";
  Lose(restarted.session);
  MaintenanceState ended;
  ended.add_instances()->set_id("web");
  Arrive(Spec(""), ended, false);
  EXPECT_THAT(Found(), ElementsAre("web:80=passing"));
}

TEST_F(LeasesTest, OnlyThePreferredAgentsNodeMaintenanceFollows) {
  const auto first = Arrive(Spec(""), {}, false);
  SetMaintenance("", true);
  Lose(first.session);
  SetMaintenance("", false);
  const auto second = Arrive(AtFallback(), Reported(), true);
  EXPECT_THAT(Found(), ElementsAre("web@10.0.0.9:80=critical"));
  Lose(second.session);
  const auto back = Arrive(Spec(""), Reported(), false);
  EXPECT_THAT(Found(), ElementsAre("web:80=passing"));
  Lose(back.session);
  Arrive(AtFallback(), Reported(), true);
  EXPECT_THAT(Found(), ElementsAre("web@10.0.0.9:80=passing")) << "the fallback agent forgets it";
  SetMaintenance("", true);
  EXPECT_THAT(Reported().instances(), IsEmpty());
}

TEST_F(LeasesTest, AHoldersOldReportDoesNotUndoTheOperatorsChange) {
  const auto first = Arrive(Spec("a"), {}, false);
  SetMaintenance("a", true);
  MaintenanceState old = Reported();
  old.mutable_instances(0)->clear_time_ms();  // As the Node library of 0.6.0 does.
  Start();
  SetMaintenance("a", false);
  Arrive(Spec("a"), old, false, first.response.lease_id());
  EXPECT_THAT(Found(), ElementsAre("a:80=passing"));
  EXPECT_EQ(Reported().instances(0).reason(), "");
}

TEST_F(LeasesTest, MaintenanceWaitsForAnInstanceThatIsRegisteredLater) {
  MaintenanceState carried;
  carried.add_instances()->set_id("b");
  carried.mutable_instances(0)->set_reason("disk");
  const auto opened = Arrive(Spec("a"), carried, true);
  EXPECT_EQ(Reported().instances_size(), 1);
  ASSERT_TRUE(Register(opened.session, Spec("B")).ok());
  EXPECT_THAT(Found(), ElementsAre("a:80=passing", "B:80=critical"));
}

TEST_F(LeasesTest, LetsRequestsTakeOnlyWhatNobodyHolds) {
  const auto opened = Open({Spec("a"), Spec("b")}, "", 60'000);
  EXPECT_TRUE(absl::IsAlreadyExists(RegisterByHttp("a")));
  EXPECT_TRUE(absl::IsAlreadyExists(RegisterByHttp("A"))) << "ids have no case";
  EXPECT_TRUE(absl::IsAlreadyExists(DeregisterByHttp("b")));
  EXPECT_TRUE(absl::IsAlreadyExists(ByHttp([](LocalAgent& agent, LocalAgent::Done done) {
    agent.DeregisterCheck("lease:b", std::move(done));
  })));
  EXPECT_THAT(Found(), ElementsAre("a:80=passing", "b:80=passing"));

  EXPECT_TRUE(Report(opened->session, "a", discovery::v1::HEALTH_CRITICAL).ok());
  Lose(opened->session);
  EXPECT_TRUE(RegisterByHttp("a").ok());
  EXPECT_TRUE(DeregisterByHttp("b").ok());
  EXPECT_THAT(Found(), ElementsAre("a:8=passing")) << "without the health of the one before";
  EXPECT_TRUE(absl::IsAlreadyExists(Open({Spec("a")}).status()));
}

TEST_F(LeasesTest, HoldsNoMoreThanOneMessageTakesUpAgain) {
  const auto large = [](const std::string& id) {
    InstanceSpec spec = Spec(id);
    for (int i = 0; i < 64; ++i) {
      (*spec.mutable_meta())["key-" + std::to_string(i)] = std::string(512, 'v');
    }
    return spec;
  };
  const auto opened = Open({large("0")}, "", 60'000);
  std::vector<InstanceSpec> held = {large("0")};
  absl::Status refused;
  for (int i = 1; refused.ok(); ++i) {
    refused = Register(opened->session, large(std::to_string(i))).status();
    if (refused.ok()) held.push_back(large(std::to_string(i)));
    ASSERT_LT(i, rpc::kInstancesPerLeaseMax);
  }
  EXPECT_TRUE(absl::IsResourceExhausted(refused)) << refused;
  EXPECT_GT(held.size(), 100U);
  HoldRequest again;
  for (const InstanceSpec& spec : held) *again.mutable_open()->add_instances() = spec;
  EXPECT_LT(again.ByteSizeLong(), rpc::kMessageOctetsMax);
  Lose(opened->session);
  const auto back = Open(held, opened->response.lease_id(), 60'000);
  ASSERT_TRUE(back.ok()) << back.status();
  EXPECT_TRUE(back->response.resumed());
  // What is given up makes room.
  HoldRequest gone;
  gone.mutable_deregister()->set_id("0");
  EXPECT_TRUE(Change(back->session, gone).ok());
  EXPECT_TRUE(Register(back->session, large("more")).ok());
}

TEST_F(LeasesTest, EndsAfterItsTtlWhateverTheWallClockSays) {
  const auto opened = Open({Spec("a")}, "", 0, 4000);
  ASSERT_TRUE(opened.ok());
  clock_.Set(absl::Hours(1));
  Start();
  EXPECT_THAT(Found(), ElementsAre("a:80=passing"));
  clock_.Set(absl::ZeroDuration());
  WaitForLeases(0);
  EXPECT_THAT(Found(), IsEmpty());
}

TEST_F(LeasesTest, KeepsLeasesOverARestartForTheirTtl) {
  const auto kept = Open({Spec("a")});
  const auto brief = Open({Spec("b")}, "", 0, 4000);
  EXPECT_TRUE(kept.ok() && brief.ok());
  Start();
  EXPECT_THAT(Found(), ElementsAre("a:80=passing", "b:80=passing"));
  EXPECT_EQ(Counts().orphans, 2U);
  const auto back = Open({Spec("a")}, kept->response.lease_id());
  EXPECT_TRUE(back->response.resumed());
  WaitForLeases(1);
  EXPECT_THAT(Found(), ElementsAre("a:80=passing"));
  Start();
  EXPECT_EQ(Counts().leases, 1U) << "what has ended is not kept";
}

TEST_F(LeasesTest, HealthOutputSurvivesARestartAndAChange) {
  const auto output = [this] {
    Settle();
    const Published<registry::Snapshot>::ReadGuard snapshot(catalog_.published());
    for (const auto& check : snapshot->FindNode("alpha")->checks) {
      if (check->type == "lease") return check->output.get();
    }
    return std::string("no check");
  };
  const auto opened = Open({Spec("A")});
  ASSERT_TRUE(Report(opened->session, "A", discovery::v1::HEALTH_WARNING, "disk 91%").ok());
  Start();
  EXPECT_THAT(Found(), ElementsAre("A:80=warning"));
  EXPECT_EQ(output(), "disk 91%");
  const auto back = Open({Spec("A", 81)}, opened->response.lease_id());
  EXPECT_EQ(output(), "disk 91%");
  InstanceSpec well = Spec("A");
  well.set_health(discovery::v1::HEALTH_PASSING);
  ASSERT_TRUE(Register(back->session, well).ok());
  EXPECT_EQ(output(), "") << "it was about another health";
}

TEST_F(LeasesTest, AnIdTakenOverInAnotherSpellingLeavesNothingBehind) {
  Lose(Open({Spec("Web"), Spec("Db")}, "", 60'000)->session);
  const auto second = Open({Spec("web", 81)});
  ASSERT_TRUE(Register(second->session, Spec("db", 82)).ok());
  EXPECT_THAT(Found(), ElementsAre("db:82=passing", "web:81=passing"));
  Lose(second->session);
  EXPECT_THAT(Found(), IsEmpty());
  agent_->loop().PostAndWait([this] { EXPECT_THAT(agent_->state().services, IsEmpty()); });
}

TEST_F(LeasesTest, RefusesAnIdThatARequestHasInAnotherSpelling) {
  ASSERT_TRUE(RegisterByHttp("Web").ok());
  EXPECT_TRUE(absl::IsAlreadyExists(Open({Spec("web")}).status()));
}

TEST_F(LeasesTest, KeepsAnOperatorsMaintenance) {
  const auto opened = Open({Spec("a")});
  EXPECT_TRUE(ByHttp([](LocalAgent& agent, LocalAgent::Done done) {
                agent.SetMaintenance("a", true, "disk", std::move(done));
              }).ok());
  EXPECT_THAT(Found(), ElementsAre("a:80=critical"));
  Start();
  EXPECT_THAT(Found(), ElementsAre("a:80=critical")) << "over a restart of the agent";
  const auto back = Open({Spec("a")}, opened->response.lease_id());
  Lose(back->session);
  EXPECT_THAT(Found(), IsEmpty());
  const auto second = Open({Spec("a")});
  EXPECT_THAT(Found(), ElementsAre("a:80=critical")) << "and of the program";
  Lose(second->session);
  Start();
  const auto again = Open({Spec("a")});
  EXPECT_THAT(Found(), ElementsAre("a:80=critical")) << "and of both at once";
  EXPECT_TRUE(ByHttp([](LocalAgent& agent, LocalAgent::Done done) {
                agent.SetMaintenance("a", false, "", std::move(done));
              }).ok());
  EXPECT_THAT(Found(), ElementsAre("a:80=passing"));
  Lose(again->session);
  EXPECT_TRUE(Open({Spec("a")}).ok());
  EXPECT_THAT(Found(), ElementsAre("a:80=passing"));
}

TEST_F(LeasesTest, ForgetsTheMaintenanceOfAnInstanceThatStaysAway) {
  const auto opened = Open({Spec("a")});
  EXPECT_TRUE(ByHttp([](LocalAgent& agent, LocalAgent::Done done) {
                agent.SetMaintenance("a", true, "disk", std::move(done));
              }).ok());
  Lose(opened->session);
  clock_.Pass(absl::Minutes(11));
  EXPECT_TRUE(Open({Spec("a")}).ok());
  EXPECT_THAT(Found(), ElementsAre("a:80=passing"));
  Start();
  EXPECT_THAT(Found(), ElementsAre("a:80=passing")) << "a restart does not bring it back";
}

TEST_F(LeasesTest, SurvivesAReloadOfTheAgent) {
  const auto opened = Open({Spec("a"), Spec("b")});
  agent_->Reload(config_);
  EXPECT_THAT(Found(), ElementsAre("a:80=passing", "b:80=passing"));
  ServiceDefinition defined;
  defined.id = "a";
  defined.name = "web";
  defined.port = 7;
  config_.services = {defined};
  agent_->Reload(config_);
  EXPECT_THAT(Found(), ElementsAre("a:7=passing", "b:80=passing")) << "a file has the last word";
  agent_->loop().PostAndWait([] {});
  EXPECT_TRUE(absl::IsAlreadyExists(taken_)) << "and the holder knows";
  const auto back = Open({Spec("b")}, opened->response.lease_id());
  EXPECT_TRUE(back->response.resumed()) << "it has a moment to come back for the rest";
  Lose(back->session);
  EXPECT_THAT(Found(), ElementsAre("a:7=passing"));
}

}  // namespace
}  // namespace pharos::agent
