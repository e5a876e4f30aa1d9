// What was registered at this agent by request, kept in its data directory over restarts: a file
// for each registration, and one for what each TTL check was last told. Each file is read once.
// After that, changes take effect in memory, and the DiskWriter stores them.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "base/mutex.h"
#include "base/storage/data_file.h"
#include "registry/records/types.h"

namespace pharos::agent {

// Leases and TTL states survive the process, but perhaps not the machine: a holder's connection is
// lost with it, and a check is told again within its TTL.
// kAnswered has the target of a UDP check, once that has answered.
enum class Kept { kService, kCheck, kMaintenance, kMaintenanceEnd, kLease, kTtl, kAnswered };

struct KeptRegistration {
  std::string id;            // Of a maintenance, the service's; empty for the node's.
  std::string body;          // As it was requested: JSON, or of a maintenance its reason.
  std::string subject = {};  // Of a maintenance: the rest of its record, as JSON.
};

struct KeptTtl {
  registry::Health status = registry::Health::kCritical;
  std::string output;
  absl::Time deadline;
};

// The outcome of the writes of one request. Thread-safe.
class PendingWrites {
 public:
  void Add();
  void Finish(const absl::Status& status);
  // The first error, or OK. nullopt while a write is unfinished; `then` is called on any thread
  // when that has changed.
  std::optional<absl::Status> Result(std::function<void()> then = nullptr);

 private:
  Mutex mutex_;
  size_t unfinished_ ABSL_GUARDED_BY(mutex_) = 0;
  absl::Status status_ ABSL_GUARDED_BY(mutex_);
  std::function<void()> then_ ABSL_GUARDED_BY(mutex_);
};

// One thread.
class Store {
 public:
  // Reads all files, so not on an event loop. An empty path keeps nothing (-dev). Only the
  // owner of the files repairs them.
  explicit Store(std::string data_dir, bool is_owner = true);
  // For simulations: what is put can be loaded, but there are no files.
  struct InMemory {};
  explicit Store(InMemory) : Store("") { is_in_memory_ = true; }

  using Name = std::pair<Kept, std::string>;  // Of a file; an empty one stands for the folder.
  using Texts = std::map<Name, absl::StatusOr<std::string>>;
  // Whether the disk has failed to return a file or a folder's list. Such files are not damaged:
  // Load leaves them out, and they stay until they are replaced or removed by their ID.
  bool has_unread() const { return !unread_.empty(); }
  // Returns a function that reads those again. It owns all that it uses, and waits for the disk.
  std::function<Texts()> UnreadReader(bool is_owner = true) const;
  // Takes over its result, except for files that have changed since the start. Returns whether
  // there is more to load now.
  bool AddRead(const Texts& texts);

  void Put(Kept kept, const std::string& id, std::string_view body, std::string_view subject = {});
  void Remove(Kept kept, const std::string& id) { RemoveByName(kept, FileName(id)); }
  // With `successor`, the path of a file that replaces this one, it stays until that is stored.
  void RemoveByName(Kept kept, const std::string& name, const std::string& successor = "");
  // TakeWrites returns the writes since the last call of either.
  void BeginRequest() { TakeWrites(); }
  std::shared_ptr<PendingWrites> TakeWrites();

  // nullopt: none is kept, or it could not be read.
  std::optional<KeptRegistration> Find(Kept kept, const std::string& id) const;
  // Everything of a kind, by id. Files that are damaged beyond repair are logged and left where
  // they are, and their names are added to `damaged`.
  std::vector<KeptRegistration> Load(Kept kept, std::set<std::string>* damaged = nullptr) const;
  // The name is a hash of the ID, so it still identifies a damaged file.
  static std::string FileName(const std::string& id);
  std::string Path(Kept kept, const std::string& id) const {
    return File(kept, FileName(id)).path();
  }

  void PutTtl(const std::string& id, const KeptTtl& ttl);
  // nullopt: nothing is known, or it could not be read.
  std::optional<KeptTtl> LoadTtl(const std::string& id) const;

 private:
  // Shared with the write that stores it.
  struct Content {
    std::string text;  // Empty if the file is damaged.
    std::atomic<bool> is_stored = false;
  };

  // Shown by `pharos status` until the registration is replaced or removed.
  static void ReportLoss(Kept kept, const std::string& name, const absl::Status& status);

  static DataFile FileIn(const std::string& data_dir, Kept kept, const std::string& name);
  DataFile File(Kept kept, const std::string& name) const { return FileIn(data_dir_, kept, name); }
  // Notes that the file on the disk is outdated. Returns whether it may exist without being known.
  bool Supersede(const Name& name);
  std::string_view TextOf(Kept kept, const std::string& id) const;
  void PutText(Kept kept, const std::string& id, std::string text);
  void Submit(const DataFile& file, size_t bytes, std::function<absl::Status()> run);

  const std::string data_dir_;
  bool is_in_memory_ = false;
  std::map<Kept, std::map<std::string, std::shared_ptr<Content>>> files_;  // By file name.
  std::set<Name> unread_;
  std::set<Name> superseded_;  // Only of files that may be unread.
  std::shared_ptr<PendingWrites> writes_ = std::make_shared<PendingWrites>();
};

}  // namespace pharos::agent
