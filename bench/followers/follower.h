// A simulated client agent. It chooses a server, connects and resumes as ReplicaCatalog does, but
// only notes which changes arrive and does not apply them.
#pragma once

#include <grpcpp/grpcpp.h>

#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "cluster/follow/server_choice.h"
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
  void OnImagePart(const peer::v1::ImagePart& part);
  void OnEnded();
  // As an agent does before it compares its registrations with the catalog.
  void AskReadIndex();

  Fleet& fleet_;
  const std::string name_;
  std::mutex mutex_;
  cluster::ServerChoice choice_;
  std::string address_;
  std::shared_ptr<peer::v1::CatalogServer::Stub> stub_;
  std::shared_ptr<grpc::ClientContext> stream_;  // Null: there is none.
  uint64_t heard_ms_ = 0, index_ = 0;
  std::string cluster_id_, image_start_;
  bool in_step_ = false, connecting_ = false;
};

}  // namespace pharos::bench
