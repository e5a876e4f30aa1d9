#include "dns/kernel_cache/kernel_cache.h"

#include <uv.h>

#include <algorithm>
#include <array>
#include <map>
#include <set>
#include <span>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "base/check.h"
#include "base/log/fault.h"
#include "base/log/log.h"
#include "base/machine/capabilities.h"
#include "base/threads/loop.h"
#include "base/threads/uv_handle.h"
#include "dns/kernel_cache/attachments.h"
#include "dns/kernel_cache/link_guard.h"
#include "dns/kernel_cache/program.h"
#include "dns/worker.h"
#include "dns/xdp/network_watcher.h"
#include "dns/xdp/problems.h"

namespace pharos::dns {
namespace {

constexpr absl::Duration kTick = absl::Milliseconds(200);
constexpr int kTicksPerSecond = 5, kTicksPerRepair = 25, kTicksPerMinute = 300;
constexpr uint64_t kLeaseNs = 800'000'000;
// The pause bounds the work that a flood can cause.
constexpr size_t kReportsPerTurn = 256;
constexpr absl::Duration kReportPause = absl::Milliseconds(1);
constexpr uint64_t kNewNamesPerTick = 4096, kLargeEntryBytes = 512;
// The first answers of each second are sampled, and stand for all answers of that second.
constexpr int32_t kSamplesPerSecond = 32;
constexpr size_t kSampledNamesMax = 1024;
// The kernel does not time its answers, so they count in the lowest bucket of the latency.
constexpr uint64_t kAnswerNs = 1000;
// Notifications come in bursts.
constexpr absl::Duration kLinkSettleTime = absl::Milliseconds(20);
// A firewall that keeps changing is read for at most one part in so many of the time.
constexpr int kFirewallReadShare = 10;

// The same after a restart, and different for agents that share a network namespace.
uint32_t FilterHandleOf(const SocketAddress& address) {
  uint32_t handle = address.port;
  for (const uint8_t octet : address.ip.octets()) handle = handle * 31 + octet;
  return handle | 1U << 31;
}

// The answer cache, as another thread than the resolver's reads it.
class SharedCacheReader final : public CacheReader {
 public:
  explicit SharedCacheReader(SharedResolver& shared) : shared_(shared) {}

  const AnswerCache& cache() const override { return shared_.forwarder().cache(); }
  MonotonicTime Now() const override { return MonotonicTime::Now(); }
  void WantRenewal(const UpstreamQuestion& question) override { wanted_.push_back(question); }
  void SendRenewals() {
    if (wanted_.empty()) return;
    shared_.Run([this](UvResolver& resolver) {
      for (const UpstreamQuestion& question : wanted_) resolver.WantRenewal(question);
    });
    wanted_.clear();
  }

 private:
  SharedResolver& shared_;
  std::vector<UpstreamQuestion> wanted_;
};

// All of it on one loop.
class CacheOnLoop {
 public:
  CacheOnLoop(uv_loop_t* loop, const KernelCacheOptions& options, KernelCache::Sources sources,
              KernelProgram& program, Netlink& netlink)
      : sources_(std::move(sources)),
        program_(program),
        table_(program.table()),
        netlink_(netlink),
        reader_(sources_.resolver),
        filler_(table_, reader_, sources_.clock, sources_.catalog, *sources_.config.answers),
        guard_(program, netlink),
        attachments_(program.object(), options.interfaces,
                     FilterHandleOf(sources_.server.addresses().front())),
        watcher_(loop, netlink, [this](const NetworkChanges& changes) { OnChanges(changes); }),
        tick_(loop),
        pause_(loop),
        link_timer_(loop) {
    const auto init = [&](uv_poll_t* poll) {
      return uv_poll_init(loop, poll, program.reports_descriptor());
    };
    CHECK(poll_.Open(this, init) == 0);
    WaitForReports();
    SetConfig(sources_.config);
    tick_.Every(kTick, [this] { Tick(); });
    Tick();
  }
  ~CacheOnLoop() { table_.RenewLease(0); }
  CacheOnLoop(const CacheOnLoop&) = delete;
  CacheOnLoop& operator=(const CacheOnLoop&) = delete;

  void SetCatalog(const KernelCatalog& catalog) { filler_.SetCatalog(catalog); }

  void SetConfig(const KernelCacheConfig& config) {
    observer_ = config.observer;
    RenewLease();
    filler_.SetConfig(*config.answers);
    // Clients of the networks that are left out are answered by the socket.
    ReportFault(FaultKind::kKernelCacheClients,
                program_.SetRecursionNetworks(config.answers->may_recurse));
    ReportProblems();
  }

  void SetXdpProblem(const std::string& interface, const XdpProblem& problem) {
    xdp_problems_[interface] = problem;
    ReportProblems();
  }

  void UpdateWorkerCounters() {
    std::array<uint64_t, AnswerKind::kCount> added{};
    for (uint32_t i = 0; i < added.size(); ++i) {
      const uint64_t count = program_.Count(i);
      added[i] = count - std::exchange(answers_[i], count);
    }
    sources_.server.RunOnThread(0, [&added](const Server::Thread& thread) {
      WorkerCounters& counters = static_cast<Worker&>(*thread.handler).mutable_counters();
      for (uint8_t i = 0; i < AnswerKind::kCount; ++i) {
        const AnswerKind kind = AnswerKind::Of(i);
        counters.queries_udp.Add(added[i]);
        counters.fast_path.Add(added[i]);
        if (added[i] > 0) counters.latency.Add(kAnswerNs, added[i]);
        counters.queries_by_type[kind.type_index].Add(added[i]);
        counters.replies_by_rcode[static_cast<size_t>(kind.rcode)].Add(added[i]);
        if (!kind.is_external) continue;
        counters.forwarded.Add(added[i]);
        counters.fast_cache_hits.Add(added[i]);
        if (kind.type_index < kCountedTypes.size() &&
            kCountedTypes[kind.type_index] == RrType::kPtr) {
          counters.reverse_forwarded.Add(added[i]);
        }
      }
    });
  }

  std::vector<SampledName> TakeNames() {
    RestartSampling();
    weighed_names_ = 0;
    return std::exchange(names_, {});
  }

  KernelCacheStatus Status() {
    OnReports();  // So that it includes the effects of all queries before.
    KernelCacheStatus status{.interfaces = Interfaces(),
                             .missed = program_.Count(kCacheMissed),
                             .uncacheable = program_.Count(kCacheUncacheable),
                             .no_recursion = program_.Count(kCacheNoRecursion),
                             .send_failed = program_.Count(kCacheSendFailed),
                             .lost = program_.Count(kCacheLost),
                             .reports_dropped = program_.Count(kCacheReportsDropped),
                             .stored = stored_,
                             .bytes = std::min(table_.bytes_written(), table_.capacity()),
                             .bytes_max = table_.capacity()};
    status.answers = CountAnswers();
    return status;
  }

  std::string Explain(Octets query) {
    std::vector<std::string> names, problems;
    std::string exceptions;
    for (const KernelCacheInterface& interface : Interfaces()) {
      const bool is_usable = interface.problem.reason.empty();
      if (is_usable && interface.attached > 0) names.push_back(interface.name);
      const std::string problem = is_usable ? absl::StrCat("no interface matches ", interface.name)
                                            : interface.problem.reason;
      if (std::ranges::find(problems, problem) == problems.end()) problems.push_back(problem);
      if (!is_usable) {
        absl::StrAppend(&exceptions, "; it is not in use on ", interface.name, ": ", problem);
      } else if (!interface.exceptions.empty()) {
        absl::StrAppend(&exceptions, "; on ", interface.name, " it stands aside ",
                        interface.exceptions);
      }
    }
    if (names.empty()) return absl::StrCat("is not in use: ", absl::StrJoin(problems, "; "));
    if (query.size() > kCacheQueryBytesMax)
      return "does not answer it: the query is longer than 128 bytes";
    const std::optional<KernelEntry> entry = filler_.MakeEntry(query, KernelNowNs());
    if (!entry) return "can answer it once the recursor's answer is cached";
    if (entry->replies.empty())
      return absl::StrCat("does not answer it: ", std::string(entry->why_not));
    return absl::StrCat("answers it on ", absl::StrJoin(names, ", "), " when it is repeated",
                        exceptions);
  }

 private:
  uint64_t CountAnswers() const {
    uint64_t answers = 0;
    for (uint32_t i = 0; i < AnswerKind::kCount; ++i) answers += program_.Count(i);
    return answers;
  }

  // Divides the answers since the last call among the names that were sampled meanwhile.
  void RestartSampling() {
    if (!sources_.counts_names) return;
    OnReports();
    const uint64_t answers = CountAnswers();
    const auto added = static_cast<double>(answers - std::exchange(weighed_answers_, answers));
    const auto sampled = std::span(names_).subspan(std::exchange(weighed_names_, names_.size()));
    for (SampledName& name : sampled) name.weight = added / static_cast<double>(sampled.size());
    table_.SetSamplesLeft(kSamplesPerSecond);
  }

  std::vector<KernelCacheInterface> Interfaces() const {
    std::vector<KernelCacheInterface> interfaces = attachments_.interfaces();
    for (size_t i = 0; i < interfaces.size(); ++i) {
      KernelCacheInterface& interface = interfaces[i];
      guard_.Describe(i, interface);
      for (const auto& [name, problem] : xdp_problems_) {
        if (!problem.reason.empty() && KernelCacheOptions::Matches(interface.name, name)) {
          interface.problem = problem;
        }
      }
      if (!failure_.ok()) {
        interface.problem = {std::string(failure_.message()), "journalctl -u pharos -n 20"};
      } else if (!observer_.empty()) {
        interface.problem = {
            absl::StrCat(observer_, " has to see every query"),
            absl::StrCat("pharos reload  # after removing ", observer_, " from the configuration")};
      }
    }
    return interfaces;
  }

  void ReportProblems() {
    for (const KernelCacheInterface& interface : Interfaces()) {
      const std::string& reason = interface.problem.reason;
      ReportFault({FaultKind::kKernelCacheUnused, " on " + interface.name},
                  reason.empty() ? absl::OkStatus() : absl::UnavailableError(reason));
      if (reason.empty() && interface.attached > 0 && announced_.insert(interface.name).second) {
        PHAROS_LOG(kInfo, "dns.kernel",
                   "The kernel cache answers repeated UDP queries on %s. These queries bypass the "
                   "firewall's input rules",
                   interface.name);
      }
    }
  }

  void RenewLease() { table_.RenewLease(observer_.empty() ? KernelNowNs() + kLeaseNs : 0); }

  void Tick() {
    if (const std::vector<Server::UdpSocket> sockets = sources_.server.ListUdpSockets();
        sockets.size() != std::exchange(sockets_, sockets.size())) {
      ReportFault(FaultKind::kKernelCacheAddresses, program_.AddSockets(sockets));
    }
    if (!is_firewall_outdated_ && guard_.HaveLegacyTablesChanged()) {
      OnChanges({.firewall = true, .neighbors = {}});
    }
    if (ticks_ % kTicksPerRepair == 0) {
      is_firewall_outdated_ |= guard_.lacks_firewall();
      attachments_.ForgetBroken();
      UpdateLinks();
    } else if (guard_.Poll()) {
      ReportProblems();
    }
    if (ticks_ % kTicksPerMinute == 0) written_before_minute_ = table_.bytes_written();
    // Names that are asked only once may replace half of the cache in a minute.
    const uint64_t half = table_.capacity() / 2;
    const uint64_t room = half - std::min(half, table_.bytes_written() - written_before_minute_);
    table_.SetNewNamesLeft(
        static_cast<int32_t>(std::min(kNewNamesPerTick, room / kLargeEntryBytes)));
    if (ticks_ % kTicksPerSecond == 0) RestartSampling();
    ++ticks_;
    RenewLease();
    OnReports();  // Those of hits do not wake this thread.
  }

  void OnChanges(const NetworkChanges& changes) {
    const bool needs_inspection = changes.links || changes.firewall || changes.filters;
    if (changes.firewall || changes.filters) table_.SetAdmitsClients(false);
    if (needs_inspection || changes.routes || changes.policies) table_.ForgetClients();
    is_firewall_outdated_ |= changes.firewall;
    if (needs_inspection && !std::exchange(links_changed_, true)) {
      link_timer_.Once(kLinkSettleTime, [this] { UpdateLinks(); });
    }
  }

  void UpdateLinks() {
    if (const MonotonicTime start = MonotonicTime::Now(); is_firewall_outdated_) {
      if (start < next_firewall_read_) {
        links_changed_ = true;
        return link_timer_.Once(next_firewall_read_ - start + kReportPause,
                                [this] { UpdateLinks(); });
      }
      guard_.ReadFirewall();
      next_firewall_read_ = start + kFirewallReadShare * (MonotonicTime::Now() - start);
      is_firewall_outdated_ = false;
    }
    const absl::StatusOr<std::vector<Link>> links = netlink_.ListLinks();
    failure_ = links.status();
    links_changed_ = links.ok() && attachments_.Update(*links);
    if (links_changed_) link_timer_.Once(kReportPause, [this] { UpdateLinks(); });
    if (links.ok()) {
      std::set<uint16_t> ports;
      for (const auto& socket : sources_.server.ListUdpSockets()) ports.insert(socket.address.port);
      guard_.Inspect(*links, attachments_.attached(), ports);
    }
    table_.SetAdmitsClients(links.ok());
    ReportProblems();
  }

  void WaitForReports() {
    table_.WakeAtNextMiss();
    CHECK(uv_poll_start(poll_.get(), UV_READABLE, [](uv_poll_t* poll, int, int) {
            static_cast<CacheOnLoop*>(poll->data)->OnReports();
          }) == 0);
  }

  // While there are reports, the queue is polled, which costs the clients no wake-ups.
  void OnReports() {
    const std::vector<CacheReport> reports = program_.TakeReports(kReportsPerTurn);
    if (reports.empty()) return WaitForReports();
    absl::flat_hash_set<uint64_t> stored;
    for (const CacheReport& report : reports) {
      const Octets query(reinterpret_cast<const uint8_t*>(report.query), report.query_bytes);
      if (report.kind == kCacheSampledHit) SampleName(query, static_cast<Rcode>(report.rcode));
      if (report.kind == kCacheHit || report.kind == kCacheSampledHit) {
        filler_.NoteHit(query);
      } else if (!stored.contains(report.hash) && Store(report, query)) {
        stored.insert(report.hash);
      }
    }
    reader_.SendRenewals();
    uv_poll_stop(poll_.get());
    pause_.Once(kReportPause, [this] { OnReports(); });
  }

  bool Store(const CacheReport& report, Octets query) {
    const uint64_t now_ns = KernelNowNs();
    std::optional<KernelEntry> entry = filler_.MakeEntry(query, now_ns);
    const bool has_answer = entry && !entry->replies.empty();
    if (!has_answer && report.kind == kCacheNewMiss) return false;
    table_.Store(report.hash, query, entry ? *entry : filler_.MakeWaitingEntry(now_ns));
    stored_ += has_answer ? 1 : 0;
    return true;
  }

  void SampleName(Octets message, Rcode rcode) {
    Query query;
    if (names_.size() == kSampledNamesMax || ParseQuery(message, query) != ParseResult::kQuery)
      return;
    names_.push_back({query.qname, query.qtype, rcode});
  }

  const KernelCache::Sources sources_;
  KernelProgram& program_;
  KernelTable& table_;
  Netlink& netlink_;
  SharedCacheReader reader_;
  KernelFiller filler_;
  LinkGuard guard_;
  Attachments attachments_;
  NetworkWatcher watcher_;
  UvHandle<uv_poll_t> poll_;
  LoopTimer tick_, pause_, link_timer_;
  std::string observer_;
  absl::Status failure_;
  std::map<std::string, XdpProblem> xdp_problems_;  // By interface.
  absl::flat_hash_set<std::string> announced_;
  bool links_changed_ = false, is_firewall_outdated_ = true;
  MonotonicTime next_firewall_read_ = MonotonicTime::Now();
  uint64_t ticks_ = 0, written_before_minute_ = 0, stored_ = 0;
  size_t sockets_ = 0;
  std::vector<SampledName> names_;
  size_t weighed_names_ = 0;  // The first ones of names_, which have their weights.
  uint64_t weighed_answers_ = 0;
  std::array<uint64_t, AnswerKind::kCount> answers_ = {};  // What the worker has been told.
};

// Owns the thread `kernel-cache`.
class RunningCache : public KernelCache {
 public:
  RunningCache(const KernelCacheOptions& options, Sources sources,
               std::unique_ptr<KernelProgram> program, std::unique_ptr<Netlink> netlink)
      : program_(std::move(program)), netlink_(std::move(netlink)) {
    loop_.PostAndWait([&] {
      on_loop_ = std::make_unique<CacheOnLoop>(loop_.uv(), options, std::move(sources), *program_,
                                               *netlink_);
    });
  }
  ~RunningCache() override {
    loop_.Stop([this] { on_loop_.reset(); });
  }

  void SetCatalog(const KernelCatalog& catalog) override {
    loop_.PostAndWait([&] { on_loop_->SetCatalog(catalog); });
  }
  void SetConfig(const KernelCacheConfig& config) override {
    loop_.PostAndWait([&] { on_loop_->SetConfig(config); });
  }
  void SetXdpProblem(const std::string& interface, const XdpProblem& problem) override {
    loop_.PostAndWait([&] { on_loop_->SetXdpProblem(interface, problem); });
  }
  void UpdateWorkerCounters() override {
    loop_.PostAndWait([this] { on_loop_->UpdateWorkerCounters(); });
  }
  std::vector<SampledName> TakeNames() override {
    std::vector<SampledName> names;
    loop_.PostAndWait([&] { names = on_loop_->TakeNames(); });
    return names;
  }
  KernelCacheStatus Status() override {
    KernelCacheStatus status;
    loop_.PostAndWait([&] { status = on_loop_->Status(); });
    return status;
  }
  std::string Explain(Octets query) override {
    std::string text;
    loop_.PostAndWait([&] { text = on_loop_->Explain(query); });
    return text;
  }
  const BpfObject* maps() const override { return &program_->object(); }

 private:
  const std::unique_ptr<KernelProgram> program_;
  const std::unique_ptr<Netlink> netlink_;
  Loop loop_{"kernel-cache"};
  std::unique_ptr<CacheOnLoop> on_loop_;
};

}  // namespace

std::unique_ptr<KernelCache> KernelCache::Start(const KernelCacheOptions& options,
                                                Sources sources) {
  if (const auto missing = CheckBpfCapabilities(EffectiveCapabilities())) {
    return Unusable(options, *missing);
  }
  absl::StatusOr<std::unique_ptr<Netlink>> netlink = Netlink::Open();
  if (!netlink.ok()) return Unusable(options, CannotLoad(netlink.status()));
  if (const absl::Status watched = (*netlink)->WatchFiltering(); !watched.ok()) {
    return Unusable(options, CannotLoad(watched));
  }
  absl::StatusOr<std::unique_ptr<KernelProgram>> program = KernelProgram::Load(options.bytes);
  if (!program.ok()) return Unusable(options, CannotLoad(program.status()));
  return std::make_unique<RunningCache>(options, std::move(sources), *std::move(program),
                                        *std::move(netlink));
}

}  // namespace pharos::dns
