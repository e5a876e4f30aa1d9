// Follows the services that a steered name leads to, and fetches those that the agent lacks.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <utility>

#include "rpc/calls/context.h"
#include "rpc/calls/steered_service.h"

namespace pharos::rpc {

// On the thread `grpc`.
class TargetWatch {
 public:
  // `changed` is called whenever the name has to be looked at again, but never from within Follow.
  // It may destroy the watch.
  TargetWatch(const Context& context, std::function<void()> changed)
      : context_(context), state_(std::make_shared<State>(std::move(changed))) {}
  ~TargetWatch() { context_.hub.Remove(wake_id_); }
  TargetWatch(const TargetWatch&) = delete;
  TargetWatch& operator=(const TargetWatch&) = delete;

  // Follows these inputs instead of the earlier ones. False while any of them is being fetched:
  // what was made from them must then not be sent.
  bool Follow(const SteeringInputs& inputs);

  // About how much memory it holds.
  size_t bytes() const { return (subjects_.size() + 1) * kSubjectBytes; }

 private:
  static constexpr size_t kSubjectBytes = 512;

  struct State {
    explicit State(std::function<void()> given) : changed(std::move(given)) {}
    std::function<void()> changed;
    std::set<Subject> fetching, failed;
  };

  void Fetch(const Subject& subject);

  const Context& context_;
  const std::shared_ptr<State> state_;  // Callbacks hold it only while they run.
  std::set<Subject> subjects_;
  uint64_t wake_id_ = 0;
};

}  // namespace pharos::rpc
