// Errors as responses: the code of a Status says which HTTP status, its message is the body.
#pragma once

#include "absl/status/status.h"
#include "http/server/message.h"

namespace pharos::http {

// InvalidArgument is 400, Unauthenticated 401, PermissionDenied 403, NotFound 404,
// FailedPrecondition 415, ResourceExhausted 429; all others are 500.
Response ErrorResponse(const absl::Status& error);
// The same for a change that was proposed. There FailedPrecondition means that a server is too old,
// which is not the client's fault, so it is 500.
Response ProposalErrorResponse(const absl::Status& error);

}  // namespace pharos::http
