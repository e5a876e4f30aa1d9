// A catalog for tests, changed by commands in text format. All its snapshots stay.
#pragma once

#include <google/protobuf/text_format.h>

#include <memory>
#include <string>
#include <vector>

#include "base/check.h"
#include "registry/catalog.h"

namespace pharos::http {

class TestCatalog {
 public:
  const registry::Snapshot& Apply(const std::string& text) {
    catalog::v1::Command command;
    CHECK(google::protobuf::TextFormat::ParseFromString(text, &command));
    command.set_time_unix_ms(time_unix_ms_);
    const absl::Status status = catalog_.Apply(++index_, command);
    CHECK(status.ok());
    kept_.push_back(catalog_.MakeSnapshot());
    return now();
  }
  const registry::Snapshot& now() const { return *kept_.back(); }
  const registry::Snapshot& before() const { return *kept_[kept_.size() - 2]; }

 private:
  registry::Catalog catalog_{"dc1"};
  uint64_t index_ = 0;
  int64_t time_unix_ms_ = 1'700'000'000'000;
  std::vector<std::unique_ptr<const registry::Snapshot>> kept_;
};

}  // namespace pharos::http
