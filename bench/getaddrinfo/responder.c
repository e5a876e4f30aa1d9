// responder ADDRESS: the least that a DNS server on port 53 can do for getaddrinfo. It blocks in
// recvmmsg, and answers each A query with 127.1.0.1 to 127.1.0.3 and any other with no record.
// Queries must have no EDNS.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

enum { kBatch = 2, kHeaderBytes = 12, kQueryBytesMax = 300, kAddresses = 3 };

// Returns the length of the reply.
static size_t Answer(unsigned char* message, size_t size) {
  message[2] |= 0x84;  // QR and AA.
  if (size < kHeaderBytes || message[size - 3] != 1) return size;
  message[7] = kAddresses;
  for (int i = 1; i <= kAddresses; ++i) {
    const unsigned char record[] = {0xc0, kHeaderBytes,    0, 1, 0, 1, 0, 0, 0, 0, 0, 4, 127, 1,
                                    0,    (unsigned char)i};
    memcpy(message + size, record, sizeof record);
    size += sizeof record;
  }
  return size;
}

int main(int argc, char** argv) {
  struct sockaddr_in own = {.sin_family = AF_INET, .sin_port = htons(53)}, clients[kBatch];
  if (argc != 2 || inet_pton(AF_INET, argv[1], &own.sin_addr) != 1)
    return fputs("usage: responder ADDRESS\n", stderr), 2;
  const int fd = socket(AF_INET, SOCK_DGRAM, 0);
  if (bind(fd, (struct sockaddr*)&own, sizeof own) != 0) return perror("bind"), 1;
  static unsigned char messages[kBatch][512];
  struct iovec pieces[kBatch];
  struct mmsghdr headers[kBatch];
  for (;;) {
    for (int i = 0; i < kBatch; ++i) {
      pieces[i] = (struct iovec){messages[i], kQueryBytesMax};
      headers[i].msg_hdr = (struct msghdr){.msg_name = &clients[i],
                                           .msg_namelen = sizeof own,
                                           .msg_iov = &pieces[i],
                                           .msg_iovlen = 1};
    }
    const int count = recvmmsg(fd, headers, kBatch, MSG_WAITFORONE, NULL);
    for (int i = 0; i < count; ++i) pieces[i].iov_len = Answer(messages[i], headers[i].msg_len);
    if (count > 0) sendmmsg(fd, headers, (unsigned)count, 0);
  }
}
