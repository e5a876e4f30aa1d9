// Uses the client library as standard input says: one command a line, and one line in answer.
// tests/support/libraries.py describes the commands that the drivers of all languages share.
// Agents, token and TLS come from the environment.
#include <grpcpp/generic/generic_stub.h>

#include <algorithm>
#include <fstream>
#include <future>
#include <iostream>
#include <map>
#include <memory>
#include <mutex>
#include <sstream>
#include <string>
#include <vector>

#include "pharos/balanced_channel.h"
#include "pharos/registration.h"
#include "pharos/watcher.h"

namespace {

using std::chrono::seconds;

std::string Describe(const grpc::Status& status) {
  if (status.ok()) return "OK";
  std::string text = std::to_string(status.error_code()) + " " + status.error_message();
  std::replace(text.begin(), text.end(), '\n', ' ');
  return text;
}

std::string Word(std::istream& line) {
  std::string word;
  line >> word;
  return word;
}

std::string Rest(std::istream& line) {
  std::string rest;
  std::getline(line >> std::ws, rest);
  return rest;
}

pharos::InstanceSpec ReadInstance(std::istream& line) {
  pharos::InstanceSpec instance;
  line >> instance.service >> instance.port;
  if (const std::string key = Word(line); !key.empty()) instance.meta[key] = "x";
  return instance;
}

// Null for an empty path.
std::shared_ptr<grpc::ChannelCredentials> Trusting(const std::string& ca_file) {
  if (ca_file.empty()) return nullptr;
  std::stringstream authority;
  authority << std::ifstream(ca_file).rdbuf();
  return grpc::SslCredentials({authority.str(), "", ""});
}

// The response of /test.Echo/Who, or the error.
std::string Call(const std::shared_ptr<grpc::Channel>& channel) {
  grpc::ClientContext context;
  context.set_deadline(std::chrono::system_clock::now() + seconds(60));
  grpc::Slice text(std::string{});
  const grpc::ByteBuffer request(&text, 1);
  grpc::ByteBuffer response;
  const auto done = std::make_shared<std::promise<grpc::Status>>();
  grpc::GenericStub(channel).UnaryCall(&context, "/test.Echo/Who", {}, &request, &response,
                                       [done](const grpc::Status& end) { done->set_value(end); });
  grpc::Status status = done->get_future().get();
  if (status.ok()) status = response.DumpToSingleSlice(&text);
  return status.ok() ? std::string(text.begin(), text.end()) : Describe(status);
}

class Driver {
 public:
  Driver() {
    agents_.on_error = [this](const grpc::Status& error) {
      const std::lock_guard lock(mutex_);
      errors_ += Describe(error) + "|";
    };
  }

  std::string Run(const std::string& verb, std::istream& line) {
    if (verb == "wait") {
      return Describe(registration_->Wait(std::chrono::milliseconds(std::stoi(Word(line)))));
    }
    if (verb == "held") return registration_->held() ? "true" : "false";
    if (verb == "error") return Describe(registration_->status());
    if (verb == "instances") return Instances();
    if (verb == "stale") return watcher_->status().ok() ? "false" : "true";
    if (verb == "watch-error") return Describe(watcher_->status());
    if (verb == "token") {
      agents_.token = Word(line);
    } else if (verb == "register") {
      const std::string service = Word(line);
      std::vector<pharos::InstanceSpec> instances;
      for (uint16_t port = 0; line >> port;)
        instances.push_back({.service = service, .port = port});
      registration_ = std::make_unique<pharos::Registration>(agents_, instances);
    } else if (verb == "set") {
      registration_->Set(ReadInstance(line));
    } else if (verb == "remove") {
      registration_->Remove(Word(line));
    } else if (verb == "health") {
      const std::map<std::string, pharos::Health> states = {
          {"passing", pharos::Health::kPassing},
          {"warning", pharos::Health::kWarning},
          {"critical", pharos::Health::kCritical}};
      const std::string id = Word(line), state = Word(line);
      registration_->SetHealth(id, states.at(state), Rest(line));
    } else if (verb == "watch") {
      const std::string service = Word(line);
      watcher_ = std::make_unique<pharos::Watcher>(agents_, service,
                                                   pharos::WatcherOptions{.filter = Rest(line)});
    } else if (verb == "close") {
      registration_.reset();
      watcher_.reset();
      balanced_.reset();
    } else {
      return RunOwn(verb, line);
    }
    return "OK";
  }

 private:
  // Commands that only this language's driver has.
  std::string RunOwn(const std::string& verb, std::istream& line) {
    if (verb == "balance") {  // SERVICE [CA_FILE [SERVER_NAME]]; waits for an instance.
      const std::string service = Word(line), ca_file = Word(line), name = Word(line);
      balanced_ = std::make_unique<pharos::BalancedChannel>(
          agents_, service, pharos::WatcherOptions{}, Trusting(ca_file), name);
      const bool found = balanced_->Wait(seconds(60));
      first_channel_ = balanced_->Get();
      return found ? "OK" : Describe(balanced_->status());
    }
    if (verb == "call") return Call(balanced_->Get());
    if (verb == "call-first") return Call(first_channel_);
    if (verb == "credentials") {  // CA_FILE [TOKEN]
      agents_.credentials = Trusting(Word(line));
      if (const std::string token = Word(line); !token.empty()) {
        agents_.credentials = grpc::CompositeChannelCredentials(
            agents_.credentials, grpc::AccessTokenCredentials(token));
      }
      return "OK";
    }
    if (verb != "reported") return "unknown command " + verb;
    const std::lock_guard lock(mutex_);
    return errors_;
  }

  std::string Instances() const {
    std::vector<std::string> found;
    for (const pharos::Instance& instance : watcher_->instances()) {
      found.push_back(instance.address + ":" + std::to_string(instance.port));
    }
    std::sort(found.begin(), found.end());
    std::string text;
    for (const std::string& each : found) text += (text.empty() ? "" : " ") + each;
    return text;
  }

  std::mutex mutex_;
  std::string errors_;  // All that on_error was given.
  pharos::Agents agents_;
  std::unique_ptr<pharos::Registration> registration_;
  std::unique_ptr<pharos::Watcher> watcher_;
  std::unique_ptr<pharos::BalancedChannel> balanced_;
  std::shared_ptr<grpc::Channel> first_channel_;
};

}  // namespace

int main() {
  Driver driver;
  for (std::string text; std::getline(std::cin, text);) {
    std::istringstream line(text);
    const std::string verb = Word(line);
    std::cout << driver.Run(verb, line) << '\n' << std::flush;
  }
  return 0;
}
