// Compression of a body that is produced while it is sent.
#pragma once

#include <memory>

#include "base/memory/memory_budget.h"
#include "http/server/body_stream.h"
#include "http/server/pool_tasks.h"

namespace pharos::http {

// Null if `share` has no room for the compressor. `tasks` outlives the result.
std::shared_ptr<BodyStream> MakeGzipStream(std::shared_ptr<BodyStream> plain, PoolTasks& tasks,
                                           std::shared_ptr<MemoryShare> share);

}  // namespace pharos::http
