#include "cluster/raft/storage/sqlite.h"

#include <sqlite3.h>

#include <cerrno>
#include <system_error>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "base/status_macros.h"

namespace pharos::cluster {

uint64_t Sqlite::Row::Number(int column) const {
  return static_cast<uint64_t>(sqlite3_column_int64(statement_, column));
}

std::string_view Sqlite::Row::Bytes(int column) const {
  const void* const bytes = sqlite3_column_blob(statement_, column);
  return {static_cast<const char*>(bytes),
          static_cast<size_t>(sqlite3_column_bytes(statement_, column))};
}

Sqlite::~Sqlite() {
  for (const auto& [sql, statement] : statements_) sqlite3_finalize(statement);
  sqlite3_close(connection_);
}

absl::Status Sqlite::Open() {
  // unix-excl keeps the index of the write-ahead log on the heap. A mapped file would raise SIGBUS
  // on a full or failing disk.
  RETURN_IF_ERROR(StatusOf(sqlite3_open_v2(
      path_.c_str(), &connection_, SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX, "unix-excl")));
  // A checkpoint would delete what follows the damage in a write-ahead log.
  sqlite3_db_config(connection_, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, nullptr);
  return StatusOf(sqlite3_busy_timeout(connection_, 1000));
}

absl::Status Sqlite::OpenReadOnly() {
  // A file that is open for reading cannot be locked exclusively. Without locks, the pragma still
  // keeps the index of the write-ahead log on the heap.
  RETURN_IF_ERROR(StatusOf(sqlite3_open_v2(
      path_.c_str(), &connection_, SQLITE_OPEN_READONLY | SQLITE_OPEN_NOMUTEX, "unix-none")));
  sqlite3_db_config(connection_, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, nullptr);
  return Run("PRAGMA locking_mode = EXCLUSIVE");
}

absl::Status Sqlite::Run(const char* sql, std::initializer_list<Value> parameters,
                         const std::function<void(Row)>& on_row) {
  sqlite3_stmt*& statement = statements_[sql];
  errno = 0;
  if (statement == nullptr) {
    RETURN_IF_ERROR(StatusOf(sqlite3_prepare_v2(connection_, sql, -1, &statement, nullptr)));
  }
  const absl::Cleanup reset = [&statement] { sqlite3_reset(statement); };
  int position = 0;
  for (const Value& value : parameters) {
    const auto* const bytes = std::get_if<std::string_view>(&value);
    ++position;
    RETURN_IF_ERROR(StatusOf(
        bytes != nullptr
            ? sqlite3_bind_blob64(statement, position, bytes->data(), bytes->size(), nullptr)
            : sqlite3_bind_int64(statement, position,
                                 static_cast<int64_t>(*std::get_if<uint64_t>(&value)))));
  }
  int code = errno = 0;
  while ((code = sqlite3_step(statement)) == SQLITE_ROW) {
    if (on_row != nullptr) on_row(Row(statement));
  }
  return code == SQLITE_DONE ? absl::OkStatus() : StatusOf(code);
}

absl::Status Sqlite::StatusOf(int code) const {
  if (code == SQLITE_OK) return absl::OkStatus();
  // sqlite3_system_errno is not set when a commit fails. SQLite reports a failed read as damage,
  // but the file may be intact.
  const bool is_system_error =
      code == SQLITE_IOERR || code == SQLITE_CANTOPEN || (code == SQLITE_CORRUPT && errno == EIO);
  const int error = code == SQLITE_FULL ? ENOSPC : is_system_error ? errno : 0;
  const std::string message = absl::StrCat(
      path_, ": ", error != 0 ? std::generic_category().message(error) : sqlite3_errstr(code));
  if (error == ENOSPC || error == EDQUOT) return absl::ResourceExhaustedError(message);
  // With our statements, the last three only come from a damaged header, schema or row.
  if ((code == SQLITE_CORRUPT && error == 0) || code == SQLITE_NOTADB || code == SQLITE_ERROR ||
      code == SQLITE_READONLY || code == SQLITE_CONSTRAINT) {
    return absl::DataLossError(message);
  }
  return absl::UnavailableError(message);
}

}  // namespace pharos::cluster
