#include "http/routes/snapshot_archive.h"

#include <openssl/evp.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <map>
#include <optional>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "base/check.h"
#include "base/json_writer.h"
#include "base/status_macros.h"
#include "http/server/gzip.h"

namespace pharos::http {
namespace {

constexpr char kMeta[] = "meta.json";
constexpr char kState[] = "state.bin";
constexpr char kSums[] = "SHA256SUMS";
constexpr size_t kBlockOctets = 512;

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

// Numbers are octal digits that end in NUL.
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

std::string Sha256(const std::vector<std::string_view>& parts) {
  std::array<unsigned char, EVP_MAX_MD_SIZE> digest{};
  unsigned size = 0;
  EVP_MD_CTX* const context = EVP_MD_CTX_new();
  CHECK(context != nullptr && EVP_DigestInit_ex(context, EVP_sha256(), nullptr) == 1);
  for (const std::string_view part : parts) {
    CHECK(EVP_DigestUpdate(context, part.data(), part.size()) == 1);
  }
  CHECK(EVP_DigestFinal_ex(context, digest.data(), &size) == 1);
  EVP_MD_CTX_free(context);
  return absl::BytesToHexString(
      absl::string_view(reinterpret_cast<const char*>(digest.data()), size));
}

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
  json.Key("Configuration");
  json.BeginObject();
  json.Key("Servers");
  json.BeginArray();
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

using Members = std::map<std::string_view, std::string_view>;

absl::StatusOr<Members> ReadTar(std::string_view tar) {
  Members members;
  while (tar.size() >= kBlockOctets && tar.front() != '\0') {
    Header header;
    std::memcpy(&header, tar.data(), kBlockOctets);
    const std::optional<uint64_t> octets = ReadOctal(header.size), sum = ReadOctal(header.sum);
    tar.remove_prefix(kBlockOctets);
    if (!octets || sum != SumOf(header) || *octets > tar.size()) {
      return absl::DataLossError("the archive is truncated or corrupt");
    }
    const char* const name = tar.data() - kBlockOctets;
    const bool is_file = header.type == '0' || header.type == '\0';
    if (is_file) {
      members.emplace(std::string_view(name, strnlen(name, header.name.size())),
                      tar.substr(0, *octets));
    }
    const size_t padded = *octets + Padding(*octets).size();
    tar.remove_prefix(std::min(padded, tar.size()));
  }
  return members;
}

bool IsTar(std::string_view text) {
  constexpr std::string_view kMagic = "ustar";
  return text.size() >= kBlockOctets && text.substr(offsetof(Header, magic)).starts_with(kMagic);
}

// Each line is a sum, two blanks and a name.
absl::Status CheckSums(const Members& members) {
  for (const char* const name : {kMeta, kState, kSums}) {
    if (!members.contains(name)) {
      return absl::DataLossError(
          absl::StrFormat("the archive has no %s, so it is not a snapshot", name));
    }
  }
  std::map<std::string_view, std::string_view> sums;
  const std::string_view text = members.at(kSums);
  for (const absl::string_view line :
       absl::StrSplit(absl::string_view(text.data(), text.size()), '\n')) {
    const std::pair<absl::string_view, absl::string_view> parts =
        absl::StrSplit(line, absl::MaxSplits("  ", 1));
    sums.emplace(std::string_view(parts.second.data(), parts.second.size()),
                 std::string_view(parts.first.data(), parts.first.size()));
  }
  for (const char* const name : {kMeta, kState}) {
    if (sums[name] == Sha256({members.at(name)})) continue;
    return absl::DataLossError(
        absl::StrFormat("%s is corrupt: its checksum does not match %s", name, kSums));
  }
  return absl::OkStatus();
}

}  // namespace

std::string PackSnapshot(const SnapshotInfo& info, const std::vector<std::string>& image) {
  size_t octets = 0;
  for (const std::string& part : image) octets += part.size();
  const std::string meta = MakeMeta(info, octets);
  const std::string sums = absl::StrCat(
      Sha256({meta}), "  ", kMeta, "\n",
      Sha256(std::vector<std::string_view>(image.begin(), image.end())), "  ", kState, "\n");
  const std::string before = MakeHeader(kMeta, meta.size(), info.time) + meta +
                             Padding(meta.size()) + MakeHeader(kState, octets, info.time);
  const std::string after = Padding(octets) + MakeHeader(kSums, sums.size(), info.time) + sums +
                            Padding(sums.size()) + std::string(2 * kBlockOctets, '\0');
  std::vector<std::string_view> parts = {before};
  parts.insert(parts.end(), image.begin(), image.end());
  parts.push_back(after);
  return Gzip(parts);
}

absl::StatusOr<std::string> UnpackSnapshot(std::string_view packed) {
  ASSIGN_OR_RETURN(std::string text, GunzipAll(packed));
  if (!IsTar(text)) return text;
  ASSIGN_OR_RETURN(const Members members, ReadTar(text));
  RETURN_IF_ERROR(CheckSums(members));
  return std::string(members.at(kState));
}

}  // namespace pharos::http
