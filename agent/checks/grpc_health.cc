#include "agent/checks/grpc_health.h"

#include <array>

#include "absl/strings/str_cat.h"
#include "base/octets.h"
#include "base/storage/gzip.h"
#include "http/server/message.h"
#include "proto/health.pb.h"

namespace pharos::agent {
namespace {

using ::grpc::health::v1::HealthCheckRequest;
using ::grpc::health::v1::HealthCheckResponse;

// A message follows a flag for compression and its length.
bool ParseGrpcMessage(std::string_view body, HealthCheckResponse& response) {
  ByteReader reader(AsOctets(body));
  const bool is_compressed = reader.U8() != 0;
  const std::string packed(AsText(reader.Take(reader.U32())));
  if (!reader.ok() || reader.remaining() > 0) return false;
  if (!is_compressed) return response.ParseFromString(packed);
  // Some servers compress every response, whatever the client accepts.
  std::string plain;
  const absl::Status unpacked = Gunzip(SourceOf(packed), [&plain](std::string_view piece) {
    plain += piece;
    return plain.size() <= Http2Session::kResponseBytesMax ? absl::OkStatus()
                                                           : absl::OutOfRangeError("too long");
  });
  return unpacked.ok() && response.ParseFromString(plain);
}

}  // namespace

std::string GrpcHealthRequest(const std::string& service) {
  HealthCheckRequest request;
  request.set_service(service);
  const std::string message = request.SerializeAsString();
  std::array<uint8_t, 5> prefix{};
  StoreU32(&prefix[1], static_cast<uint32_t>(message.size()));
  return std::string(AsText(prefix)) + message;
}

absl::Status JudgeGrpcHealth(const Http2Session::Response& response) {
  const auto header = [&response](const char* name) {
    const auto found = response.headers.find(name);
    return found == response.headers.end() ? std::string() : found->second;
  };
  const std::string code = header("grpc-status"), message = header("grpc-message");
  if (code.empty()) {
    return absl::UnavailableError(
        absl::StrCat("the response has no gRPC status; its HTTP status is ", header(":status")));
  }
  if (code != "0") {
    return absl::UnavailableError(
        message.empty() ? absl::StrCat("the call failed with code ", code)
                        : http::PercentDecode(message, /*plus_is_blank=*/false).value_or(message));
  }
  HealthCheckResponse health;
  if (!ParseGrpcMessage(response.body, health))
    return absl::UnavailableError("the response is not a HealthCheckResponse");
  if (health.status() == HealthCheckResponse::SERVING) return absl::OkStatus();
  const std::string& name = HealthCheckResponse::ServingStatus_Name(health.status());
  return absl::UnavailableError(name.empty() ? "unknown status" : name);
}

}  // namespace pharos::agent
