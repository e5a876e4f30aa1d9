// The state directory of the machine where `pharos setup secure` begins: the CA, the management
// token, and a directory for each node.
#pragma once

#include <ostream>
#include <string>
#include <utility>
#include <vector>

#include "cli/setup/secure_view.h"
#include "net/tls/certificate_authority.h"

namespace pharos::agent {

class SecureState {
 public:
  struct Options {
    std::string directory;
    std::string ca_file, key_file;  // The cluster's CA, if the operator names it.
  };
  // `view` and `out` are borrowed.
  SecureState(Options options, SecureView& view, std::ostream& out)
      : options_(std::move(options)), view_(view), out_(out) {}

  const std::string& directory() const { return options_.directory; }
  bool exists() const;
  std::string NodeFolder(const SecuredNode& node) const;

  // For the nodes of the view that lack them. Also copies this node's directory to its place.
  absl::Status MakeFolders();
  absl::Status MakeTokens();
  // Both for a node that joins a secure cluster, from what the cluster uses now.
  absl::Status Add(const SecuredNode& node);
  void SayWhereFoldersGo(const std::vector<SecuredNode>& nodes) const;

 private:
  std::string DatacenterOf(const SecuredNode& node) const;
  NodeSecrets NewSecrets(const SecuredNode& node) const;
  absl::Status MakeFolder(const SecuredNode& node);
  absl::Status MakeTokensOf(const ApiClient& client, const SecuredNode& node,
                            const NodeSecrets& secrets);
  absl::StatusOr<ApiClient> ManagementClient();

  // The parts of Add. Each adds what it cannot provide to `missing`.
  void AddGossipKey(const ApiClient& client, const SecuredNode& node, NodeSecrets& secrets,
                    std::vector<std::string>& missing) const;
  absl::Status AddCertificate(const SecuredNode& node, NodeSecrets& secrets,
                              std::vector<std::string>& missing) const;
  void AddTokens(const ApiClient& client, const SecuredNode& node, NodeSecrets& secrets) const;

  const Options options_;
  SecureView& view_;
  std::ostream& out_;
};

}  // namespace pharos::agent
