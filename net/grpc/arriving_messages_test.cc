#include "net/grpc/arriving_messages.h"

#include <grpcpp/generic/async_generic_service.h>
#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/grpcpp.h>
#include <gtest/gtest.h>

#include <future>
#include <memory>
#include <optional>
#include <string>

#include "net/grpc/grpc_ports.h"

namespace pharos::net {
namespace {

constexpr size_t kArrivalLimitBytes = 100'000;
constexpr const char* kArrivalRefusal = "Received message larger than max (100000 bytes)";

// Returns the request. Calls of the method `/exempt` have no limits.
class ArrivalEcho : public grpc::CallbackGenericService {
  class Call : public grpc::ServerGenericBidiReactor {
   public:
    explicit Call(grpc::GenericCallbackServerContext& context) {
      if (context.method() == "/exempt") exemption_.emplace(context.c_call(), std::nullopt);
      StartRead(&message_);
    }
    void OnReadDone(bool ok) override {
      ok ? StartWriteAndFinish(&message_, {}, grpc::Status::OK) : Finish(grpc::Status::CANCELLED);
    }
    void OnDone() override { delete this; }

   private:
    std::optional<CallArrivalLimits> exemption_;
    grpc::ByteBuffer message_;
  };
  grpc::ServerGenericBidiReactor* CreateReactor(
      grpc::GenericCallbackServerContext* context) override {
    return new Call(*context);
  }
};

// gRPC's own limits are off at both ends.
class ArrivingMessagesTest : public testing::Test {
 protected:
  void SetUp() override {
    grpc::ServerBuilder builder;
    builder.RegisterCallbackGenericService(&echo_);
    builder.SetMaxReceiveMessageSize(-1);
    ports_ = std::make_unique<GrpcPorts>(loop_,
                                         GrpcPorts::Options{.connections_max = 1,
                                                            .silence_max = absl::Seconds(60),
                                                            .message_bytes_max = kArrivalLimitBytes,
                                                            .has_exempt_calls = true});
    absl::StatusOr<Socket> bound =
        OpenListeningSocket(Transport::kTcp, {*IpAddress::Parse("127.0.0.1"), 0}, false);
    ASSERT_TRUE(bound.ok()) << bound.status();
    grpc::ChannelArguments arguments;
    arguments.SetMaxReceiveMessageSize(-1);
    stub_.emplace(grpc::CreateCustomChannel(BoundAddress(*bound).ToString(),
                                            grpc::InsecureChannelCredentials(), arguments));
    ASSERT_TRUE(ports_->Add(*std::move(bound), grpc::InsecureServerCredentials(), builder).ok());
    server_ = builder.BuildAndStart();
    ASSERT_NE(server_, nullptr);
    ports_->Start();
  }
  void TearDown() override { ports_.reset(); }

  // Returns the error message, which is empty if the request has come back.
  std::string Echo(const std::string& method, size_t bytes,
                   const std::optional<ArrivalLimits>& for_response = std::nullopt) {
    struct Call : grpc::ClientUnaryReactor {
      void OnDone(const grpc::Status& status) override {
        std::exchange(done, {}).set_value(status);
      }
      std::promise<grpc::Status> done;
    } call;
    std::future<grpc::Status> done = call.done.get_future();
    std::string text(bytes, 0);
    for (size_t i = 0; i < bytes; i += 251) text[i] = static_cast<char>(i);
    const grpc::Slice sent(text);
    const grpc::ByteBuffer request(&sent, 1);
    grpc::ByteBuffer response;
    grpc::ClientContext context;
    stub_->PrepareUnaryCall(&context, method, {}, &request, &response, &call);
    const CallArrivalLimits limits(context.c_call(), for_response);
    call.StartCall();
    const grpc::Status status = done.get();
    if (!status.ok()) {
      EXPECT_EQ(status.error_code(), grpc::StatusCode::RESOURCE_EXHAUSTED);
      return status.error_message();
    }
    grpc::Slice received;
    EXPECT_TRUE(response.DumpToSingleSlice(&received).ok());
    EXPECT_TRUE(std::string(received.begin(), received.end()) == text);
    return "";
  }

  Loop loop_{"accept"};
  ArrivalEcho echo_;
  std::unique_ptr<grpc::Server> server_;
  std::unique_ptr<GrpcPorts> ports_;
  std::optional<grpc::GenericStub> stub_;
};

TEST_F(ArrivingMessagesTest, ATooLargeRequestEndsOnlyItsCall) {
  EXPECT_EQ(Echo("/limited", 20 << 20), kArrivalRefusal);
  EXPECT_EQ(Echo("/limited", kArrivalLimitBytes), "");
  EXPECT_EQ(ports_->counts().accepted, 1U);
}

TEST_F(ArrivingMessagesTest, AnExemptionAppliesToOneCall) {
  EXPECT_EQ(Echo("/exempt", 2 << 20), "");
  EXPECT_EQ(Echo("/limited", 20 << 20), kArrivalRefusal);
}

TEST_F(ArrivingMessagesTest, AClientCanLimitAResponse) {
  const ArrivalLimits limits{.message_bytes_max = kArrivalLimitBytes};
  EXPECT_EQ(Echo("/exempt", 8 << 20, limits), kArrivalRefusal);
  EXPECT_EQ(Echo("/exempt", kArrivalLimitBytes, limits), "");
}

}  // namespace
}  // namespace pharos::net
