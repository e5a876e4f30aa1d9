// Tells whether a list of the HTTP API has changed, without fetching it: a thread keeps a blocking
// query open.
#pragma once

#include <atomic>
#include <future>
#include <string>
#include <thread>

#include "cli/client/api_client.h"

namespace pharos::agent {

class ListWatch {
 public:
  // Unless it `follows`, it starts no thread and reports only the first change.
  ListWatch(const ApiClient& client, std::string path, bool follows);
  ~ListWatch() { stop_.set_value(); }
  ListWatch(const ListWatch&) = delete;
  ListWatch& operator=(const ListWatch&) = delete;

  // Whether the list may have changed since the last call; true at first, and after an error. Read
  // the list afterwards.
  bool TakeChange() { return has_changed_.exchange(false); }

 private:
  void Watch(ApiOptions options, const std::string& path);
  bool WaitForStop(absl::Duration timeout) const;

  std::atomic<bool> has_changed_ = true;
  std::promise<void> stop_;
  const std::future<void> stopped_ = stop_.get_future();
  std::jthread thread_;
};

}  // namespace pharos::agent
