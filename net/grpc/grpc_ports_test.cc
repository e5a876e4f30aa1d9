#include "net/grpc/grpc_ports.h"

#include <grpcpp/generic/async_generic_service.h>
#include <grpcpp/grpcpp.h>
#include <gtest/gtest.h>
#include <poll.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include <chrono>
#include <vector>

namespace pharos::net {
namespace {

// A server without services: a client is connected once HTTP/2 has been agreed on.
class GrpcPortsTest : public testing::Test {
 protected:
  void Serve(size_t connections_max) {
    grpc::ServerBuilder builder;
    grpc::AsyncGenericService none;
    builder.RegisterAsyncGenericService(&none);
    queue_ = builder.AddCompletionQueue();
    ports_ = std::make_unique<GrpcPorts>(
        loop_,
        GrpcPorts::Options{.connections_max = connections_max, .silence_max = absl::Seconds(10)});
    absl::StatusOr<Socket> bound =
        OpenListeningSocket(Transport::kTcp, {*IpAddress::Parse("127.0.0.1"), 0}, false);
    ASSERT_TRUE(bound.ok()) << bound.status();
    address_ = BoundAddress(*bound).ToString();
    ASSERT_TRUE(ports_->Add(*std::move(bound), grpc::InsecureServerCredentials(), builder).ok());
    server_ = builder.BuildAndStart();
    ASSERT_NE(server_, nullptr);
    ports_->Start();
  }
  void TearDown() override {
    ports_.reset();
    server_->Shutdown(std::chrono::system_clock::now());
    queue_->Shutdown();
    void* tag = nullptr;
    bool ok = false;
    while (queue_->Next(&tag, &ok)) {
    }
  }

  std::shared_ptr<grpc::Channel> NewClient() const {
    grpc::ChannelArguments own;
    own.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
    own.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, 200);
    return grpc::CreateCustomChannel(address_, grpc::InsecureChannelCredentials(), own);
  }
  static bool Connects(grpc::Channel& client, std::chrono::seconds within) {
    return client.WaitForConnected(std::chrono::system_clock::now() + within);
  }

  Loop loop_{"accept"};
  std::string address_;
  std::unique_ptr<grpc::ServerCompletionQueue> queue_;
  std::unique_ptr<grpc::Server> server_;
  std::unique_ptr<GrpcPorts> ports_;
};

TEST_F(GrpcPortsTest, TakesClientsAgainOnceThereAreDescriptors) {
  Serve(100);
  rlimit before{};
  ASSERT_EQ(getrlimit(RLIMIT_NOFILE, &before), 0);
  const Socket waiting(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  sockaddr_storage address;
  const socklen_t length = ParseSocketAddress(address_, 0)->ToSockaddr(address);
  // Only the standard streams are below the limit, so no descriptor that gRPC closes is of use.
  rlimit tight = before;
  tight.rlim_cur = 3;
  ASSERT_EQ(setrlimit(RLIMIT_NOFILE, &tight), 0);
  EXPECT_EQ(connect(waiting.fd(), reinterpret_cast<const sockaddr*>(&address), length), 0);
  // Once it has accepted, the server sends its HTTP/2 settings.
  pollfd settings{.fd = waiting.fd(), .events = POLLIN, .revents = 0};
  EXPECT_EQ(poll(&settings, 1, 1000), 0);
  EXPECT_EQ(ports_->counts().accepted, 0U);
  ASSERT_EQ(setrlimit(RLIMIT_NOFILE, &before), 0);
  EXPECT_TRUE(Connects(*NewClient(), std::chrono::seconds(30)));
}

TEST_F(GrpcPortsTest, RefusesWhoIsTooManyUntilAnotherHasGone) {
  Serve(1);
  auto first = NewClient();
  EXPECT_TRUE(Connects(*first, std::chrono::seconds(30)));
  const auto second = NewClient();
  for (int i = 0; i < 30 && ports_->counts().refused == 0; ++i) {
    EXPECT_FALSE(Connects(*second, std::chrono::seconds(1)));
  }
  EXPECT_GT(ports_->counts().refused, 0U);
  EXPECT_EQ(ports_->counts().open, 1U);
  first.reset();
  EXPECT_TRUE(Connects(*second, std::chrono::seconds(30)));
}

}  // namespace
}  // namespace pharos::net
