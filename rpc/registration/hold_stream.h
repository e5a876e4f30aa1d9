// One Hold stream: a holder's requests, taken one at a time and answered in order.
#pragma once

#include <grpcpp/support/server_callback.h>

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "proto/discovery.pb.h"
#include "rpc/calls/access.h"
#include "rpc/calls/context.h"
#include "rpc/requests/holder_names.h"

namespace pharos::rpc {

// Takes its steps on the thread `grpc`; gRPC's threads only post. Owns itself until gRPC is done
// with it and nothing it asked of the registrar is outstanding.
class HoldStream final : public ::grpc::ServerBidiReactor<::grpc::ByteBuffer, ::grpc::ByteBuffer>,
                         public Stream,
                         public std::enable_shared_from_this<HoldStream> {
 public:
  // Begins to read. What is returned belongs to gRPC until it is done.
  // The stream ends if the guard refuses the call, if its token is not valid, or if there is no
  // memory for it.
  static HoldStream* Start(const Context& context, const ::grpc::CallbackServerContext& call);

  HoldStream(const Context& context, std::string token, std::string peer);

  // gRPC's threads.
  void OnReadDone(bool ok) override;
  void OnWriteDone(bool ok) override;
  void OnCancel() override;
  void OnDone() override;

  void Stop() override { End(absl::OkStatus()); }
  // One response waits at most, and nothing is read until it is taken.
  void CheckProgress(uint64_t) override {}
  void ReportState() override { WriteNext(); }
  const http::Access* access() const override { return access_.get(); }
  // It goes on for as long as its token may write all that it holds.
  void OnAccessChanged(const absl::Status&) override;

 private:
  template <typename Step>
  void Post(Step step);

  void OnAdmitted(const absl::StatusOr<SharedShare>& share);
  // Parses `read_` once there is memory for it, and takes it.
  void Receive();
  void OnReceived(const absl::StatusOr<std::shared_ptr<discovery::v1::HoldRequest>>& request);
  void Take();
  // Validates `request_`, and replaces the holder's names in it.
  absl::Status Prepare();
  void VerifyAndOpen();
  absl::Status RefreshAccess() const;
  void Open();
  void Change();
  // The change in `request_` was made.
  void NoteHeld();
  void Release();
  void OnOpened(const absl::StatusOr<Registrar::Opened>& opened);
  void OnTaken(const absl::Status& why);
  void Respond(const absl::StatusOr<uint64_t>& outcome);
  // Sends `response_`, after a report that may be in flight.
  void Write();
  void WriteNext();
  void Send(const discovery::v1::HoldResponse& message);
  // The holder is gone without a release, or is sent away.
  void End(const absl::Status& status);

  const Context& context_;
  const std::string token_, peer_, client_;
  SharedAccess access_;  // Null until the token is verified.
  StreamCount count_;
  std::shared_ptr<HoldStream> self_;
  SharedShare share_;
  ::grpc::ByteBuffer read_, written_;
  std::shared_ptr<discovery::v1::HoldRequest> request_;  // Until it is answered.
  discovery::v1::HoldResponse response_;
  discovery::v1::HoldResponse report_;  // The last state that was sent.
  Registrar::Holder holder_;            // Until the lease is opened.
  HolderNames names_;
  FactsByKey facts_;  // Of `request_`.
  std::optional<Registrar::Session> session_;
  std::map<std::string, std::string> held_;  // The service of each id, which is in lower case.
  bool released_ = false;
  bool reports_state_ = false;
  bool response_due_ = false;
  enum class Writing : uint8_t { kNothing, kResponse, kReport };
  Writing writing_ = Writing::kNothing;
  bool finished_ = false;
  ::grpc::Status end_;           // Once finished.
  uint64_t request_number_ = 0;  // Of the request that is being taken.
  uint64_t taken_ns_ = 0;
};

}  // namespace pharos::rpc
