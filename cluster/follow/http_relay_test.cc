#include "cluster/follow/http_relay.h"

#include <gtest/gtest.h>

#include <string>

namespace pharos::cluster {
namespace {

TEST(ShortenWait, LeavesWhatRemainsAndNeverZero) {
  const auto after_seven_seconds = [](const std::string& wait) {
    peer::v1::HttpRequest request;
    request.add_parameters()->set_name("wait");
    request.mutable_parameters(0)->set_value(wait);
    ShortenWait(request, absl::Seconds(7));
    return request.parameters(0).value();
  };
  EXPECT_EQ(after_seven_seconds("10000ms"), "3s");
  EXPECT_EQ(after_seven_seconds("5s"), "1ms");
  EXPECT_EQ(after_seven_seconds("0s"), "0s");
  EXPECT_EQ(after_seven_seconds("soon"), "soon");
}

}  // namespace
}  // namespace pharos::cluster
