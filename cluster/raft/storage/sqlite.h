// A connection to an SQLite database, with the project's error codes.
#pragma once

#include <cstdint>
#include <functional>
#include <initializer_list>
#include <map>
#include <string>
#include <string_view>
#include <variant>

#include "absl/status/status.h"

struct sqlite3;
struct sqlite3_stmt;

namespace pharos::cluster {

// One thread at a time. Errors start with the file's path: ResourceExhausted for a full disk,
// DataLoss for damage, otherwise Unavailable.
class Sqlite {
 public:
  using Value = std::variant<uint64_t, std::string_view>;

  // Valid during the callback.
  class Row {
   public:
    explicit Row(sqlite3_stmt* statement) : statement_(statement) {}
    uint64_t Number(int column) const;
    std::string_view Bytes(int column) const;

   private:
    sqlite3_stmt* statement_;
  };

  explicit Sqlite(std::string path) : path_(std::move(path)) {}
  // Changes no file.
  ~Sqlite();
  Sqlite(const Sqlite&) = delete;
  Sqlite& operator=(const Sqlite&) = delete;

  // The file exists. Only connections of this process can use it meanwhile.
  absl::Status Open();
  // Needs no right to write, nor free space. No other connection may be open.
  absl::Status OpenReadOnly();
  // `sql` is a string literal with one statement, which is prepared once.
  absl::Status Run(const char* sql, std::initializer_list<Value> parameters = {},
                   const std::function<void(Row)>& on_row = nullptr);
  const std::string& path() const { return path_; }

 private:
  absl::Status StatusOf(int code) const;

  const std::string path_;
  sqlite3* connection_ = nullptr;
  std::map<const char*, sqlite3_stmt*> statements_;
};

}  // namespace pharos::cluster
