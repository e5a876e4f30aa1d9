// The least that an answer from the kernel can cost, at the egress of loopback: one hash lookup and
// a rewrite in place. It answers every IPv4 query to port 53, type A with three fixed addresses and
// other types with no data. It ignores NAT, firewalls and who asks.
#include "dns/bpf/packet.bpf.h"
// This needs the types above.
#include <linux/pkt_cls.h>

enum { kQuestionBytesMax = 64, kRecords = 3 };

struct Headers {
  struct iphdr ip;
  struct udphdr udp;
  __u8 dns[kDnsHeaderBytes];
};

struct Question {
  __u8 bytes[kQuestionBytesMax];
};

struct Records {
  __u8 bytes[kRecords][16];
};

MAP(answers, BPF_MAP_TYPE_HASH, struct Question, struct Records, 1024);

static __always_inline const struct Records* FindOrAdd(const struct Question* question) {
  const struct Records* found = bpf_map_lookup_elem(&answers, question);
  if (found) return found;
  struct Records made = {};
  for (int i = 0; i < kRecords; ++i) {
    __u8* const record = made.bytes[i];
    record[0] = 0xc0, record[1] = kDnsHeaderBytes, record[3] = record[5] = 1, record[11] = 4;
    record[12] = 127, record[13] = 1, record[15] = i + 1;
  }
  bpf_map_update_elem(&answers, question, &made, BPF_ANY);
  return bpf_map_lookup_elem(&answers, question);
}

SEC("tc") int answer(struct __sk_buff* skb) {
  struct Headers headers;
  struct Question question = {};
  const __u32 end = skb->len;
  if (skb->protocol != bpf_htons(ETH_P_IP) ||
      bpf_skb_load_bytes(skb, ETH_HLEN, &headers, sizeof headers) != 0 ||
      headers.ip.protocol != IPPROTO_UDP || headers.udp.dest != bpf_htons(53)) {
    return TC_ACT_OK;
  }
  const __u64 bytes = Masked(end - ETH_HLEN - sizeof headers - 1, kQuestionBytesMax - 1) + 1;
  if (bpf_skb_load_bytes(skb, ETH_HLEN + sizeof headers, &question, bytes) != 0) return TC_ACT_OK;
  const struct Records* records = FindOrAdd(&question);
  if (!records) return TC_ACT_OK;

  const int is_a = question.bytes[Masked(bytes - 3, kQuestionBytesMax - 1)] == 1;
  const __u32 udp_bytes = bpf_ntohs(headers.udp.len) + (is_a ? sizeof *records : 0);
  struct BpfFlow flow;
  *(__u32*)flow.address = headers.ip.saddr;
  *(__u32*)flow.endpoint.address = headers.ip.daddr;
  WriteIpv4(&flow, udp_bytes, 64, 0, &headers.ip);
  headers.udp = (struct udphdr){bpf_htons(53), headers.udp.source, bpf_htons(udp_bytes), 0};
  headers.dns[2] = 0x85, headers.dns[3] = 0x80, headers.dns[7] = is_a ? kRecords : 0;
  if (is_a && (bpf_skb_change_tail(skb, end + sizeof *records, 0) != 0 ||
               bpf_skb_store_bytes(skb, end, records, sizeof *records, 0) != 0)) {
    return TC_ACT_SHOT;
  }
  return bpf_skb_store_bytes(skb, ETH_HLEN, &headers, sizeof headers, 0) ? TC_ACT_SHOT : TC_ACT_OK;
}

char program_license[] SEC("license") = "Apache-2.0";
