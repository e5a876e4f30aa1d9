// The kernel's part of the generator and of the echo.
#include <linux/bpf.h>
// These need the types above.
#include <bpf/bpf_helpers.h>

#include "bench/xdp/shared.h"

#define MAP(name, map_type, value_type, entries) \
  struct {                                       \
    __uint(type, map_type);                      \
    __type(key, __u32);                          \
    __type(value, value_type);                   \
    __uint(max_entries, entries);                \
  } name SEC(".maps")

MAP(responses, BPF_MAP_TYPE_PERCPU_ARRAY, __u64, kGroups * kOutcomes);
MAP(times, BPF_MAP_TYPE_PERCPU_ARRAY, __u64, kTimes);
MAP(sockets, BPF_MAP_TYPE_XSKMAP, __u32, 1);

// Offsets in a frame of UDP over IPv4.
enum { kDestinationAt = 30, kSourcePortAt = 34, kDestinationPortAt = 36, kMessageAt = 42 };

// The frame, if it has a DNS header and the port at `port_at` is one of the generator's.
static __always_inline const __u8* FrameOfClient(struct xdp_md* context, int port_at) {
  const __u8* frame = (void*)(long)context->data;
  if ((const void*)(frame + kMessageAt + 12) > (void*)(long)context->data_end) return 0;
  const int is_udp = frame[12] == 8 && frame[13] == 0 && frame[14] == 0x45 && frame[23] == 17;
  const __u16 client = (frame[port_at] << 8 | frame[port_at + 1]) - kFirstClientPort;
  return is_udp && client < kClientPorts ? frame : 0;
}

static __always_inline __u32 OutcomeOf(const __u8* header) {
  if (header[2] & 2) return kTruncated;
  const int is_right = header[2] & 0x80 && (header[3] & 15) == header[1] >> 4 && header[6] == 0 &&
                       header[7] == (header[1] & 15);
  return is_right ? kRight : kWrong;
}

static __always_inline void NoteTime(void) {
  const __u32 first_key = kFirstTime, last_key = kLastTime;
  __u64* first = bpf_map_lookup_elem(&times, &first_key);
  __u64* last = bpf_map_lookup_elem(&times, &last_key);
  if (!first || !last) return;
  *last = bpf_ktime_get_ns();
  if (!*first) *first = *last;
}

SEC("xdp") int count_response(struct xdp_md* context) {
  const __u8* frame = FrameOfClient(context, kDestinationPortAt);
  if (!frame) return XDP_PASS;
  const __u32 outcome = OutcomeOf(frame + kMessageAt);
  const __u32 key = frame[kDestinationAt + 1] % kGroups * kOutcomes + outcome;
  __u64* count = bpf_map_lookup_elem(&responses, &key);
  if (count && (*count)++ % kResponsesPerTime == 0) NoteTime();
  return XDP_DROP;
}

SEC("xdp") int to_echo(struct xdp_md* context) {
  return FrameOfClient(context, kSourcePortAt) ? bpf_redirect_map(&sockets, 0, XDP_PASS) : XDP_PASS;
}

char program_license[] SEC("license") = "Apache-2.0";
