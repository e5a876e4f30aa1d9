#include "rpc/calls/token_verifier.h"

#include <utility>

#include "http/api/token_lookup.h"
#include "rpc/requests/errors.h"

namespace pharos::rpc {

absl::Status TokenVerifier::Refresh(http::Access& access) const {
  return access.Refresh(*Published<registry::Snapshot>::ReadGuard(api_.catalog.published()));
}

void TokenVerifier::Verify(std::string secret, Done then) {
  if (const absl::Status open = api_.router.guard.CheckOpen(); !open.ok()) return then(open);
  const acl::AccessControl* const control = api_.access;
  if (control == nullptr || !control->may_be_enabled()) return then(http::Access::Everything());
  if (secret.empty()) secret = control->own_token(acl::OwnToken::kDefault);
  const auto access =
      std::make_shared<http::Access>(*control, api_.clock, secret, http::Access::Lookup());
  const absl::Status refreshed = Refresh(*access);
  if (refreshed.ok()) return then(access);
  if (!http::IsAboutUnknownToken(refreshed)) return then(refreshed);
  if (counters_.token_lookups >= kLookupsMax) {
    return then(WithRetry(
        absl::ResourceExhaustedError("too many calls with unknown tokens; try again later"),
        absl::Seconds(1)));
  }
  ++counters_.token_lookups;
  http::TokenWaiter waiter = {
      .mailbox = mailbox_,
      .is_gone = [] { return false; },
      .after = [this](absl::Duration delay,
                      std::function<void()> next) { delays_.Add(delay, std::move(next)); }};
  http::LookUpToken(api_, std::move(waiter), std::move(secret),
                    [this, access, then = std::move(then)](const absl::Status& found) {
                      --counters_.token_lookups;
                      const absl::Status status = found.ok() ? Refresh(*access) : found;
                      if (!status.ok()) return then(status);
                      then(access);
                    });
}

}  // namespace pharos::rpc
