#include "http/api/token_lookup.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "base/text/utf8.h"
#include "cluster/parts/part_cache.h"

namespace pharos::http {
namespace {

// Ends the chain if two datacenters name each other as their primary.
constexpr char kAskedBySecondaryHeader[] = "x-pharos-asked-by-secondary";
constexpr absl::Duration kFirstTokenPoll = absl::Milliseconds(2);
constexpr absl::Duration kTokenPollMax = absl::Milliseconds(100);

class TokenLookup : public std::enable_shared_from_this<TokenLookup> {
 public:
  TokenLookup(const ApiContext& context, TokenWaiter waiter, std::string secret,
              std::function<void(const absl::Status&)> done)
      : context_(context),
        waiter_(std::move(waiter)),
        secret_(std::move(secret)),
        done_(std::move(done)) {}

  void Start() {
    context_.catalog.WhenReadable(
        cluster::ReadMode::kDefault,
        [self = shared_from_this(), mailbox = waiter_.mailbox](const absl::Status& status) {
          LoopMailbox::Post(mailbox, [self, status] { self->OnCaughtUp(status); });
        });
  }

 private:
  void Refuse() const { done_(absl::PermissionDeniedError("ACL not found")); }
  void GiveUp(absl::string_view why) const {
    done_(absl::UnavailableError(absl::StrCat(acl::kCannotVerifyToken, ": ", why)));
  }

  void OnCaughtUp(const absl::Status& status) {
    if (waiter_.is_gone()) return;
    if (IsTokenKnown(context_, secret_)) return done_(absl::OkStatus());
    if (!status.ok()) return GiveUp(status.message());
    if (context_.answers != Answers::kAll) return Ask(context_.defaults.datacenter);
    if (!context_.access->is_secondary()) return Wait(/*exists=*/false);
    if (waiter_.is_asked_by_secondary) return Refuse();
    Ask(context_.access->primary_datacenter());
  }

  void Ask(const std::string& datacenter) {
    const bool is_primary = datacenter != context_.defaults.datacenter;
    peer::v1::HttpRequest request;
    request.set_datacenter(datacenter);
    request.set_method("GET");
    request.set_path("/v1/acl/token/self");
    peer::v1::HttpPair& token = *request.add_headers();
    token.set_name("x-consul-token");
    token.set_value(ToUtf8(secret_));
    if (is_primary) request.add_headers()->set_name(kAskedBySecondaryHeader);
    context_.remote->Http(
        std::move(request), [self = shared_from_this(), mailbox = waiter_.mailbox,
                             is_primary](absl::StatusOr<peer::v1::HttpResponse> response) {
          LoopMailbox::Post(mailbox, [self, is_primary, response = std::move(response)] {
            self->OnAnswer(response, is_primary);
          });
        });
  }

  void OnAnswer(const absl::StatusOr<peer::v1::HttpResponse>& response, bool from_primary) {
    if (!response.ok()) return GiveUp(response.status().message());
    if (response->status() >= 500) {
      return GiveUp(
          absl::StripPrefix(response->body(), absl::StrCat(acl::kCannotVerifyToken, ": ")));
    }
    if (response->status() != 200) return Refuse();
    const nlohmann::json token = nlohmann::json::parse(response->body(), nullptr, false);
    if (from_primary && token.is_object() && token.value("Local", false)) return Refuse();
    Wait(/*exists=*/true);
  }

  // Unless the token is known to exist, this waits only while the first tokens are being created.
  void Wait(bool exists) {
    Poll(exists, context_.clock.Monotonic() + context_.keys.hold, kFirstTokenPoll);
  }

  void Poll(bool exists, MonotonicTime deadline, absl::Duration delay) {
    const bool is_complete = context_.access->HasAllTokens(
        Published<registry::Snapshot>::ReadGuard(context_.catalog.published())->acl());
    if (IsTokenKnown(context_, secret_)) return done_(absl::OkStatus());
    if (!exists && is_complete) return Refuse();
    if (context_.clock.Monotonic() >= deadline) {
      return GiveUp(exists ? "it exists, but has not been replicated to this agent"
                           : "the leader has not created the initial tokens");
    }
    waiter_.after(delay, [self = shared_from_this(), exists, deadline, delay] {
      self->Poll(exists, deadline, std::min(2 * delay, kTokenPollMax));
    });
  }

  const ApiContext& context_;
  const TokenWaiter waiter_;
  const std::string secret_;
  const std::function<void(const absl::Status&)> done_;
};

}  // namespace

bool IsTokenKnown(const ApiContext& context, const std::string& secret) {
  const Published<registry::Snapshot>::ReadGuard snapshot(context.catalog.published());
  return snapshot->acl().FindTokenByDigest(acl::DigestOf(secret)) != nullptr;
}

bool IsAboutUnknownToken(const absl::Status& refreshed) {
  return absl::IsUnavailable(refreshed) || refreshed.message() == "ACL not found";
}

void LookUpToken(const ApiContext& context, TokenWaiter waiter, std::string secret,
                 std::function<void(const absl::Status&)> done) {
  std::make_shared<TokenLookup>(context, std::move(waiter), std::move(secret), std::move(done))
      ->Start();
}

void LookUpToken(Api& api, const std::shared_ptr<Exchange>& exchange, std::string secret,
                 std::function<void(const absl::Status&)> done) {
  TokenWaiter waiter = {
      .mailbox = api.mailbox(),
      .is_gone = [exchange] { return exchange->gone(); },
      .after = [&api, exchange](
                   absl::Duration delay,
                   std::function<void()> then) { api.After(exchange, delay, std::move(then)); },
      .is_asked_by_secondary = exchange->request().Header(kAskedBySecondaryHeader).has_value()};
  LookUpToken(api.context(), std::move(waiter), std::move(secret), std::move(done));
}

}  // namespace pharos::http
