#include "agent/local/stored_registrations.h"

#include <gmock/gmock.h>
#include <filesystem>

#include "agent/local/body.h"

namespace pharos::agent {
namespace {

TEST(StoredRegistrations, ACheckThatARequestNoLongerNamesGetsItsOwnFile) {
  const std::string directory = testing::TempDir() + "/stored_registrations_test";
  std::filesystem::remove_all(directory);
  std::filesystem::create_directories(directory);
  Store store(directory);
  LocalState state;
  const auto first = ParseServiceBody(
      R"({"Name": "web", "Checks": [{"CheckID": "a", "TTL": "9s"}, {"CheckID": "b", "TTL": "9s"}]})",
      false);
  ASSERT_TRUE(first.ok()) << first.status();
  state.services["web"].definition = *first;
  for (const CheckDefinition& definition : first->checks) {
    LocalCheck check;
    check.definition = definition;
    state.SetCheck(check);
  }
  const std::string body = R"({"Name": "web"})";
  StoreService(store, state, *ParseServiceBody(body, false), body, {"b"});

  LocalState restarted;
  restarted.services["web"].definition = LoadStoredServices(store, false).at(0);
  EXPECT_THAT(LoadStoredChecks(store, restarted, nullptr, false),
              testing::ElementsAre(testing::Field(&CheckDefinition::id, "a")));
}

}  // namespace
}  // namespace pharos::agent
