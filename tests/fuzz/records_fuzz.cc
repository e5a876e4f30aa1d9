// Own records, one a line: each that is accepted can be read from a message, and every chain ends.
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_split.h"
#include "base/check.h"
#include "config/keys/record_text.h"
#include "dns/answer/record_answer.h"
#include "dns/wire/rdata.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace dns = pharos::dns;
  const std::vector<std::string> lines =
      absl::StrSplit(std::string(pharos::AsText(pharos::Octets(data, size))), '\n');
  std::vector<dns::Record> records;
  for (const std::string& line : lines) {
    const absl::StatusOr<dns::Record> record = pharos::agent::ParseRecordText(line);
    if (!record.ok()) continue;
    CHECK(record->ttl_s <= INT32_MAX);
    std::vector<uint8_t> read;
    CHECK(dns::ReadRdata(record->rdata, 0, record->rdata.size(), record->type, record->rr_class,
                         read));
    records.push_back(*record);
  }
  bool is_refused = false;
  dns::AnswerConfig config;
  config.records = std::make_shared<const dns::OwnRecords>(records, std::span<const dns::Name>(),
                                                           [&](size_t index, std::string_view) {
                                                             CHECK(index < records.size());
                                                             is_refused = true;
                                                           });
  if (is_refused) return 0;
  for (const dns::Record& record : records) {
    const auto own = dns::FindRecordAnswer(config, {.qname = record.owner, .qtype = record.type});
    CHECK(own && !own->answer.empty() && own->answer.front().type == record.type);
    CHECK(dns::FindRecordAnswer(config, {.qname = record.owner}).has_value());
  }
  return 0;
}
