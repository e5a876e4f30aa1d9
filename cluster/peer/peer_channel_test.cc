#include "cluster/peer/peer_channel.h"

#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/grpcpp.h>
#include <gtest/gtest.h>

#include <latch>
#include <string_view>

#include "net/grpc/grpc_status.h"

namespace pharos::cluster {
namespace {

// The last thing that gRPC calls back destroys the last channel there is.
struct OwningCall : grpc::ClientUnaryReactor {
  explicit OwningCall(std::latch& told) : ended(told) {
    stub.PrepareUnaryCall(&context, "/pharos.Test/Nothing", {}, &request, &response, this);
    StartCall();
  }
  void OnDone(const grpc::Status& status) override {
    EXPECT_EQ(status.error_code(), grpc::StatusCode::UNAVAILABLE);
    std::latch& waiting = ended;
    delete this;
    waiting.count_down();
  }

  std::latch& ended;
  std::shared_ptr<grpc::Channel> channel =
      MakePeerChannel("unix:/nonexistent", grpc::InsecureChannelCredentials(), "test");
  grpc::GenericStub stub{channel};
  grpc::ClientContext context;
  grpc::Slice slice{"nothing"};
  grpc::ByteBuffer request{&slice, 1}, response;
};

TEST(LastCause, IsWhatAnOperatorCanActOn) {
  const struct {
    std::string_view said, cause;
  } kRows[] = {
      {"failed to connect to all addresses; last error: UNKNOWN: ipv4:10.0.0.1:8300: Failed to "
       "connect to remote host: Connection refused",
       "connection refused"},
      {"Tls handshake failed: SSL_ERROR_SSL: error:0A00010B:SSL routines::wrong version number",
       "does not use TLS, but this agent does (verify_outgoing, verify_incoming)"},
      {"Tls handshake failed: SSL_ERROR_SSL: error:0A000086:SSL routines::certificate verify "
       "failed",
       "has a certificate that is not signed by a trusted CA (ca_file), has expired, or is not a "
       "server certificate (verify_server_hostname)"},
      {"failed to connect to all addresses; last error: UNAVAILABLE: ipv4:10.0.0.1:8300: Socket "
       "closed",
       "closed the connection; it may require TLS (verify_outgoing) or reject this agent's "
       "certificate"},
      {"Socket closed", "socket closed"},
      {"no answer", "no answer"},
  };
  for (const auto& row : kRows) {
    EXPECT_EQ(net::LastCause(absl::UnavailableError(std::string(row.said))), row.cause) << row.said;
  }
}

TEST(PeerChannel, MayBeDestroyedByTheCallThatUsesIt) {
  for (int i = 0; i < 100; ++i) {
    std::latch ended(1);
    new OwningCall(ended);
    ended.wait();
  }
}

}  // namespace
}  // namespace pharos::cluster
