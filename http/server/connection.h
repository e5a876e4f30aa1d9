// One client's connection: octets in, requests to the handler one at a time, responses out.
#pragma once

#include <uv.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "http/server/exchange.h"
#include "http/server/request_parser.h"
#include "http/server/response_writer.h"
#include "net/tls/tls_server.h"

namespace pharos::http {

struct ServerOptions;
class ConnectionExchange;
class ServerThread;

// Confined to its thread. Deletes itself when it is closed; ServerThread keeps the list.
class Connection {
 public:
  // Takes a handle that accepted the client.  `peer` is empty on a Unix
  // socket.
  Connection(ServerThread& thread, uint64_t id, bool is_pipe, bool is_tls);
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;

  uv_stream_t* stream() { return &handle_.stream; }
  uint64_t id() const { return id_; }
  const std::string& peer() const { return peer_; }
  void set_peer(std::string peer) { peer_ = std::move(peer); }
  // Since when (the loop's time) nothing has been asked on it; nullopt while something is.
  std::optional<uint64_t> idle_since_ms() const {
    const bool idle = counted_ && waiting_ == Waiting::kForRequest && unsent_octets_ == 0;
    return idle ? std::optional(waiting_since_ms_) : std::nullopt;
  }
  // Another one may be closed to make room for it, so it must not be that one.
  void set_counted() { counted_ = true; }
  // Takes the memory of an idle connection from the budget. After set_peer.
  bool TakeShare();

  void StartReading();
  // Answers the first request, whatever it is, with 429 and this text (of static storage); after a
  // moment also without one.
  void RefuseRequest(const char* why);
  // Answers without a request, and closes.
  void RefuseAndClose(const Response& response);
  // Closes if it has waited longer than its present state allows. `now_ms` is the loop's time.
  void CloseIfOverdue(uint64_t now_ms);
  // Closes at once; who waits for an answer's end is told.
  void Close();

 private:
  friend class ConnectionExchange;

  enum class Waiting : uint8_t { kForRequest, kForHead, kForBody, kForHandler };

  struct Handshake;

  static void OnRead(uv_stream_t* stream, ssize_t octets, const uv_buf_t* buffer);
  void Receive(std::string_view octets);
  void ContinueHandshake(std::string_view bytes);
  void OnHandshakeStep();
  void OnEnd();
  // `resumes`: the request under way has waited for room.
  void Parse(bool resumes = false);
  void StopReading();
  void SetWaiting(Waiting waiting);
  void Dispatch();
  // False if the request so far is refused, or waits for room in the memory budget.
  bool AdmitRequest();
  bool TakeRequestShare(size_t bytes);
  // Moves the body so far to spool_.
  absl::Status SpoolBody();
  // Fits the connection's share to its buffers. False if there is no room for them.
  bool UpdateShare();
  void MaybeContinue();
  void Refuse();

  // From the exchange.
  void Respond(Response response);
  void SendResponse(const Response& response);
  // Called whenever everything before has been sent.
  void SendPiece();
  void OnPiece(BodyStream::Piece piece);
  void BeginStream(const Response& head);
  bool WritePiece(std::string_view piece);
  void EndStream();
  void FinishExchange();
  void Count(int status);

  Delivery MakeDelivery(const Request& request, bool stream) const;
  void Send(std::string_view head, std::string_view body);
  void SendRaw(std::string_view head, std::string_view body);
  // Writes `bytes`, which `owner` keeps alive, and calls OnSent in a later turn of the loop.
  void QueueWrite(std::string_view bytes, std::shared_ptr<const void> owner);
  void OnSent(int status, size_t octets);
  // Ends the connection once everything is sent. `linger`: the client may be sending still; wait
  // for its end a moment, so that it reads the answer before it learns that we are gone.
  void CloseWhenSent(bool linger);

  ServerThread& thread_;
  const uint64_t id_;
  union {
    uv_handle_t handle;
    uv_stream_t stream;
    uv_tcp_t tcp;
    uv_pipe_t pipe;
  } handle_;
  std::string peer_;
  RequestParser parser_;
  std::shared_ptr<Handshake> handshake_;  // Set until the TLS handshake is done.
  std::unique_ptr<TlsStream> tls_;        // Set from then on.
  const char* refusal_ = nullptr;         // Of RefuseRequest.
  std::string input_;                     // Plain octets that are not parsed yet.
  std::shared_ptr<ConnectionExchange> exchange_;
  std::optional<MemoryShare> share_;
  // Of the request that is arriving.
  std::shared_ptr<Blob> spool_;
  std::shared_ptr<MemoryShare> request_share_;
  // A large response, which is sent in pieces.
  struct Pieces {
    std::shared_ptr<MemoryShare> share;  // Of its body.
    bool has_begun = false;              // Its head is on the way.
    std::string_view rest;               // Not sent yet.
    std::shared_ptr<const void> owner;   // Of `rest`.
    // Where more comes from, if anywhere.
    std::shared_ptr<const Blob> file;
    uint64_t file_offset = 0;
    std::shared_ptr<BodyStream> stream;
  };
  std::unique_ptr<Pieces> pieces_;
  Waiting waiting_ = Waiting::kForRequest;
  uint64_t waiting_since_ms_ = 0;
  uint64_t progress_ms_ = 0;    // When octets last went out.
  uint64_t dispatched_ns_ = 0;  // When the present request was handed on.
  size_t lingered_octets_ = 0;
  size_t unsent_octets_ = 0;  // Handed to libuv, and not yet to the kernel.
  bool counted_ = false;
  bool reading_ = false;
  bool parsing_ = false;
  bool waits_for_room_ = false;
  bool is_body_allowed_ = false;  // By the handler, for this request.
  bool continued_ = false;        // 100 Continue was sent for this request.
  bool client_ended_ = false;     // It sends no more.
  bool close_when_sent_ = false;
  bool lingering_ = false;
  bool closing_ = false;
  bool streaming_ = false;    // Between BeginStream and EndStream.
  bool chunked_ = false;      // Its pieces go out as chunks.
  bool close_after_ = false;  // The present response is the last one.
  bool gzip_ = false;         // Who asked the present request takes gzip.
};

}  // namespace pharos::http
