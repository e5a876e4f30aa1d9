#include "rpc/unary_call.h"

#include <utility>

#include "rpc/token_verifier.h"

namespace pharos::rpc {

void WhenAuthorized(const Context& context, const ::grpc::CallbackServerContext& call,
                    const std::shared_ptr<UnaryCall>& answer,
                    std::function<void(const SharedAccess&)> then) {
  context.tokens.Verify(
      TokenOf(call), [answer, then = std::move(then)](const absl::StatusOr<SharedAccess>& access) {
        if (!access.ok()) return answer->Fail(access.status());
        // A change must not be made long after its client gave up.
        if (!answer->is_answered()) then(*access);
      });
}

void WhenReadable(const Context& context, const ::grpc::CallbackServerContext& call,
                  std::vector<Subject> subjects, const std::shared_ptr<UnaryCall>& answer,
                  std::function<void(ReadAccess&)> then) {
  WhenAuthorized(context, call, answer,
                 [&context, subjects = std::move(subjects), answer,
                  then = std::move(then)](const SharedAccess& access) {
                   WhenThere(context, subjects,
                             [&context, access, answer, then](const absl::Status& there) {
                               if (!there.ok()) return answer->Fail(there);
                               ReadAccess caller(context.access, access);
                               then(caller);
                             });
                 });
}

}  // namespace pharos::rpc
