#include "agent/checks/grpc_health.h"

#include <gtest/gtest.h>

#include "base/storage/gzip.h"

namespace pharos::agent {
namespace {

std::string GrpcFrame(const std::string& message, char is_compressed = 0) {
  return std::string{is_compressed, 0, 0, 0, static_cast<char>(message.size())} + message;
}

TEST(GrpcHealthRequest, NamesTheService) {
  EXPECT_EQ(GrpcHealthRequest(""), GrpcFrame(""));
  EXPECT_EQ(GrpcHealthRequest("web"), GrpcFrame("\x0a\x03web"));
}

TEST(JudgeGrpcHealth, NeedsASuccessfulCallThatSaysServing) {
  const std::string serving = "\x08\x01", invalid = "the response is not a HealthCheckResponse";
  const std::string packed =
      *ReadAll([&](const ByteSink& sink) { return Gzip(SourceOf(serving), sink); });
  const std::map<std::string, std::string> ok = {{"grpc-status", "0"}};
  const struct {
    std::string_view shows;
    Http2Session::Response response;
    std::string error;
  } kRows[] = {
      {"serving", {ok, GrpcFrame(serving)}, ""},
      {"compressed", {ok, GrpcFrame(packed, 1)}, ""},
      {"deflated",
       {ok, GrpcFrame(std::string("\x78\x9c\xe3\x60\x04\x00\x00\x13\x00\x0a", 10), 1)},
       ""},
      {"not serving", {ok, GrpcFrame("\x08\x02")}, "NOT_SERVING"},
      {"an empty message", {ok, GrpcFrame("")}, "UNKNOWN"},
      {"a status of the future", {ok, GrpcFrame("\x08\x63")}, "unknown status"},
      {"no message", {ok, ""}, invalid},
      {"a message that is cut", {ok, GrpcFrame(serving).substr(0, 6)}, invalid},
      {"two messages", {ok, GrpcFrame(serving) + GrpcFrame(serving)}, invalid},
      {"not gzip", {ok, GrpcFrame(serving, 1)}, invalid},
      {"an error after the message",
       {{{"grpc-status", "13"}}, GrpcFrame(serving)},
       "the call failed with code 13"},
      {"an error's text", {{{"grpc-status", "5"}, {"grpc-message", "100%25 a+b"}}, ""}, "100% a+b"},
      {"a web server",
       {{{":status", "200"}}, GrpcFrame(serving)},
       "the response has no gRPC status; its HTTP status is 200"},
  };
  for (const auto& row : kRows) {
    const absl::Status health = JudgeGrpcHealth(row.response);
    EXPECT_EQ(health.ok(), row.error.empty()) << row.shows;
    EXPECT_EQ(health.message(), row.error) << row.shows;
  }
}

}  // namespace
}  // namespace pharos::agent
