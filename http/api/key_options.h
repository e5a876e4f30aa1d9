// The settings for keys, sessions and transactions, and what every agent knows of their requests.
#pragma once

#include <cstddef>
#include <optional>
#include <string_view>

#include "absl/time/time.h"
#include "http/server/message.h"

namespace pharos::http {

struct KeyOptions {
  size_t value_bytes_max = size_t{512} << 10;        // limits.kv_max_value_size
  size_t transaction_bytes_max = size_t{512} << 10;  // limits.txn_max_req_len
  absl::Duration session_ttl_min = absl::Seconds(10);
  bool checks_names = true;                // Not disable_kv_key_validation.
  bool lists_need_permission = false;      // acl.enable_key_list_policy
  absl::Duration hold = absl::Seconds(7);  // How long requests wait for a leader.
};

// With a forwarded request: the node and the datacenter of the agent that was asked.
inline constexpr char kAskedNodeHeader[] = "x-pharos-node";
inline constexpr char kAskedDatacenterHeader[] = "x-pharos-datacenter";

// Whether it is about keys, sessions or a transaction. Only servers answer those.
bool IsKeyPath(std::string_view path);

// The 413 for a body beyond its limit. The limits of the agent that was asked count.
std::optional<Response> RefuseLargeBody(std::string_view path, size_t body_bytes,
                                        const KeyOptions& options);

}  // namespace pharos::http
