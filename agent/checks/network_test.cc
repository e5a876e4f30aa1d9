// Checks that ask over TCP, UDP, HTTP/2 and gRPC.
#include <gmock/gmock.h>
#include <grpcpp/generic/async_generic_service.h>
#include <grpcpp/grpcpp.h>
#include <grpcpp/health_check_service_interface.h>
#include <gtest/gtest.h>
#include <nghttp2/nghttp2.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <future>
#include <thread>

#include "absl/strings/str_cat.h"
#include "agent/checks/testing/test_runner.h"
#include "agent/checks/testing/test_server.h"
#include "base/octets.h"
#include "base/sockets/ip_address.h"
#include "net/dialer.h"

namespace pharos::agent {
namespace {

using registry::Health;
using testing::HasSubstr;

void DoNothing(TestPeer&) {}

TEST(TcpCheck, PassesWhenAConnectionComesAbout) {
  TestServer server(DoNothing);
  TestRunner runner;
  CheckDefinition check;
  check.tcp = server.address();
  CheckReport report = runner.RunOnce(check);
  EXPECT_EQ(report.status, Health::kPassing);
  EXPECT_EQ(report.output, "TCP connect " + server.address() + ": Success");
  // Whichever of the name's addresses come first, the one with the server is tried.
  check.tcp = "localhost" + server.address().substr(server.address().find(':'));
  EXPECT_EQ(runner.RunOnce(check).status, Health::kPassing);
}

TEST(TcpCheck, IsCriticalWithTheReasonOtherwise) {
  ClosedPort port;
  TestRunner runner;
  const struct {
    std::string tcp, output;
  } kRows[] = {
      {port.address(), "dial tcp " + port.address() + ": connect: connection refused"},
      {"localhost", "dial tcp: address localhost: expected host:port"},
      {"[::1:80", "dial tcp: address [::1:80: expected host:port"},
  };
  for (const auto& row : kRows) {
    CheckDefinition check;
    check.tcp = row.tcp;
    const CheckReport report = runner.RunOnce(check);
    EXPECT_EQ(report.status, Health::kCritical);
    EXPECT_EQ(report.output, row.output);
  }
}

// A port of loopback that answers no more connections: what waits to be accepted is full.
class FullPort {
 public:
  FullPort() : listener_(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
    socklen_t length = SocketAddress{.ip = IpAddress::V4({127, 0, 0, 1})}.ToSockaddr(address_);
    EXPECT_EQ(bind(listener_, reinterpret_cast<const sockaddr*>(&address_), length), 0);
    EXPECT_EQ(listen(listener_, 0), 0);
    getsockname(listener_, reinterpret_cast<sockaddr*>(&address_), &length);
    for (int& waiting : waiting_) {
      waiting = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
      EXPECT_TRUE(connect(waiting, reinterpret_cast<const sockaddr*>(&address_), length) == 0 ||
                  errno == EINPROGRESS);
    }
  }
  ~FullPort() {
    for (const int waiting : waiting_) close(waiting);
    close(listener_);
  }
  FullPort(const FullPort&) = delete;
  FullPort& operator=(const FullPort&) = delete;
  const sockaddr_storage& address() const { return address_; }

 private:
  int listener_;
  std::array<int, 4> waiting_{};
  sockaddr_storage address_{};
};

TEST(Dialer, TriesTheNextAddressWhileTheFirstIsSilent) {
  FullPort silent;
  ClosedPort closed;
  TestServer server(DoNothing);
  Loop loop("dialer");
  std::promise<absl::Status> outcome;
  std::unique_ptr<net::Dialer> dialer;
  const auto address_of = [](const std::string& text) {
    sockaddr_storage address{};
    ParseSocketAddress(text, 0)->ToSockaddr(address);
    return address;
  };
  loop.PostAndWait([&] {
    dialer = std::make_unique<net::Dialer>(
        loop.uv(),
        [&outcome](const absl::StatusOr<Socket>& socket) { outcome.set_value(socket.status()); });
    dialer->Start(net::SocketAddresses{silent.address(), address_of(closed.address()),
                                       address_of(server.address())});
  });
  // The system itself would go on trying the first for two minutes.
  EXPECT_EQ(outcome.get_future().get(), absl::OkStatus());
  loop.PostAndWait([&] { dialer.reset(); });
}

TEST(TcpCheck, ShakesHandsUnderTls) {
  const TestCertificate certificate;
  TestServer server(DoNothing, &certificate);
  RunnerOptions trusting;
  trusting.tls.ca_file = certificate.certificate_file;
  TestRunner runner, trusting_runner(trusting);
  CheckDefinition check;
  check.tcp = server.address();
  check.tcp_use_tls = true;
  EXPECT_THAT(runner.RunOnce(check).output, HasSubstr("self-signed certificate"));
  EXPECT_EQ(trusting_runner.RunOnce(check).status, Health::kPassing);
  check.tls_server_name = "other.example";
  EXPECT_THAT(trusting_runner.RunOnce(check).output, HasSubstr("ostname mismatch"));
  check.tls_skip_verify = true;
  EXPECT_EQ(runner.RunOnce(check).status, Health::kPassing);
}

TEST(TcpCheck, IsCriticalWhenAPlainServerIsAskedForTls) {
  TestServer server([](TestPeer& peer) { peer.Write("220 no TLS here\r\n"); });
  TestRunner runner;
  CheckDefinition check;
  check.tcp = server.address();
  check.tcp_use_tls = true;
  EXPECT_EQ(runner.RunOnce(check).status, Health::kCritical);
}

// A UDP socket on loopback.
class UdpSocket {
 public:
  UdpSocket() : socket_(socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0)) {
    sockaddr_storage storage{};
    socklen_t length = SocketAddress{.ip = IpAddress::V4({127, 0, 0, 1})}.ToSockaddr(storage);
    EXPECT_EQ(bind(socket_, reinterpret_cast<const sockaddr*>(&storage), length), 0);
    getsockname(socket_, reinterpret_cast<sockaddr*>(&storage), &length);
    address_ = SocketAddress::FromSockaddr(storage).ToString();
  }
  ~UdpSocket() { Close(); }
  UdpSocket(const UdpSocket&) = delete;
  UdpSocket& operator=(const UdpSocket&) = delete;
  void Close() {
    if (socket_ >= 0) close(socket_);
    socket_ = -1;
  }
  std::string address() const { return address_; }
  // Waits for a datagram, and sends an empty one back.
  void AnswerOne() const {
    sockaddr_storage client{};
    socklen_t length = sizeof client;
    char octet = 0;
    recvfrom(socket_, &octet, 1, 0, reinterpret_cast<sockaddr*>(&client), &length);
    sendto(socket_, nullptr, 0, 0, reinterpret_cast<const sockaddr*>(&client), length);
  }

 private:
  int socket_;
  std::string address_;
};

TEST(UdpCheck, PassesWhenTheDatagramIsAnswered) {
  UdpSocket server;
  std::thread answers([&server] { server.AnswerOne(); });
  TestRunner runner;
  CheckDefinition check;
  // Whichever of the name's addresses come first, the one with the server answers.
  check.udp = "localhost" + server.address().substr(server.address().find(':'));
  check.timeout = absl::Seconds(30);
  CheckReport report = runner.RunOnce(check);
  answers.join();
  EXPECT_EQ(report.status, Health::kPassing);
  EXPECT_EQ(report.output, "UDP connect " + check.udp + ": Success");
}

TEST(UdpCheck, PassesOnSilenceButNotOnARefusal) {
  UdpSocket server;
  TestRunner runner;
  CheckDefinition check;
  check.udp = server.address();
  check.timeout = absl::Milliseconds(20);
  CheckReport report = runner.RunOnce(check);
  EXPECT_EQ(report.status, Health::kPassing);
  EXPECT_EQ(report.output, "UDP connect " + check.udp + ": Success (no answer, and no refusal)");
  EXPECT_EQ(runner.Counts().timeouts, 0u);

  server.Close();
  check.timeout = absl::Seconds(30);
  report = runner.RunOnce(check);
  EXPECT_EQ(report.status, Health::kCritical);
  EXPECT_THAT(report.output, HasSubstr("connection refused"));
}

TEST(UdpCheck, FailsOnSilenceOnceItsTargetHasAnswered) {
  UdpSocket server, other;
  TestRunner runner;
  CheckDefinition check;
  check.id = "udp";
  check.interval = absl::Hours(1000);
  const auto run = [&](const std::string& target, absl::Duration timeout) {
    check.udp = target;
    check.timeout = timeout;
    runner.Set(check);
    runner.Do([](CheckRunner& its) { its.RunAfter("udp", absl::ZeroDuration()); });
    return runner.Next("udp");
  };
  std::thread answers([&server] { server.AnswerOne(); });
  EXPECT_TRUE(run(server.address(), absl::Seconds(30)).has_answered);
  answers.join();
  const CheckReport report = run(server.address(), absl::Milliseconds(20));
  EXPECT_EQ(report.status, Health::kCritical) << "another definition, with the same target";
  EXPECT_EQ(report.output, "read udp " + check.udp + ": i/o timeout, but it has answered before");
  EXPECT_EQ(run(other.address(), absl::Milliseconds(20)).status, Health::kPassing);
}

// Speaks HTTP/2 as far as nghttp2 does by itself: settings and the answers to pings.
void ServeHttp2(TestPeer& peer) {
  nghttp2_session_callbacks* callbacks = nullptr;
  nghttp2_session_callbacks_new(&callbacks);
  nghttp2_session* session = nullptr;
  nghttp2_session_server_new(&session, callbacks, nullptr);
  nghttp2_session_callbacks_del(callbacks);
  nghttp2_submit_settings(session, NGHTTP2_FLAG_NONE, nullptr, 0);
  while (true) {
    const uint8_t* octets = nullptr;
    ssize_t count = 0;
    while ((count = nghttp2_session_mem_send(session, &octets)) > 0) {
      peer.Write(AsText({octets, static_cast<size_t>(count)}));
    }
    const std::string received = peer.Read();
    if (received.empty() ||
        nghttp2_session_mem_recv(session, AsOctets(received).data(), received.size()) < 0) {
      break;
    }
  }
  nghttp2_session_del(session);
}

TEST(H2PingCheck, PassesWhenThePingIsAnswered) {
  const TestCertificate certificate;
  TestServer plain(ServeHttp2), secure(ServeHttp2, &certificate);
  RunnerOptions trusting;
  trusting.tls.ca_file = certificate.certificate_file;
  TestRunner runner(trusting);
  CheckDefinition check;
  check.h2ping = secure.address();
  CheckReport report = runner.RunOnce(check);
  EXPECT_EQ(report.status, Health::kPassing) << report.output;
  EXPECT_EQ(report.output, "HTTP2 ping was successful");
  check.h2ping = plain.address();
  check.h2ping_use_tls = false;
  EXPECT_EQ(runner.RunOnce(check).status, Health::kPassing);
}

TEST(H2PingCheck, IsCriticalOtherwise) {
  TestServer http1([](TestPeer& peer) { peer.Write("HTTP/1.1 400 Bad Request\r\n\r\n"); });
  TestServer silent([](TestPeer& peer) {
    while (!peer.Read().empty()) continue;
  });
  ClosedPort port;
  TestRunner runner;
  const struct {
    std::string address, why;
  } kRows[] = {
      {http1.address(), ""},
      {silent.address(), "i/o timeout"},
      {port.address(), "connection refused"},
  };
  for (const auto& row : kRows) {
    CheckDefinition check;
    check.h2ping = row.address;
    check.h2ping_use_tls = false;
    check.timeout = row.why == "connection refused" ? absl::Seconds(30) : absl::Milliseconds(200);
    const CheckReport report = runner.RunOnce(check);
    EXPECT_EQ(report.status, Health::kCritical);
    EXPECT_THAT(report.output, HasSubstr("HTTP2 ping to " + row.address + " failed: "));
    EXPECT_THAT(report.output, HasSubstr(row.why));
  }
}

// gRPC's own health service on loopback.
class GrpcServer {
 public:
  explicit GrpcServer(const std::shared_ptr<::grpc::ServerCredentials>& credentials) {
    ::grpc::EnableDefaultHealthCheckService(true);
    ::grpc::ServerBuilder builder;
    builder.AddListeningPort("127.0.0.1:0", credentials, &port_);
    builder.RegisterCallbackGenericService(&other_);  // Without one gRPC does not start.
    server_ = builder.BuildAndStart();
    server_->GetHealthCheckService()->SetServingStatus("up", true);
    server_->GetHealthCheckService()->SetServingStatus("down", false);
  }
  std::string address() const { return absl::StrCat("127.0.0.1:", port_); }

 private:
  int port_ = 0;
  ::grpc::CallbackGenericService other_;
  std::unique_ptr<::grpc::Server> server_;
};

TEST(GrpcCheck, PassesWhenTheServiceIsServing) {
  GrpcServer server(::grpc::InsecureServerCredentials());
  ClosedPort port;
  TestRunner runner;
  const struct {
    std::string grpc;
    Health status;
    std::string why;
  } kRows[] = {
      {server.address(), Health::kPassing, "success"},
      {server.address() + "/up", Health::kPassing, "success"},
      {server.address() + "/down", Health::kCritical, "NOT_SERVING"},
      {server.address() + "/unknown", Health::kCritical, "unknown"},
      {server.address() + "/" + std::string(20'000, 'x'), Health::kCritical,
       "could not parse request"},
      {server.address().substr(server.address().find(':')), Health::kPassing, "success"},
      {port.address(), Health::kCritical, "connection refused"},
      {"localhost:none", Health::kCritical, "expected host:port"},
  };
  for (const auto& row : kRows) {
    CheckDefinition check;
    check.grpc = row.grpc;
    const CheckReport report = runner.RunOnce(check);
    EXPECT_EQ(report.status, row.status) << report.output;
    EXPECT_THAT(report.output, testing::StartsWith("gRPC check " + row.grpc + ": "));
    EXPECT_THAT(report.output, HasSubstr(row.why));
  }
}

TEST(GrpcCheck, SpeaksTlsAndVerifiesUnlessToldNotTo) {
  const TestCertificate certificate;
  ::grpc::SslServerCredentialsOptions tls;
  tls.pem_key_cert_pairs.push_back({certificate.key_pem, certificate.certificate_pem});
  GrpcServer server(::grpc::SslServerCredentials(tls));
  RunnerOptions trusting;
  trusting.tls.ca_file = certificate.certificate_file;
  TestRunner runner, trusting_runner(trusting);
  CheckDefinition check;
  check.grpc = server.address();
  check.grpc_use_tls = true;
  EXPECT_EQ(runner.RunOnce(check).status, Health::kCritical);
  EXPECT_EQ(trusting_runner.RunOnce(check).status, Health::kPassing);
  check.tls_skip_verify = true;
  EXPECT_EQ(runner.RunOnce(check).status, Health::kPassing);
}

TEST(GrpcCheck, IsCriticalWhenTheStreamIsResetOrTheResponseHasNoEnd) {
  const auto frame = [](char type, char stream, const std::string& payload) {
    return std::string{0,
                       static_cast<char>(payload.size() >> 8),
                       static_cast<char>(payload.size()),
                       type,
                       0,
                       0,
                       0,
                       0,
                       stream} +
           payload;
  };
  std::string data;
  for (int i = 0; i < 5; ++i) data += frame(NGHTTP2_DATA, 1, std::string(16384, 'x'));
  std::string header = frame(NGHTTP2_HEADERS, 1, "\x88");  // :status 200.
  header[4] = NGHTTP2_FLAG_END_HEADERS;
  const struct {
    std::string frames, why;
  } kRows[] = {
      {frame(NGHTTP2_RST_STREAM, 1, {0, 0, 0, NGHTTP2_REFUSED_STREAM}), "reset: REFUSED_STREAM"},
      {header + data, "exceeds 65536 bytes"},
  };
  for (const auto& row : kRows) {
    TestServer server([&](TestPeer& peer) {
      peer.Read();
      peer.Write(frame(NGHTTP2_SETTINGS, 0, "") + row.frames);
      while (!peer.Read().empty()) continue;
    });
    CheckDefinition check;
    check.grpc = server.address();
    const CheckReport report = TestRunner().RunOnce(check);
    EXPECT_EQ(report.status, Health::kCritical);
    EXPECT_THAT(report.output, HasSubstr(row.why));
  }
}

TEST(GrpcCheck, CanBeGivenUpWhileItConnects) {
  TestServer silent([](TestPeer& peer) {
    while (!peer.Read().empty()) continue;
  });
  TestRunner runner;
  CheckDefinition check;
  check.grpc = silent.address();
  check.timeout = absl::Milliseconds(200);
  const CheckReport report = runner.RunOnce(check);
  EXPECT_EQ(report.status, Health::kCritical);
  EXPECT_THAT(report.output, HasSubstr("gRPC check " + silent.address() + ": "));
}

}  // namespace
}  // namespace pharos::agent
