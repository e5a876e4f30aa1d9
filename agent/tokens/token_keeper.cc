#include "agent/tokens/token_keeper.h"

#include <algorithm>
#include <utility>

#include "base/log/log.h"
#include "base/random.h"
#include "base/times.h"

namespace pharos::agent {
namespace {

constexpr absl::Duration kTokenCheckInterval = absl::Seconds(1);
// New tokens live for at least a minute, so they need not be looked for after every change.
constexpr absl::Duration kSearchInterval = absl::Seconds(20);
constexpr int kDeletionsMax = 4096;

void Propose(cluster::CatalogAccess& catalog, catalog::v1::Command command, const char* what) {
  catalog.Propose(std::move(command), [what](const absl::StatusOr<uint64_t>& outcome) {
    // Tried again at the next look.
    if (outcome.ok() || absl::IsUnavailable(outcome.status())) return;
    PHAROS_LOG(kWarn, "agent.server", "%s: %s", what, std::string(outcome.status().message()));
  });
}

void ProposeInitialToken(cluster::CatalogAccess& catalog, const std::string& secret, WallTime now) {
  catalog::v1::Command command;
  acl::v1::Change& change = *command.mutable_acl();
  change.mutable_bootstrap()->set_configured(true);
  acl::v1::Token& token = *change.mutable_bootstrap()->mutable_token();
  token.set_accessor_id(NewUuid());
  token.set_secret(secret);
  token.set_description("Initial Management Token");
  token.set_created_unix_ms(absl::ToUnixMillis(now));
  Propose(catalog, std::move(command), "Cannot create the initial management token yet");
}

bool HasAcls(const cluster::CatalogAccess& catalog) {
  return Published<registry::Snapshot>::ReadGuard(catalog.published())->acl().index() != 0;
}

}  // namespace

TokenKeeper::TokenKeeper(Loop& loop, cluster::CatalogAccess& catalog, const Clock& clock,
                         std::string initial_management, std::function<bool()> may_bootstrap)
    : loop_(loop),
      catalog_(catalog),
      clock_(clock),
      initial_management_(std::move(initial_management)),
      may_bootstrap_(std::move(may_bootstrap)) {
  loop_.PostAndWait([this] {
    timer_ = std::make_unique<LoopTimer>(loop_.uv());
    timer_->Every(kTokenCheckInterval, [this] { Look(); });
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
  if (!catalog_.is_leader()) return BootstrapAsFollower();
  // A new leader may not have applied a deletion yet.
  if (!catalog_.IsReadable(cluster::ReadMode::kDefault)) return;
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
  ProposeInitialToken(catalog_, initial_management_, clock_.Now());
}

// The leader may lack the setting. Until the first token exists, anybody may bootstrap the ACLs, so
// this grants nothing new.
void TokenKeeper::BootstrapAsFollower() {
  if (initial_management_.empty() || !catalog_.has_leader() || HasAcls(catalog_) ||
      !may_bootstrap_())
    return;
  catalog_.WhenReadable(cluster::ReadMode::kConsistent,
                        [&catalog = catalog_, secret = initial_management_,
                         now = clock_.Now()](const absl::Status& read) {
                          if (read.ok() && !HasAcls(catalog))
                            ProposeInitialToken(catalog, secret, now);
                        });
}

void TokenKeeper::RemoveExpired(const acl::State& state) {
  const WallTime now = clock_.Now();
  const bool may_have_new =
      state.index() != seen_index_ && clock_.Monotonic() - seen_at_ >= kSearchInterval;
  if (!may_have_new && now < next_expiry_) return;
  seen_index_ = state.index();
  seen_at_ = clock_.Monotonic();
  next_expiry_ = absl::InfiniteFuture();
  catalog::v1::Command command;
  state.ForEachToken([&](const acl::v1::Token& token) {
    if (token.expires_unix_ms() == 0) return;
    const absl::Time expires = absl::FromUnixMillis(token.expires_unix_ms());
    next_expiry_ = std::min(next_expiry_, expires);  // An expired one counts until it is gone.
    if (expires > now || command.batch().commands_size() >= kDeletionsMax) return;
    command.mutable_batch()->add_commands()->mutable_acl()->mutable_delete_token()->set_id(
        token.accessor_id());
  });
  if (command.has_batch())
    Propose(catalog_, std::move(command), "Cannot remove expired tokens yet");
}

}  // namespace pharos::agent
