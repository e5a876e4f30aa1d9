// gRPC has no interface for this, so six of its internal functions are wrapped, as grpc_tls.cc
// wraps SSL_new. Their types stay opaque. Source: gRPC 1.51,
// src/core/ext/transport/chttp2/transport (frame_data.cc, chttp2_transport.cc),
// lib/transport/transport.cc and lib/compression/message_compress.cc.
#include "net/grpc/arriving_messages.h"

#include <dlfcn.h>
#include <grpc/compression.h>
#include <grpc/slice.h>
#include <grpc/slice_buffer.h>
#include <zlib.h>

#include <algorithm>
#include <array>
#include <memory>
#include <span>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "absl/strings/str_format.h"
#include "absl/types/variant.h"
#include "base/check.h"
#include "base/memory/memory_budget.h"
#include "base/memory/usable_memory.h"
#include "base/mutex.h"
#include "base/status_macros.h"

// NOLINTBEGIN(readability-identifier-naming): gRPC's names.
struct grpc_chttp2_stream;
struct grpc_chttp2_transport;
struct grpc_endpoint;
struct grpc_transport;
namespace grpc_core {
class Arena;
}  // namespace grpc_core

grpc_core::Arena* grpc_call_get_arena(grpc_call* call);
grpc_endpoint* grpc_transport_get_endpoint(grpc_transport* transport);
int grpc_endpoint_get_fd(grpc_endpoint* endpoint);
void grpc_chttp2_cancel_stream(grpc_chttp2_transport* transport, grpc_chttp2_stream* stream,
                               absl::Status error);
// NOLINTEND(readability-identifier-naming)

// Declares `Name`, which gRPC calls in place of `symbol`, and `RealName()`, which returns gRPC's
// function. net/meson.build lists the symbols too.
// NOLINTBEGIN(bugprone-macro-parentheses): the arguments are parts of declarations.
#ifdef PHAROS_STATIC
#define PHAROS_WRAP_GRPC(Result, Name, parameters, symbol) \
  Result Name parameters asm("__wrap_" symbol);            \
  Result Linked##Name parameters asm("__real_" symbol);    \
  static auto Real##Name() { return &Linked##Name; }
#else
#define PHAROS_WRAP_GRPC(Result, Name, parameters, symbol)                                 \
  [[gnu::visibility("default")]] Result Name parameters asm(symbol);                       \
  static auto Real##Name() {                                                               \
    static const auto kReal = reinterpret_cast<decltype(&Name)>(dlsym(RTLD_NEXT, symbol)); \
    return kReal;                                                                          \
  }
#endif
// NOLINTEND(bugprone-macro-parentheses)

namespace pharos::net {

// grpc_core::Poll<absl::Status>: the first alternative means that the message is incomplete.
using Deframed = absl::variant<absl::monostate, absl::Status>;

PHAROS_WRAP_GRPC(int, InitStream,
                 (grpc_transport * transport, void* stream, void* references,
                  const void* server_data, void* arena),
                 "_Z26grpc_transport_init_streamP14grpc_transportP11grpc_streamP20grpc_stream_"
                 "refcountPKvPN9grpc_core5ArenaE")
PHAROS_WRAP_GRPC(void, DestroyStream, (grpc_transport * transport, void* stream, void* then),
                 "_Z29grpc_transport_destroy_streamP14grpc_transportP11grpc_streamP12grpc_closure")
PHAROS_WRAP_GRPC(absl::Status, ParseData,
                 (void* parser, grpc_chttp2_transport* transport, grpc_chttp2_stream* stream,
                  const grpc_slice& data, int is_last),
                 "_Z29grpc_chttp2_data_parser_parsePvP21grpc_chttp2_transportP18grpc_chttp2_"
                 "streamRK10grpc_slicei")
PHAROS_WRAP_GRPC(Deframed, Deframe,
                 (grpc_chttp2_stream * stream, int64_t* missing_bytes, void* message,
                  uint32_t* flags),
                 "_Z40grpc_deframe_unprocessed_incoming_framesP18grpc_chttp2_streamPlPN9grpc_"
                 "core11SliceBufferEPj")
PHAROS_WRAP_GRPC(int, Decompress,
                 (grpc_compression_algorithm algorithm, grpc_slice_buffer* input,
                  grpc_slice_buffer* output),
                 "_Z19grpc_msg_decompress26grpc_compression_algorithmP17grpc_slice_bufferS1_")
PHAROS_WRAP_GRPC(bool, IsExperimentEnabled, (size_t id), "_ZN9grpc_core19IsExperimentEnabledEm")

namespace {

// Less than the stream itself takes.
constexpr size_t kUnsharedBytes = 4096;
// What a piece of a message takes besides its data.
constexpr size_t kPieceOverheadBytes = 192;

MemoryBudget& ArrivalBudget() {
  // Never destroyed, because gRPC's threads outlive main.
  static auto* const budget =
      new MemoryBudget({.left_bytes = MemoryLeftBytes,
                        .bytes_min = std::min(UsableMemoryBytes() / 16, uint64_t{256} << 20)});
  return *budget;
}

// Counts the data that a stream has received since it last delivered a message, until gRPC and the
// handler have released that data.
class ArrivingMessage {
 public:
  explicit ArrivingMessage(const std::string& client) : share_(client, ArrivalBudget()) {}

  absl::Status Add(size_t bytes, bool may_refuse) {
    const MutexLock lock(mutex_);
    const size_t total = bytes_ + bytes;
    if (total > kUnsharedBytes && may_refuse) {
      RETURN_IF_ERROR(share_.Resize(total));
    } else if (total > kUnsharedBytes) {
      share_.ForceResize(total);
    }
    bytes_ = total;
    return absl::OkStatus();
  }
  void Remove(size_t bytes) {
    const MutexLock lock(mutex_);
    bytes_ -= bytes;
    if (share_.bytes() > bytes_) share_.ForceResize(bytes_);
  }

 private:
  Mutex mutex_;
  size_t bytes_ ABSL_GUARDED_BY(mutex_) = 0;
  MemoryShare share_ ABSL_GUARDED_BY(mutex_);
};

using SharedLimits = std::shared_ptr<const ArrivalLimits>;  // Null: no limits.

struct ReceivingStream {
  const void* arena = nullptr;  // Identifies its call.
  SharedLimits limits = nullptr;
  std::shared_ptr<ArrivingMessage> message = nullptr;  // Shared with the pieces of its data.
  bool was_read = false;
};

struct Arrivals {
  Mutex mutex;
  // An entry stays until the descriptor is accepted again.
  absl::flat_hash_map<int, SharedLimits> by_socket ABSL_GUARDED_BY(mutex);
  absl::flat_hash_map<const void*, SharedLimits> by_arena ABSL_GUARDED_BY(mutex);
  absl::flat_hash_map<const void*, ReceivingStream> streams ABSL_GUARDED_BY(mutex);
};

Arrivals& AllArrivals() {
  static auto* const all = new Arrivals;  // Outlives gRPC's threads.
  return *all;
}

// The state of `stream`, with the limits that apply now. It has a message if it has limits.
ReceivingStream FindReceivingStream(const void* stream) {
  Arrivals& all = AllArrivals();
  const MutexLock lock(all.mutex);
  const auto found = all.streams.find(stream);
  if (found == all.streams.end()) return {};
  ReceivingStream& state = found->second;
  if (const auto own = all.by_arena.find(state.arena); own != all.by_arena.end())
    state.limits = own->second;
  if (state.limits != nullptr && state.message == nullptr)
    state.message = std::make_shared<ArrivingMessage>(state.limits->client);
  return state;
}

// A copy of `data` that counts for `message`. The original would keep a whole read buffer alive,
// and count against gRPC's ResourceQuota.
absl::StatusOr<grpc_slice> CopyCounted(const grpc_slice& data,
                                       std::shared_ptr<ArrivingMessage> message, bool may_refuse) {
  struct Piece {
    std::shared_ptr<ArrivingMessage> message;
    std::string data;
  };
  const size_t bytes = GRPC_SLICE_LENGTH(data);
  RETURN_IF_ERROR(message->Add(bytes + kPieceOverheadBytes, may_refuse));
  auto* const piece = new Piece{std::move(message),
                                {reinterpret_cast<const char*>(GRPC_SLICE_START_PTR(data)), bytes}};
  const auto release = [](void* released) {
    const std::unique_ptr<Piece> owned(static_cast<Piece*>(released));
    owned->message->Remove(owned->data.size() + kPieceOverheadBytes);
  };
  return grpc_slice_new_with_user_data(piece->data.data(), bytes, release, piece);
}

// Whether the stream's first message still lacks more than `bytes`.
bool LacksMoreThan(grpc_chttp2_stream* stream, size_t bytes) {
  int64_t missing_bytes = 0;
  // Without a place for the message, this takes nothing from the stream.
  RealDeframe()(stream, &missing_bytes, nullptr, nullptr);
  return static_cast<uint64_t>(missing_bytes) > bytes;
}

// For gzip and deflate, which are all that gRPC has. It keeps none of the output.
bool ExpandsTooFar(const grpc_slice_buffer& input) {
  constexpr int kEitherFormat = MAX_WBITS + 32;
  z_stream inflater{};
  CHECK(inflateInit2(&inflater, kEitherFormat) == Z_OK);
  std::array<Bytef, 16384> discarded;
  for (grpc_slice& slice : std::span(input.slices, input.count)) {
    inflater.next_in = GRPC_SLICE_START_PTR(slice);
    inflater.avail_in = static_cast<uInt>(GRPC_SLICE_LENGTH(slice));
    do {
      inflater.next_out = discarded.data();
      inflater.avail_out = discarded.size();
    } while (inflater.total_out <= kExpandedBytesMax && inflate(&inflater, Z_NO_FLUSH) == Z_OK);
  }
  const bool is_too_large = inflater.total_out > kExpandedBytesMax;
  inflateEnd(&inflater);
  return is_too_large;
}

}  // namespace

void LimitArrivals(int fd, ArrivalLimits limits) {
  Arrivals& all = AllArrivals();
  const MutexLock lock(all.mutex);
  all.by_socket[fd] = std::make_shared<const ArrivalLimits>(std::move(limits));
}

CallArrivalLimits::CallArrivalLimits(grpc_call* call, std::optional<ArrivalLimits> limits)
    : arena_(grpc_call_get_arena(call)) {
  Arrivals& all = AllArrivals();
  const MutexLock lock(all.mutex);
  all.by_arena[arena_] =
      limits ? std::make_shared<const ArrivalLimits>(*std::move(limits)) : nullptr;
}

CallArrivalLimits::~CallArrivalLimits() {
  Arrivals& all = AllArrivals();
  const MutexLock lock(all.mutex);
  all.by_arena.erase(arena_);
}

int InitStream(grpc_transport* transport, void* stream, void* references, const void* server_data,
               void* arena) {
  // Only a server's streams have `server_data`. A transport within the process has no endpoint.
  grpc_endpoint* const endpoint =
      server_data == nullptr ? nullptr : grpc_transport_get_endpoint(transport);
  const int fd = endpoint == nullptr ? -1 : grpc_endpoint_get_fd(endpoint);
  Arrivals& all = AllArrivals();
  MutexLock lock(all.mutex);
  const auto socket = all.by_socket.find(fd);
  all.streams[stream] = {.arena = arena,
                         .limits = socket == all.by_socket.end() ? nullptr : socket->second};
  lock.Unlock();
  return RealInitStream()(transport, stream, references, server_data, arena);
}

void DestroyStream(grpc_transport* transport, void* stream, void* then) {
  Arrivals& all = AllArrivals();
  MutexLock lock(all.mutex);
  all.streams.erase(stream);
  lock.Unlock();
  RealDestroyStream()(transport, stream, then);
}

// Gets the payload of each DATA frame, after TLS, in the transport's combiner. An error would close
// the connection.
absl::Status ParseData(void* parser, grpc_chttp2_transport* transport, grpc_chttp2_stream* stream,
                       const grpc_slice& data, int is_last) {
  const ReceivingStream state = FindReceivingStream(stream);
  if (state.limits == nullptr) return RealParseData()(parser, transport, stream, data, is_last);
  const bool may_refuse = state.was_read || !state.limits->has_exempt_calls;
  const absl::StatusOr<grpc_slice> copy = CopyCounted(data, state.message, may_refuse);
  if (!copy.ok()) {
    grpc_chttp2_cancel_stream(transport, stream, copy.status());
    return absl::OkStatus();
  }
  absl::Status parsed = RealParseData()(parser, transport, stream, *copy, is_last);
  grpc_slice_unref(*copy);
  // gRPC itself refuses a message that is too large by less than has arrived.
  if (may_refuse && LacksMoreThan(stream, state.limits->message_bytes_max)) {
    grpc_chttp2_cancel_stream(
        transport, stream,
        absl::ResourceExhaustedError(absl::StrFormat("Received message larger than max (%d bytes)",
                                                     state.limits->message_bytes_max)));
  }
  return parsed;
}

// Called only while the call waits for a message.
Deframed Deframe(grpc_chttp2_stream* stream, int64_t* missing_bytes, void* message,
                 uint32_t* flags) {
  Deframed result = RealDeframe()(stream, missing_bytes, message, flags);
  Arrivals& all = AllArrivals();
  const MutexLock lock(all.mutex);
  if (const auto found = all.streams.find(stream); found != all.streams.end()) {
    found->second.was_read = true;
    if (absl::holds_alternative<absl::Status>(result)) found->second.message = nullptr;
  }
  return result;
}

// Returns 1 for success. A message that expands too far becomes one of zeros that is just too
// large. gRPC's size check then gives the usual error, and no parser accepts it.
int Decompress(grpc_compression_algorithm algorithm, grpc_slice_buffer* input,
               grpc_slice_buffer* output) {
  if (!ExpandsTooFar(*input)) return RealDecompress()(algorithm, input, output);
  static constexpr std::array<char, 4096> kZeros{};
  while (output->length <= kExpandedBytesMax)
    grpc_slice_buffer_add_indexed(output,
                                  grpc_slice_from_static_buffer(kZeros.data(), kZeros.size()));
  return 1;
}

// With the experiment tcp_read_chunks, a connection's read buffer doubles without limit while its
// peer keeps sending, and GRPC_ARG_TCP_MAX_READ_CHUNK_SIZE is ignored (lib/iomgr/tcp_posix.cc). The
// only other switch is an environment variable, which scripts would inherit.
bool IsExperimentEnabled(size_t id) {
  constexpr size_t kTcpReadChunks = 1;  // lib/experiments/experiments.h
  return id != kTcpReadChunks && RealIsExperimentEnabled()(id);
}

}  // namespace pharos::net
