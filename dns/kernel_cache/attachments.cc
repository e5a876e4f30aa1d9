#include "dns/kernel_cache/attachments.h"

#include <bpf/bpf.h>
#include <bpf/libbpf.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/text/shell_word.h"
#include "dns/kernel_cache/options.h"

namespace pharos::dns {
namespace {

constexpr int kAttachmentsPerUpdate = 8;
constexpr uint32_t kTcxFirst = 1U << 3;
constexpr uint32_t kFirstPriority = 1, kLastPriority = 0xfffe;

// A bridge stands for its ports: with br_netfilter, the bridge itself sees queries after NAT and
// responses after its reversal, which could not be matched.
std::vector<const Link*> FindTargets(const std::string& configured, std::span<const Link> links,
                                     XdpProblem& problem) {
  absl::flat_hash_set<int> bridges;
  std::vector<const Link*> targets;
  bool exists = false;
  for (const Link& link : links) {
    if (!KernelCacheOptions::Matches(configured, link.name)) continue;
    exists = true;
    if (link.kind == "bridge") {
      bridges.insert(link.index);
    } else if (link.is_ethernet || link.is_loopback) {
      targets.push_back(&link);
    } else {
      problem = {absl::StrCat(link.name, " is not an Ethernet interface"),
                 "ip -details link  # then correct dns_config.kernel_cache"};
    }
  }
  for (const Link& link : links) {
    if (bridges.contains(link.master_index) &&
        !KernelCacheOptions::Matches(configured, link.name)) {
      targets.push_back(&link);
    }
  }
  if (!exists && !configured.ends_with('*')) {
    problem = {absl::StrCat("there is no interface ", configured),
               "ip -brief link  # then correct dns_config.kernel_cache"};
  }
  return targets;
}

}  // namespace

// The ingress comes first: on loopback, responses from the egress are lost without it.
TcAttachment::TcAttachment(const BpfObject& object, const Link& link, uint32_t handle)
    : link_index_(link.index), is_loopback_(link.is_loopback), handle_(handle) {
  status_ = Attach(kIngress, object.Program(is_loopback_ ? "pharos_lo_in" : "pharos_in"));
  if (!status_.ok()) return;
  status_ = Attach(kEgress, object.Program(is_loopback_ ? "pharos_lo_out" : "pharos_out"));
}

TcAttachment::~TcAttachment() {
  for (const Direction direction : {kEgress, kIngress}) {
    links_[direction] = Socket();
    if (has_filter_[direction]) WithFilter(direction, bpf_tc_detach);
  }
}

// The programs run after those of others, as far as that is up to us. Only the one that routes our
// own responses runs first.
template <typename Call>
int TcAttachment::WithFilter(Direction direction, Call call) const {
  bpf_tc_hook hook{};  // NOLINT(bugprone-invalid-enum-default-initialization): set below.
  hook.sz = sizeof hook;
  hook.ifindex = link_index_;
  hook.attach_point = direction == kIngress ? BPF_TC_INGRESS : BPF_TC_EGRESS;
  bpf_tc_opts filter{};
  filter.sz = sizeof filter;
  filter.handle = handle_;
  filter.priority = is_loopback_ && direction == kIngress ? kFirstPriority : kLastPriority;
  return -call(&hook, &filter);
}

absl::Status TcAttachment::Attach(Direction direction, int program) {
  bpf_link_create_opts options{};
  options.sz = sizeof options;
  options.flags = is_loopback_ && direction == kIngress ? kTcxFirst : 0;
  const int link = bpf_link_create(program, link_index_,
                                   static_cast<bpf_attach_type>(kTcxIngress + direction), &options);
  if (link >= 0) {
    links_[direction] = Socket(link);
    return absl::OkStatus();
  }
  const int error = WithFilter(direction, [program](bpf_tc_hook* hook, bpf_tc_opts* filter) {
    if (const int created = bpf_tc_hook_create(hook); created != 0 && created != -EEXIST) {
      return created;
    }
    TakeKernelMessage();
    filter->prog_fd = program;
    filter->flags = BPF_TC_F_REPLACE;
    return bpf_tc_attach(hook, filter);
  });
  has_filter_[direction] = error == 0;
  if (error == 0) return absl::OkStatus();
  const std::string said = TakeKernelMessage();
  return absl::UnavailableError(said.empty() ? std::strerror(error) : said);
}

bool TcAttachment::IsIntact() const {
  return status_.ok() && std::ranges::all_of(std::array{kIngress, kEgress}, [&](Direction each) {
           return !has_filter_[each] || WithFilter(each, bpf_tc_query) == 0;
         });
}

Attachments::Attachments(const BpfObject& object, const std::vector<std::string>& names,
                         uint32_t handle)
    : object_(object), handle_(handle) {
  for (const std::string& name : names) interfaces_.push_back({.name = name});
}

bool Attachments::Update(std::span<const Link> links) {
  absl::flat_hash_set<int> wanted;
  int attempts = 0;
  attached_.clear();
  for (KernelCacheInterface& interface : interfaces_) {
    interface = {.name = interface.name};
    attached_.emplace_back();
    for (const Link* const link : FindTargets(interface.name, links, interface.problem)) {
      wanted.insert(link->index);
      if (!by_index_.contains(link->index)) {
        if (++attempts > kAttachmentsPerUpdate) continue;
        by_index_[link->index] = std::make_unique<TcAttachment>(object_, *link, handle_);
      }
      const absl::Status& status = by_index_[link->index]->status();
      if (status.ok()) {
        ++interface.attached;
        attached_.back().push_back(link->index);
        continue;
      }
      interface.problem = {absl::StrFormat("the kernel refuses to attach it to %s: %s", link->name,
                                           status.message()),
                           absl::StrCat("tc filter show dev ", ShellWord(link->name), " ingress")};
    }
  }
  std::erase_if(by_index_, [&wanted](const auto& each) { return !wanted.contains(each.first); });
  return attempts > kAttachmentsPerUpdate;
}

void Attachments::ForgetBroken() {
  std::erase_if(by_index_, [](const auto& each) { return !each.second->IsIntact(); });
}

}  // namespace pharos::dns
