#include "base/machine/process_arguments.h"

#include <algorithm>
#include <string_view>

namespace pharos {
namespace {

std::vector<std::string>& KeptArguments() {
  static auto* const kept = new std::vector<std::string>;  // Outlives all threads.
  return *kept;
}

bool IsSecretOption(std::string_view option, std::string_view value) {
  if (!option.starts_with('-')) return false;
  option.remove_prefix(option.starts_with("--") ? 2 : 1);
  const bool has_settings = option == "hcl" || option.starts_with("retry-join");
  constexpr std::string_view kWords[] = {"token", "secret", "encrypt"};
  return std::ranges::any_of(kWords, [&](std::string_view word) {
    return option == word || (has_settings && value.find(word) != std::string_view::npos);
  });
}

}  // namespace

void TakeProcessArguments(int argc, char** argv) {
  std::vector<std::string>& kept = KeptArguments();
  kept.assign(argv, argv + argc);
  for (size_t i = 1; i < kept.size(); ++i) {
    const std::string_view argument = kept[i];
    const size_t equals = argument.find('=');
    const bool is_agent_token = i + 1 == kept.size() && i > 3 && kept[2] == "set-agent-token";
    if (is_agent_token || IsSecretOption(kept[i - 1], argument)) {
      std::fill_n(argv[i], argument.size(), 'x');
    } else if (equals != std::string_view::npos &&
               IsSecretOption(argument.substr(0, equals), argument.substr(equals))) {
      std::fill(argv[i] + equals + 1, argv[i] + argument.size(), 'x');
    }
  }
}

const std::vector<std::string>& ProcessArguments() { return KeptArguments(); }

}  // namespace pharos
