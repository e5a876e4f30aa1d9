#include "cluster/relay/http_relay.h"

#include <gtest/gtest.h>

#include <string>

#include "cluster/paths/refusal.h"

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

TEST(MayBeSentAgain, AWriteOnlyIfItHadNoEffect) {
  const grpc::Status lost(grpc::StatusCode::UNAVAILABLE, "Socket closed");
  peer::v1::HttpRequest request;
  request.set_path("/v1/kv/a");
  request.set_method("PUT");
  EXPECT_FALSE(MayBeSentAgain(request, lost));
  EXPECT_TRUE(MayBeSentAgain(request, {grpc::StatusCode::UNAVAILABLE, "any text", kRefusedCode}));
  request.set_method("GET");
  EXPECT_TRUE(MayBeSentAgain(request, lost));
  EXPECT_FALSE(MayBeSentAgain(request, grpc::Status::CANCELLED));
}

TEST(Refusal, HasTheTextThatSurvivesARelay) {
  EXPECT_TRUE(Refusal("dc1").error_message().starts_with("no server in datacenter"));
}

}  // namespace
}  // namespace pharos::cluster
