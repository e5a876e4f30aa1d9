// A link without a target hides settings, which may or may not have guarded a listener. So each
// start records in data_dir which guards are on, and a start with such a link compares them. The
// record has the names of guards and no secrets.
#pragma once

#include "config/load/load.h"

namespace pharos::agent {

// Does nothing without a broken link. Otherwise closes each listener that has lost a guard since
// RecordGuards.
void CloseListenersThatLostGuards(LoadedConfig& loaded);

// After a start. Keeps the earlier record while a listener is closed. Does not wait for the disk.
void RecordGuards(const Config& config);

}  // namespace pharos::agent
