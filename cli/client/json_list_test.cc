#include "cli/client/json_list.h"

#include <gtest/gtest.h>

#include <nlohmann/json.hpp>
#include <optional>

namespace pharos::agent {
namespace {

std::optional<nlohmann::json> ReadInPieces(std::string_view text, size_t piece_bytes) {
  nlohmann::json list = nlohmann::json::array();
  JsonListReader reader([&list](const nlohmann::json& element) {
    list.push_back(element);
    return true;
  });
  for (size_t at = 0; at < text.size(); at += piece_bytes)
    reader.Feed(text.substr(at, piece_bytes));
  if (!reader.is_complete()) return std::nullopt;
  return std::make_optional(list);
}

TEST(JsonListReader, ReadsAListHoweverItIsCutAndNoPartOfIt) {
  for (const std::string_view text :
       {"[]", " [ ]", R"(["a,]\"", "\\", {"b": [1, {"c": "}"}]}, 2])"}) {
    for (size_t bytes = 1; bytes <= text.size(); ++bytes) {
      EXPECT_EQ(ReadInPieces(text, bytes).value(), nlohmann::json::parse(text)) << text;
      EXPECT_FALSE(ReadInPieces(text.substr(0, bytes - 1), 3).has_value()) << text;
    }
  }
}

TEST(JsonListReader, RejectsOtherText) {
  for (const char* text : {"{}", "null", "[1,]", "[,1]", "[1 2]", "[1]x", "[1][2]", "[}{]"})
    EXPECT_FALSE(ReadInPieces(text, 2).has_value()) << text;
}

}  // namespace
}  // namespace pharos::agent
