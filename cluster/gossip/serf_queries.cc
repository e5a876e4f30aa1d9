// The part of Serf that sends user events and queries, among them those that change keys.

#include <optional>

#include "absl/strings/str_format.h"
#include "cluster/gossip/serf.h"
#include "cluster/gossip/wire/packet.h"

namespace pharos::gossip {
namespace {

constexpr int kQueryTimeoutMultiplier = 16;
// A change of keys is answered once it is stored, or once the disk has hung for 5 seconds.
constexpr absl::Duration kKeyStoreTime = absl::Seconds(6);
constexpr std::string_view kInternalPrefix = "_serf_";

std::string NameOf(KeyOperation operation) {
  switch (operation) {
    case KeyOperation::kInstall:
      return "_serf_install-key";
    case KeyOperation::kUse:
      return "_serf_use-key";
    case KeyOperation::kRemove:
      return "_serf_remove-key";
    case KeyOperation::kList:
      break;
  }
  return "_serf_list-keys";
}

MemberRecord MakeRecord(const Member& member) {
  return {.name = member.name,
          .address = PackAddress(member.address.ip),
          .port = member.address.port,
          .tags = {member.tags.begin(), member.tags.end()},
          .status = static_cast<int32_t>(member.status),
          .protocol_min = member.versions.protocol_min,
          .protocol_max = member.versions.protocol_max,
          .protocol_current = member.versions.protocol_current,
          .delegate_min = member.versions.delegate_min,
          .delegate_max = member.versions.delegate_max,
          .delegate_current = member.versions.delegate_current};
}

}  // namespace

absl::Status Serf::FireEvent(const std::string& name, const std::string& payload, bool coalesce,
                             MonotonicTime now) {
  const UserEvent event{
      .time = event_clock_.time(), .name = name, .payload = payload, .coalesce = coalesce};
  std::string message = EncodeMessage(SerfType::kUserEvent, event);
  if (name.size() + payload.size() > kUserEventOctetsMax || message.size() > kUserEventOctetsMax) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "user event exceeds limit of %d bytes before encoding", kUserEventOctetsMax));
  }
  event_clock_.Increment();
  ++counters_.events_fired;
  HandleUserEvent(event);
  event_broadcasts_.Add("", std::move(message));
  (void)now;
  return absl::OkStatus();
}

absl::Duration Serf::QueryTimeout() const {
  const double alive = static_cast<double>(alive_count());
  return options_.profile.gossip_interval * kQueryTimeoutMultiplier *
         static_cast<int64_t>(std::ceil(std::log10(alive + 1)));
}

absl::Status Serf::StartQuery(QueryRequest request, MonotonicTime now) {
  if (queries_.size() >= kQueriesMax) {
    return absl::ResourceExhaustedError("too many queries are waiting for responses");
  }
  if (request.timeout <= absl::ZeroDuration()) request.timeout = QueryTimeout();
  const Query query{.time = query_clock_.time(),
                    .id = static_cast<uint32_t>(random_.Next() >> 33),
                    .address = PackAddress(options_.address.ip),
                    .port = options_.address.port,
                    .source_node = options_.name,
                    .filters = request.filters,
                    .flags = request.wants_acks ? kQueryWantsAck : 0,
                    .relay_factor = request.relay_factor,
                    .timeout_ns = absl::ToInt64Nanoseconds(request.timeout),
                    .name = request.name,
                    .payload = request.payload};
  std::string message = EncodeMessage(SerfType::kQuery, query);
  if (message.size() > kQueryOctetsMax) {
    return absl::InvalidArgumentError(absl::StrFormat("the query is %d bytes long; the limit is %d",
                                                      message.size(), kQueryOctetsMax));
  }
  OpenQuery& open = queries_[query.id];
  open.time = query.time;
  open.deadline = now + request.timeout;
  open.request = std::move(request);
  query_broadcasts_.Add("", std::move(message));
  HandleQuery(query, now);
  return absl::OkStatus();
}

void Serf::EndQuery(uint32_t id) {
  const auto found = queries_.find(id);
  const OpenQuery ended = std::move(found->second);
  queries_.erase(found);
  if (ended.request.done) ended.request.done(ended.outcome);
}

bool Serf::HandleQuery(const Query& query, MonotonicTime now) {
  query_clock_.Witness(query.time);
  if (!query_buffer_.Add(query.time, query.id, query_clock_.time())) return false;
  ++counters_.queries_received;
  const bool again = (query.flags & kQueryNoBroadcast) == 0;
  for (const std::string& filter : query.filters) {
    if (!FitsFilter(filter, options_.name, options_.tags)) return again;
  }
  if ((query.flags & kQueryWantsAck) != 0) Respond(query, kResponseIsAck, {}, now);
  if (query.name.starts_with(kInternalPrefix)) {
    HandleInternalQuery(query, now);
  } else {
    outputs_.queries.push_back(query);
  }
  return again;
}

void Serf::HandleInternalQuery(const Query& query, MonotonicTime now) {
  if (query.name == kConflictQuery) {
    if (query.payload == options_.name) return;
    std::string answer(1, static_cast<char>(SerfType::kConflictResponse));
    const auto member = members_.find(query.payload);
    if (member == members_.end()) {
      PackNil(answer);
    } else {
      PackValue(MakeRecord(member->second), answer);
    }
    return Respond(query, 0, std::move(answer), now);
  }
  for (const KeyOperation operation :
       {KeyOperation::kInstall, KeyOperation::kUse, KeyOperation::kRemove, KeyOperation::kList}) {
    if (query.name == NameOf(operation)) return AnswerKeyQuery(query, now);
  }
}

void Serf::Respond(const Query& query, uint32_t flags, std::string payload, MonotonicTime now) {
  const QueryResponse response{.time = query.time,
                               .id = query.id,
                               .from = options_.name,
                               .flags = flags,
                               .payload = std::move(payload)};
  const std::optional<IpAddress> ip = ParseAddress(query.address);
  if (!ip) return;
  const SocketAddress asker{*ip, query.port};
  if (query.source_node == options_.name && asker == options_.address) {
    return HandleResponse(response, now);
  }
  const std::string message = EncodeMessage(SerfType::kQueryResponse, response);
  if (message.size() > kQueryOctetsMax) return;
  swim_->SendUser(asker, message);
  // In case that this is lost, or that there is no way from here to the asker.
  const size_t relays = query.relay_factor;
  if (relays == 0 || members_.size() < relays + 1) return;
  const std::string relayed =
      EncodeMessage(
          SerfType::kRelay,
          RelayHeader{.destination = {.ip = query.address, .port = query.port, .zone = {}},
                      .destination_name = query.source_node}) +
      message;
  if (relayed.size() > kQueryOctetsMax) return;
  const auto helpers = swim_->ChooseNodes(relays, [&](const SwimNode& node) {
    return node.versions.protocol_max >= kVersionOfCrc && node.name != query.source_node;
  });
  for (const SwimNode* helper : helpers) swim_->SendUser(helper->address, relayed);
}

void Serf::HandleRelay(Octets body) {
  MsgPackReader reader(body);
  RelayHeader header;
  ReadValue(reader, header);
  const std::optional<IpAddress> ip = ParseAddress(header.destination.ip);
  if (!reader.ok() || !ip || reader.remaining() == 0) return;
  ++counters_.relayed;
  swim_->SendUser({*ip, header.destination.port}, AsText(body.subspan(reader.offset())));
}

void Serf::HandleResponse(const QueryResponse& response, MonotonicTime now) {
  const auto found = queries_.find(response.id);
  if (found == queries_.end() || found->second.time != response.time) return;
  OpenQuery& query = found->second;
  ++counters_.responses_received;
  if ((response.flags & kResponseIsAck) != 0) {
    if (query.acked.insert(response.from).second) query.outcome.acks.push_back(response.from);
    return;
  }
  if (!query.answered.insert(response.from).second) return;
  query.outcome.responses.emplace_back(response.from, response.payload);
  const size_t wanted = query.request.responses_max;
  // Not ended here, as a query may be answered by its own asker while it is being started.
  if (wanted > 0 && query.outcome.responses.size() >= wanted) query.deadline = now;
}

// Keys.

void Serf::AnswerKeyQuery(const Query& query, MonotonicTime now) {
  KeyResponse answer;
  const auto request =
      query.payload.empty() || query.payload[0] != static_cast<char>(SerfType::kKeyRequest)
          ? std::nullopt
          : DecodeRecord<KeyRequest>(AsOctets(query.payload).subspan(1));
  if (options_.keyring == nullptr || options_.keyring->empty()) {
    answer.message = "No keyring to modify (encryption not enabled)";
  } else if (query.name == NameOf(KeyOperation::kList)) {
    answer.result = true;
    for (const std::string& key : options_.keyring->keys()) answer.keys.push_back(FormatKey(key));
    answer.primary_key = answer.keys[0];
  } else if (!request) {
    answer.message = "malformed request";
  } else if (query.name == NameOf(KeyOperation::kInstall) && !query.filters.empty() &&
             options_.keyring->WasRemoved(request->key)) {
    // The sender has not heard of the removal yet.
    answer.result = true;
  } else {
    Keyring changed = *options_.keyring;
    absl::Status status;
    if (query.name == NameOf(KeyOperation::kInstall)) status = changed.Install(request->key);
    if (query.name == NameOf(KeyOperation::kUse)) status = changed.Use(request->key);
    if (query.name == NameOf(KeyOperation::kRemove)) status = changed.Remove(request->key);
    const auto respond = [this, query](const absl::Status& result, MonotonicTime at) {
      KeyResponse response;
      response.result = result.ok();
      response.message = std::string(result.message());
      outputs_.swim.notes.push_back(
          {result.ok() ? LogLevel::kInfo : LogLevel::kWarn,
           absl::StrFormat("%s by %s: %s", query.name.substr(kInternalPrefix.size()),
                           query.source_node, result.ok() ? "done" : response.message)});
      Respond(query, 0, EncodeMessage(SerfType::kKeyResponse, response), at);
    };
    if (status.ok() && options_.save_keys) {
      options_.save_keys(changed, respond);
    } else {
      respond(status, now);
    }
    if (status.ok()) *options_.keyring = std::move(changed);
    return;
  }
  const size_t keys = answer.keys.size();
  std::string message = EncodeMessage(SerfType::kKeyResponse, answer);
  constexpr size_t kResponseOctets = 128;  // Of the response around it, with the name of a node.
  while (message.size() + kResponseOctets + options_.name.size() > kQueryOctetsMax &&
         !answer.keys.empty()) {
    answer.keys.pop_back();
    answer.message = absl::StrFormat("truncated key list response, showing first %d of %d keys",
                                     answer.keys.size(), keys);
    message = EncodeMessage(SerfType::kKeyResponse, answer);
  }
  Respond(query, 0, std::move(message), now);
}

void Serf::StartKeyOperation(KeyOperation operation, const std::string& key, uint8_t relay_factor,
                             const std::function<void(const KeyOutcome&)>& done, MonotonicTime now,
                             const std::vector<std::string>& only) {
  const size_t nodes = only.empty() ? alive_count() : only.size();
  QueryRequest request{.name = NameOf(operation),
                       .payload = EncodeMessage(SerfType::kKeyRequest, KeyRequest{.key = key}),
                       .relay_factor = relay_factor,
                       .responses_max = nodes,
                       .done = [nodes, done](const QueryOutcome& outcome) {
                         KeyOutcome keys{.nodes = nodes};
                         for (const auto& [from, payload] : outcome.responses) {
                           const auto answer =
                               payload.empty() ||
                                       payload[0] != static_cast<char>(SerfType::kKeyResponse)
                                   ? std::nullopt
                                   : DecodeRecord<KeyResponse>(AsOctets(payload).subspan(1));
                           ++keys.responses;
                           if (!answer || !answer->result) keys.errors.push_back(from);
                           if (!answer) {
                             keys.messages[from] = "malformed response";
                             continue;
                           }
                           if (!answer->message.empty()) keys.messages[from] = answer->message;
                           for (const std::string& base64 : answer->keys) ++keys.keys[base64];
                           if (answer->result) keys.keys_by_node[from] = answer->keys;
                           if (!answer->primary_key.empty())
                             ++keys.primary_keys[answer->primary_key];
                         }
                         done(keys);
                       }};
  if (operation != KeyOperation::kList) request.timeout = QueryTimeout() + kKeyStoreTime;
  if (!only.empty()) request.filters = {PackNodeFilter(only)};
  if (const absl::Status status = StartQuery(std::move(request), now); !status.ok()) {
    KeyOutcome refused{.nodes = nodes};
    refused.errors.push_back(options_.name);
    refused.messages[options_.name] = std::string(status.message());
    done(refused);
  }
}

}  // namespace pharos::gossip
