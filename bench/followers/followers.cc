// Simulates the client agents of a datacenter, each with a connection of its own.
//
//   followers SERVER,... COUNT [CA_FILE CERT_FILE KEY_FILE]
//
// A SERVER is IP:PORT of its server port. Each line of input is a command, and gets one line of
// JSON with the totals so far:
//
//   wait SECONDS        until all followers are in step with a server that has a leader
//   send RATE SECONDS   registers services
//   write RATE SECONDS  the same, and reports how long each took to reach all followers
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <deque>
#include <iostream>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "base/deadlock_detection.h"
#include "base/machine/descriptors.h"
#include "base/mutex.h"
#include "base/times.h"
#include "bench/followers/follower.h"
#include "cluster/peer/peer_channel.h"
#include "cluster/peer/peer_tls.h"

namespace pharos::bench {
namespace {

constexpr auto kTick = std::chrono::milliseconds(50);
constexpr int kServices = 100;
// How long the last changes may take to arrive.
constexpr uint64_t kDrainMs = 30'000;

template <typename Condition>
void WaitUntil(uint64_t limit_ms, Condition condition) {
  const uint64_t end_ms = NowMs() + limit_ms;
  while (!condition() && NowMs() < end_ms) std::this_thread::sleep_for(kTick);
}

// Sends registrations to one server, and to the next after a failure.
class Writer {
 public:
  explicit Writer(Fleet& fleet) : fleet_(fleet) {
    for (const std::string& server : fleet.servers) {
      stubs_.push_back(peer::v1::CatalogServer::NewStub(
          cluster::MakePeerChannel(server, fleet.credentials, "writes")));
    }
  }

  void Send(int rate, int seconds) {
    written_.clear();
    const auto begin = std::chrono::steady_clock::now();
    for (int i = 0; i < rate * seconds; ++i) {
      std::this_thread::sleep_until(begin +
                                    std::chrono::microseconds(int64_t{1'000'000} * i / rate));
      Write();
    }
    while (under_way_ > 0) std::this_thread::sleep_for(kTick);
  }

  // Of what was last sent, as members of a JSON object.
  std::string MeasureDelays() {
    const auto arrived = [this](const Written& each) { return fleet_.complete_ms[each.index] > 0; };
    WaitUntil(kDrainMs, [&] { return std::ranges::all_of(written_, arrived); });
    std::vector<uint64_t> delays_ms;
    for (const Written& each : written_) {
      if (arrived(each)) delays_ms.push_back(fleet_.complete_ms[each.index] - each.sent_ms);
    }
    std::ranges::sort(delays_ms);
    const auto percentile = [&delays_ms](size_t percent) {
      return delays_ms.empty() ? 0 : delays_ms[(delays_ms.size() - 1) * percent / 100];
    };
    return absl::StrFormat(R"("written": %d, "missing": %d, "p50_ms": %d, "max_ms": %d, )",
                           written_.size(), written_.size() - delays_ms.size(), percentile(50),
                           percentile(100));
  }

 private:
  struct Written {
    uint64_t sent_ms, index;
  };
  struct Call {
    grpc::ClientContext context;
    peer::v1::WriteRequest request;
    peer::v1::WriteResult result;
    uint64_t sent_ms = NowMs();
  };

  void Write() {
    const auto call = std::make_shared<Call>();
    call->context.set_deadline(std::chrono::system_clock::now() + std::chrono::seconds(10));
    catalog::v1::Register& change = *call->request.add_commands()->mutable_register_();
    change.mutable_node()->set_name("load");
    change.mutable_node()->set_address("10.9.9.9");
    catalog::v1::Service& service = *change.add_services();
    service.set_name(absl::StrFormat("load-%d", ++count_ % kServices));
    service.set_port(1 + count_ % 60'000);
    service.add_tags("http");
    ++under_way_;
    const size_t server = server_;
    stubs_[server]->async()->Write(&call->context, &call->request, &call->result,
                                   [this, call, server](const grpc::Status& status) {
                                     if (!status.ok()) {
                                       server_ = (server + 1) % stubs_.size();
                                     } else if (const auto& outcome = call->result.outcomes(0);
                                                outcome.status().code() == 0) {
                                       const MutexLock lock(mutex_);
                                       if (outcome.index() < Fleet::kEntriesMax)
                                         written_.push_back({call->sent_ms, outcome.index()});
                                     }
                                     --under_way_;
                                   });
  }

  Fleet& fleet_;
  std::vector<std::unique_ptr<peer::v1::CatalogServer::Stub>> stubs_;
  std::atomic<size_t> server_{0}, under_way_{0};
  uint32_t count_ = 0;
  Mutex mutex_;  // For written_ while calls are under way.
  std::vector<Written> written_;
};

[[noreturn]] void Run(Fleet& fleet) {
  std::deque<Follower> followers;
  for (uint32_t i = 0; i < fleet.size; ++i) {
    followers.emplace_back(fleet, absl::StrFormat("follower-%d", i));
  }
  std::thread([&followers] {
    while (true) {
      for (Follower& follower : followers) follower.Tick(NowMs());
      std::this_thread::sleep_for(kTick);
    }
  }).detach();
  Writer writer(fleet);
  std::string command;
  int rate = 0, seconds = 0;
  while (std::cin >> command) {
    std::string members;
    if ((command == "send" || command == "write") && std::cin >> rate >> seconds) {
      writer.Send(rate, seconds);
      if (command == "write") members = writer.MeasureDelays();
    } else if (command == "wait" && std::cin >> seconds) {
      WaitUntil(static_cast<uint64_t>(seconds) * 1000, [&] { return fleet.in_step == fleet.size; });
    } else {
      _exit(2);
    }
    std::cout << absl::StrFormat(
                     R"({%s"in_step": %d, "messages": %d, "images": %d, "streams": %d})", members,
                     fleet.in_step.load(), fleet.messages.load(), fleet.images.load(),
                     fleet.streams.load())
              << '\n'
              << std::flush;
  }
  _exit(0);
}

}  // namespace
}  // namespace pharos::bench

int main(int argc, char** argv) {
  pharos::DisableDeadlockDetection();
  pharos::bench::Fleet fleet;
  if ((argc != 3 && argc != 6) || !absl::SimpleAtoi(argv[2], &fleet.size)) {
    std::cerr << "usage: followers SERVER,... COUNT [CA_FILE CERT_FILE KEY_FILE]\n";
    return 2;
  }
  fleet.servers = absl::StrSplit(argv[1], ',');
  pharos::cluster::PeerTls tls;
  if (argc == 6) {
    tls.source = std::make_shared<pharos::TlsSource>(
        "followers",
        pharos::TlsSettings{.ca_file = argv[3], .cert_file = argv[4], .key_file = argv[5]});
    tls.verify_outgoing = true;
    // One process cannot finish more handshakes than this before they time out.
    fleet.connecting_max = 100;
  }
  const auto credentials = pharos::cluster::PeerChannelCredentials(tls);
  if (!credentials.ok()) {
    std::cerr << credentials.status() << '\n';
    return 1;
  }
  fleet.credentials = *credentials;
  pharos::RaiseDescriptorLimit();
  pharos::bench::Run(fleet);
}
