#include "agent/watches.h"

#include <algorithm>
#include <atomic>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "agent/checks/command.h"
#include "base/log/log.h"
#include "base/threads/work_queue.h"
#include "http/server/errors.h"
#include "net/http/http_transfer.h"
#include "net/http/url.h"

namespace pharos::agent {
namespace {

constexpr absl::Duration kWatchRetryMin = absl::Seconds(5);
constexpr absl::Duration kWatchRetryMax = absl::Minutes(3);
constexpr size_t kOutputOctetsMax = 4096;

struct WatchResponse {
  int status = 0;
  uint64_t index = 0;
  std::string hash;
  std::string body;
};

WatchResponse AnswerOf(const http::Response& response) {
  WatchResponse answer;
  answer.status = response.status;
  for (const auto& [name, value] : response.headers) {
    if (name == "X-Consul-Index" && !absl::SimpleAtoi(value, &answer.index)) answer.index = 0;
    if (name == "X-Consul-ContentHash") answer.hash = value;
  }
  if (response.body != nullptr) answer.body = response.body->plain();
  return answer;
}

// What is wrong with the answer of an endpoint that was told of a change; empty: nothing.
std::string ProblemOf(const net::HttpReply& reply) {
  const bool accepted = reply.code >= 200 && reply.code < 300;
  return accepted ? "" : absl::StrFormat("server returned %s", reply.status);
}

// A request of ours, which came on no connection. Shared by the API's thread, whose it is, and by
// whoever asked, who only forgets it.
class OwnExchange : public http::Exchange {
 public:
  OwnExchange(http::Request request, Loop& loop, std::function<void(WatchResponse)> done)
      : request_(std::move(request)), loop_(loop), done_(std::move(done)) {}

  const http::Request& request() const override { return request_; }
  Loop& loop() override { return loop_; }
  void Respond(http::Response response) override {
    on_gone_ = nullptr;
    if (response.stream != nullptr) {
      stream_ = std::exchange(response.stream, nullptr);
      return http::ReadWhole(*stream_, response_share(),
                             [this, response](absl::StatusOr<std::string> text) mutable {
                               if (!text.ok()) return Respond(http::ErrorResponse(text.status()));
                               response.body = std::make_shared<const http::Body>(*std::move(text));
                               Respond(std::move(response));
                             });
    }
    stream_.reset();
    if (auto done = std::exchange(done_, nullptr)) done(AnswerOf(response));
  }
  // None of what is watched is a stream.
  void BeginStream(http::Response head) override { Respond(std::move(head)); }
  bool Write(std::string_view) override { return false; }
  void EndStream() override {}
  bool gone() const override { return done_ == nullptr; }
  void OnGone(std::function<void()> callback) override { on_gone_ = std::move(callback); }

  void Leave() {
    done_ = nullptr;
    stream_.reset();
    if (auto callback = std::exchange(on_gone_, nullptr)) callback();
  }

 private:
  http::Request request_;
  Loop& loop_;
  std::function<void(WatchResponse)> done_;
  std::function<void()> on_gone_;
  std::shared_ptr<http::BodyStream> stream_;
};

}  // namespace

std::string NewEvents(const std::string& events, const std::string& before) {
  const nlohmann::json known = nlohmann::json::parse(before, nullptr, false);
  nlohmann::json fresh = nlohmann::json::array();
  for (const nlohmann::json& event : nlohmann::json::parse(events, nullptr, false)) {
    if (std::find(known.begin(), known.end(), event) == known.end()) fresh.push_back(event);
  }
  return fresh.dump();
}

std::string WatchedEntries(const std::string& body, WatchedKeys keys) {
  using nlohmann::ordered_json;
  const ordered_json found = ordered_json::parse(body, nullptr, false);
  if (!found.is_array() || found.empty()) return "null";
  ordered_json entries;
  for (const ordered_json& each : found) {
    ordered_json& entry = entries.emplace_back();
    for (const char* field : {"Key", "CreateIndex", "ModifyIndex", "LockIndex", "Flags", "Value"}) {
      entry[field] = each.value(field, ordered_json());
    }
    entry["Session"] = each.value("Session", "");
  }
  return (keys == WatchedKeys::kOne ? entries.front() : entries).dump();
}

// One of them, on the loop's thread: asks, calls, and asks again when what it called has ended.
class Watches::Watch {
 public:
  Watch(State& state, WatchDefinition definition)
      : state_(state),
        definition_(std::move(definition)),
        mailbox_(std::make_shared<LoopMailbox>(state.loop)),
        timer_(state.loop.uv()) {
    Ask();
  }
  ~Watch() {
    mailbox_->Close();
    // A later turn of the API's thread, which may have answered by then.
    if (asked_ != nullptr) {
      LoopMailbox::Post(state_.asked, [exchange = asked_] { exchange->Leave(); });
    }
  }
  Watch(const Watch&) = delete;
  Watch& operator=(const Watch&) = delete;

  const WatchDefinition& definition() const { return definition_; }

 private:
  void Ask();
  void Take(WatchResponse answer);
  void Retry(const std::string& why);
  void Call();
  void CallCommand();
  void CallEndpoint();
  void TakeEnd(const std::string& problem);

  State& state_;
  const WatchDefinition definition_;
  std::shared_ptr<LoopMailbox> mailbox_;
  LoopTimer timer_;
  std::shared_ptr<OwnExchange> asked_;
  WatchResponse last_;
  std::string input_;  // For the handler.
  absl::Duration retry_ = kWatchRetryMin;
  std::unique_ptr<CheckCommand> command_;
  std::unique_ptr<net::HttpTransfer> transfer_;
};

void Watches::Watch::Ask() {
  http::Request request;
  request.method_name = http::MethodName(request.method);
  request.path = definition_.path;
  request.query = definition_.query;
  if (definition_.by_hash && !last_.hash.empty()) request.query.emplace_back("hash", last_.hash);
  if (!definition_.by_hash && last_.index > 0) {
    request.query.emplace_back("index", absl::StrCat(last_.index));
  }
  const auto take = [this, mailbox = mailbox_](WatchResponse answer) {
    LoopMailbox::Post(mailbox,
                      [this, answer = std::move(answer)]() mutable { Take(std::move(answer)); });
  };
  const auto convert = [take, keys = definition_.keys](WatchResponse answer) {
    if (keys == WatchedKeys::kNone || (answer.status != 200 && answer.status != 404))
      return take(std::move(answer));
    // A prefix may have many megabytes of entries.
    RunInPool([take, keys, answer = std::move(answer)]() mutable {
      answer.body = WatchedEntries(answer.body, keys);
      answer.status = 200;
      take(std::move(answer));
    });
  };
  asked_ = std::make_shared<OwnExchange>(std::move(request), state_.api.loop(), convert);
  LoopMailbox::Post(state_.asked, [&api = state_.api, exchange = asked_] { api.Handle(exchange); });
}

void Watches::Watch::Take(WatchResponse answer) {
  asked_ = nullptr;
  if (answer.status != 200) return Retry(absl::StrFormat("%d (%s)", answer.status, answer.body));
  retry_ = kWatchRetryMin;
  const bool first = last_.status == 0;
  const bool moved = definition_.by_hash ? answer.hash != last_.hash : answer.index != last_.index;
  // Alone, other text is no news: instances are in any order.
  const bool news = first || (moved && answer.body != last_.body);
  // An index that went back is of another history, so the next question begins anew.
  if (answer.index < last_.index) answer.index = 0;
  input_ = definition_.of_events ? NewEvents(answer.body, last_.body) : answer.body;
  last_ = std::move(answer);
  if (news) return Call();
  Ask();
}

void Watches::Watch::Retry(const std::string& why) {
  PHAROS_LOG(kWarn, "agent.watch", "Watch errored: path=%s error=%s retry=%s", definition_.path,
             why, absl::FormatDuration(retry_));
  timer_.Once(retry_, [this] { Ask(); });
  retry_ = std::min(retry_ * 2, kWatchRetryMax);
}

void Watches::Watch::Call() { definition_.args.empty() ? CallEndpoint() : CallCommand(); }

void Watches::Watch::CallCommand() {
  command_ = std::make_unique<CheckCommand>(state_.loop.uv(), state_.children, kOutputOctetsMax);
  ChildInput input;
  input.text = std::move(input_);
  input.environment = {definition_.by_hash ? "CONSUL_HASH=" + last_.hash
                                           : absl::StrCat("CONSUL_INDEX=", last_.index)};
  const absl::Status started = command_->Start(
      definition_.args,
      [this](const absl::StatusOr<int>& code) {
        if (!code.ok()) return TakeEnd(std::string(code.status().message()));
        PHAROS_LOG(kDebug, "agent.watch", "Watch handler output: path=%s output=%s",
                   definition_.path, command_->Output());
        TakeEnd(*code == 0 ? "" : absl::StrFormat("exited with status %d", *code));
      },
      std::move(input));
  if (!started.ok()) TakeEnd(std::string(started.message()));
}

void Watches::Watch::CallEndpoint() {
  const WatchHttpHandler& http = definition_.http;
  net::HttpRequest request{.url = http.url,
                           .method = http.method,
                           .headers = http.headers,
                           .body = std::move(input_),
                           .tls_skip_verify = http.tls_skip_verify,
                           .reply_bytes_max = kOutputOctetsMax,
                           .truncates_reply = true};
  request.headers.emplace_back("Content-Type: application/json");
  request.headers.push_back(definition_.by_hash ? "X-Consul-ContentHash: " + last_.hash
                                                : absl::StrCat("X-Consul-Index: ", last_.index));
  timer_.Once(http.timeout, [this] {
    // A status is an answer, however slowly the body comes.
    const std::optional<net::HttpReply> reply = transfer_->ReplySoFar();
    TakeEnd(reply ? ProblemOf(*reply) : "timed out");
  });
  transfer_ =
      std::make_unique<net::HttpTransfer>(state_.curl, std::move(request), state_.tls,
                                          [this](const absl::StatusOr<net::HttpReply>& reply) {
                                            timer_.Cancel();
                                            if (!reply.ok())
                                              return TakeEnd(std::string(reply.status().message()));
                                            TakeEnd(ProblemOf(*reply));
                                          });
}

void Watches::Watch::TakeEnd(const std::string& problem) {
  if (!problem.empty()) {
    PHAROS_LOG(
        kError, "agent.watch", "Failed to run watch handler: path=%s handler=%s error=%s",
        definition_.path,
        definition_.args.empty() ? net::RedactUrl(definition_.http.url) : definition_.args.front(),
        problem);
  }
  // In a later turn, as this is called by what ends here.
  timer_.Once(absl::ZeroDuration(), [this] {
    command_.reset();
    transfer_.reset();
    Ask();
  });
}

Watches::State::State(Loop& on, http::Api& of, std::shared_ptr<LoopMailbox> mailbox)
    : loop(on), api(of), asked(std::move(mailbox)), children(on.uv()), curl(on.uv()) {}

Watches::Watches(Loop& loop, http::Server& http) : loop_(loop) {
  http::Api* api = nullptr;
  http.ForEachThread([&api](http::ThreadHandler& handler, int thread) {
    if (thread == 0) api = &static_cast<http::Api&>(handler);
  });
  loop_.PostAndWait([&] { state_ = std::make_unique<State>(loop_, *api, api->mailbox()); });
}

Watches::~Watches() {
  loop_.PostAndWait([this] {
    state_->watches.clear();
    state_.reset();
  });
}

void Watches::Set(const std::vector<WatchDefinition>& definitions) {
  loop_.PostAndWait([&] {
    auto& watches = state_->watches;
    std::vector<std::unique_ptr<Watch>> next;
    for (const WatchDefinition& definition : definitions) {
      const auto same =
          std::find_if(watches.begin(), watches.end(), [&definition](const auto& watch) {
            return watch != nullptr && watch->definition() == definition;
          });
      next.push_back(same == watches.end() ? std::make_unique<Watch>(*state_, definition)
                                           : std::move(*same));
    }
    watches = std::move(next);
  });
}

}  // namespace pharos::agent
