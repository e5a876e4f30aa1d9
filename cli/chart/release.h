// The names of a Helm release's objects, as charts/pharos renders them.
#pragma once

#include <string>
#include <string_view>

#include "absl/strings/str_cat.h"

namespace pharos::agent::chart {

struct Release {
  std::string name;  // The prefix of its objects' names.
  std::string kubernetes_namespace;

  std::string NameOf(std::string_view component) const {
    return absl::StrCat(name, "-", std::string(component));
  }
};

}  // namespace pharos::agent::chart
