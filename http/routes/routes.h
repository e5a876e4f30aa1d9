// The routes that need only replicated state, one file for each group.
#pragma once

#include "http/api/api.h"

namespace pharos::http {

void AddStatusRoutes(Api& api);
void AddCatalogRoutes(Api& api);
void AddHealthRoutes(Api& api);
void AddSummaryRoutes(Api& api);
void AddQueryRoutes(Api& api);
void AddConfigEntryRoutes(Api& api);
void AddOperatorRoutes(Api& api);
void AddSnapshotRoutes(Api& api);
void AddKvRoutes(Api& api);
void AddSessionRoutes(Api& api);
void AddTxnRoutes(Api& api);

}  // namespace pharos::http
