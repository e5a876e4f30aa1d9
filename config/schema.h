// Every key a configuration may hold, and the check of a tree against that list.
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "config/problems.h"
#include "config/security_settings.h"
#include "config/syntax/value.h"

namespace pharos::agent {

enum class KeyType : uint8_t {
  kBool,
  kInt,
  kFloat,
  kText,
  kDuration,  // A text in Go's form: "10s".
  kPort,      // An integer to 65535; 0 and below turn the listener off.
  kTextList,
  kTextMap,
  kDurationMap,
  kTextListMap,
  kDefinition,   // A service, a check or a watch (definition.h looks into it).
  kDefinitions,  // A list of them.
  kAnything,     // Not looked into.
};

// Whether this version of the agent does anything with a key, so that one it merely accepts can be
// named in the log.
enum class Effect : uint8_t { kNone, kYes };

// Whether a changed key takes effect at a reload or only at the next start.
enum class Change : uint8_t { kRestart, kReload };

struct Config;
class Settings;

struct Key {
  using AddGuards = void (*)(const Config&, Guards&);

  // Makes the key a security setting. `outranked` are other keys for it, the weakest first.
  Key Protect(SecuritySetting::Guard guard, std::vector<std::string> outranked = {}) && {
    outranked.emplace_back(path);
    security_settings.push_back({guard, std::move(outranked)});
    return std::move(*this);
  }
  // The same for a field in a block of type kAnything.
  Key ProtectField(SecuritySetting::Guard guard, const std::string& field) && {
    security_settings.push_back({guard, {std::string(path) + "." + field}});
    return std::move(*this);
  }
  // For a key that protects a listener. `add` gets the finished
  // configuration, whether or not the key is set.
  Key Record(AddGuards add) && {
    guards.push_back(add);
    return std::move(*this);
  }

  std::string_view path;  // Keys joined by dots: dns_config.soa.refresh.
  KeyType type;
  Effect effect;
  Change change;
  // Takes the key into the configuration. Called only if it is set; may be null.
  std::function<void(const Settings&, std::string_view path, Config&)> read;
  // For a key without effect: what the operator is warned of when it is set. May be empty.
  std::string_view consequence = {};
  std::vector<SecuritySetting> security_settings = {};
  std::vector<AddGuards> guards = {};
};

// The rows of config/keys/schema_table.cc. One without a path derives a default, and is always
// applied.
const std::vector<Key>& KeysInOrderOfReading();

// The whole table, sorted by path. A path that others go through (dns_config) is a group and has no
// row of its own.
std::span<const Key> ConfigKeys();

// The row of `path`, or null.
const Key* FindKey(std::string_view path);

// Checks one source's tree: every key known, every value of its type, durations and ports readable.
// What is not goes to `problems` in Consul's words, and out of lists and maps. Returns the tree
// with nulls left out, lists of one object unwrapped where an object belongs, and each `service`
// and `check` put into `services` and `checks`.
Value CheckAgainstSchema(const Value& tree, Problems& problems);

// `entry` of a map whose keys are `known`: `invalid config key ui_confg; did you mean ui_config?`,
// the key written behind `path`; or what replaced it (retired_keys.h).
std::string UnknownKeyMessage(std::string_view path, const Entry& entry,
                              std::span<const std::string_view> known);

// `'server' expected type 'bool', got unconvertible type 'string'`, with a hint where there is one.
std::string WrongTypeMessage(std::string_view path, std::string_view expected, const Value& value);

}  // namespace pharos::agent
