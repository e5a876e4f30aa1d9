// What every client of ours does to have a connection: takes the agents in turn, with pauses that
// grow, and without the program noticing the threads that this takes.
#pragma once

#include <grpcpp/channel.h>
#include <grpcpp/client_context.h>
#include <signal.h>
#include <unistd.h>

#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "agent_settings.h"
#include "base/mutex.h"
#include "pharos/agents.h"

namespace pharos::client {

// Threads that are started while one lives, ours and gRPC's, take no signal that is meant for the
// program: who waits for SIGTERM in main() gets it.
class SignalsBlocked {
 public:
  SignalsBlocked();
  SignalsBlocked(const SignalsBlocked&) = delete;
  SignalsBlocked& operator=(const SignalsBlocked&) = delete;
  ~SignalsBlocked();

 private:
  sigset_t before_;
};

template <typename Work>
std::thread StartThread(Work work) {
  const SignalsBlocked blocked;
  return std::thread(std::move(work));
}

// A forked child has a copy of the object, but neither its threads nor its connections: there it
// does nothing, not even end.
class Origin {
 public:
  bool is_here() const { return getpid() == process_; }

 private:
  const pid_t process_ = getpid();
};

// What calls return in a forked child.
grpc::Status InForkedChild();

// Chooses the agent for one stream at a time. With several agents, a thread of its own ends the
// stream when there is a better one: any that is serving if the current one is cut off, and
// otherwise the first.
//
// The owner's thread calls RunStream and Next in a loop. Any thread may call the rest.
class Connection {
 public:
  // Makes the call and returns its status when it has ended.
  using Stream =
      std::function<grpc::Status(const std::shared_ptr<grpc::Channel>&, grpc::ClientContext&)>;

  // `service` is the gRPC service whose health decides whether an agent is serving.
  Connection(const Agents& agents, std::string service, std::chrono::milliseconds backoff_min,
             std::chrono::milliseconds backoff_max);
  ~Connection();

  // Returns why the stream could not start or has ended; OK if Stop or a move ended it.
  grpc::Status RunStream(const Stream& stream);
  // Selects the next agent, after a growing pause unless this is a move. False after Stop.
  bool Next();
  // Cancels the stream and allows no other.
  void Stop();

  // The stream works: the next pause is the shortest again.
  void Succeeded();
  // Records what the agent said of itself, and returns it as a status. A reason without
  // `cut_off`, such as an unreachable datacenter, is an error that another agent would not fix.
  grpc::Status SetAgentState(bool cut_off, const std::string& reason);
  // OK while the stream works and its agent reports no problem; otherwise each agent's last error.
  grpc::Status status() const;
  // Passes an error to the program's callback. The caller must hold no lock.
  void Report(const grpc::Status& status) const;

  // The agent in use; the first is the one of this machine.
  size_t at() const;
  size_t size() const { return settings_.size(); }
  // This machine's address on the route to the agent in use, or on the default route if that agent
  // is at a loopback address or a Unix socket. Empty if there is none. May wait for a DNS lookup.
  std::string OwnAddress() const;

 private:
  grpc::Status Prepare(size_t agent, grpc::ClientContext& context,
                       std::shared_ptr<grpc::Channel>& channel)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Both release the mutex while they wait, and return false after Stop.
  bool Sleep(std::chrono::milliseconds pause) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool Serves(size_t agent) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Monitor();

  const AgentSettings settings_;
  const std::string service_;
  const std::chrono::milliseconds backoff_min_, backoff_max_;
  mutable Mutex mutex_;
  std::condition_variable_any stop_;
  std::chrono::milliseconds backoff_ ABSL_GUARDED_BY(mutex_);
  std::minstd_rand random_ ABSL_GUARDED_BY(mutex_);
  std::vector<std::shared_ptr<grpc::Channel>> channels_ ABSL_GUARDED_BY(mutex_);  // By agent.
  std::vector<grpc::Status> errors_ ABSL_GUARDED_BY(mutex_);                      // By agent.
  size_t at_ ABSL_GUARDED_BY(mutex_) = 0;
  uint64_t streams_ ABSL_GUARDED_BY(mutex_) = 0;                    // How many were started.
  grpc::ClientContext* context_ ABSL_GUARDED_BY(mutex_) = nullptr;  // Of the stream.
  grpc::ClientContext* probe_ ABSL_GUARDED_BY(mutex_) = nullptr;    // Of the health check.
  bool working_ ABSL_GUARDED_BY(mutex_) = false;
  bool cut_off_ ABSL_GUARDED_BY(mutex_) = false;
  bool stale_ ABSL_GUARDED_BY(mutex_) = false;  // Cut off, or another reason was given.
  bool stopped_ ABSL_GUARDED_BY(mutex_) = false;
  std::optional<size_t> move_to_ ABSL_GUARDED_BY(mutex_);
  std::chrono::steady_clock::time_point move_from_ ABSL_GUARDED_BY(mutex_);  // No move before.
  std::thread monitor_;
};

// Up to 256 IP addresses of this machine. Empty if a sandbox hides them.
std::vector<std::string> MachineAddresses();

}  // namespace pharos::client
