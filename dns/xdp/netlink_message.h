// Builds netlink requests and reads replies, over libnl.
#pragma once

#include <netlink/attr.h>
#include <netlink/msg.h>

#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>
#include <vector>

#include "base/check.h"
#include "base/octets.h"
#include "base/owned.h"

namespace pharos::dns {

using NetlinkMessage = OwnedPtr<nl_msg, nlmsg_free>;

template <typename Header>
NetlinkMessage NewRequest(int type, int flags, Header header) {
  NetlinkMessage message(nlmsg_alloc_simple(type, flags));
  CHECK(message != nullptr && nlmsg_append(message.get(), &header, sizeof header, 4) == 0);
  return message;
}

inline void PutAttribute(const NetlinkMessage& message, int type, const void* data, size_t size) {
  CHECK(nla_put(message.get(), type, static_cast<int>(size), data) == 0);
}

// A message from the kernel: a fixed header and attributes.
template <typename Header>
struct NetlinkReply {
  explicit NetlinkReply(nlmsghdr* whole) : message(whole) {
    if (nlmsg_valid_hdr(whole, sizeof header)) {
      std::memcpy(&header, nlmsg_data(whole), sizeof header);
    }
  }
  nlattr* Find(int type) const { return nlmsg_find_attr(message, sizeof header, type); }

  nlmsghdr* message;
  Header header{};
};

inline nlattr* FindNested(const nlattr* parent, int type) {
  return parent == nullptr
             ? nullptr
             : nla_find(static_cast<nlattr*>(nla_data(parent)), nla_len(parent), type);
}

// An attribute that is missing reads as empty, or as 0.
inline Octets BytesOf(const nlattr* attribute) {
  if (attribute == nullptr) return {};
  return {static_cast<const uint8_t*>(nla_data(attribute)),
          static_cast<size_t>(nla_len(attribute))};
}

template <typename T>
T ValueOf(const nlattr* attribute, size_t index = 0) {
  T value{};
  const Octets bytes = BytesOf(attribute);
  if (bytes.size() >= (index + 1) * sizeof value) {
    std::memcpy(&value, &bytes[index * sizeof value], sizeof value);
  }
  return value;
}

inline uint32_t NumberOf(const nlattr* attribute) { return ValueOf<uint32_t>(attribute); }

inline std::string TextOf(const nlattr* attribute) {
  const std::string_view text = AsText(BytesOf(attribute));
  return std::string(text.substr(0, text.find('\0')));
}

inline std::vector<const nlattr*> ListNested(const nlattr* parent) {
  std::vector<const nlattr*> children;
  if (parent == nullptr) return children;
  int rest = nla_len(parent);
  for (const auto* child = static_cast<const nlattr*>(nla_data(parent)); nla_ok(child, rest);
       child = nla_next(child, &rest)) {
    children.push_back(child);
  }
  return children;
}

}  // namespace pharos::dns
