// What readers on any thread look at without a lock while its one writer goes on changing it
// (read-copy-update, as in base/threads/published.h): the writer takes a part out of reach, and it
// is freed once no reader can hold it. For structures of many parts; a value that is replaced as a
// whole is a Published.
#pragma once

#include <cstddef>
#include <memory>
#include <utility>
#include <vector>

#include "base/threads/published.h"

namespace pharos {

namespace rcu_internal {

// Stands for all that is read under an RcuGuard.
const published_internal::Cell* Everything();
// What was done under guards that are gone comes before what follows.
void AfterGuards();

}  // namespace rcu_internal

// While it is held nothing is freed that could be reached when it was made. For short use on one
// thread.
class RcuGuard {
 public:
  RcuGuard() { published_internal::ReadLock(); }
  ~RcuGuard() { published_internal::ReadUnlock(rcu_internal::Everything()); }
  RcuGuard(const RcuGuard&) = delete;
  RcuGuard& operator=(const RcuGuard&) = delete;
};

// Parts out of reach, by what owns them (a std::unique_ptr of some kind). On the writer's thread;
// destroyed when nobody reads any more.
template <typename Owner>
class RcuTrash {
 public:
  void Add(Owner owner) {
    if (batch_ == nullptr) batch_ = std::make_unique<Batch>();
    batch_->owners.push_back(std::move(owner));
    if (batch_->owners.size() < kBatch) return;
    retirement_.Retire(batch_.release());
    retirement_.Reclaim();
  }

 private:
  // So many are freed together, as waiting for readers has its price.
  static constexpr size_t kBatch = 64;
  struct Batch : published_internal::Cell {
    ~Batch() override { rcu_internal::AfterGuards(); }
    std::vector<Owner> owners;
  };

  published_internal::Retirement retirement_;
  std::unique_ptr<Batch> batch_;
};

}  // namespace pharos
