#include "http/api/snapshot_transfer.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "base/random.h"
#include "base/status_macros.h"
#include "base/threads/loop_mailbox.h"
#include "http/api/forward.h"
#include "http/server/errors.h"

namespace pharos::http {
namespace {

constexpr char kTransferHeader[] = "x-pharos-transfer";
constexpr char kOffsetHeader[] = "x-pharos-transfer-offset";
constexpr char kSizeHeader[] = "x-pharos-transfer-size";
// In the response to a restore that has had no effect.
constexpr char kUnknownTransferHeader[] = "x-pharos-transfer-unknown";
constexpr size_t kTransferPieceBytes = size_t{1} << 20;
constexpr size_t kTransfersMax = 64;
constexpr int kIdleSecondsMax = 60;

absl::Status Interrupted() {
  return absl::AbortedError("The transfer of the snapshot was interrupted; try again");
}

void AddHeader(peer::v1::HttpRequest& message, const char* name, std::string value) {
  peer::v1::HttpPair& header = *message.add_headers();
  header.set_name(name);
  header.set_value(std::move(value));
}

// Kept alive by the request that it has in flight.
class SnapshotForwarder : public std::enable_shared_from_this<SnapshotForwarder> {
 public:
  SnapshotForwarder(Api& api, std::shared_ptr<Exchange> exchange, peer::v1::HttpRequest message)
      : api_(api), exchange_(std::move(exchange)), message_(std::move(message)) {}

  void Start() {
    const Request& request = exchange_->request();
    if (request.method == Method::kPut && request.file != nullptr) return Upload(0);
    if (request.method != Method::kGet) return SendLast(message_);
    message_.clear_body();
    Send(WithId(), [this](Response response) { BeginDownload(std::move(response)); });
  }

 private:
  // Once, because the agent may have moved to a server that does not know this transfer.
  bool StartAgain() {
    if (std::exchange(has_started_again_, true)) return false;
    Start();
    return true;
  }

  peer::v1::HttpRequest WithId() const {
    peer::v1::HttpRequest message = message_;
    AddHeader(message, kTransferHeader, id_);
    return message;
  }

  peer::v1::HttpRequest ForPiece(uint64_t offset, std::string body) const {
    peer::v1::HttpRequest message = WithId();
    message.set_method("POST");
    AddHeader(message, kOffsetHeader, absl::StrCat(offset));
    message.set_body(std::move(body));
    return message;
  }

  void Fail(const absl::Status& status) { exchange_->Respond(RelayErrorResponse(status)); }

  void Send(peer::v1::HttpRequest message, std::function<void(Response)> then) {
    if (exchange_->gone()) return;
    const auto done = [self = shared_from_this(), mailbox = api_.mailbox(),
                       then = std::move(then)](absl::StatusOr<peer::v1::HttpResponse> response) {
      LoopMailbox::Post(mailbox, [self, then, response = std::move(response)]() mutable {
        response.ok() ? then(FromMessage(*std::move(response))) : self->Fail(response.status());
      });
    };
    std::function<void()> give_up = api_.context().forward(std::move(message), done);
    if (give_up) exchange_->OnGone(std::move(give_up));
  }

  void SendLast(peer::v1::HttpRequest message) {
    Send(std::move(message), [this](Response response) {
      const bool is_unknown = std::ranges::count(response.headers, kUnknownTransferHeader,
                                                 &TextPairs::value_type::first) > 0;
      if (!is_unknown || !StartAgain()) exchange_->Respond(std::move(response));
    });
  }

  void Upload(uint64_t offset) {
    const Blob& file = *exchange_->request().file;
    if (offset >= file.size()) return SendLast(WithId());
    absl::StatusOr<std::string> piece = file.Read(offset, kTransferPieceBytes);
    if (!piece.ok()) return Fail(piece.status());
    Send(ForPiece(offset, *std::move(piece)), [this, offset](Response response) {
      if (response.status == 200) return Upload(offset + kTransferPieceBytes);
      if (offset > 0 && StartAgain()) return;
      exchange_->Respond(std::move(response));
    });
  }

  void BeginDownload(Response response) {
    const auto size =
        std::ranges::find(response.headers, kSizeHeader, &TextPairs::value_type::first);
    if (size == response.headers.end()) return exchange_->Respond(std::move(response));
    if (!absl::SimpleAtoi(size->second, &size_)) return Fail(Interrupted());
    response.headers.erase(size);
    response_ = std::move(response);
    response_.file = download_ = Blob::Spool(api_.context().spool_directory);
    Download();
  }

  void Download() {
    if (download_->size() >= size_) return exchange_->Respond(std::move(response_));
    Send(ForPiece(download_->size(), ""), [this](const Response& piece) {
      if (piece.status != 200 && StartAgain()) return;
      if (piece.status != 200 || piece.body == nullptr) return Fail(Interrupted());
      const absl::Status stored = download_->Append(piece.body->plain());
      stored.ok() ? Download() : Fail(stored);
    });
  }

  Api& api_;
  const std::shared_ptr<Exchange> exchange_;
  peer::v1::HttpRequest message_;
  const std::string id_ = NewUuid();
  Response response_;
  std::shared_ptr<Blob> download_;
  uint64_t size_ = 0;
  bool has_started_again_ = false;
};

}  // namespace

void ForwardSnapshot(Api& api, std::shared_ptr<Exchange> exchange, peer::v1::HttpRequest message) {
  std::make_shared<SnapshotForwarder>(api, std::move(exchange), std::move(message))->Start();
}

std::optional<Response> SnapshotTransfers::OnRequest(Request& request) {
  if (request.path != kSnapshotPath) return std::nullopt;
  const std::string id(request.Header(kTransferHeader).value_or(""));
  if (id.empty() || request.method == Method::kGet) return std::nullopt;
  if (request.method == Method::kPut) {
    const auto transfer = transfers_.extract(id);
    if (transfer) request.file = transfer.mapped().upload;
    if (request.file != nullptr) return std::nullopt;
    Response unknown = ErrorResponse(Interrupted());
    unknown.headers.emplace_back(kUnknownTransferHeader, "true");
    return unknown;
  }
  uint64_t offset = 0;
  if (!absl::SimpleAtoi(std::string(request.Header(kOffsetHeader).value_or("")), &offset)) {
    return std::nullopt;
  }
  if (const absl::Status may = api_.CheckLargeRequest(request); !may.ok())
    return ErrorResponse(may);
  if (request.body.empty()) {
    const absl::StatusOr<Response> piece = SendPiece(id, offset);
    return piece.ok() ? *piece : ErrorResponse(piece.status());
  }
  const absl::Status received = ReceivePiece(request, id, offset);
  if (received.ok()) return EmptyResponse(200);
  transfers_.erase(id);
  return ErrorResponse(received);
}

Response SnapshotTransfers::OnResponse(const Request& request, Response response) {
  const std::shared_ptr<const Blob> file = std::move(response.file);
  const std::string id(request.Header(kTransferHeader).value_or(""));
  if (id.empty())
    return ErrorResponse(absl::InvalidArgumentError("The request has no transfer ID"));
  if (file->size() <= kTransferPieceBytes) {
    absl::StatusOr<std::string> whole = file->Read(0, file->size());
    if (!whole.ok()) return ErrorResponse(whole.status());
    response.body = std::make_shared<const Body>(*std::move(whole));
    return response;
  }
  const absl::Status begun = Begin(id, {.upload = nullptr, .download = file});
  if (!begun.ok()) return ErrorResponse(begun);
  response.headers.emplace_back(kSizeHeader, absl::StrCat(file->size()));
  return response;
}

absl::Status SnapshotTransfers::Begin(const std::string& id, Transfer transfer) {
  if (transfers_.size() >= kTransfersMax) {
    return absl::ResourceExhaustedError("Too many snapshots are being forwarded; try again");
  }
  if (transfers_.empty()) timer_.Every(absl::Seconds(1), [this] { DropIdle(); });
  transfers_[id] = std::move(transfer);
  return absl::OkStatus();
}

absl::StatusOr<Response> SnapshotTransfers::SendPiece(const std::string& id, uint64_t offset) {
  const auto found = transfers_.find(id);
  if (found == transfers_.end() || found->second.download == nullptr) return Interrupted();
  found->second.idle_seconds = 0;
  const Blob& file = *found->second.download;
  ASSIGN_OR_RETURN(std::string piece, file.Read(offset, kTransferPieceBytes));
  if (offset + piece.size() >= file.size()) transfers_.erase(found);
  Response response;
  response.body = std::make_shared<const Body>(std::move(piece));
  return response;
}

absl::Status SnapshotTransfers::ReceivePiece(const Request& request, const std::string& id,
                                             uint64_t offset) {
  if (offset == 0) {
    RETURN_IF_ERROR(
        Begin(id, {.upload = Blob::Spool(api_.context().spool_directory), .download = nullptr}));
  }
  const auto found = transfers_.find(id);
  Blob* const file = found == transfers_.end() ? nullptr : found->second.upload.get();
  if (file == nullptr || file->size() != offset) return Interrupted();
  found->second.idle_seconds = 0;
  return file->Append(request.body);
}

void SnapshotTransfers::DropIdle() {
  for (auto& [id, transfer] : transfers_) ++transfer.idle_seconds;
  std::erase_if(transfers_,
                [](const auto& each) { return each.second.idle_seconds > kIdleSecondsMax; });
  if (transfers_.empty()) timer_.Cancel();
}

}  // namespace pharos::http
