#include "connection.h"

#include <arpa/inet.h>
#include <grpc/grpc.h>
#include <grpcpp/completion_queue.h>
#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/support/channel_arguments.h>
#include <ifaddrs.h>
#include <netdb.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <future>
#include <string_view>

#include "wire_format.h"

namespace pharos::client {
namespace {

// An agent that has vanished is noticed by pings that it does not answer. Where there is no other
// one to go to, patience costs nothing, and keeps the registration while the agent is only slow.
constexpr int kPingMs = 10'000;
constexpr int kPingTimeoutMs = 20'000;
constexpr int kPingOfSeveralMs = 2000;
constexpr int kPingTimeoutOfSeveralMs = 5000;
constexpr int kReconnectFirstMs = 20;
constexpr int kReconnectMaxMs = 800;
// For one try to connect: an agent that all its clients come back to needs a moment.
constexpr int kConnectMs = 2000;
constexpr std::chrono::milliseconds kProbeInterval(250);
constexpr std::chrono::milliseconds kProbeTimeout(kConnectMs);
// How long to stay after a move to an agent that then refused the stream.
constexpr std::chrono::seconds kMoveRetryDelay(5);

grpc::ChannelArguments MakeArguments(bool several) {
  grpc::ChannelArguments arguments;
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIME_MS, several ? kPingOfSeveralMs : kPingMs);
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIMEOUT_MS,
                   several ? kPingTimeoutOfSeveralMs : kPingTimeoutMs);
  arguments.SetInt(GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0);
  arguments.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, kReconnectFirstMs);
  arguments.SetInt(GRPC_ARG_MIN_RECONNECT_BACKOFF_MS, kConnectMs);
  arguments.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, kReconnectMaxMs);
  // Of all instances of a large service.
  arguments.SetMaxReceiveMessageSize(-1);
  // Agents are no HTTP servers on the internet.
  arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
  return arguments;
}

// Host and port of `10.0.0.5:8502`, `ipv6:[::1]:8502`, `dns:///agent:8502`; empty for others.
std::pair<std::string, std::string> Split(std::string_view address) {
  for (const std::string_view scheme : {"ipv4:", "ipv6:", "dns:"}) {
    if (address.substr(0, scheme.size()) == scheme) address.remove_prefix(scheme.size());
  }
  address.remove_prefix(std::min(address.rfind('/') + 1, address.size()));
  const size_t colon = address.rfind(':');
  if (colon == std::string_view::npos) return {};
  std::string_view host = address.substr(0, colon);
  if (host.size() > 2 && host.front() == '[') host = host.substr(1, host.size() - 2);
  return {std::string(host), std::string(address.substr(colon + 1))};
}

// The address that packets to `there` leave from. Nothing is sent.
std::string AddressTowards(const addrinfo& there) {
  const int probe = socket(there.ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (probe < 0) return "";
  std::array<char, INET6_ADDRSTRLEN> text{};
  sockaddr_storage own{};
  socklen_t length = sizeof(own);
  auto* const address = reinterpret_cast<sockaddr*>(&own);
  const bool known =
      connect(probe, there.ai_addr, there.ai_addrlen) == 0 &&
      getsockname(probe, address, &length) == 0 &&
      getnameinfo(address, length, text.data(), text.size(), nullptr, 0, NI_NUMERICHOST) == 0;
  close(probe);
  return known ? text.data() : "";
}

std::string AddressTowards(const std::string& host, const std::string& port, int flags) {
  addrinfo hints{};
  hints.ai_flags = flags;
  hints.ai_socktype = SOCK_DGRAM;
  addrinfo* found = nullptr;
  if (host.empty() || getaddrinfo(host.c_str(), port.c_str(), &hints, &found) != 0) return "";
  std::string own;
  for (const addrinfo* each = found; each != nullptr && own.empty(); each = each->ai_next) {
    own = AddressTowards(*each);
  }
  freeaddrinfo(found);
  return own;
}

// grpc.health.v1.Health.Check. Programs often link their own classes for it, and a second set would
// conflict with them.
bool CheckHealth(const std::shared_ptr<grpc::Channel>& channel, grpc::ClientContext& context,
                 const std::string& service) {
  grpc::CompletionQueue queue;
  grpc::ByteBuffer response;
  grpc::Status status;
  const auto call = grpc::GenericStub(channel).PrepareUnaryCall(
      &context, "/grpc.health.v1.Health/Check", ToBuffer(BytesField(1, service)), &queue);
  call->StartCall();
  call->Finish(&response, &status, &context);
  void* tag = nullptr;
  bool ok = false;
  queue.Next(&tag, &ok);
  constexpr uint32_t kServing = 1;
  return status.ok() && FromBuffer(response) == NumberField(1, kServing);
}

}  // namespace

SignalsBlocked::SignalsBlocked() {
  sigset_t all;
  sigfillset(&all);
  // What a thread does wrong itself is for the program's handler of crashes.
  for (const int own : {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGABRT, SIGTRAP, SIGSYS, SIGPROF}) {
    sigdelset(&all, own);
  }
  pthread_sigmask(SIG_BLOCK, &all, &before_);
}

SignalsBlocked::~SignalsBlocked() { pthread_sigmask(SIG_SETMASK, &before_, nullptr); }

grpc::Status InForkedChild() {
  return grpc::Status(grpc::StatusCode::FAILED_PRECONDITION,
                      "this process was forked from the one that registered or watches; use the "
                      "object in that process, or create it after the fork");
}

Connection::Connection(const Agents& agents, std::string service,
                       std::chrono::milliseconds backoff_min, std::chrono::milliseconds backoff_max)
    : settings_(agents),
      service_(std::move(service)),
      backoff_min_(backoff_min),
      backoff_max_(std::max(backoff_min, backoff_max)),
      backoff_(backoff_min),
      random_(std::random_device()()),
      channels_(settings_.size()),
      errors_(settings_.size()) {
  const SignalsBlocked blocked;
  // gRPC reads the environment when it starts, which must not race with the program's setenv.
  grpc_init();
  if (size() > 1) monitor_ = std::thread([this] { Monitor(); });
}

Connection::~Connection() {
  Stop();
  if (monitor_.joinable()) monitor_.join();
  channels_.clear();
  grpc_shutdown();
}

// A channel that has failed is replaced. That reads the TLS files again, and gRPC would notice an
// agent's return only every five seconds while no call is waiting.
grpc::Status Connection::Prepare(size_t agent, grpc::ClientContext& context,
                                 std::shared_ptr<grpc::Channel>& channel) {
  if (channels_[agent] == nullptr || channels_[agent]->GetState(false) != GRPC_CHANNEL_READY) {
    grpc::Status made = settings_.MakeChannel(agent, MakeArguments(size() > 1), channels_[agent]);
    if (!made.ok()) return made;
  }
  channel = channels_[agent];
  return settings_.AddToken(context);
}

grpc::Status Connection::RunStream(const Stream& stream) {
  grpc::ClientContext context;
  std::shared_ptr<grpc::Channel> channel;
  MutexLock lock(mutex_);
  if (stopped_) return grpc::Status::OK;
  const bool moved = move_to_.has_value();
  at_ = std::exchange(move_to_, std::nullopt).value_or(at_);
  working_ = cut_off_ = stale_ = false;
  ++streams_;
  grpc::Status status = Prepare(at_, context, channel);
  if (status.ok()) {
    context_ = &context;
    lock.Unlock();
    status = stream(channel, context);
    lock.Lock();
    context_ = nullptr;
  }
  if (moved && !working_) move_from_ = std::chrono::steady_clock::now() + kMoveRetryDelay;
  working_ = false;
  if (stopped_ || move_to_) return grpc::Status::OK;
  if (status.ok()) status = {grpc::StatusCode::UNAVAILABLE, "the agent ended the stream"};
  errors_[at_] = status;
  return status;
}

bool Connection::Next() {
  const MutexLock lock(mutex_);
  if (move_to_) return !stopped_;
  at_ = (at_ + 1) % size();
  const auto whole = static_cast<uint32_t>(backoff_.count());
  const std::chrono::milliseconds pause(
      std::uniform_int_distribution<uint32_t>(whole / 2, whole)(random_));
  backoff_ = std::min(backoff_ * 2, backoff_max_);
  return Sleep(pause);
}

bool Connection::Sleep(std::chrono::milliseconds pause) {
  return !stop_.wait_for(mutex_, pause,
                         [this]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) { return stopped_; });
}

void Connection::Stop() {
  const MutexLock lock(mutex_);
  stopped_ = true;
  if (context_ != nullptr) context_->TryCancel();
  if (probe_ != nullptr) probe_->TryCancel();
  stop_.notify_all();
}

void Connection::Succeeded() {
  const MutexLock lock(mutex_);
  if (std::exchange(working_, true)) return;
  backoff_ = backoff_min_;
  for (size_t agent = 0; agent < size(); ++agent) {
    if (agent != at_ || !stale_) errors_[agent] = grpc::Status::OK;
  }
}

grpc::Status Connection::SetAgentState(bool cut_off, const std::string& reason) {
  const MutexLock lock(mutex_);
  cut_off_ = cut_off;
  stale_ = cut_off || !reason.empty();
  errors_[at_] = stale_ ? grpc::Status(grpc::StatusCode::UNAVAILABLE,
                                       (cut_off ? "the agent is cut off: " : "") + reason)
                        : grpc::Status::OK;
  return errors_[at_];
}

size_t Connection::at() const {
  const MutexLock lock(mutex_);
  return at_;
}

grpc::Status Connection::status() const {
  const MutexLock lock(mutex_);
  if (working_ && !stale_) return grpc::Status::OK;
  const bool refused = !errors_[0].ok() && errors_[0].error_code() != grpc::StatusCode::UNAVAILABLE;
  if (size() == 1 && refused) return errors_[0];
  // One agent's refusal says more than another's absence.
  grpc::StatusCode code = grpc::StatusCode::UNAVAILABLE;
  std::string message;
  for (size_t agent = 0; agent < size(); ++agent) {
    const grpc::Status& error = errors_[agent];
    if (error.ok()) continue;
    if (code == grpc::StatusCode::UNAVAILABLE) code = error.error_code();
    message += (message.empty() ? "" : "; ") + settings_.target(agent) + ": ";
    message += error.error_message();
  }
  return {code, message.empty() ? "no agent has responded yet" : message};
}

void Connection::Report(const grpc::Status& status) const {
  if (!status.ok() && settings_.on_error() != nullptr) settings_.on_error()(status);
}

bool Connection::Serves(size_t agent) {
  grpc::ClientContext context;
  context.set_deadline(gpr_time_add(gpr_now(GPR_CLOCK_MONOTONIC),
                                    gpr_time_from_millis(kProbeTimeout.count(), GPR_TIMESPAN)));
  std::shared_ptr<grpc::Channel> channel;
  if (stopped_ || !Prepare(agent, context, channel).ok()) return false;
  probe_ = &context;
  mutex_.unlock();
  const bool serves = CheckHealth(channel, context, service_);
  mutex_.lock();
  probe_ = nullptr;
  return serves;
}

void Connection::Monitor() {
  const MutexLock lock(mutex_);
  while (Sleep(kProbeInterval)) {
    if (context_ == nullptr || std::chrono::steady_clock::now() < move_from_) continue;
    const uint64_t stream = streams_;
    const size_t current = at_;
    // An agent that is cut off may be unable to answer the stream's first request.
    const bool stalled = !working_ && !cut_off_ && !Serves(current);
    const auto needs = [&](size_t agent) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
      return context_ != nullptr && streams_ == stream && agent != current &&
             (cut_off_ || (working_ ? agent == 0 : stalled));
    };
    for (size_t agent = 0; agent < size(); ++agent) {
      if (!needs(agent) || !Serves(agent) || !needs(agent)) continue;
      move_to_ = agent;
      context_->TryCancel();
      break;
    }
  }
}

std::string Connection::OwnAddress() const {
  const auto [host, port] = Split(settings_.target(at()));
  std::string own = AddressTowards(host, port, AI_NUMERICHOST);
  if (own.empty() && !host.empty()) {
    // A silent resolver must not delay the move to another agent.
    std::packaged_task<std::string()> lookup(
        [host = host, port = port] { return AddressTowards(host, port, 0); });
    std::future<std::string> found = lookup.get_future();
    StartThread(std::move(lookup)).detach();
    if (found.wait_for(kProbeTimeout) == std::future_status::ready) own = found.get();
  }
  if (!own.empty() && !own.starts_with("127.") && own != "::1") return own;
  // Documentation addresses (RFC 5737, RFC 3849) select the default route.
  for (const char* elsewhere : {"192.0.2.1", "2001:db8::1"}) {
    std::string other = AddressTowards(elsewhere, "9", AI_NUMERICHOST);
    if (!other.empty()) return other;
  }
  return own;
}

std::vector<std::string> MachineAddresses() {
  std::vector<std::string> found;
  ifaddrs* first = nullptr;
  if (getifaddrs(&first) != 0) return found;
  for (const ifaddrs* each = first; each != nullptr && found.size() < 256; each = each->ifa_next) {
    // With IPVS, every Kubernetes node has the addresses of Services on this interface.
    if (each->ifa_addr == nullptr || std::string_view(each->ifa_name) == "kube-ipvs0") continue;
    std::array<char, NI_MAXHOST> text{};
    const socklen_t length =
        each->ifa_addr->sa_family == AF_INET ? sizeof(sockaddr_in) : sizeof(sockaddr_in6);
    if (getnameinfo(each->ifa_addr, length, text.data(), text.size(), nullptr, 0, NI_NUMERICHOST) !=
        0)
      continue;
    const std::string_view address = text.data();
    found.emplace_back(address.substr(0, address.find('%')));
  }
  freeifaddrs(first);
  return found;
}

}  // namespace pharos::client
