#include "rpc/calls/target_watch.h"

namespace pharos::rpc {

bool TargetWatch::Follow(const SteeringInputs& inputs) {
  if (inputs.subjects != subjects_) {
    subjects_ = inputs.subjects;
    const auto tell = [weak = std::weak_ptr(state_)] {
      if (const auto state = weak.lock()) state->changed();
    };
    const uint64_t before = wake_id_;
    wake_id_ = context_.hub.Add({subjects_.begin(), subjects_.end()},
                                [tell](const std::set<registry::Topic>&) { tell(); });
    context_.hub.Remove(before);
    // The inputs were read before they were followed, so they may have changed since.
    LoopMailbox::Post(context_.mailbox, tell);
  }
  std::erase_if(state_->failed,
                [&](const Subject& each) { return !inputs.missing.contains(each); });
  for (const Subject& subject : inputs.missing) {
    if (!state_->failed.contains(subject) && state_->fetching.insert(subject).second)
      Fetch(subject);
  }
  return state_->failed.size() == inputs.missing.size();
}

// A part that has failed is not fetched again here, because the hub keeps asking for it.
void TargetWatch::Fetch(const Subject& subject) {
  WhenThere(context_, {subject},
            [mailbox = context_.mailbox, weak = std::weak_ptr(state_),
             subject](const absl::Status& there) {
              LoopMailbox::Post(mailbox, [weak, subject, has_failed = !there.ok()] {
                const auto state = weak.lock();
                if (state == nullptr) return;
                state->fetching.erase(subject);
                if (has_failed) state->failed.insert(subject);
                state->changed();
              });
            });
}

}  // namespace pharos::rpc
