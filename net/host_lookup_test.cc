#include "net/host_lookup.h"

#include <gtest/gtest.h>

#include <future>
#include <optional>

#include "base/threads/loop.h"

namespace pharos {
namespace {

TEST(HostLookup, AnswersWhoStillWaitsForTheSameName) {
  Loop loop("test");
  std::optional<HostLookup> abandoned, kept;
  std::promise<HostAddresses> result;
  loop.PostAndWait([&] {
    abandoned.emplace(loop.uv(), "localhost", [](const HostAddresses&) { ADD_FAILURE(); });
    kept.emplace(loop.uv(), "localhost", [&](HostAddresses found) {
      kept.reset();
      result.set_value(std::move(found));
    });
    abandoned.reset();
  });
  const HostAddresses found = result.get_future().get();
  EXPECT_EQ(found.error, 0);
  EXPECT_FALSE(found.addresses.empty());
  loop.Stop();
}

}  // namespace
}  // namespace pharos
