#include "cluster/server_admin.h"

#include <algorithm>
#include <utility>

#include "base/random.h"
#include "cluster/raft/restored_image.h"

namespace pharos::cluster {
namespace {

constexpr size_t kRestorePartOctets = size_t{1} << 20;

}  // namespace

void ServerAdmin::Take(registry::Secrets secrets, CatalogStream::ImageDone done) {
  loop_.Post([this, secrets, done = std::move(done)] {
    auto make = node_.StreamImage(absl::ToUnixMillis(clock_.Now()), secrets);
    const StateMachine& state = node_.state_machine();
    const uint64_t index =
        secrets == registry::Secrets::kPlain ? state.applied_index() : state.last_index();
    backup_loop_.Post([make = std::move(make), index, version = state.log_version(), done] {
      Blob image;
      if (const absl::Status made = make(image); !made.ok()) return done(made);
      Backup backup{.index = index, .parts = {}, .log_version = version};
      for (uint64_t at = 0; at < image.size(); at += CatalogStream::kMessageOctetsMax) {
        backup.parts.push_back(*image.Read(at, CatalogStream::kMessageOctetsMax));
      }
      done(std::move(backup));
    });
  });
}

void ServerAdmin::RestoreBackup(std::string image, StatusDone done) {
  auto shared = std::make_shared<const std::string>(std::move(image));
  backup_loop_.Post([this, shared, done = std::move(done)] {
    const auto checked = StateMachine::Check(AsOctets(*shared));
    if (!checked.ok()) return done(checked.status());
    Published<registry::Snapshot>::Pin present;
    {
      const Published<registry::Snapshot>::ReadGuard guard(node_.state_machine().published());
      present = Published<registry::Snapshot>::Pin(guard);
    }
    absl::StatusOr<std::string> raised =
        RaiseSerial(*shared, *present, absl::ToUnixSeconds(clock_.Now()));
    if (!raised.ok()) return done(raised.status());
    RestorePart(std::make_shared<const std::string>(*std::move(raised)), checked->log_version,
                NewUuid(), 0, done);
  });
}

// One part after the other; the last makes the whole effective.
void ServerAdmin::RestorePart(std::shared_ptr<const std::string> image, uint32_t log_version,
                              std::string id, size_t offset, StatusDone done) {
  log::v1::Entry entry;
  log::v1::RestorePart& part = *entry.mutable_restore();
  const size_t octets = std::min(kRestorePartOctets, image->size() - offset);
  part.set_id(id);
  part.set_number(static_cast<uint32_t>(offset / kRestorePartOctets));
  part.set_data(image->data() + offset, octets);
  part.set_last(offset + octets == image->size());
  const bool last = part.last();
  ProposeEntry(
      std::move(entry),
      [this, image = std::move(image), log_version, id = std::move(id), next = offset + octets,
       last, done = std::move(done)](const absl::StatusOr<uint64_t>& outcome) {
        if (!outcome.ok() || last) return done(outcome.status());
        RestorePart(image, log_version, id, next, done);
      },
      log_version);
}

void ServerAdmin::ProposeEntry(log::v1::Entry entry, Done done, uint32_t log_version) {
  auto shared = std::make_shared<log::v1::Entry>(std::move(entry));
  loop_.Post([this, shared, log_version, done = std::move(done)] {
    node_.Propose(
        {.command = {}, .entry = std::move(*shared), .done = done, .log_version = log_version});
  });
}

void ServerAdmin::SetAutopilot(const AutopilotOptions& options, std::optional<uint64_t> check_index,
                               StatusDone done) {
  log::v1::Entry entry;
  log::v1::SetAutopilot& change = *entry.mutable_set_autopilot();
  *change.mutable_autopilot() = ToProto(options);
  change.set_check(check_index.has_value());
  change.set_check_index(check_index.value_or(0));
  ProposeEntry(std::move(entry), [done = std::move(done)](const absl::StatusOr<uint64_t>& outcome) {
    done(outcome.status());
  });
}

}  // namespace pharos::cluster
