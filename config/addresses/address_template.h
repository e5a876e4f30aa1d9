// Addresses in a configuration that are found out at start: `{{ GetPrivateIP }}` and its like, in
// the language of https://github.com/hashicorp/go-sockaddr, as its documentation shows it.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "config/addresses/interface_list.h"

namespace pharos::agent {

// Replaces each template of `text` by what it gives for a machine with these `interfaces`:
// pipelines (`{{ GetPrivateInterfaces | include "network" "10.0.0.0/8" | attr "address" }}`),
// variables, `with`, `range`, `if`, `else` and `end`. Text without a template is given back.
//
// InvalidArgument, with what was given and expected, for what is no template, if all of them give
// nothing (with the interfaces there are), and for one that gives more than an address key can
// hold.
absl::StatusOr<std::string> ExpandAddressTemplates(std::string_view text,
                                                   std::span<const InterfaceAddress> interfaces);

struct PartialExpansion {
  std::string text;
  std::string missing;  // Which template gave nothing, in words for the operator; empty: none.
};

// The same, but a template that gives nothing is left out: its interface may appear later.
//
// For kAdvertised, GetInterfaceIP gives no link-local address, and loopback only if the interface
// has nothing else. A pipeline gives a link-local address only if it is IPv4 and there is no other.
absl::StatusOr<PartialExpansion> ExpandAvailableTemplates(
    std::string_view text, std::span<const InterfaceAddress> interfaces,
    AddressUse use = AddressUse::kLocal);

}  // namespace pharos::agent
