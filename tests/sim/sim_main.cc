// Runs simulated clusters: `sim [--seed N] [--runs N] [--servers N]`; prints each run that fails
// with the command that repeats it, and what happened in all. Runs with an even seed have an
// operator. Exit status 1 when one failed.
#include <unistd.h>

#include <csignal>
#include <cstdio>
#include <cstring>
#include <map>
#include <string>

#include "absl/strings/numbers.h"
#include "absl/strings/str_format.h"
#include "base/log/log.h"
#include "tests/sim/cluster.h"

namespace {

char failed_line[128];  // For the current run.

bool ReadNumber(int argc, char** argv, int& at, const char* name, uint64_t& target) {
  if (std::strcmp(argv[at], name) != 0 || at + 1 >= argc) return false;
  return absl::SimpleAtoi(argv[++at], &target);
}

void OnCrash(int number) {
  [[maybe_unused]] const ssize_t written =
      write(STDOUT_FILENO, failed_line, std::strlen(failed_line));
  std::signal(number, SIG_DFL);
  std::raise(number);
}

}  // namespace

int main(int argc, char** argv) {
  uint64_t seed = 1, runs = 1, servers = 0, verbose = 0;
  for (int i = 1; i < argc; ++i) {
    if (ReadNumber(argc, argv, i, "--seed", seed)) continue;
    if (ReadNumber(argc, argv, i, "--runs", runs)) continue;
    if (ReadNumber(argc, argv, i, "--servers", servers)) continue;
    if (ReadNumber(argc, argv, i, "--verbose", verbose)) continue;
    std::fprintf(stderr, "usage: %s [--seed N] [--runs N] [--servers N] [--verbose 1]\n", argv[0]);
    return 2;
  }
  pharos::SetLogLevel(verbose != 0 ? pharos::LogLevel::kInfo : pharos::LogLevel::kError);
  for (const int number : {SIGABRT, SIGSEGV, SIGTERM}) std::signal(number, OnCrash);
  uint64_t failed = 0;
  std::map<std::string, uint64_t> counts;
  for (uint64_t run = 0; run < runs; ++run) {
    pharos::sim::ClusterOptions options;
    options.seed = seed + run;
    options.servers =
        servers != 0 ? static_cast<int>(servers) : static_cast<int>(3 + options.seed % 3 * 2);
    options.has_operator = options.seed % 2 == 0;
    if (options.has_operator) options.fault_ms = 60'000;
    absl::SNPrintF(failed_line, sizeof(failed_line), "FAILED: scripts/sim --seed %d --servers %d\n",
                   options.seed, options.servers);
    const pharos::sim::ClusterReport report = pharos::sim::Cluster(options).Run();
    for (const auto& [what, count] : report.counts) counts[what] += count;
    if (report.failure.empty()) continue;
    ++failed;
    absl::PrintF("%s%s\n", failed_line, report.failure);
    std::fflush(stdout);
  }
  absl::PrintF("%d runs, %d failed\n", runs, failed);
  for (const auto& [what, count] : counts) absl::PrintF("  %12d %s\n", count, what);
  return failed == 0 ? 0 : 1;
}
