#include "http/server/server.h"

#include <unistd.h>

#include <utility>

#include "absl/strings/str_format.h"
#include "base/log/log.h"
#include "base/status_macros.h"
#include "http/server/server_thread.h"
#include "http/server/unix_socket.h"

namespace pharos::http {
namespace {

class ThreadedServer final : public Server {
 public:
  explicit ThreadedServer(const ServerOptions& options)
      : options_(options), counts_(options.connections_max, options.connections_per_client_max) {}
  void Stop() override;
  ~ThreadedServer() override { Stop(); }

  absl::Status StartAll(const MakeHandler& make_handler);

  std::vector<Listen> addresses() const override { return options_.listen; }
  TlsSource& tls() override { return tls_; }
  void SetConnectionsPerClientMax(int max) override { counts_.SetPerClientMax(max); }
  ServerCounters counters() const override;
  void HoldUntilDrained(const std::shared_ptr<void>& token) override;
  void ForEachEndpoint(const VisitEndpoint& visit) const override;
  void ForEachThread(const std::function<void(ThreadHandler&, int)>& work) override;

 private:
  struct Thread {
    std::unique_ptr<Loop> loop;
    std::unique_ptr<ServerThread> server;
  };

  absl::Status PickPorts();
  absl::Status ListenOn(ServerThread& thread, const Listen& listen, bool first);

  ServerOptions options_;
  ConnectionCounts counts_;
  TlsSource tls_{"HTTPS", options_.tls};
  std::vector<Thread> threads_;
  bool stopped_ = false;
};

void ThreadedServer::Stop() {
  if (std::exchange(stopped_, true)) return;
  for (Thread& thread : threads_) {
    thread.loop->Stop([&thread] { thread.server.reset(); });
  }
  for (const Listen& listen : options_.listen) {
    if (!listen.unix_path.empty()) unlink(listen.unix_path.c_str());
  }
}

// Finds out before any thread starts which ports there are, as all threads share them.
absl::Status ThreadedServer::PickPorts() {
  for (Listen& listen : options_.listen) {
    if (!listen.unix_path.empty()) {
      RETURN_IF_ERROR(ClearUnixPath(listen.unix_path));
      continue;
    }
    if (listen.address.port == 0) {
      ASSIGN_OR_RETURN(const Socket probe,
                       OpenListeningSocket(Transport::kTcp, listen.address, false));
      listen.address = BoundAddress(probe);
    }
    RETURN_IF_ERROR(CheckAddressIsFree(Transport::kTcp, listen.address, AbsentAddress::kAccept));
  }
  return absl::OkStatus();
}

absl::Status ThreadedServer::ListenOn(ServerThread& thread, const Listen& listen, bool first) {
  if (listen.unix_path.empty()) {
    ASSIGN_OR_RETURN(Socket socket, OpenListeningSocket(Transport::kTcp, listen.address, true,
                                                        AbsentAddress::kAccept));
    return thread.Listen(std::move(socket), listen.tls);
  }
  if (!first) return absl::OkStatus();
  RETURN_IF_ERROR(thread.ListenUnix(listen.unix_path, listen.tls));
  return SetOwner(listen.unix_path, options_.unix_sockets);
}

absl::Status ThreadedServer::StartAll(const MakeHandler& make_handler) {
  RETURN_IF_ERROR(PickPorts());
  RETURN_IF_ERROR(tls_.ContextFor(options_.tls_role()).status());
  for (const Listen& listen : options_.listen) {
    if (!listen.tls || !options_.tls.cert_file.empty()) continue;
    PHAROS_LOG(
        kWarn, "agent.http",
        "HTTPS on %s has no certificate, so clients cannot connect; set cert_file and key_file",
        listen.unix_path.empty() ? listen.address.ToString() : listen.unix_path);
  }
  for (int i = 0; i < std::max(options_.threads, 1); ++i) {
    Thread& thread = threads_.emplace_back();
    thread.loop = std::make_unique<Loop>(absl::StrFormat("http-%d", i));
    absl::Status status;
    thread.loop->PostAndWait([&] {
      thread.server = std::make_unique<ServerThread>(*thread.loop, options_, counts_,
                                                     make_handler(*thread.loop, i));
      thread.server->SetTls(tls_);
      for (const Listen& listen : options_.listen) {
        status = ListenOn(*thread.server, listen, i == 0);
        if (!status.ok()) return;
      }
    });
    RETURN_IF_ERROR(status);
  }
  return absl::OkStatus();
}

ServerCounters ThreadedServer::counters() const {
  ServerCounters sums;
  for (const Thread& thread : threads_) {
    const ThreadCounters& counters = thread.server->counters();
    sums.accepted += counters.accepted;
    sums.open += counters.open;
    sums.requests += counters.requests;
    sums.closed_at_cap += counters.closed_at_cap;
    sums.closed_at_client_cap += counters.closed_at_client_cap;
    sums.malformed += counters.malformed;
    sums.timed_out += counters.timed_out;
    sums.too_large += counters.too_large;
    sums.tls_failed += counters.tls_failed;
    sums.octets_in += counters.octets_in;
    sums.octets_out += counters.octets_out;
  }
  return sums;
}

void ThreadedServer::ForEachEndpoint(const VisitEndpoint& visit) const {
  for (const Thread& thread : threads_) {
    const auto& endpoints = thread.server->counters().endpoints;
    for (size_t i = 0; i < endpoints.size(); ++i) {
      visit(i < kEndpointGroups.size() ? kEndpointGroups[i] : "other", endpoints[i]);
    }
  }
}

void ThreadedServer::HoldUntilDrained(const std::shared_ptr<void>& token) {
  for (Thread& thread : threads_) {
    thread.loop->Post([&thread, token] {
      if (thread.server != nullptr) thread.server->HoldUntilDrained(token);
    });
  }
}

void ThreadedServer::ForEachThread(const std::function<void(ThreadHandler&, int)>& work) {
  for (size_t i = 0; i < threads_.size(); ++i) {
    threads_[i].loop->PostAndWait(
        [&] { work(threads_[i].server->handler(), static_cast<int>(i)); });
  }
}

}  // namespace

absl::StatusOr<std::unique_ptr<Server>> Server::Start(const ServerOptions& options,
                                                      const MakeHandler& make_handler) {
  auto server = std::make_unique<ThreadedServer>(options);
  RETURN_IF_ERROR(server->StartAll(make_handler));
  return server;
}

}  // namespace pharos::http
