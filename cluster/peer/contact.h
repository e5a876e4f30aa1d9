// What it means that a node talks to a server (docs/decisions/0059-when-a-node-is-alive.md).
#pragma once

#include <cstdint>
#include <initializer_list>
#include <optional>

namespace pharos::cluster {

enum class Contact : uint8_t {
  kMember = 0,
  kUnreachable = 1,  // The agent has found that nobody reaches its advertised address.
  kWrongKey = 2,     // It has no gossip key that the server has or has had.
};

// What ContactReport carries for a NodeKey. The key for kMember is reported in any case.
inline uint64_t ContactKey(uint64_t node_key, Contact contact) {
  return node_key + static_cast<uint64_t>(contact);
}

// `has` tells whether a ContactKey is reported. Nothing if the node talks to no server.
template <typename Has>
std::optional<Contact> FindContact(uint64_t node_key, const Has& has) {
  for (const Contact contact : {Contact::kUnreachable, Contact::kWrongKey, Contact::kMember}) {
    if (has(ContactKey(node_key, contact))) return contact;
  }
  return std::nullopt;
}

}  // namespace pharos::cluster
