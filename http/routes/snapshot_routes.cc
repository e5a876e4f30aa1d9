// /v1/snapshot: the whole catalog as a file. The restore is in agent/api/restore_route.cc.

#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "base/storage/blob.h"
#include "base/times.h"
#include "cluster/catalog/server_admin.h"
#include "http/api/api.h"
#include "http/json/shapes.h"
#include "http/routes/routes.h"
#include "http/routes/snapshot_archive.h"
#include "http/server/errors.h"

namespace pharos::http {
namespace {

using Shared = std::shared_ptr<Exchange>;

SnapshotInfo InfoOf(const cluster::ConsensusStatus& status, uint64_t index) {
  SnapshotInfo info{.index = index, .term = status.term, .time = WallTime::Now(), .servers = {}};
  for (const cluster::AutopilotServer& server : status.autopilot.servers) {
    info.servers.push_back({.id = server.server.node_id(),
                            .address = server.server.address(),
                            .votes = server.role == cluster::RaftRole::kVoter});
  }
  return info;
}

void Save(Api& api, const Shared& exchange) {
  const absl::StatusOr<ReadOptions> options =
      ParseReadOptions(exchange->request(), api.context().defaults);
  if (!options.ok()) return exchange->Respond(ErrorResponse(options.status()));
  const auto save = [&api, exchange](const cluster::ConsensusStatus& status) {
    auto& catalog = api.context().catalog;
    catalog.admin()->TakeBackup([mailbox = api.mailbox(), exchange, &catalog, status,
                                 directory = api.context().spool_directory](
                                    const absl::StatusOr<cluster::ServerAdmin::Backup>& backup) {
      const std::shared_ptr<Blob> file = Blob::Spool(directory);
      const ByteSource archive = catalog.admin()->CancelOnStop([&](const ByteSink& sink) {
        return PackSnapshot(InfoOf(status, backup->index), *backup->bytes, sink);
      });
      const absl::Status packed = backup.ok() ? archive(file->sink()) : backup.status();
      Response response = packed.ok() ? Response() : ErrorResponse(packed);
      if (packed.ok()) {
        response.status = 200;
        response.content_type = "application/x-gzip";
        response.headers = {{"X-Consul-Index", absl::StrCat(backup->index)},
                            {"X-Consul-Knownleader", catalog.has_leader() ? "true" : "false"},
                            {"X-Consul-Lastcontact",
                             absl::StrCat(absl::ToInt64Milliseconds(catalog.last_contact()))}};
        response.file = file;
      }
      LoopMailbox::Post(
          mailbox, [exchange, response = std::move(response)] { exchange->Respond(response); });
    });
  };
  api.WhenReadable(exchange, *options, {Topic::Nodes()}, [&api, save] { api.WithStatus(save); });
}

}  // namespace

void AddSnapshotRoutes(Api& api) { api.AddAdmin(Method::kGet, kSnapshotPath, kWriteAcl, Save); }

}  // namespace pharos::http
