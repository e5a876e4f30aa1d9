#include "cluster/catalog/key_access.h"

#include <uv.h>

#include <memory>

namespace pharos::cluster {

void KeyAccess::Submit(kv::v1::Request request, Done done, std::optional<acl::v1::Author> reader) {
  DurationHistogram& durations = request.has_renew_session()  ? counters_.renewals
                                 : !request.has_transaction() ? counters_.session_changes
                                 : request.transaction().returns_records() ? counters_.transactions
                                                                           : counters_.writes;
  auto call = std::make_shared<KeyCall>();
  call->request = std::move(request);
  call->reader = std::move(reader);
  proposals_.Add(call, [call, &durations, began_ns = uv_hrtime(),
                        done = std::move(done)](const absl::StatusOr<uint64_t>& outcome) {
    if (!outcome.ok()) return done(outcome.status());
    if (!call->request.has_set_internal()) durations.Add(uv_hrtime() - began_ns);
    done(std::move(call->result));
  });
}

}  // namespace pharos::cluster
