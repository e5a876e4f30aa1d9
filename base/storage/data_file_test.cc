#include "base/storage/data_file.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>

#include "base/files/file.h"

namespace pharos {
namespace {

class DataFileTest : public testing::Test {
 protected:
  ~DataFileTest() override { std::filesystem::remove_all(directory_); }

  DataFile Stored(DataFileOptions options = {}) const {
    options.is_valid = [](std::string_view content) { return content.ends_with(';'); };
    DataFile file(directory_, "folder/name", options);
    EXPECT_TRUE(file.Write(content_).ok());
    return file;
  }
  // Every truncation, and a flipped bit in every byte.
  static std::vector<std::string> DamagedForms(const std::string& path) {
    const std::string intact = *ReadFile(path, 1000);
    std::vector<std::string> forms;
    for (size_t i = 0; i < intact.size(); ++i) {
      forms.push_back(intact.substr(0, i));
      forms.emplace_back(intact)[i] ^= 1;
    }
    return forms;
  }
  static void Overwrite(const std::string& path, std::string_view content) {
    ASSERT_TRUE(ReplaceFileLoosely(path, content).ok());
  }

  const std::string directory_ = testing::TempDir() + "data-file-" + std::to_string(getpid());
  const std::string path_ = directory_ + "/folder/name", copy_ = directory_ + "/copies/folder/name";
  const std::string content_ = "192.0.2.10;";
};

TEST_F(DataFileTest, RepairsAnyDamageToTheFileOrItsCopy) {
  for (const bool editable : {false, true}) {
    const DataFile file = Stored({.durable = false, .editable = editable});
    for (const std::string& path : {path_, copy_}) {
      const std::string intact = *ReadFile(path, 1000);
      for (const std::string& damaged : DamagedForms(path)) {
        Overwrite(path, damaged);
        EXPECT_EQ(file.Read().value_or("error"), content_) << damaged;
        EXPECT_EQ(*ReadFile(path, 1000), intact) << damaged;
      }
    }
  }
}

TEST_F(DataFileTest, OnlyAFileWithoutFsyncThatKeepsItsSizeIsWrittenInPlace) {
  const auto is_in_place = [this](bool durable, const std::string& content) {
    const DataFile file = Stored({.durable = durable});
    const std::string link = directory_ + "/link";
    std::filesystem::remove(link);
    std::filesystem::create_hard_link(path_, link);
    EXPECT_TRUE(file.Write(content).ok());
    EXPECT_EQ(*ReadFile(path_, 1000), content);
    EXPECT_EQ(file.Read().value_or("error"), content);
    return std::filesystem::equivalent(path_, link);
  };
  EXPECT_TRUE(is_in_place(false, "192.0.2.11;"));
  EXPECT_FALSE(is_in_place(false, "192.0.2.1;"));
  EXPECT_FALSE(is_in_place(true, "192.0.2.11;"));
}

TEST_F(DataFileTest, ReportsDamageThatItCannotRepair) {
  const DataFile cache = Stored({.repairable = false});
  Overwrite(path_, "192.0.2.11;");
  EXPECT_EQ(cache.Read().status(), absl::DataLossError(path_ + " is damaged"));

  const DataFile file = Stored();
  for (const std::string& path : {path_, copy_}) {
    std::string text = *ReadFile(path, 1000);
    text[text.size() - 2] ^= 1;
    Overwrite(path, text);
  }
  EXPECT_TRUE(absl::IsDataLoss(file.Read().status())) << "the same bit in both";
}

TEST_F(DataFileTest, AcceptsAValidFileOfAnOlderVersionAndThenProtectsIt) {
  const DataFile file = Stored();
  ASSERT_TRUE(DiscardCopies(directory_).ok());
  Overwrite(path_, "invalid");
  EXPECT_TRUE(absl::IsDataLoss(file.Read().status()));
  Overwrite(path_, "older;");
  EXPECT_EQ(*file.Read(), "older;");
  Overwrite(path_, "other;");
  EXPECT_EQ(*file.Read(), "older;");
}

TEST_F(DataFileTest, AcceptsAnEditOnlyIfItIsEditable) {
  for (const bool editable : {false, true}) {
    const DataFile file = Stored({.editable = editable});
    Overwrite(path_, "edited;");
    EXPECT_EQ(*file.Read(), editable ? "edited;" : content_);
  }
}

TEST_F(DataFileTest, RestoresAMissingFileOnlyOnRequest) {
  const DataFile plain = Stored();
  std::filesystem::remove(path_);
  EXPECT_TRUE(absl::IsNotFound(plain.Read().status()));
  EXPECT_FALSE(std::filesystem::exists(copy_));

  const DataFile restored = Stored({.restore_if_missing = true});
  std::filesystem::remove(path_);
  EXPECT_THAT(ListDataFiles(directory_, "folder"), testing::ElementsAre("name"));
  EXPECT_EQ(*restored.Read(), content_);
  ASSERT_TRUE(restored.Remove().ok());
  EXPECT_TRUE(absl::IsNotFound(restored.Read().status()));

  Stored();
  std::filesystem::remove_all(directory_ + "/folder");
  EXPECT_TRUE(absl::IsNotFound(restored.Read().status())) << "the whole folder was removed";
}

TEST_F(DataFileTest, AFailedWriteChangesNothing) {
  const DataFile file = Stored();
  std::filesystem::create_directory(path_ + ".tmp");
  EXPECT_FALSE(file.Write("new;").ok());
  EXPECT_EQ(*file.Read(), content_);
}

TEST(DataFile, StoresNothingWithoutADirectory) {
  const DataFile file("", "name");
  EXPECT_TRUE(file.Write("content").ok());
  EXPECT_TRUE(absl::IsNotFound(file.Read().status()));
}

}  // namespace
}  // namespace pharos
