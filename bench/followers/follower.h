// A simulated client agent. It chooses a server, connects and resumes as ReplicaCatalog does, but
// only notes which changes arrive and does not apply them.
#pragma once

#include <grpcpp/grpcpp.h>

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "cluster/paths/server_choice.h"
#include "proto/peer.grpc.pb.h"

namespace pharos::bench {

// What all followers share.
struct Fleet {
  static constexpr size_t kEntriesMax = 1'000'000;

  std::vector<std::string> servers;
  std::shared_ptr<grpc::ChannelCredentials> credentials;
  uint32_t size = 0;
  // Followers that wait for their first message.
  std::atomic<uint32_t> connecting{0};
  uint32_t connecting_max = UINT32_MAX;
  std::atomic<uint64_t> messages{0}, images{0}, streams{0};
  std::atomic<uint32_t> in_step{0};  // Followers that have all of a server with a leader.
  // By log index: how many followers have the entry, and when the last one got it (NowMs).
  std::vector<std::atomic<uint32_t>> arrivals = std::vector<std::atomic<uint32_t>>(kEntriesMax);
  std::vector<std::atomic<uint64_t>> complete_ms = std::vector<std::atomic<uint64_t>>(kEntriesMax);
};

// Lives until the process ends.
class Follower {
 public:
  Follower(Fleet& fleet, std::string name);
  // Connects if there is no stream, and leaves a server that is silent.
  void Tick(uint64_t now_ms);

 private:
  class Stream;

  void OnResponse(const peer::v1::FollowResponse& response);
  void OnImagePart(const peer::v1::ImagePart& part) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void OnEnded();
  // As an agent does before it compares its registrations with the catalog.
  void AskReadIndex() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  Fleet& fleet_;
  const std::string name_;
  Mutex mutex_;
  cluster::ServerChoice choice_ ABSL_GUARDED_BY(mutex_);
  std::string address_ ABSL_GUARDED_BY(mutex_);
  std::shared_ptr<peer::v1::CatalogServer::Stub> stub_ ABSL_GUARDED_BY(mutex_);
  std::shared_ptr<grpc::ClientContext> stream_ ABSL_GUARDED_BY(mutex_);  // Null: there is none.
  uint64_t heard_ms_ ABSL_GUARDED_BY(mutex_) = 0, index_ ABSL_GUARDED_BY(mutex_) = 0;
  std::string cluster_id_ ABSL_GUARDED_BY(mutex_), image_start_ ABSL_GUARDED_BY(mutex_);
  bool in_step_ ABSL_GUARDED_BY(mutex_) = false, connecting_ ABSL_GUARDED_BY(mutex_) = false;
};

}  // namespace pharos::bench
