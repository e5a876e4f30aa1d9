// The usual ways for an event loop to use the process's DiskWriter. Thread-safe.
#pragma once

#include <functional>
#include <string>

#include "absl/status/status.h"
#include "base/log/fault.h"
#include "base/storage/data_file.h"

namespace pharos {

// As DiskWrite::done.
using StoredDone = std::function<void(const absl::Status&)>;

// DataFile::Write, retried until it succeeds. `fault` is as in DiskWrite.
void StoreLater(const DataFile& file, std::string content, Fault fault, StoredDone done = nullptr);

// Runs `read` once on the writer's thread. Unless `done` gets OK, `read` may still be running. It
// is refused while a disk hangs, so that reads cannot fill the queue.
void ReadLater(const std::string& path, std::function<void()> read, StoredDone done = nullptr);

// For a component that stops: waits a few seconds for all writes. If the time runs out, the calls
// that follow during the same stop do not wait again.
void FlushWritesAtStop();

}  // namespace pharos
