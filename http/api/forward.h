// Requests that another agent has to answer: of another datacenter, or a server. As messages to it
// (proto/peer.proto), and their responses.
#pragma once

#include <optional>
#include <string>

#include "cluster/relay/http_relay.h"
#include "http/api/api.h"
#include "http/server/message.h"
#include "proto/peer.pb.h"

namespace pharos::http {

// The datacenter that has to answer a request (in lower case), if it is not this agent: another one
// that it names, or the own one, for what a server is to answer.
std::optional<std::string> AnsweredElsewhere(const Request& request, const std::string& own,
                                             Answers answers);

// For a request whose body has not arrived yet.
bool MayBeForAnotherDatacenter(const Request& head, const std::string& own);

// Marks a request that is not held, because its connection may be needed for a TTL update.
inline constexpr const char* kNearConnectionLimitHeader = "x-pharos-near-connection-limit";
// What the request waits for at a client agent.
cluster::Hold HoldOf(const peer::v1::HttpRequest& request, const ReadDefaults& defaults);

// Whom `near=_agent` means is said by the name of this agent's node.
peer::v1::HttpRequest ToMessage(const Request& request, std::string datacenter,
                                const std::string& node_name);
// Its client is not told.
Request FromMessage(peer::v1::HttpRequest message);
// Without the body.
peer::v1::HttpResponse HeadOf(const Response& response);
Response FromMessage(peer::v1::HttpResponse message);
// Its body keeps the share.
Response FromRelayed(cluster::RelayedResponse relayed);
// For a request that has got no response: 429 if a hop had no memory for it, and otherwise 500.
Response RelayErrorResponse(const absl::Status& error);

// A JSON body of another datacenter with its nodes and services at the addresses that its servers
// give to the WAN (`translate_wan_addrs`). What is no JSON stays as it is.
std::string WithWanAddresses(const std::string& body);

}  // namespace pharos::http
