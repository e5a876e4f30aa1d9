// PUT /v1/snapshot: replaces the servers' state with a snapshot.

#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "agent/api/agent_api.h"
#include "agent/dnssec/key_records.h"
#include "agent/dnssec/restored_keys.h"
#include "agent/dnssec/signing_status.h"
#include "agent/tokens/acl_source.h"
#include "agent/tokens/restored_tokens.h"
#include "base/log/log.h"
#include "base/status_macros.h"
#include "cluster/catalog/key_access.h"
#include "cluster/catalog/server_admin.h"
#include "cluster/raft/state/image_file.h"
#include "http/api/flag_parameter.h"
#include "http/routes/snapshot_archive.h"
#include "http/server/errors.h"
#include "proto/image.pb.h"
#include "registry/copies/image_records.h"

namespace pharos::agent {
namespace {

using RestoreExchange = std::shared_ptr<http::Exchange>;

struct RestoreOptions {
  bool takes_keys = false;  // The snapshot's DNSSEC keys, even older or foreign ones.
  bool is_forced = false;   // Even if the snapshot is another datacenter's.
};

// Written in the pool, and read after the restore.
struct RestoreOutcome {
  bool kept_keys = false;
  RestoredTokens tokens;
};

constexpr char kWouldOpenData[] =
    "the snapshot has ACL tokens, and this cluster would serve its data to anyone. Add acl { "
    "enabled = true, default_policy = \"deny\" } to the servers' configuration and restart them, "
    "or add acl { enabled = false } to restore the data without its protection";

ByteSource UploadedImage(const http::Request& request) {
  const std::shared_ptr<const Blob> file =
      request.file != nullptr ? request.file : std::make_shared<const Blob>(request.body);
  return [file](const ByteSink& sink) {
    const absl::Status read = http::UnpackSnapshot(file->source(), sink);
    if (read.ok()) return absl::OkStatus();
    return absl::DataLossError(
        absl::StrCat("failed to read snapshot file: ", std::string(read.message())));
  };
}

// Empty if the image cannot be read, which the restore itself reports.
std::string DatacenterOfImage(const ByteSource& image) {
  std::string datacenter;
  const auto take_header = [&datacenter](const catalog::v1::ImageRecord& record, bool) {
    datacenter = record.header().datacenter();
    return absl::CancelledError("the header is the first record");
  };
  cluster::ReadImageContent(image, [&](std::string_view block) {
    return registry::ForEachImageRecord(block, take_header);
  }).IgnoreError();
  return datacenter;
}

// A new cluster takes any snapshot. In one with data, another datacenter's is most likely a
// mistake.
absl::Status CheckDatacenter(const ByteSource& image, cluster::CatalogAccess& catalog,
                             const registry::Snapshot& present, const std::string& own) {
  const bool has_keys =
      Published<kv::Store>::ReadGuard(catalog.keys()->published())->keys_index > 0;
  if (!has_keys && present.service_count() <= 1) return absl::OkStatus();
  const std::string saved = DatacenterOfImage(image);
  if (saved.empty() || absl::EqualsIgnoreCase(saved, own)) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrFormat(
      "the snapshot is of the datacenter %s, and would replace the data of %s. If you mean that, "
      "use `pharos snapshot restore -force`, or ?force",
      saved, own));
}

void FinishRestore(http::Api& api, const AgentApi& agent, const RestoreExchange& exchange,
                   const RestoreOutcome& outcome) {
  http::Response response = http::EmptyResponse(200);
  response.headers.emplace_back(kTokensReturnedHeader, absl::StrCat(outcome.tokens.returned));
  response.headers.emplace_back(kTokensEndedHeader, absl::StrCat(outcome.tokens.ended));
  if (outcome.kept_keys) {
    PHAROS_LOG(kWarn, "agent.dnssec", "%s", kRestoreKeptKeys);
    response.headers.emplace_back(kKeptKeysHeader, "true");
  }
  if (!agent.access.enabled() || agent.access.is_secondary()) {
    return exchange->Respond(std::move(response));
  }
  ConfirmAcls(api.context().catalog, api.context().clock.Now(),
              [mailbox = api.mailbox(), exchange, response](const absl::Status& status) {
                if (!status.ok()) {
                  PHAROS_LOG(kWarn, "agent.server",
                             "Other datacenters may refuse the restored ACLs until you run `pharos "
                             "acl confirm`: %s",
                             status.message());
                }
                LoopMailbox::Post(mailbox, [exchange, response] { exchange->Respond(response); });
              });
}

void RestoreSnapshot(http::Api& api, const AgentApi& agent, const RestoreExchange& exchange,
                     RestoreOptions options) {
  cluster::CatalogAccess& catalog = api.context().catalog;
  const auto outcome = std::make_shared<RestoreOutcome>();
  const bool is_open_by_default = !agent.config.acl.states_enabled && !agent.access.enabled();
  const auto image = [uploaded = catalog.admin()->CancelOnStop(UploadedImage(exchange->request())),
                      &catalog, &clock = api.context().clock, own = agent.config.datacenter,
                      options, is_open_by_default, outcome](const ByteSink& sink) -> absl::Status {
    const Published<registry::Snapshot>::Pin present{
        Published<registry::Snapshot>::ReadGuard(catalog.published())};
    if (!options.is_forced) RETURN_IF_ERROR(CheckDatacenter(uploaded, catalog, *present, own));
    ASSIGN_OR_RETURN(outcome->tokens, CompareTokens(uploaded, (*present).acl(), clock.Now()));
    if (is_open_by_default && outcome->tokens.saved > 0)
      return absl::FailedPreconditionError(kWouldOpenData);
    const auto current =
        ParseRecord<dnssec::v1::Keys>(Published<kv::Store>::ReadGuard(catalog.keys()->published())
                                          ->internal.Find(kDnssecKeysEntry));
    if (current.generation() == 0) return uploaded(sink);
    ASSIGN_OR_RETURN(outcome->kept_keys,
                     ProtectKeys(uploaded, current, options.takes_keys, clock.Now(), sink));
    return absl::OkStatus();
  };
  catalog.admin()->RestoreBackup(image, [&api, &agent, mailbox = api.mailbox(), exchange,
                                         outcome](const absl::Status& status) {
    LoopMailbox::Post(mailbox, [&api, &agent, exchange, outcome, status] {
      if (status.ok()) return FinishRestore(api, agent, exchange, *outcome);
      exchange->Respond(http::TextResponse(500, std::string(status.message())));
    });
  });
}

}  // namespace

void AddRestoreRoute(http::Api& api, const AgentApi& agent) {
  api.router().Add(
      http::Method::kPut, http::kSnapshotPath, http::kWriteAcl,
      [&api, &agent](const RestoreExchange& exchange, const std::string&) {
        if (api.context().catalog.admin() == nullptr) {
          return exchange->Respond(
              http::TextResponse(500, "This agent is a client; send the request to a server"));
        }
        const absl::StatusOr<bool> takes_keys =
            http::ReadFlagParameter(exchange->request(), "dnssec-keys");
        if (!takes_keys.ok()) return exchange->Respond(http::ErrorResponse(takes_keys.status()));
        const absl::StatusOr<bool> is_forced =
            http::ReadFlagParameter(exchange->request(), "force");
        if (!is_forced.ok()) return exchange->Respond(http::ErrorResponse(is_forced.status()));
        const RestoreOptions options{.takes_keys = *takes_keys, .is_forced = *is_forced};
        // The keys that are protected must be the current ones.
        api.WhenReadable(exchange, {}, {}, [&api, &agent, exchange, options] {
          RestoreSnapshot(api, agent, exchange, options);
        });
      });
}

}  // namespace pharos::agent
