#include "agent/acl/token_keeper.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/random.h"

namespace pharos::agent {
namespace {

constexpr absl::Duration kInterval = absl::Seconds(1);

void Propose(cluster::CatalogAccess& catalog, acl::v1::Change change, const char* what) {
  catalog::v1::Command command;
  *command.mutable_acl() = std::move(change);
  catalog.Propose(std::move(command), [what](const absl::StatusOr<uint64_t>& outcome) {
    // Tried again at the next look.
    if (outcome.ok() || absl::IsUnavailable(outcome.status())) return;
    PHAROS_LOG(kWarn, "agent.server", "%s: %s", what, std::string(outcome.status().message()));
  });
}

}  // namespace

TokenKeeper::TokenKeeper(Loop& loop, cluster::CatalogAccess& catalog, const Clock& clock,
                         std::string initial_management)
    : loop_(loop),
      catalog_(catalog),
      clock_(clock),
      initial_management_(std::move(initial_management)) {
  loop_.PostAndWait([this] {
    timer_ = std::make_unique<LoopTimer>(loop_.uv());
    timer_->Every(kInterval, [this] { Look(); });
    Look();
  });
}

TokenKeeper::~TokenKeeper() {
  loop_.PostAndWait([this] { timer_.reset(); });
}

void TokenKeeper::SetInitialManagement(const std::string& secret) {
  loop_.PostAndWait([&] {
    if (std::exchange(initial_management_, secret) != secret) told_deleted_ = false;
  });
}

void TokenKeeper::Look() {
  // A new leader may not have applied a deletion yet.
  if (!catalog_.is_leader() || !catalog_.IsReadable(cluster::ReadMode::kDefault)) return;
  const Published<registry::Snapshot>::ReadGuard snapshot(catalog_.published());
  MakeFirst(snapshot->acl());
  RemoveExpired(snapshot->acl());
}

void TokenKeeper::MakeFirst(const acl::State& state) {
  const std::string digest = acl::DigestOf(initial_management_);
  if (initial_management_.empty() || state.FindTokenByDigest(digest) != nullptr) return;
  if (std::ranges::count(state.deleted_digests(), digest) > 0) {
    if (std::exchange(told_deleted_, true)) return;
    PHAROS_LOG(kWarn, "agent.server",
               "The token in acl.tokens.initial_management was deleted and will not be recreated; "
               "remove the key or set a new secret");
    return;
  }
  acl::v1::Change change;
  change.mutable_bootstrap()->set_configured(true);
  acl::v1::Token& token = *change.mutable_bootstrap()->mutable_token();
  token.set_accessor_id(NewUuid());
  token.set_secret(initial_management_);
  token.set_description("Initial Management Token");
  token.set_created_unix_ms(absl::ToUnixMillis(clock_.Now()));
  Propose(catalog_, std::move(change), "Cannot create the initial management token yet");
}

void TokenKeeper::RemoveExpired(const acl::State& state) {
  const absl::Time now = clock_.Now();
  if (std::exchange(seen_index_, state.index()) == seen_index_ && now < next_expiry_) return;
  next_expiry_ = absl::InfiniteFuture();
  for (const acl::TokenRecord* token : state.Tokens()) {
    if (token->definition.expires_unix_ms() == 0) continue;
    const absl::Time expires = absl::FromUnixMillis(token->definition.expires_unix_ms());
    if (expires > now) {
      next_expiry_ = std::min(next_expiry_, expires);
      continue;
    }
    next_expiry_ = now;  // Until it is gone.
    acl::v1::Change change;
    change.mutable_delete_token()->set_id(token->definition.accessor_id());
    Propose(catalog_, std::move(change), "Cannot remove an expired token yet");
  }
}

}  // namespace pharos::agent
