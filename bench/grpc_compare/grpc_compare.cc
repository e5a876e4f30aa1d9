// Puts the same load on Pharos or on etcd, for bench/compare_grpc.py. usage:
//
//   grpc_compare pharos|etcd ADDRESS,... register INSTANCES CLIENTS
//   grpc_compare pharos|etcd ADDRESS,... kill ROUNDS 1
//   grpc_compare pharos|etcd ADDRESS,... watch WATCHERS CONNECTIONS
//
// Connections are spread over the addresses. Prints a line `NAME MILLISECONDS` for each sample, and
// exits with 1 at the first error.
#include <grpcpp/grpcpp.h>
#include <grpcpp/support/client_callback.h>
#include <spawn.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <csignal>
#include <cstdlib>
#include <iostream>
#include <memory>
#include <semaphore>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "bench/grpc_compare/etcd.grpc.pb.h"
#include "proto/discovery.grpc.pb.h"

namespace {

namespace v1 = pharos::discovery::v1;
namespace etcd = etcdserverpb;
using Clock = std::chrono::steady_clock;
using Channel = std::shared_ptr<grpc::Channel>;

constexpr std::chrono::seconds kTimeLimit(60);
// etcd's shortest lease at its default election timeout, renewed as often as its client does.
constexpr int kShortTtlSeconds = 2;
constexpr std::chrono::milliseconds kRenewal(kShortTtlSeconds * 1000 / 3);
// Needs no renewal within a run.
constexpr int kLongTtlSeconds = 600;

void Require(bool holds, const std::string& what) {
  if (holds) return;
  std::cerr << "grpc_compare: " << what << "\n";
  std::_Exit(1);
}

void Require(const grpc::Status& status) { Require(status.ok(), status.error_message()); }

void PrintSample(const char* name, Clock::duration took) {
  std::cout << name << " " << std::chrono::duration<double, std::milli>(took).count() << "\n";
}

struct Instance {
  std::string service;
  int number = 0;
  int port = 80;

  std::string id() const { return absl::StrFormat("%s-%d", service, number); }
  std::string address() const {
    return absl::StrFormat("10.1.%d.%d", number / 256 % 256, number % 256);
  }
};

// Counts the responses of a set of watchers.
class Arrivals {
 public:
  explicit Arrivals(size_t watchers) : times_(watchers) {}

  // Each watcher adds one between two calls of WaitForAll.
  void Add(size_t watcher) {
    times_[watcher] = Clock::now();
    if (++count_ % times_.size() == 0) all_.release();
  }
  std::vector<Clock::time_point> WaitForAll() {
    Require(all_.try_acquire_for(kTimeLimit), "a watcher was not notified");
    return times_;
  }

 private:
  std::vector<Clock::time_point> times_;
  std::atomic<size_t> count_ = 0;
  std::counting_semaphore<> all_{0};
};

// Each system has a Lease, which holds an instance while it exists, a Watcher, whose first arrival
// says that it has begun, and Put, which changes an instance. Watchers live until the process ends.
struct Pharos {
  static v1::InstanceSpec SpecOf(const Instance& instance) {
    v1::InstanceSpec spec;
    spec.set_service(instance.service);
    spec.set_id(instance.id());
    spec.set_address(instance.address());
    spec.set_port(static_cast<uint32_t>(instance.port));
    return spec;
  }

  static void Put(const Channel& channel, const Instance& instance) {
    grpc::ClientContext context;
    v1::RegisterRequest request;
    *request.mutable_instance() = SpecOf(instance);
    v1::RegisterResponse response;
    Require(v1::Registration::NewStub(channel)->Register(&context, request, &response));
  }

  class Lease {
   public:
    Lease(const Channel& channel, const Instance& instance, int /*ttl_seconds*/)
        : stream_(v1::Registration::NewStub(channel)->Hold(&context_)) {
      v1::HoldRequest request;
      *request.mutable_open()->add_instances() = SpecOf(instance);
      Ask(request);
    }
    ~Lease() {
      v1::HoldRequest request;
      request.mutable_release();
      Ask(request);
      Require(stream_->Finish());
    }
    void HoldForEver() {
      v1::HoldResponse response;
      stream_->Read(&response);
    }

   private:
    void Ask(const v1::HoldRequest& request) {
      v1::HoldResponse response;
      if (!stream_->Write(request) || !stream_->Read(&response)) Require(stream_->Finish());
      Require(!response.has_error(), response.error().message());
    }

    grpc::ClientContext context_;
    const std::unique_ptr<grpc::ClientReaderWriter<v1::HoldRequest, v1::HoldResponse>> stream_;
  };

  class Watcher final : public grpc::ClientReadReactor<v1::WatchResponse> {
   public:
    Watcher(const Channel& channel, const std::string& service, Arrivals& arrivals, size_t number)
        : stub_(v1::Discovery::NewStub(channel)), arrivals_(arrivals), number_(number) {
      request_.mutable_selector()->set_service(service);
      stub_->async()->Watch(&context_, &request_, this);
      StartRead(&response_);
      StartCall();
    }
    void OnReadDone(bool ok) override {
      if (!ok) return;
      arrivals_.Add(number_);
      StartRead(&response_);
    }
    void OnDone(const grpc::Status& status) override { Require(status); }

   private:
    const std::unique_ptr<v1::Discovery::Stub> stub_;
    Arrivals& arrivals_;
    const size_t number_;
    grpc::ClientContext context_;
    v1::WatchRequest request_;
    v1::WatchResponse response_;
  };
};

struct Etcd {
  static void Put(const Channel& channel, const Instance& instance, int64_t lease = 0) {
    grpc::ClientContext context;
    etcd::PutRequest request;
    request.set_key(instance.service + "/" + instance.id());
    request.set_value(absl::StrFormat(R"({"Addr":"%s:%d"})", instance.address(), instance.port));
    request.set_lease(lease);
    etcd::Ignored response;
    Require(etcd::KV::NewStub(channel)->Put(&context, request, &response));
  }

  class Lease {
   public:
    Lease(const Channel& channel, const Instance& instance, int ttl_seconds)
        : stub_(etcd::Lease::NewStub(channel)) {
      grpc::ClientContext context;
      etcd::LeaseGrantRequest request;
      request.set_ttl(ttl_seconds);
      etcd::LeaseGrantResponse granted;
      Require(stub_->LeaseGrant(&context, request, &granted));
      id_.set_id(granted.id());
      Put(channel, instance, granted.id());
    }
    ~Lease() {
      grpc::ClientContext context;
      etcd::Ignored response;
      Require(stub_->LeaseRevoke(&context, id_, &response));
    }
    void HoldForEver() {
      grpc::ClientContext context;
      const auto stream = stub_->LeaseKeepAlive(&context);
      etcd::Ignored response;
      while (stream->Write(id_) && stream->Read(&response)) std::this_thread::sleep_for(kRenewal);
    }

   private:
    const std::unique_ptr<etcd::Lease::Stub> stub_;
    etcd::LeaseId id_;
  };

  class Watcher final : public grpc::ClientBidiReactor<etcd::WatchRequest, etcd::WatchResponse> {
   public:
    Watcher(const Channel& channel, const std::string& service, Arrivals& arrivals, size_t number)
        : stub_(etcd::Watch::NewStub(channel)), arrivals_(arrivals), number_(number) {
      request_.mutable_create_request()->set_key(service + "/");
      request_.mutable_create_request()->set_range_end(service + "0");  // The byte after '/'.
      stub_->async()->Watch(&context_, this);
      StartWrite(&request_);
      StartRead(&response_);
      StartCall();
    }
    void OnReadDone(bool ok) override {
      if (!ok) return;
      if (response_.created() || response_.events_size() > 0) arrivals_.Add(number_);
      StartRead(&response_);
    }
    void OnDone(const grpc::Status& status) override { Require(status); }

   private:
    const std::unique_ptr<etcd::Watch::Stub> stub_;
    Arrivals& arrivals_;
    const size_t number_;
    grpc::ClientContext context_;
    etcd::WatchRequest request_;
    etcd::WatchResponse response_;
  };
};

std::vector<Channel> Connect(const std::string& list, size_t count) {
  const std::vector<std::string> addresses = absl::StrSplit(list, ',');
  std::vector<Channel> channels;
  for (size_t i = 0; i < count; ++i) {
    grpc::ChannelArguments arguments;
    arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);  // A connection for each.
    arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
    const std::string& address = addresses[i % addresses.size()];
    channels.push_back(
        grpc::CreateCustomChannel(address, grpc::InsecureChannelCredentials(), arguments));
    Require(channels.back()->WaitForConnected(std::chrono::system_clock::now() + kTimeLimit),
            "cannot connect to " + address);
  }
  return channels;
}

[[noreturn]] void Exit() {
  std::cout << std::flush;
  std::_Exit(0);
}

template <typename Work>
void InParallel(size_t threads, Work work) {
  std::vector<std::thread> all;
  all.reserve(threads);
  for (size_t i = 0; i < threads; ++i) all.emplace_back(work, i);
  for (std::thread& thread : all) thread.join();
}

// Each client registers its instances one after the other, at each server in turn.
template <typename System>
void Register(const std::string& addresses, size_t instances, size_t clients) {
  constexpr size_t kServices = 100, kServers = 3;
  const std::vector<Channel> channels = Connect(addresses, std::max(clients, kServers));
  std::vector<std::unique_ptr<typename System::Lease>> leases(instances);
  std::vector<Clock::duration> took(instances);
  const Clock::time_point begin = Clock::now();
  InParallel(clients, [&](size_t client) {
    for (size_t i = client; i < instances; i += clients) {
      const Instance instance = {.service = absl::StrFormat("load-%d", i % kServices),
                                 .number = static_cast<int>(i)};
      const Clock::time_point asked = Clock::now();
      leases[i] = std::make_unique<typename System::Lease>(channels[i % channels.size()], instance,
                                                           kLongTtlSeconds);
      took[i] = Clock::now() - asked;
    }
  });
  PrintSample("all", Clock::now() - begin);
  for (const Clock::duration each : took) PrintSample("each", each);
  InParallel(clients, [&](size_t client) {
    for (size_t i = client; i < instances; i += clients) leases[i].reset();
  });
}

// `arguments` are those of this process.
template <typename System>
void Kill(const std::vector<std::string>& arguments, size_t rounds) {
  Arrivals arrivals(1);
  const typename System::Watcher watcher(Connect(arguments[2], 2)[1], "killed", arrivals, 0);
  arrivals.WaitForAll();
  std::vector<std::string> words = {arguments[0], arguments[1], arguments[2], "hold", "1", "1"};
  std::vector<char*> pointers(words.size() + 1);
  std::ranges::transform(words, pointers.begin(), [](std::string& word) { return word.data(); });
  for (size_t round = 0; round < rounds; ++round) {
    pid_t holder = 0;
    Require(posix_spawn(&holder, "/proc/self/exe", nullptr, nullptr, pointers.data(), environ) == 0,
            "cannot start a holder");
    arrivals.WaitForAll();
    // The kills are spread evenly between two renewals.
    std::this_thread::sleep_for(kRenewal * (2 * round + 1) / (2 * rounds));
    const Clock::time_point killed = Clock::now();
    kill(holder, SIGKILL);
    PrintSample("each", arrivals.WaitForAll()[0] - killed);
    waitpid(holder, nullptr, 0);
  }
  Exit();
}

template <typename System>
void Hold(const std::string& addresses) {
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  typename System::Lease(Connect(addresses, 1)[0], {.service = "killed"}, kShortTtlSeconds)
      .HoldForEver();
}

template <typename System>
void Watch(const std::string& addresses, size_t count, size_t connections) {
  constexpr int kChanges = 10;
  // Each change finds the servers idle.
  constexpr std::chrono::milliseconds kPause(200);
  const std::vector<Channel> channels = Connect(addresses, connections);
  const Channel writer = Connect(addresses, 1)[0];
  const std::string service = absl::StrFormat("watched-%d", getpid());
  Arrivals arrivals(count);
  std::vector<std::unique_ptr<typename System::Watcher>> watchers;
  watchers.reserve(count);
  for (size_t i = 0; i < count; ++i) {
    watchers.push_back(std::make_unique<typename System::Watcher>(channels[i % connections],
                                                                  service, arrivals, i));
  }
  arrivals.WaitForAll();
  for (int change = 0; change < kChanges; ++change) {
    std::this_thread::sleep_for(kPause);
    const Clock::time_point asked = Clock::now();
    System::Put(writer, {.service = service, .port = 1 + change});
    std::vector<Clock::time_point> times = arrivals.WaitForAll();
    std::ranges::sort(times);
    PrintSample("half", times[count / 2] - asked);
    PrintSample("all", times.back() - asked);
  }
  Exit();
}

template <typename System>
void Run(const std::vector<std::string>& arguments, size_t count, size_t number) {
  const std::string &addresses = arguments[2], &mode = arguments[3];
  if (mode == "register") return Register<System>(addresses, count, number);
  if (mode == "kill") return Kill<System>(arguments, count);
  if (mode == "hold") return Hold<System>(addresses);
  if (mode == "watch") return Watch<System>(addresses, count, number);
  Require(false, "the mode is \"" + mode + "\"; expected register, kill or watch");
}

}  // namespace

int main(int argc, char** argv) {
  const std::vector<std::string> arguments(argv, argv + argc);
  size_t count = 0, number = 0;
  Require(argc == 6 && (arguments[1] == "pharos" || arguments[1] == "etcd") &&
              absl::SimpleAtoi(arguments[4], &count) && absl::SimpleAtoi(arguments[5], &number) &&
              count > 0 && number > 0,
          "usage: grpc_compare pharos|etcd ADDRESS,... register|kill|watch COUNT NUMBER (see the "
          "source)");
  (arguments[1] == "pharos" ? Run<Pharos> : Run<Etcd>)(arguments, count, number);
  return 0;
}
