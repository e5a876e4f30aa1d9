#include "http/routes/snapshot_archive.h"

#include <openssl/evp.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <map>
#include <optional>
#include <string_view>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "base/check.h"
#include "base/json/json_writer.h"
#include "base/owned.h"
#include "base/status_macros.h"
#include "base/storage/gzip.h"

namespace pharos::http {
namespace {

constexpr char kMeta[] = "meta.json";
constexpr char kState[] = "state.bin";
constexpr char kSums[] = "SHA256SUMS";
constexpr size_t kBlockOctets = 512;
// Twelve octal digits.
constexpr uint64_t kMemberBytesMax = (uint64_t{1} << 36) - 1;
constexpr size_t kSumsBytesMax = size_t{1} << 20;

// A member's header.
struct Header {
  std::array<char, 100> name;
  std::array<char, 8> mode, user, group;
  std::array<char, 12> size, time;
  std::array<char, 8> sum;
  char type;
  std::array<char, 100> link;
  std::array<char, 6> magic;
  std::array<char, 2> version;
  std::array<char, 247> rest;
};
static_assert(sizeof(Header) == kBlockOctets);

// Numbers are octal digits that end in NUL, unless they fill the field.
template <size_t kSize>
void SetOctal(std::array<char, kSize>& field, uint64_t value) {
  const std::string text = absl::StrFormat("%0*o", kSize - 1, value);
  std::copy(text.begin(), text.end(), field.begin());
}

template <size_t kSize>
std::optional<uint64_t> ReadOctal(const std::array<char, kSize>& field) {
  uint64_t value = 0;
  bool any = false;
  for (const char c : field) {
    if (c == '\0' || c == ' ') {
      if (any) break;
      continue;
    }
    if (c < '0' || c > '7') return std::nullopt;
    any = true;
    value = value * 8 + static_cast<uint64_t>(c - '0');
  }
  return value;
}

// Of its octets, those of the sum itself taken as blanks.
uint64_t SumOf(Header header) {
  header.sum.fill(' ');
  std::array<unsigned char, kBlockOctets> octets{};
  std::memcpy(octets.data(), &header, kBlockOctets);
  uint64_t sum = 0;
  for (const unsigned char octet : octets) sum += octet;
  return sum;
}

std::string MakeHeader(std::string_view name, size_t octets, absl::Time time) {
  Header header{};
  std::copy(name.begin(), name.end(), header.name.begin());
  SetOctal(header.mode, 0600);
  SetOctal(header.user, 0);
  SetOctal(header.group, 0);
  SetOctal(header.size, octets);
  SetOctal(header.time, static_cast<uint64_t>(std::max<int64_t>(absl::ToUnixSeconds(time), 0)));
  header.type = '0';
  header.magic = {'u', 's', 't', 'a', 'r', '\0'};
  header.version = {'0', '0'};
  SetOctal(header.sum, SumOf(header));
  return {reinterpret_cast<const char*>(&header), kBlockOctets};
}

std::string Padding(size_t octets) {
  std::string padding((kBlockOctets - octets % kBlockOctets) % kBlockOctets, '\0');
  return padding;
}

class Sha256 {
 public:
  Sha256() {
    CHECK(context_ != nullptr && EVP_DigestInit_ex(context_.get(), EVP_sha256(), nullptr) == 1);
  }
  void Add(std::string_view bytes) {
    CHECK(EVP_DigestUpdate(context_.get(), bytes.data(), bytes.size()) == 1);
  }
  // In hexadecimal.
  std::string Finish() {
    std::array<unsigned char, EVP_MAX_MD_SIZE> digest{};
    unsigned size = 0;
    CHECK(EVP_DigestFinal_ex(context_.get(), digest.data(), &size) == 1);
    return absl::BytesToHexString(
        absl::string_view(reinterpret_cast<const char*>(digest.data()), size));
  }

 private:
  OwnedPtr<EVP_MD_CTX, EVP_MD_CTX_free> context_{EVP_MD_CTX_new()};
};

// As HashiCorp's Raft library has it.
std::string MakeMeta(const SnapshotInfo& info, size_t octets) {
  JsonWriter json(JsonWriter::Style::kCompact);
  json.BeginObject();
  json.IntField("Version", 1);
  json.Field("ID", absl::StrCat(info.term, "-", info.index, "-", absl::ToUnixMillis(info.time)));
  json.UintField("Index", info.index);
  json.UintField("Term", info.term);
  json.Key("Peers");
  json.Null();
  json.BeginObject("Configuration");
  json.BeginArray("Servers");
  for (const SnapshotInfo::Server& server : info.servers) {
    json.BeginObject();
    json.IntField("Suffrage", server.votes ? 0 : 1);
    json.Field("ID", server.id);
    json.Field("Address", server.address);
    json.EndObject();
  }
  json.EndArray();
  json.EndObject();
  json.UintField("ConfigurationIndex", info.index);
  json.UintField("Size", octets);
  json.EndObject();
  return json.Take();
}

// Returns the member's line in SHA256SUMS: a sum, two blanks and a name.
absl::StatusOr<std::string> WriteMember(const char* name, const Blob& content, absl::Time time,
                                        const ByteSink& tar) {
  Sha256 sum;
  RETURN_IF_ERROR(tar(MakeHeader(name, content.size(), time)));
  RETURN_IF_ERROR(content.source()([&](std::string_view piece) {
    sum.Add(piece);
    return tar(piece);
  }));
  RETURN_IF_ERROR(tar(Padding(content.size())));
  return absl::StrCat(sum.Finish(), "  ", name, "\n");
}

bool IsTar(std::string_view text) {
  constexpr std::string_view kMagic = "ustar";
  return text.size() >= kBlockOctets && text.substr(offsetof(Header, magic)).starts_with(kMagic);
}

absl::Status CorruptArchive() { return absl::DataLossError("the archive is truncated or corrupt"); }

// Reads the uncompressed file in pieces of any size.
class ArchiveReader {
 public:
  explicit ArchiveReader(ByteSink image) : image_(std::move(image)) {}

  absl::Status Add(std::string_view piece) {
    const auto take = [&piece](uint64_t bytes) {
      const std::string_view taken = piece.substr(0, bytes);
      piece.remove_prefix(taken.size());
      return taken;
    };
    while (!piece.empty() && state_ != State::kEnded) {
      if (state_ == State::kImageAlone) return image_(piece);
      if (content_left_ > 0) {
        RETURN_IF_ERROR(TakeContent(take(content_left_)));
      } else if (padding_left_ > 0) {
        padding_left_ -= take(padding_left_).size();
      } else {
        header_ += take(kBlockOctets - header_.size());
        if (header_.size() == kBlockOctets) RETURN_IF_ERROR(TakeHeader(std::exchange(header_, {})));
      }
    }
    return absl::OkStatus();
  }

  absl::Status Finish() {
    if (state_ == State::kStart || state_ == State::kImageAlone) return image_(header_);
    if (content_left_ > 0) return CorruptArchive();
    for (const char* const name : {kMeta, kState, kSums}) {
      if (!members_.contains(name)) {
        return absl::DataLossError(
            absl::StrFormat("the archive has no %s, so it is not a snapshot", name));
      }
    }
    std::map<std::string, std::string> sums;
    for (const absl::string_view line : absl::StrSplit(sums_, '\n')) {
      const std::pair<std::string, std::string> parts =
          absl::StrSplit(line, absl::MaxSplits("  ", 1));
      sums.emplace(parts.second, parts.first);
    }
    for (const char* const name : {kMeta, kState}) {
      if (sums[name] == members_[name].Finish()) continue;
      return absl::DataLossError(
          absl::StrFormat("%s is corrupt: its checksum does not match %s", name, kSums));
    }
    return absl::OkStatus();
  }

 private:
  enum class State : uint8_t { kStart, kImageAlone, kMembers, kEnded };

  absl::Status TakeHeader(const std::string& block) {
    if (state_ == State::kStart && !IsTar(block)) {
      state_ = State::kImageAlone;
      return image_(block);
    }
    state_ = block.front() == '\0' ? State::kEnded : State::kMembers;
    if (state_ == State::kEnded) return absl::OkStatus();
    Header header;
    std::memcpy(&header, block.data(), kBlockOctets);
    const std::optional<uint64_t> size = ReadOctal(header.size);
    if (!size || ReadOctal(header.sum) != SumOf(header)) return CorruptArchive();
    content_left_ = *size;
    padding_left_ = Padding(*size).size();
    member_.assign(header.name.data(), strnlen(header.name.data(), header.name.size()));
    const bool is_file = header.type == '0' || header.type == '\0';
    const bool is_known = member_ == kMeta || member_ == kState || member_ == kSums;
    if (!is_file || !is_known || !members_.try_emplace(member_).second) member_.clear();
    return member_ == kSums && *size > kSumsBytesMax ? CorruptArchive() : absl::OkStatus();
  }

  absl::Status TakeContent(std::string_view piece) {
    content_left_ -= piece.size();
    if (member_.empty()) return absl::OkStatus();
    members_[member_].Add(piece);
    if (member_ == kSums) sums_ += piece;
    return member_ == kState ? image_(piece) : absl::OkStatus();
  }

  const ByteSink image_;
  State state_ = State::kStart;
  std::string header_;  // As much as has arrived.
  std::string member_;  // Empty: it is skipped.
  uint64_t content_left_ = 0, padding_left_ = 0;
  std::map<std::string, Sha256> members_;
  std::string sums_;
};

}  // namespace

absl::Status PackSnapshot(const SnapshotInfo& info, const Blob& image, const ByteSink& packed) {
  if (image.size() > kMemberBytesMax) {
    return absl::OutOfRangeError(absl::StrFormat("the snapshot has %d bytes; expected at most %d",
                                                 image.size(), kMemberBytesMax));
  }
  const auto write = [&](const ByteSink& tar) -> absl::Status {
    ASSIGN_OR_RETURN(const std::string meta_sum,
                     WriteMember(kMeta, Blob(MakeMeta(info, image.size())), info.time, tar));
    ASSIGN_OR_RETURN(const std::string state_sum, WriteMember(kState, image, info.time, tar));
    RETURN_IF_ERROR(WriteMember(kSums, Blob(meta_sum + state_sum), info.time, tar).status());
    return tar(std::string(2 * kBlockOctets, '\0'));
  };
  return Gzip(write, packed);
}

absl::Status UnpackSnapshot(const ByteSource& packed, const ByteSink& image) {
  ArchiveReader reader(image);
  RETURN_IF_ERROR(Gunzip(packed, [&reader](std::string_view piece) { return reader.Add(piece); }));
  return reader.Finish();
}

}  // namespace pharos::http
