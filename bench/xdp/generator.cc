// Sends prepared frames through AF_XDP, and counts the responses in a BPF program. Needs root.
//
//   generator INTERFACE RECORDS RATE SECONDS [wait]
//
// RECORDS is a file of `struct Record`, which are sent in a cycle, RATE a second. Prints a line for
// each group of clients: the queries sent, and the responses by outcome. The last line has the
// nanoseconds from the first response to the last. With `wait`, it prints `sent` before all that,
// and counts until its input ends.
#include <sys/socket.h>
#include <xdp/xsk.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <fstream>
#include <iostream>
#include <numeric>
#include <string_view>
#include <thread>
#include <vector>

#include "absl/strings/numbers.h"
#include "bench/xdp/programs.h"
#include "bench/xdp/shared.h"

namespace pharos::xdp_bench {
namespace {

using Clock = std::chrono::steady_clock;
using Sent = std::array<uint64_t, kGroups>;

constexpr uint64_t kBurst = 128;

struct Record {
  uint8_t length;
  uint8_t group;
  std::array<uint8_t, 254> frame;
};

std::vector<Record> ReadRecords(const char* path) {
  std::ifstream file(path, std::ios::binary);
  std::vector<Record> records;
  for (Record record{}; file.read(reinterpret_cast<char*>(&record), sizeof record);) {
    records.push_back(record);
  }
  Require(!records.empty(), path);
  return records;
}

// A socket that only sends. It uses the same few frames for each burst.
class Sender {
 public:
  explicit Sender(const char* interface) {
    xsk_umem* memory = nullptr;
    Require(xsk_umem__create(&memory, frames_.data(), sizeof frames_, &fill_, &done_, nullptr) == 0,
            "cannot create the rings");
    xsk_socket_config config{};
    config.tx_size = 2 * kBurst;
    config.libxdp_flags = XSK_LIBXDP_FLAGS__INHIBIT_PROG_LOAD;
    config.bind_flags = XDP_COPY;
    // The queue of a process that has just ended is busy for a moment.
    const Clock::time_point deadline = Clock::now() + std::chrono::seconds(5);
    while (xsk_socket__create(&socket_, interface, 0, memory, nullptr, &transmit_, &config) != 0) {
      Require(Clock::now() < deadline, "cannot bind");
      std::this_thread::sleep_for(std::chrono::milliseconds(10));
    }
  }

  // Sends kBurst records, from number `first` on.
  void SendBurst(const std::vector<Record>& records, uint64_t first, Sent& sent) {
    uint32_t at = 0;
    Require(xsk_ring_prod__reserve(&transmit_, kBurst, &at) == kBurst, "the ring is full");
    for (uint32_t i = 0; i < kBurst; ++i) {
      const Record& record = records[(first + i) % records.size()];
      const uint64_t address = i * sizeof(Record);
      std::ranges::copy(record.frame, &frames_[address]);
      *xsk_ring_prod__tx_desc(&transmit_, at + i) = {address, record.length, 0};
      ++sent[record.group % kGroups];
    }
    xsk_ring_prod__submit(&transmit_, kBurst);
    for (uint32_t left = kBurst; left > 0;) {
      // A call sends at most 32 frames, and reports EAGAIN if there are more.
      for (uint64_t i = 0; i <= kBurst / 32; ++i) {
        if (sendto(xsk_socket__fd(socket_), nullptr, 0, MSG_DONTWAIT, nullptr, 0) == 0) break;
      }
      std::this_thread::yield();  // To the kernel's thread that receives them.
      const uint32_t done = xsk_ring_cons__peek(&done_, left, &at);
      xsk_ring_cons__release(&done_, done);
      left -= done;
    }
  }

 private:
  // The kernel wants them at the start of a page, which has up to 64 KiB.
  alignas(65536) std::array<uint8_t, kBurst * sizeof(Record)> frames_{};
  xsk_socket* socket_ = nullptr;
  xsk_ring_prod fill_{}, transmit_{};
  xsk_ring_cons done_{};
};

Sent SendFor(Sender& sender, const std::vector<Record>& records, double rate, double seconds) {
  Sent sent{};
  const Clock::time_point began = Clock::now();
  for (uint64_t count = 0;;) {
    const double elapsed = std::chrono::duration<double>(Clock::now() - began).count();
    if (elapsed >= seconds) return sent;
    if (static_cast<double>(count) > elapsed * rate) continue;
    sender.SendBurst(records, count, sent);
    count += kBurst;
  }
}

uint64_t ResponseSpanNs(const Programs& programs) {
  std::vector<uint64_t> first(static_cast<size_t>(libbpf_num_possible_cpus())), last = first;
  programs.Get("times", kFirstTime, first.data());
  programs.Get("times", kLastTime, last.data());
  std::erase(first, 0);
  return first.empty() ? 0 : std::ranges::max(last) - std::ranges::min(first);
}

void PrintCounts(const Programs& programs, const Sent& sent) {
  std::vector<uint64_t> by_cpu(static_cast<size_t>(libbpf_num_possible_cpus()));
  for (unsigned group = 0; group < kGroups; ++group) {
    std::cout << sent[group];
    for (unsigned outcome = 0; outcome < kOutcomes; ++outcome) {
      programs.Get("responses", group * kOutcomes + outcome, by_cpu.data());
      std::cout << ' ' << std::accumulate(by_cpu.begin(), by_cpu.end(), uint64_t{0});
    }
    std::cout << '\n';
  }
  std::cout << ResponseSpanNs(programs) << '\n';
}

}  // namespace
}  // namespace pharos::xdp_bench

int main(int argc, char** argv) {
  namespace bench = pharos::xdp_bench;
  double rate = 0, seconds = 0;
  const bool waits = argc == 6 && std::string_view(argv[5]) == "wait";
  if ((argc != 5 && !waits) || !absl::SimpleAtod(argv[3], &rate) ||
      !absl::SimpleAtod(argv[4], &seconds)) {
    std::cerr << "usage: generator INTERFACE RECORDS RATE SECONDS [wait]\n";
    return 2;
  }
  const bench::Programs programs(argv[1], "count_response");
  bench::Sender sender(argv[1]);
  const bench::Sent sent = bench::SendFor(sender, bench::ReadRecords(argv[2]), rate, seconds);
  if (waits) {
    std::cout << "sent\n" << std::flush;
    std::cin.get();
  }
  // Responses that are still queued at the end are not counted.
  bench::PrintCounts(programs, sent);
}
