// Docker checks: a command run in a container, by the daemon's API (Docker Engine API, "Exec"):
// made, started, and asked for its exit code.
//
// The API cannot end a command, so one that hangs stays in the container. Starting one in every run
// would fill the container, and starting none would hide that the service has recovered. So each
// further command waits ten times as long for its predecessor to end.
#include <cmath>
#include <nlohmann/json.hpp>

#include "absl/strings/str_format.h"
#include "agent/checks/docker_stream.h"
#include "agent/checks/output.h"
#include "agent/checks/probe.h"
#include "base/text/go_duration.h"
#include "base/text/url.h"
#include "net/http/http_transfer.h"

namespace pharos::agent {
namespace {

using registry::Health;
using Json = nlohmann::json;

constexpr size_t kAnswerOctetsMax = size_t{64} * 1024;

class DockerProbe : public Probe {
 public:
  DockerProbe(const ProbeContext& context, const CheckDefinition& definition, size_t octets_max,
              absl::Duration timeout, ProbeHistory& history)
      : context_(context),
        definition_(definition),
        timeout_(timeout),
        history_(history),
        output_(octets_max) {}

  ProbeResult TimedOut(absl::Duration timeout) override {
    return {Health::kCritical,
            absl::StrFormat("Timed out (%s) running check", FormatGoDuration(timeout))};
  }

 protected:
  std::optional<ProbeResult> Begin() override {
    const int unfinished = history_.unfinished_execs;
    if (unfinished > 1 && context_.clock.Monotonic() - history_.exec_started <
                              timeout_ * std::pow(10.0, unfinished - 1)) {
      Ask("GET", ExecPath("json"), "", [this](const net::HttpReply& reply) { TakeEarlier(reply); });
    } else {
      Create();
    }
    return std::nullopt;
  }

 private:
  using Next = std::function<void(const net::HttpReply&)>;

  std::string ExecPath(const char* step) const {
    return absl::StrFormat("/exec/%s/%s", history_.exec_id, step);
  }

  // The daemon forgets a command some time after its end, and then answers 404.
  void TakeEarlier(const net::HttpReply& reply) {
    if (reply.code != 404 && !Expect(200, reply)) return;
    const Json answer = Json::parse(reply.body, nullptr, /*allow_exceptions=*/false);
    if (answer.is_object() && answer.value("Running", Json()) == Json(true)) {
      return FinishCritical("the command of an earlier run timed out and is still running");
    }
    history_.unfinished_execs = 0;
    Create();
  }

  void Create() {
    const Json body = {{"AttachStdin", false},
                       {"AttachStdout", true},
                       {"AttachStderr", true},
                       {"Tty", false},
                       {"Cmd", definition_.args}};
    Ask("POST",
        absl::StrFormat("/containers/%s/exec", EncodePathPart(definition_.docker_container_id)),
        body.dump(-1, ' ', false, Json::error_handler_t::replace),
        [this](const net::HttpReply& reply) { TakeCreated(reply); });
  }

  void TakeCreated(const net::HttpReply& reply) {
    if (!Expect(201, reply)) return;
    const Json answer = Json::parse(reply.body, nullptr, /*allow_exceptions=*/false);
    const auto id = answer.is_object() ? answer.find("Id") : answer.end();
    if (id == answer.end() || !id->is_string()) {
      FinishCritical("the daemon returned no exec ID");
      return;
    }
    history_.exec_id = EncodePathPart(id->get_ref<const std::string&>());
    history_.exec_started = context_.clock.Monotonic();
    ++history_.unfinished_execs;
    Ask(
        "POST", ExecPath("start"), R"({"Detach":false,"Tty":false})",
        [this](const net::HttpReply& started) { TakeStarted(started); },
        [this](std::string_view bytes) {
          output_.Add(stream_.Read(bytes));
          return true;
        });
  }

  void TakeStarted(const net::HttpReply& reply) {
    if (!Expect(200, reply)) return;
    Ask("GET", ExecPath("json"), "",
        [this](const net::HttpReply& inspected) { TakeInspected(inspected); });
  }

  void TakeInspected(const net::HttpReply& reply) {
    if (!Expect(200, reply)) return;
    const Json answer = Json::parse(reply.body, nullptr, /*allow_exceptions=*/false);
    const auto code = answer.is_object() ? answer.find("ExitCode") : answer.end();
    // Some daemons report the code 0 for a command that is still running.
    if (code == answer.end() || !code->is_number_integer() ||
        (!cut_.empty() && answer.value("Running", Json()) == Json(true))) {
      FinishCritical("the daemon returned no exit code for the command");
      return;
    }
    history_.unfinished_execs = 0;
    const auto exit_code = code->get<int64_t>();
    const Health status = exit_code == 0   ? Health::kPassing
                          : exit_code == 1 ? Health::kWarning
                                           : Health::kCritical;
    Finish({status, output_.Text()});
  }

  // Ends the run unless the reply has this code.
  bool Expect(int code, const net::HttpReply& reply) {
    if (reply.code == code) return true;
    FinishCritical(absl::StrFormat("%s: %s", reply.status, reply.body));
    return false;
  }

  // Asks the daemon. `next` gets the reply; without one the run is over.
  void Ask(const std::string& method, const std::string& path, const std::string& body, Next next,
           std::function<bool(std::string_view)> on_body = nullptr) {
    // Without a version in its path, a request is of the daemon's own: each daemon refuses versions
    // that are too old for it, or too new.
    net::HttpRequest request{.url = "http://docker" + path,
                             .method = method,
                             .headers = {"User-Agent: " + context_.options.user_agent},
                             .body = body,
                             .unix_socket = context_.options.docker_socket,
                             .reply_bytes_max = kAnswerOctetsMax,
                             .truncates_reply = true,
                             .on_body = std::move(on_body)};
    if (constexpr std::string_view kTcp = "tcp://"; request.unix_socket.starts_with(kTcp)) {
      request.url = "http://" + std::exchange(request.unix_socket, "").substr(kTcp.size()) + path;
    }
    if (!body.empty()) request.headers.emplace_back("Content-Type: application/json");
    // The transfer before this one is ending, in whose callback we are: it is kept until then.
    last_transfer_ = std::move(transfer_);
    transfer_ = std::make_unique<net::HttpTransfer>(
        context_.curl, std::move(request), context_.tls,
        [this, then = std::move(next)](const absl::StatusOr<net::HttpReply>& reply) {
          if (!reply.ok()) {
            FinishCritical(reply.status().message());
          } else {
            // The daemon may end a complete reply with a reset, so the content decides.
            if (!reply->cut.empty()) cut_ = reply->cut;
            then(*reply);
          }
        });
  }

  void FinishCritical(absl::string_view why) {
    output_.Add(absl::StrFormat("Docker at %s: %s", context_.options.docker_socket, why));
    if (!cut_.empty()) output_.Add(absl::StrFormat(" (%s)", cut_));
    Finish({Health::kCritical, output_.Text()});
  }

  const ProbeContext& context_;
  const CheckDefinition& definition_;
  const absl::Duration timeout_;
  ProbeHistory& history_;
  DockerStream stream_;
  std::string cut_;  // The last HttpReply::cut that was not empty.
  OutputTail output_;
  std::unique_ptr<net::HttpTransfer> transfer_, last_transfer_;
};

}  // namespace

std::unique_ptr<Probe> MakeDockerProbe(const ProbeContext& context,
                                       const CheckDefinition& definition, size_t octets_max,
                                       absl::Duration timeout, ProbeHistory& history) {
  return std::make_unique<DockerProbe>(context, definition, octets_max, timeout, history);
}

}  // namespace pharos::agent
