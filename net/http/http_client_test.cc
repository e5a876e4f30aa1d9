#include "net/http/http_client.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cstdlib>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"

namespace pharos::net {
namespace {

using ::testing::HasSubstr;

// Answers each connection with the next of its responses.
class ScriptedServer {
 public:
  explicit ScriptedServer(std::vector<std::string> responses) {
    sockaddr_in address{
        .sin_family = AF_INET, .sin_port = 0, .sin_addr = {htonl(INADDR_LOOPBACK)}, .sin_zero = {}};
    socklen_t size = sizeof address;
    auto* const generic = reinterpret_cast<sockaddr*>(&address);
    EXPECT_TRUE(bind(listener_, generic, size) == 0 && listen(listener_, 4) == 0 &&
                getsockname(listener_, generic, &size) == 0);
    authority = absl::StrCat("127.0.0.1:", ntohs(address.sin_port));
    thread_ = std::thread([this, responses = std::move(responses)] {
      for (const std::string& response : responses) {
        const int connection = accept(listener_, nullptr, nullptr);
        if (connection < 0) return;
        std::array<char, 4096> request{};
        if (recv(connection, request.data(), request.size(), 0) > 0) {
          send(connection, response.data(), response.size(), MSG_NOSIGNAL);
        }
        close(connection);
      }
    });
  }
  ~ScriptedServer() {
    shutdown(listener_, SHUT_RDWR);
    thread_.join();
    close(listener_);
  }

  std::string authority;

 private:
  const int listener_ = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  std::thread thread_;
};

constexpr char kHello[] = "HTTP/1.1 200 OK\r\nContent-Length: 5\r\nX-Name: value\r\n\r\nhello";

std::string RedirectTo(const std::string& location) {
  return "HTTP/1.1 302 Found\r\nContent-Length: 1\r\nLocation: " + location + "\r\n\r\nx";
}

std::string ErrorOf(const HttpRequest& request) {
  return std::string(SendHttp(request).status().message());
}

TEST(SendHttp, FollowsRedirectsOnlyIfAsked) {
  const ScriptedServer server({RedirectTo("/next"), RedirectTo("/next"), kHello});
  EXPECT_EQ(SendHttp({.url = server.authority}).value().code, 302);
  const HttpReply reply =
      SendHttp({.url = server.authority, .redirects = Redirects::kFollow}).value();
  EXPECT_EQ(reply.status, "200 OK");
  EXPECT_EQ(reply.body, "hello");
  EXPECT_EQ(reply.headers.at("x-name"), "value");
  EXPECT_FALSE(reply.headers.contains("location"));
}

TEST(SendHttp, RefusesOrTruncatesALongReply) {
  const ScriptedServer server({kHello, kHello});
  EXPECT_THAT(ErrorOf({.url = server.authority, .reply_bytes_max = 4}),
              HasSubstr("exceeds 4 bytes"));
  EXPECT_EQ(SendHttp({.url = server.authority, .reply_bytes_max = 4, .truncates_reply = true})
                .value()
                .body,
            "hell");
}

TEST(SendHttp, AnIncompleteReplyIsAnErrorWithoutThePassword) {
  const ScriptedServer server(
      {"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhel", "HTTP/1.1 200 OK\r\n"});
  for (int i = 0; i < 2; ++i) {
    EXPECT_THAT(ErrorOf({.url = "http://user:secret@" + server.authority}),
                HasSubstr("Get \"http://user:***@" + server.authority + "\": "));
  }
}

TEST(SendHttp, NeverUsesAProxyForLoopback) {
  const ScriptedServer proxy({"HTTP/1.1 502 Proxy\r\n\r\n"}), server({kHello});
  setenv("http_proxy", proxy.authority.c_str(), 1);
  EXPECT_EQ(SendHttp({.url = server.authority, .use_proxy = true}).value().code, 200);
  EXPECT_EQ(SendHttp({.url = "http://web.invalid/", .use_proxy = true}).value().code, 502);
  unsetenv("http_proxy");
}

TEST(SendHttp, LoopbackOnlyAlsoCoversRedirects) {
  const ScriptedServer server({RedirectTo("http://web.invalid/")});
  EXPECT_THAT(
      ErrorOf({.url = server.authority, .loopback_only = true, .redirects = Redirects::kFollow}),
      HasSubstr("only to loopback"));
}

TEST(SendHttp, CanBeCanceled) {
  const ScriptedServer server({});
  EXPECT_TRUE(
      absl::IsCancelled(SendHttp({.url = server.authority}, {}, [] { return true; }).status()));
}

}  // namespace
}  // namespace pharos::net
