// The body of /v1/catalog/services: each name, with all tags of the instances that fit.
#pragma once

#include <cstddef>

#include "base/json/json_writer.h"
#include "http/api/read_options.h"
#include "http/filter/read_filter.h"
#include "http/filter/record_schemas.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::http {

// For Reading::cost.
size_t CostOfServiceList(const registry::Snapshot& snapshot, const ReadScope& scope);

void WriteServiceList(const registry::Snapshot& snapshot, const ReadScope& scope,
                      const ReadFilter<CatalogServiceView>& filter, JsonWriter& json);

}  // namespace pharos::http
