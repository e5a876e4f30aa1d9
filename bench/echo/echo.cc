// The yardstick: a UDP server that does nothing but what the kernel makes it do. Receives and sends
// in batches of 64 by recvmmsg and sendmmsg under epoll, and turns each query into a reply by one
// bit.
//
//   echo PORT [merge | pad BYTES | relay UPSTREAM_PORT]
//
// With `merge` replies of one size to one client leave as one message that the kernel cuts, by the
// agent's own ReplyBatch, and after a batch of some size the next is read at once, as the agent
// does: the least that can cost.
//
// With `pad` each reply is that much longer than its query.
//
// With `relay` it forwards each query from one fixed port, under the next ID, and returns the reply
// unread: the least that a forwarder can cost.
//
// Serves 127.0.0.1 on one thread until it is killed; prints `ready` once it does. Several echoes
// can share a port.
#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <vector>

#include "dns/transport/reply_batch.h"
#include "dns/transport/udp_listener.h"

namespace {

constexpr size_t kBatch = 64;
constexpr size_t kOctetsMax = 4096;
constexpr int kReceiveBufferOctets = 4 << 20;
constexpr size_t kHeaderOctets = 12;

struct Slot {
  std::array<uint8_t, kOctetsMax> octets;
  sockaddr_storage from;
  iovec vector;
};

[[noreturn]] void Die(const char* doing) {
  std::perror(doing);
  std::exit(1);
}

// `attach` is bind or connect.
int Open(const char* port, int (*attach)(int, const sockaddr*, socklen_t), int poller) {
  const int fd = socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK, 0);
  if (fd < 0) Die("socket");
  setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &kReceiveBufferOctets, sizeof kReceiveBufferOctets);
  const int shares = attach == bind ? 1 : 0;
  setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &shares, sizeof shares);
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(static_cast<uint16_t>(std::strtol(port, nullptr, 10)));
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  if (attach(fd, reinterpret_cast<sockaddr*>(&address), sizeof address) != 0) Die(port);
  epoll_event wanted{.events = EPOLLIN, .data = {.fd = fd}};
  if (epoll_ctl(poller, EPOLL_CTL_ADD, fd, &wanted) != 0) Die("epoll_ctl");
  return fd;
}

// Returns the number of datagrams, which are then ready to be sent back.
size_t Receive(int fd, std::vector<Slot>& slots, std::array<mmsghdr, kBatch>& messages) {
  for (size_t i = 0; i < kBatch; ++i) {
    slots[i].vector = {slots[i].octets.data(), kOctetsMax};
    messages[i].msg_hdr = {};
    messages[i].msg_hdr.msg_name = &slots[i].from;
    messages[i].msg_hdr.msg_namelen = sizeof slots[i].from;
    messages[i].msg_hdr.msg_iov = &slots[i].vector;
    messages[i].msg_hdr.msg_iovlen = 1;
  }
  const auto count = static_cast<size_t>(
      std::max(recvmmsg(fd, messages.data(), kBatch, MSG_DONTWAIT, nullptr), 0));
  for (size_t i = 0; i < count; ++i) slots[i].vector.iov_len = messages[i].msg_len;
  return count;
}

struct Relay {
  struct Client {
    sockaddr_in address;
    uint16_t id;
  };

  void OnReadable(int fd, std::vector<Slot>& slots, std::array<mmsghdr, kBatch>& messages) {
    const size_t count = Receive(fd, slots, messages);
    for (size_t i = 0; i < count; ++i) {
      uint8_t* const id = slots[i].octets.data();
      if (fd == listener) {
        clients[next_id] = {reinterpret_cast<sockaddr_in&>(slots[i].from), pharos::LoadU16(id)};
        pharos::StoreU16(id, next_id++);
        messages[i].msg_hdr.msg_name = nullptr;
      } else {
        Client& client = clients[pharos::LoadU16(id)];
        pharos::StoreU16(id, client.id);
        messages[i].msg_hdr.msg_name = &client.address;
      }
    }
    sendmmsg(fd == listener ? upstream : listener, messages.data(), static_cast<unsigned>(count),
             0);
  }

  int listener, upstream;
  std::vector<Client> clients = std::vector<Client>(1 << 16);  // By the upstream query's ID.
  uint16_t next_id = 0;
};

void SendMerged(const std::vector<Slot>& slots, size_t count, pharos::dns::ReplyBatch& batch) {
  for (size_t i = 0; i < count; ++i) {
    const iovec& reply = slots[i].vector;
    std::memcpy(batch.Room().data(), reply.iov_base, reply.iov_len);
    batch.Add({&slots[i].from, sizeof(sockaddr_in), {}}, reply.iov_len);
  }
  batch.Flush();
}

// `batch` is null where each reply is sent by itself.
void ServeReadable(int fd, std::vector<Slot>& slots, std::array<mmsghdr, kBatch>& messages,
                   pharos::dns::ReplyBatch* batch, size_t padding) {
  const auto busy = batch == nullptr ? kBatch : size_t{pharos::dns::UdpListener::kBusyMin};
  while (const size_t count = Receive(fd, slots, messages)) {
    for (size_t i = 0; i < count; ++i) {
      if (messages[i].msg_len >= kHeaderOctets) slots[i].octets[2] |= 0x80;
      slots[i].vector.iov_len = std::min(messages[i].msg_len + padding, kOctetsMax);
    }
    if (batch == nullptr) {
      sendmmsg(fd, messages.data(), static_cast<unsigned>(count), MSG_DONTWAIT);
    } else {
      SendMerged(slots, count, *batch);
    }
    if (count < busy) return;
  }
}

}  // namespace

int main(int argc, char** argv) {
  const bool merge = argc == 3 && std::strcmp(argv[2], "merge") == 0;
  const bool relays = argc == 4 && std::strcmp(argv[2], "relay") == 0;
  const bool pads = argc == 4 && std::strcmp(argv[2], "pad") == 0;
  const size_t padding = pads ? std::strtoul(argv[3], nullptr, 10) : 0;
  if (argc != 2 && !merge && !pads && !relays) {
    std::fprintf(stderr, "usage: echo PORT [merge | pad BYTES | relay UPSTREAM_PORT]\n");
    return 2;
  }
  const int poller = epoll_create1(0);
  const int fd = Open(argv[1], bind, poller);
  Relay relay{fd, relays ? Open(argv[3], connect, poller) : -1};
  std::vector<Slot> slots(kBatch);
  std::array<mmsghdr, kBatch> messages{};
  pharos::dns::SendCounters counters;
  pharos::dns::ReplyBatch batch(fd, counters);
  std::puts("ready");
  std::fflush(stdout);
  while (true) {
    epoll_event event;
    if (epoll_wait(poller, &event, 1, -1) != 1) continue;
    if (relays) {
      relay.OnReadable(event.data.fd, slots, messages);
    } else {
      ServeReadable(fd, slots, messages, merge ? &batch : nullptr, padding);
    }
  }
}
