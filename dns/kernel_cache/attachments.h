// Keeps the tc programs on the configured interfaces as these appear and disappear. One thread.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "base/sockets/socket.h"
#include "dns/bpf/object.h"
#include "dns/kernel_cache/status.h"
#include "dns/xdp/link.h"

namespace pharos::dns {

// BPF_TCX_INGRESS of Linux 6.6, which is newer than the headers. The egress follows it.
inline constexpr int kTcxIngress = 46;

// Both programs on one interface.
class TcAttachment {
 public:
  // `handle` names the filters on kernels before 6.6, which outlive a killed process. They replace
  // those with the same handle.
  TcAttachment(const BpfObject& object, const Link& link, uint32_t handle);
  ~TcAttachment();
  TcAttachment(const TcAttachment&) = delete;
  TcAttachment& operator=(const TcAttachment&) = delete;

  const absl::Status& status() const { return status_; }
  // False after a failure, and after somebody else has removed a filter.
  bool IsIntact() const;

 private:
  enum Direction : uint8_t { kIngress, kEgress };

  absl::Status Attach(Direction direction, int program);
  // Calls a function of libbpf for this direction's filter.
  template <typename Call>
  int WithFilter(Direction direction, Call call) const;

  const int link_index_;
  const bool is_loopback_;
  const uint32_t handle_;
  std::array<Socket, 2> links_;
  std::array<bool, 2> has_filter_ = {};
  absl::Status status_;
};

class Attachments {
 public:
  // Borrows `object`.
  Attachments(const BpfObject& object, const std::vector<std::string>& names, uint32_t handle);

  // Attaching takes milliseconds, so one call attaches to a few of `links` only. Returns whether
  // more are waiting.
  bool Update(std::span<const Link> links);
  // Makes the next Update attach again where that has failed or been undone.
  void ForgetBroken();
  const std::vector<KernelCacheInterface>& interfaces() const { return interfaces_; }
  // For each of these, the indexes of the links that have the programs.
  const std::vector<std::vector<int>>& attached() const { return attached_; }

 private:
  const BpfObject& object_;
  const uint32_t handle_;
  std::vector<KernelCacheInterface> interfaces_;
  std::vector<std::vector<int>> attached_;
  std::map<int, std::unique_ptr<TcAttachment>> by_index_;
};

}  // namespace pharos::dns
