// Watches: what a configuration wants to be called when something that is registered changes, as
// plain values.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/time/time.h"
#include "config/definition.h"
#include "config/problems.h"
#include "config/syntax/value.h"

namespace pharos::agent {

// An HTTP endpoint that is sent each new answer.
struct WatchHttpHandler {
  std::string url;  // Empty: a command is called instead.
  std::string method = "POST";
  std::vector<std::string> headers;  // `Name: value`
  absl::Duration timeout = absl::Seconds(10);
  bool tls_skip_verify = false;
  friend bool operator==(const WatchHttpHandler&, const WatchHttpHandler&) = default;
};

enum class WatchedKeys : uint8_t { kNone, kOne, kPrefix };

// The API path of a key or prefix, below /v1/. One leading slash is not part of the key.
std::string KeyPath(std::string_view key);

struct WatchDefinition {
  // The API's path and query whose answer is watched.
  std::string path;
  TextPairs query;
  bool by_hash = false;    // Its changes are told by a hash rather than an index.
  bool of_events = false;  // Its handler gets each event once.
  WatchedKeys keys = WatchedKeys::kNone;
  // A command with its arguments, which gets each new answer on its standard input.
  std::vector<std::string> args;
  WatchHttpHandler http;
  friend bool operator==(const WatchDefinition&, const WatchDefinition&) = default;
};

// Reads the value of `watches` of a checked tree (null: none). What is wrong goes to `problems`:
// unknown fields, a type that is none, no handler, or two. Types of what this version does not have
// (connect_roots, connect_leaf), and key watches that name no key, go to the notes only.
std::vector<WatchDefinition> ReadWatches(const Value* watches, Problems& problems,
                                         DefinitionNotes& notes);

}  // namespace pharos::agent
