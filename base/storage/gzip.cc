#include "base/storage/gzip.h"

#include <zlib.h>

#include <string>
#include <string_view>

#include "absl/cleanup/cleanup.h"
#include "base/check.h"
#include "base/status_macros.h"

namespace pharos {
namespace {

constexpr int kGzip = 15 + 16;  // zlib's window bits for the gzip format (RFC 1952).
constexpr int kGzipOrZlib = 15 + 32;
constexpr size_t kStepOctets = size_t{64} << 10;

// Calls `step` until it has consumed `input`, and passes on what it produces. Returns its last
// code.
template <typename Step>
absl::StatusOr<int> RunZlib(z_stream& stream, std::string_view input, std::string& buffer,
                            const ByteSink& output, Step step) {
  stream.next_in = reinterpret_cast<Bytef*>(const_cast<char*>(input.data()));
  stream.avail_in = static_cast<uInt>(input.size());
  int code = Z_OK;
  do {
    stream.next_out = reinterpret_cast<Bytef*>(buffer.data());
    stream.avail_out = static_cast<uInt>(buffer.size());
    code = step();
    RETURN_IF_ERROR(output({buffer.data(), buffer.size() - stream.avail_out}));
  } while (code == Z_OK && stream.avail_out == 0);
  return code;
}

}  // namespace

GzipWriter::GzipWriter() : stream_(std::make_unique<z_stream>()), buffer_(kStepOctets, '\0') {
  CHECK(deflateInit2(stream_.get(), Z_BEST_SPEED, Z_DEFLATED, kGzip, 8, Z_DEFAULT_STRATEGY) ==
        Z_OK);
}

GzipWriter::~GzipWriter() { deflateEnd(stream_.get()); }

absl::Status GzipWriter::Write(std::string_view plain, const ByteSink& packed) {
  return Deflate(plain, packed, Z_NO_FLUSH);
}

absl::Status GzipWriter::Finish(const ByteSink& packed) { return Deflate({}, packed, Z_FINISH); }

absl::Status GzipWriter::Deflate(std::string_view plain, const ByteSink& packed, int flush) {
  const auto step = [this, flush] { return deflate(stream_.get(), flush); };
  return RunZlib(*stream_, plain, buffer_, packed, step).status();
}

absl::Status Gzip(const ByteSource& plain, const ByteSink& packed) {
  GzipWriter writer;
  RETURN_IF_ERROR(plain([&](std::string_view piece) { return writer.Write(piece, packed); }));
  return writer.Finish(packed);
}

absl::Status Gunzip(const ByteSource& packed, const ByteSink& plain) {
  z_stream stream{};
  if (inflateInit2(&stream, kGzipOrZlib) != Z_OK) return absl::InternalError("out of memory");
  const absl::Cleanup end = [&stream] { inflateEnd(&stream); };
  const auto corrupt = [] {
    return absl::DataLossError("the data is corrupt or not in gzip format");
  };
  std::string buffer(kStepOctets, '\0');
  int code = Z_OK;
  RETURN_IF_ERROR(packed([&](std::string_view piece) -> absl::Status {
    if (code == Z_STREAM_END) return absl::OkStatus();
    const auto step = [&stream] { return inflate(&stream, Z_NO_FLUSH); };
    ASSIGN_OR_RETURN(code, RunZlib(stream, piece, buffer, plain, step));
    // Z_BUF_ERROR only asks for more input.
    return code == Z_OK || code == Z_STREAM_END || code == Z_BUF_ERROR ? absl::OkStatus()
                                                                       : corrupt();
  }));
  return code == Z_STREAM_END ? absl::OkStatus() : corrupt();
}

}  // namespace pharos
