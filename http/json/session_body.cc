#include "http/json/session_body.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "base/json/json_body.h"
#include "base/status_macros.h"
#include "base/text/go_duration.h"
#include "base/text/text.h"

namespace pharos::http {
namespace {

constexpr absl::Duration kLockDelayDefault = absl::Seconds(15);
constexpr absl::Duration kTtlMax = absl::Hours(24);
// Smaller numbers are seconds, as old clients send them.
constexpr int64_t kLockDelayNsMin = 1000;

absl::Status SetTtl(absl::Duration ttl_min, kv::v1::Session& session) {
  if (session.ttl().empty()) return absl::OkStatus();
  const absl::StatusOr<absl::Duration> ttl = ParseGoDuration(session.ttl());
  if (!ttl.ok()) {
    return absl::InternalError(
        absl::StrFormat("Session TTL '%s' invalid: %s", session.ttl(), ttl.status().message()));
  }
  if (*ttl != absl::ZeroDuration() && (*ttl < ttl_min || *ttl > kTtlMax)) {
    return absl::InternalError(absl::StrFormat(
        "Invalid Session TTL '%d', must be between [%s=%s]", absl::ToInt64Nanoseconds(*ttl),
        FormatGoDuration(ttl_min), FormatGoDuration(kTtlMax)));
  }
  session.set_ttl_ms(absl::ToInt64Milliseconds(absl::Ceil(*ttl, absl::Milliseconds(1))));
  return absl::OkStatus();
}

// `Checks` is the older name. Clients send either, and an empty one means no checks at all.
absl::Status ReadSessionChecks(const nlohmann::json& value, kv::v1::Session& session) {
  const std::vector<std::string> usual = {kNodeAliveCheck};
  std::vector<std::string> checks = usual, node_checks = usual;
  for (const auto& [name, member] : value.items()) {
    if (absl::EqualsIgnoreCase(name, "Checks")) checks.clear();
    if (absl::EqualsIgnoreCase(name, "NodeChecks")) node_checks.clear();
  }
  const auto read_service_check = [&session](const std::string&, const nlohmann::json& check) {
    return ObjectReader(check, "ServiceCheck")
        .String("ID", *session.add_service_checks())
        .IgnoreOthers()
        .Finish();
  };
  RETURN_IF_ERROR(ObjectReader(value, "Session")
                      .Strings("Checks", checks)
                      .Strings("NodeChecks", node_checks)
                      .Each("ServiceChecks", read_service_check)
                      .IgnoreOthers()
                      .Finish());
  if (checks.empty() || node_checks.empty()) return absl::OkStatus();
  session.mutable_node_checks()->Add(node_checks.begin(), node_checks.end());
  if (checks != usual) session.mutable_checks()->Add(checks.begin(), checks.end());
  return absl::OkStatus();
}

}  // namespace

absl::Status CheckSessionId(std::string_view id) {
  constexpr size_t kUuidBytes = 36;
  constexpr int kHyphensMax = 4;
  const auto fail = [](const std::string& why) {
    return absl::InternalError("failed session lookup: index error: " + why);
  };
  if (id.size() != kUuidBytes) return fail("UUID must be 36 characters");
  if (const auto hyphens = std::ranges::count(id, '-'); hyphens > kHyphensMax) {
    return fail(absl::StrFormat("UUID should have maximum of 4 \"-\"; got %d", hyphens));
  }
  for (const char c : id) {
    if (c == '-' || HexDigit(c)) continue;
    return fail(absl::StrFormat("Invalid UUID: encoding/hex: invalid byte: U+%04X '%s'",
                                static_cast<uint8_t>(c), absl::CEscape(std::string(1, c))));
  }
  return absl::OkStatus();
}

absl::StatusOr<kv::v1::Session> ParseSessionBody(std::string_view body, const std::string& node,
                                                 absl::Duration ttl_min) {
  ASSIGN_OR_RETURN(nlohmann::json value, ParseJsonBody(body.empty() ? "null" : body));
  if (value.is_null()) value = nlohmann::json::object();
  kv::v1::Session session;
  session.set_node(node);
  std::string behavior;
  absl::Duration lock_delay = kLockDelayDefault;
  RETURN_IF_ERROR(ObjectReader(value, "Session")
                      .String("Name", *session.mutable_name())
                      .String("Node", *session.mutable_node())
                      .Duration("LockDelay", lock_delay)
                      .String("Behavior", behavior)
                      .String("TTL", *session.mutable_ttl())
                      .IgnoreOthers()
                      .Finish());
  RETURN_IF_ERROR(ReadSessionChecks(value, session));
  const int64_t lock_delay_ns = absl::ToInt64Nanoseconds(lock_delay);
  if (lock_delay_ns < 0) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "LockDelay is %s; expected a non-negative duration", FormatGoDuration(lock_delay)));
  }
  session.set_lock_delay_ns(lock_delay_ns < kLockDelayNsMin
                                ? absl::ToInt64Nanoseconds(absl::Seconds(lock_delay_ns))
                                : lock_delay_ns);
  if (session.node().empty()) return absl::InternalError("Must provide Node");
  if (!behavior.empty() && behavior != "release" && behavior != "delete") {
    return absl::InternalError(absl::StrFormat("Invalid Behavior setting '%s'", behavior));
  }
  session.set_deletes_keys(behavior == "delete");
  RETURN_IF_ERROR(SetTtl(ttl_min, session));
  return session;
}

}  // namespace pharos::http
