#include "cluster/relay/old_servers.h"

#include <optional>
#include <utility>

#include "cluster/paths/server_connection.h"
#include "net/grpc/arriving_messages.h"
#include "net/grpc/grpc_status.h"

namespace pharos::cluster {
namespace {

// Takes a share for a response that has arrived. Returns the outcome of the call.
grpc::Status AdmitWholeResponse(const peer::v1::HttpRequest& request, grpc::Status status,
                                RelayedResponse& response) {
  const size_t bytes = response.message.body().size();
  if (bytes <= kSmallShareBytes) {
    response.share->ForceResize(bytes);
  } else if (const absl::Status room = response.share->Resize(bytes); !room.ok()) {
    std::string().swap(*response.message.mutable_body());
    status = net::ToGrpc(room);
  }
  if (status.error_code() != grpc::StatusCode::RESOURCE_EXHAUSTED || request.method() == "GET")
    return status;
  // A refusal would tell the sender that its write has had no effect.
  return {grpc::StatusCode::UNKNOWN,
          "the request may have been applied, but its response is lost: " + status.error_message()};
}

}  // namespace

OldServers::~OldServers() {
  mailbox_->Close();
  calls_.Stop();
}

void OldServers::Add(const std::string& address) {
  const MonotonicTime now = MonotonicTime::Now();
  std::erase_if(old_until_, [now](const auto& each) { return each.second <= now; });
  old_until_[address] = now + absl::Minutes(1);
}

bool OldServers::Has(const std::string& address) const {
  const auto found = old_until_.find(address);
  return found != old_until_.end() && MonotonicTime::Now() < found->second;
}

std::function<void()> OldServers::Start(const Path& path,
                                        std::shared_ptr<const peer::v1::HttpRequest> request,
                                        const RelayTerms& terms, RelayClient::Done done) {
  struct Attempt {
    std::shared_ptr<ServerConnection> server;
    std::shared_ptr<const peer::v1::HttpRequest> request;
    RelayClient::Done done;
    grpc::ClientContext context;
    std::optional<net::CallArrivalLimits> limits;
    RelayedResponse response;
  };
  const auto attempt = std::make_shared<Attempt>();
  attempt->server = servers_.To(path);
  attempt->request = std::move(request);
  attempt->done = std::move(done);
  attempt->response.share = std::make_shared<MemoryShare>(terms.client);
  const auto finish = [this, attempt, address = path.address](const grpc::Status& ended) {
    const grpc::Status status = AdmitWholeResponse(*attempt->request, ended, attempt->response);
    LoopMailbox::Post(mailbox_, [this, attempt, address, status] {
      if (!status.ok() && status.error_code() != grpc::StatusCode::CANCELLED)
        old_until_.erase(address);
      std::exchange(attempt->done, nullptr)(status, std::move(attempt->response));
    });
  };
  if (attempt->server == nullptr || !calls_.Begin(&attempt->context)) {
    finish(net::ToGrpc(NoPathTo(attempt->request->datacenter())));
    return nullptr;
  }
  if (terms.only_direct) attempt->context.AddMetadata(kOnlyDirect, "1");
  attempt->server->stub->async()->Http(&attempt->context, attempt->request.get(),
                                       &attempt->response.message,
                                       [this, attempt, finish](const grpc::Status& status) {
                                         finish(status);
                                         calls_.End(&attempt->context);
                                       });
  attempt->limits.emplace(attempt->context.c_call(), net::ArrivalLimits{.client = terms.client});
  return [weak = std::weak_ptr<Attempt>(attempt)] {
    if (const auto alive = weak.lock()) alive->context.TryCancel();
  };
}

}  // namespace pharos::cluster
