#include "dns/xdp/interface.h"

#include <linux/capability.h>
#include <sys/resource.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "absl/strings/str_cat.h"
#include "base/check.h"
#include "base/log/fault.h"
#include "base/log/log.h"
#include "base/machine/capabilities.h"
#include "base/text/shell_word.h"
#include "base/times.h"
#include "dns/xdp/endpoints.h"
#include "dns/xdp/problems.h"

namespace pharos::dns {
namespace {

constexpr uint64_t kRetryDelayMinMs = 500, kRetryDelayMaxMs = 60'000;
// After attaching, a busy queue is expected for this long, and is not reported.
constexpr uint64_t kBusyQueuePatienceMs = 5000;
// Each attempt on a queue that still does not send loses its queries for seconds.
constexpr uint64_t kStalledQueuePauseMs = 600'000;

uint64_t LockedMemoryLimit() {
  rlimit limit{};
  const bool unlimited =
      (EffectiveCapabilities() >> CAP_IPC_LOCK & 1) != 0 || getrlimit(RLIMIT_MEMLOCK, &limit) != 0;
  return unlimited ? RLIM_INFINITY : limit.rlim_cur;
}

}  // namespace

XdpInterface::XdpInterface(std::string name, XdpMode mode, size_t first_thread, Loop& loop,
                           Netlink& netlink, const std::vector<KernelPolicy>& policies,
                           Server& server, XdpCache cache)
    : name_(std::move(name)),
      mode_(mode),
      first_thread_(first_thread),
      loop_(loop),
      netlink_(netlink),
      policies_(policies),
      server_(server),
      cache_(std::move(cache)) {}

XdpInterface::~XdpInterface() { Detach(); }

void XdpInterface::Update(std::span<const OwnedAddress> addresses) {
  waiting_for_queue_ = false;
  Report(Reconcile(addresses));
  if (cache_.maps != nullptr && program_ != nullptr) UpdateCacheUse();
}

void XdpInterface::UpdateCacheUse() {
  XdpProblem problem;
  if (!program_->has_cache()) {
    problem = XdpCannotUseCache(name_);
  } else if (mode_ != XdpMode::kGeneric && link_.kind == "veth" && !netlink_.PeerHasXdp(link_)) {
    problem = PeerDropsXdpTx(name_);
  }
  CHECK(program_->SetMayTransmit(problem.reason.empty()).ok());  // An array, which is never full.
  // Queries that are passed on, such as all from a veth with offload, still reach the tc program.
  const bool takes_queries = std::ranges::any_of(queues_, [](const Queue& queue) {
    return queue.reader != nullptr && queue.counters.queries.value() > 0;
  });
  if (!takes_queries) problem = {};
  if (std::exchange(cache_problem_, problem.reason) != problem.reason) cache_.report(problem);
}

void XdpInterface::OnChanges(const NetworkChanges& changes) {
  if (next_hops_ != nullptr) next_hops_->OnChanges(changes);
}

std::optional<XdpProblem> XdpInterface::Reconcile(std::span<const OwnedAddress> addresses) {
  const absl::StatusOr<Link> found = netlink_.GetLink(name_);
  if (!found.ok() && !absl::IsNotFound(found.status())) {
    return XdpProblem{std::string(found.status().message()), "journalctl -u pharos -n 20"};
  }
  const Link link = found.value_or(Link());
  std::optional<XdpProblem> unfit = found.ok() ? CheckXdpLink(name_, link) : NoSuchInterface(name_);
  if (unfit || HasLostAttachment(link)) Detach();
  UnbindStalledQueues();
  if (std::exchange(link_, link) != link) {
    retry_at_ms_ = retry_delay_ms_ = 0;
    for (Queue& queue : queues_) queue.stalled_until_ms = 0;
  }
  if (unfit) return unfit;
  if (auto missing = CheckXdpCapabilities(EffectiveCapabilities())) return missing;

  std::vector<IpAddress> taken;
  for (const OwnedAddress& address : addresses) {
    if (TakesAddressesOf(address.owner, link.index)) taken.push_back(address.ip);
  }
  const std::vector<SocketAddress> endpoints = ListEndpoints(taken, server_.addresses());
  // These two keep an existing attachment, as detaching interrupts the link on many cards.
  std::optional<XdpProblem> idle;
  if (!link.is_up) {
    idle = {absl::StrCat(name_, " is down"), absl::StrCat("ip link set ", ShellWord(name_), " up")};
  } else if (endpoints.empty()) {
    idle = NoListenAddress(name_);
  }
  if (!idle && NowMs() >= retry_at_ms_) {
    failure_ = Attach();
    if (!failure_) failure_ = BindQueues();
    const bool backs_off = failure_ && !waiting_for_queue_;
    retry_delay_ms_ =
        backs_off ? std::clamp(2 * retry_delay_ms_, kRetryDelayMinMs, kRetryDelayMaxMs) : 0;
    retry_at_ms_ = NowMs() + retry_delay_ms_;
  }
  if (program_ != nullptr) {
    next_hops_->SetLink(link_);
    if (endpoints != endpoints_) {
      endpoints_.clear();
      if (const absl::Status set = program_->SetEndpoints(endpoints); !set.ok()) {
        return XdpProblem{absl::StrCat("DNS listens on too many addresses: ", set.message()),
                          "ip -brief address  # then list fewer in addresses.dns"};
      }
      endpoints_ = endpoints;
    }
  }
  if (idle) return idle;
  if (failure_) return failure_;
  if (auto problem = CheckXdpPolicies(policies_, endpoints_)) return problem;
  return CheckXdpQueues(name_, link_);
}

bool XdpInterface::HasLostAttachment(const Link& link) {
  if (program_ == nullptr || !program_->is_attached()) return false;
  return link.index != link_.index || link.xdp_program != program_->id() ||
         std::ranges::any_of(queues_, [](const Queue& queue) {
           return queue.reader != nullptr && queue.rings->TakeLoss();
         });
}

std::optional<XdpProblem> XdpInterface::CheckLockedMemory() const {
  const uint64_t limit = LockedMemoryLimit();
  if (limit >= link_.usable_queues() * XdpRings::kLockedBytes) return std::nullopt;
  return NotEnoughLockedMemory(link_.usable_queues(), XdpRings::kLockedBytes, limit);
}

std::optional<XdpProblem> XdpInterface::Attach() {
  if (program_ != nullptr && program_->is_attached()) return std::nullopt;
  if (link_.xdp_program != 0 && (program_ == nullptr || link_.xdp_program != program_->id())) {
    return OtherProgramAttached(name_, link_.xdp_program, ReadXdpProgramName(link_.xdp_program));
  }
  if (auto problem = CheckLockedMemory()) return problem;
  if (program_ == nullptr) {
    absl::StatusOr<std::unique_ptr<XdpProgram>> loaded = XdpProgram::Load(cache_.maps);
    if (!loaded.ok()) return CannotLoad(loaded.status());
    program_ = *std::move(loaded);
    next_hops_ = std::make_unique<NextHops>(loop_.uv(), netlink_, policies_, *program_);
  }
  const absl::Status attached = program_->Attach(link_.index, mode_ == XdpMode::kGeneric);
  if (!attached.ok()) return CannotAttach(name_, link_, attached);
  attached_ms_ = NowMs();
  // Attaching may have added queues.
  if (const absl::StatusOr<Link> link = netlink_.GetLink(name_); link.ok()) {
    link_.queues = link->queues;
    link_.transmit_queues = link->transmit_queues;
  }
  return std::nullopt;
}

std::optional<XdpProblem> XdpInterface::BindQueues() {
  const uint32_t count = std::min<uint32_t>(link_.usable_queues(), kXdpQueuesMax);
  for (uint32_t i = count; i < queues_.size(); ++i) Unbind(i);
  while (queues_.size() < count) queues_.emplace_back();
  std::optional<XdpProblem> first_problem;
  for (uint32_t i = 0; i < count; ++i) {
    std::optional<XdpProblem> problem = Bind(i);
    if (!first_problem) first_problem = std::move(problem);
  }
  return first_problem;
}

std::optional<XdpProblem> XdpInterface::Bind(uint32_t index) {
  Queue& queue = queues_[index];
  if (queue.reader != nullptr) return std::nullopt;
  if (NowMs() < queue.stalled_until_ms) return QueueStalled(name_, index);
  const bool is_early = NowMs() - attached_ms_ < kBusyQueuePatienceMs;
  if (queue.rings == nullptr) {
    absl::StatusOr<std::unique_ptr<XdpRings>> rings = XdpRings::Create();
    if (absl::IsResourceExhausted(rings.status()) && LockedMemoryLimit() != RLIM_INFINITY) {
      return NotEnoughLockedMemory(link_.usable_queues(), XdpRings::kLockedBytes,
                                   LockedMemoryLimit());
    }
    if (!rings.ok()) return CannotLoad(rings.status());
    queue.rings = *std::move(rings);
  }
  if (const int error = queue.rings->Bind(name_, index, mode_ == XdpMode::kAuto); error != 0) {
    if (error == EBUSY && is_early) waiting_for_queue_ = true;
    return CannotBind(name_, index, error);
  }
  server_.RunOnThread(first_thread_ + index, [&queue](const Server::Thread& thread) {
    queue.reader = std::make_unique<XdpQueue>(thread, *queue.rings, queue.counters);
  });
  if (const absl::Status set = program_->SetSocket(index, queue.rings->descriptor()); !set.ok()) {
    Unbind(index);
    return CannotLoad(set);
  }
  return std::nullopt;
}

void XdpInterface::UnbindStalledQueues() {
  for (uint32_t i = 0; i < queues_.size(); ++i) {
    if (queues_[i].reader == nullptr || !queues_[i].reader->is_stalled()) continue;
    Unbind(i);
    queues_[i].stalled_until_ms = NowMs() + kStalledQueuePauseMs;
    retry_at_ms_ = 0;  // So that BindQueues reports it now.
  }
}

void XdpInterface::Unbind(uint32_t index) {
  Queue& queue = queues_[index];
  if (queue.reader == nullptr) return;
  server_.RunOnThread(first_thread_ + index, [&queue](const Server::Thread&) {
    queue.reader->Drain();
    queue.reader.reset();
  });
  closed_counts_.Add(queue.rings->ReadKernelCounts());
  queue.rings.reset();
}

void XdpInterface::Detach() {
  // First, so that the queries that follow go to the UDP sockets.
  if (program_ != nullptr) program_->Detach();
  for (uint32_t i = 0; i < queues_.size(); ++i) Unbind(i);
  retry_at_ms_ = retry_delay_ms_ = 0;
}

uint32_t XdpInterface::CountBound() const {
  return static_cast<uint32_t>(
      std::ranges::count_if(queues_, [](const Queue& queue) { return queue.reader != nullptr; }));
}

bool XdpInterface::HasEndpointToServe() const {
  return std::ranges::any_of(endpoints_, [this](const SocketAddress& endpoint) {
    return std::ranges::none_of(policies_, [&](const KernelPolicy& policy) {
      return !policy.clients && policy.Covers(endpoint);
    });
  });
}

std::string XdpInterface::ModeInUse() const {
  if (CountBound() == 0 || !HasEndpointToServe() || !link_.is_up) return kXdpFallback;
  if (mode_ == XdpMode::kGeneric) return kXdpGeneric;
  const auto copies = [](const Queue& queue) {
    return queue.reader != nullptr && !queue.rings->IsZeroCopy();
  };
  return std::ranges::any_of(queues_, copies) ? kXdpCopy : kXdpZeroCopy;
}

void XdpInterface::Report(const std::optional<XdpProblem>& problem) {
  const std::string previous = std::exchange(problem_, problem.value_or(XdpProblem())).reason;
  if (waiting_for_queue_) return;
  const Fault fault(FaultKind::kXdpUnused, absl::StrCat("on ", name_, " "));
  const bool was_reported = CurrentFaults().contains(fault);
  if (problem && was_reported && problem->reason != previous) {
    PHAROS_LOG(kWarn, "dns.xdp", "%s: %s", fault.title(), problem->reason);
  }
  ReportFault(fault, problem ? absl::UnavailableError(problem->reason) : absl::OkStatus());
  const std::string mode = ModeInUse();
  if (std::exchange(logged_mode_, mode) == mode || mode == kXdpFallback) return;
  PHAROS_LOG(kWarn, "dns.xdp",
             "AF_XDP answers UDP queries on %s (%s mode, %d of %d queues). These queries bypass "
             "the firewall, NAT and tcpdump",
             name_, mode, CountBound(), link_.queues);
}

XdpStatus XdpInterface::Status() const {
  XdpStatus status{.interface = name_,
                   .mode = ModeInUse(),
                   .problem = problem_,
                   .queues = link_.index == 0 ? 0 : link_.queues,
                   .bound_queues = CountBound(),
                   .kernel = closed_counts_};
  for (const Queue& queue : queues_) {
    status.queries += queue.counters.queries.value();
    status.responses += queue.counters.responses.value();
    status.large_responses += queue.counters.large_responses.value();
    status.send_failed += queue.counters.send_failed.value();
    if (queue.rings != nullptr) status.frame_bytes += XdpRings::kLockedBytes;
    if (queue.reader != nullptr) status.kernel.Add(queue.rings->ReadKernelCounts());
  }
  if (program_ != nullptr) {
    status.passed = program_->CountPassed();
    status.route_lookups = next_hops_->lookups();
  }
  return status;
}

}  // namespace pharos::dns
