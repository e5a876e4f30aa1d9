// The body of PUT /v1/txn.
#pragma once

#include <string_view>

#include "absl/status/statusor.h"
#include "proto/kv.pb.h"

namespace pharos::http {

inline constexpr size_t kOperationsMax = 128;

struct TransactionBody {
  kv::v1::Transaction transaction;
  // Has an error for each operation that can never succeed, such as one without a key.
  kv::v1::Result refused;
};

// InvalidArgument for a body that cannot be read; OutOfRange for too many operations.
absl::StatusOr<TransactionBody> ParseTransactionBody(std::string_view body);

}  // namespace pharos::http
