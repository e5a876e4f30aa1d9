// Why an import must not go on, as keys in one folder of the target. Other imports and the target's
// servers read them there.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "cli/client/api_client.h"

namespace pharos::agent {

class StoredReasons {
 public:
  // `folder` ends in a slash; if it is empty, they are only kept in memory. The keys get `flags`.
  StoredReasons(const ApiClient& target, std::string folder, uint64_t flags = 0)
      : target_(target), folder_(std::move(folder)), flags_(flags) {}

  // By the name of the key in the folder.
  const std::map<std::string, std::string>& all() const { return all_; }
  // Takes effect at once, and is stored by the next Save. An empty reason removes it.
  void Set(const std::string& name, const std::string& reason);
  absl::Status Save();
  // Saves, and then reads what other imports have changed.
  absl::Status Load();

 private:
  const ApiClient& target_;
  const std::string folder_;
  const uint64_t flags_;
  std::map<std::string, std::string> all_;
  std::set<std::string> unsaved_;
};

}  // namespace pharos::agent
