#include "dns/xdp/queue.h"

#include <algorithm>

#include "dns/xdp/endpoints.h"

namespace pharos::dns {
namespace {

constexpr size_t kRecentSocketsMax = 32;
// Then the sockets and timers have their turn. It takes about as long as a turn of UdpListener.
constexpr int kFlushesPerTurn = 2;
// While nothing is sent, the delay doubles up to this. The timer never stops: a driver that ran out
// of frames may ask for a wake-up just after a Flush, and then receives nothing until the next.
constexpr uint64_t kFlushDelayMaxMs = 512;

}  // namespace

XdpQueue::XdpQueue(const Server::Thread& thread, XdpRings& rings, XdpQueueCounters& counters)
    : thread_(thread),
      rings_(rings),
      counters_(counters),
      poll_(thread.loop->uv(), rings.descriptor(), [this] { Serve(); }),
      flush_timer_(thread.loop->uv()),
      response_(kUdpPayloadOctetsMax) {
  FlushLater(1);
}

void XdpQueue::Serve() {
  overload_.OnQueue(rings_.CountWaiting(), XdpRings::kFrames, poll_.now_ms());
  ServeSome();
  for (int i = 1; i < kFlushesPerTurn && rings_.CountWaiting() >= kBatch; ++i) ServeSome();
  poll_.SetBusy(rings_.CountWaiting() >= (poll_.is_busy() ? 1 : kBatch));
  if (rings_.in_flight() > 0 && flush_delay_ms_ > 1) FlushLater(1);
}

void XdpQueue::Drain() {
  is_draining_ = true;
  // At most one ring's worth, as a program that is still attached goes on filling it.
  for (size_t i = 0; i < XdpRings::kFrames && rings_.CountWaiting() > 0;
       i += XdpRings::kFramesPerFlush) {
    ServeSome();
  }
}

void XdpQueue::ServeSome() {
  std::array<xdp_desc, XdpRings::kFramesPerFlush> room;
  std::span<xdp_desc> rest = rings_.Receive(room);
  for (const xdp_desc& frame : rest.first(std::min(rest.size(), kBatch))) rings_.Prefetch(frame);
  while (!rest.empty()) {
    const std::span<xdp_desc> batch = rest.first(std::min(rest.size(), kBatch));
    rest = rest.subspan(batch.size());
    HandleBatch(batch, rest);
  }
  counters_.send_failed.Add(rings_.Flush());
}

void XdpQueue::FlushLater(uint64_t delay_ms) {
  flush_delay_ms_ = delay_ms;
  flush_timer_.Once(absl::Milliseconds(static_cast<int64_t>(delay_ms)), [this, delay_ms] {
    const uint32_t before = rings_.in_flight();
    counters_.send_failed.Add(rings_.Flush());
    CheckProgress();
    FlushLater(rings_.in_flight() < before ? 1 : std::min(2 * delay_ms, kFlushDelayMaxMs));
  });
}

void XdpQueue::CheckProgress() {
  const uint64_t now_ms = poll_.now_ms();
  // The limit keeps the time that the process was suspended from counting as a stall.
  const uint64_t elapsed_ms =
      std::min(now_ms - std::exchange(checked_ms_, now_ms), kFlushDelayMaxMs);
  const bool has_sent = std::exchange(completed_, rings_.completed()) != rings_.completed();
  stalled_ms_ = has_sent || !rings_.HasBacklog() ? 0 : stalled_ms_ + elapsed_ms;
}

[[gnu::flatten]] void XdpQueue::HandleBatch(std::span<xdp_desc> received,
                                            std::span<const xdp_desc> next) {
  size_t count = 0;
  for (const xdp_desc frame : received) {
    if (frames_[count].Read(rings_.BufferOf(frame), frame.len)) {
      messages_[count] = frames_[count].message();
      const QueryFrame& read = frames_[count];
      differs_[count] = {.client_ip = count == 0 || !read.HasClientIpOf(frames_[count - 1]),
                         .local = count == 0 || !read.HasLocalOf(frames_[count - 1])};
      received[count++] = frame;
    } else {
      rings_.Recycle(frame.addr);
    }
  }
  counters_.queries.Add(count);
  ReplyPath path;
  path.overloaded = overload_.IsActive(poll_.now_ms());
  path.local_ip_known = true;
  QueryHandler& handler = *thread_.handler;
  handler.BeginBatch();
  handler.LookAhead(std::span(messages_).first(count));
  for (size_t i = 0; i < count; ++i) {
    if (i < next.size()) rings_.Prefetch(next[i]);
    const size_t length = Answer(i, path);
    if (length == 0) {
      rings_.Recycle(received[i].addr);
    } else {
      rings_.Send({.addr = received[i].addr, .len = static_cast<uint32_t>(length), .options = 0});
    }
  }
  handler.EndBatch();
}

size_t XdpQueue::Answer(size_t index, ReplyPath& path) {
  QueryFrame& frame = frames_[index];
  if (differs_[index].client_ip) path.client = frame.client();
  path.client.port = frame.client_port();
  if (differs_[index].local) {
    const SocketAddress local = frame.local();
    path.local_ip = local.ip;
    path.listener = FindSocket(local);
  }
  if (path.listener == nullptr) return 0;
  const size_t length =
      thread_.handler->HandleAhead(index, messages_[index], path, response_).value_or(0);
  if (length == 0) return 0;
  const Octets response = Octets(response_).first(length);
  if (length > frame.capacity() || is_draining_) {
    if (!is_draining_) counters_.large_responses.Add();
    path.listener->Send(path, response);
    return 0;
  }
  counters_.responses.Add();
  return frame.WriteResponse(response);
}

[[gnu::noinline]] Listener* XdpQueue::FindSocket(const SocketAddress& local) {
  for (const auto& [address, listener] : recent_sockets_) {
    if (address == local) return listener;
  }
  for (const auto& listener : thread_.listeners) {
    if (listener->transport() != Transport::kUdp || !Receives(listener->LocalAddress(), local))
      continue;
    if (recent_sockets_.size() == kRecentSocketsMax) recent_sockets_.clear();
    return recent_sockets_.emplace_back(local, listener.get()).second;
  }
  return nullptr;
}

}  // namespace pharos::dns
