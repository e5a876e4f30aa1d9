// The body of PUT /v1/txn.
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "proto/kv.pb.h"

namespace pharos::http {

inline constexpr size_t kOperationsMax = 128;

struct TransactionBody {
  kv::v1::Transaction transaction;
  // Has an error for each operation that keeps the transaction from running, such as one without a
  // key.
  kv::v1::Result refused;
  // The errors, by position, of operations that can never succeed but are reported together with
  // what else fails. In `transaction`, a read that always fails stands in for each.
  std::map<uint32_t, std::string> failures;
  bool only_reads = true;
};

// InvalidArgument for a body that cannot be read; OutOfRange for too many operations.
absl::StatusOr<TransactionBody> ParseTransactionBody(std::string_view body);

}  // namespace pharos::http
