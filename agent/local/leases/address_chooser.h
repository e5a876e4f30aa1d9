// Chooses between a container's address and its host's, for instances whose program has set none,
// and corrects the choice (docs/decisions/0060-the-address-of-a-program.md). On the thread of
// Leases.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "agent/local/leases/leases.h"
#include "agent/local/leases/placement.h"

namespace pharos::agent {

class AddressChooser {
 public:
  // How long a new instance waits for the first result of its test.
  static constexpr absl::Duration kFirstWait = absl::Milliseconds(500);

  using Then = std::function<void(const discovery::v1::HoldRequest&, const Placements&)>;

  // Both are borrowed.
  AddressChooser(Leases& leases, PortTester& tester) : leases_(leases), tester_(tester) {}

  // Replaces the guessed addresses in an `open` or `register`, and calls `then`, which is to pass
  // it to Leases. `lease_id` may be unknown.
  void Choose(discovery::v1::HoldRequest request, const rpc::FactsByKey& facts,
              const rpc::HolderPlace& place, const std::string& lease_id, Then then);

  // Says how a held instance got its address. Empty for other IDs.
  std::string Explain(const std::string& id) const;

 private:
  struct Item {
    discovery::v1::InstanceSpec* instance;  // In the request.
    std::string key, by_address;
    PortTest::Side preferred, best;
    bool is_waiting = false, is_decided = false;
  };
  struct Choice {
    discovery::v1::HoldRequest request;
    rpc::HolderPlace place;
    std::string lease_id;
    std::vector<Item> items;
    size_t waiting = 0;
    Then then;  // Null once it was called.
  };

  // The same port of the same container, in its own lease or a connected worker's. May be null.
  const Holding* FindKnown(const Choice& choice, const Item& item) const;
  void AddItem(const std::shared_ptr<Choice>& choice, discovery::v1::InstanceSpec& instance,
               const rpc::FactsByKey& facts);
  PortTester::Target MakeTarget(const Choice& choice, const Item& item) const;
  void WaitForFirstResult(const std::shared_ptr<Choice>& choice, size_t index);
  void Finish(Choice& choice);
  // Goes on until one address has answered.
  void KeepTesting(const Choice& choice, const Item& item, const Placement& placement);
  // The leases in which that port of the container still has a guessed address.
  std::vector<Lease*> FindGuessed(const std::string& key, const Placement& container,
                                  uint32_t port) const;

  Leases& leases_;
  PortTester& tester_;
  std::map<std::string, std::shared_ptr<Choice>> waiting_;  // By lease ID, if they name one.
  uint64_t last_test_ = 0;
};

}  // namespace pharos::agent
