// A list of keys that is too long for one body, written from one version of the store as fast as
// the client reads.
#pragma once

#include <cstddef>
#include <memory>

#include "base/memory/memory_budget.h"
#include "base/threads/loop.h"
#include "base/threads/published.h"
#include "http/api/key_list.h"
#include "http/server/body_stream.h"

namespace pharos::http {

// A longer list is streamed. A shorter one is encoded once for all who ask for it.
size_t WholeKeyListBytesMax();
// The share that a stream needs.
size_t KeyStreamBytes(const KeyListSize& size);

struct KeyStreamSource {
  KeyList list;
  bool pretty = false;
  std::shared_ptr<const kv::Store> store;
  std::shared_ptr<const Access> access;
  std::shared_ptr<MemoryShare> share;
};
// Its version of the store keeps the values that are replaced meanwhile in memory. The stream fails
// when they become too many. `current` is borrowed.
std::shared_ptr<BodyStream> MakeKeyStream(Loop& loop, const Published<kv::Store>& current,
                                          KeyStreamSource source);

}  // namespace pharos::http
