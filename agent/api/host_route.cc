// /v1/agent/host: the agent's machine, with the member names of Consul.

#include <sys/statvfs.h>
#include <sys/sysinfo.h>
#include <sys/utsname.h>

#include <array>
#include <memory>
#include <optional>
#include <string>
#include <thread>

#include "agent/api/agent_api.h"
#include "base/files/mount_table.h"
#include "base/machine/proc_file.h"
#include "base/storage/store_later.h"
#include "base/times.h"

namespace pharos::agent {
namespace {

// What may be slow to read. It is empty if the disk does not answer in time.
struct HostFiles {
  KeyedLines processor, release;
  std::string data_path, file_system;
  std::optional<struct statvfs> usage;
};

HostFiles ReadHostFiles(const std::string& data_path) {
  HostFiles files{ReadKeyedLines("/proc/cpuinfo"),
                  ReadKeyedLines("/etc/os-release", '='),
                  data_path,
                  FindMountOf(data_path).value_or(MountEntry()).file_system,
                  {}};
  if (statvfs(data_path.c_str(), &files.usage.emplace()) != 0) files.usage.reset();
  return files;
}

void WriteUsage(uint64_t used, uint64_t usable, JsonWriter& json) {
  json.UintField("used", used);
  json.Key("usedPercent");
  json.Double(usable == 0 ? 0 : 100 * static_cast<double>(used) / static_cast<double>(usable));
}

void WriteHostMemory(JsonWriter& json) {
  const KeyedLines lines = ReadKeyedLines("/proc/meminfo");
  const auto bytes = [&lines](const char* key) { return LeadingNumber(lines, key) * 1024; };
  json.BeginObject("Memory");
  json.UintField("total", bytes("MemTotal"));
  json.UintField("available", bytes("MemAvailable"));
  json.UintField("free", bytes("MemFree"));
  WriteUsage(bytes("MemTotal") - bytes("MemAvailable"), bytes("MemTotal"), json);
  json.EndObject();
}

void WriteHostProcessors(KeyedLines processor, JsonWriter& json) {
  json.BeginArray("CPU");
  for (unsigned i = 0; i < std::thread::hardware_concurrency(); ++i) {
    json.BeginObject();
    json.IntField("cpu", i);
    json.Field("vendorId", processor["vendor_id"]);
    json.Field("modelName", processor["model name"]);
    json.EndObject();
  }
  json.EndArray();
}

void WriteHostSystem(KeyedLines release, JsonWriter& json) {
  utsname system{};
  uname(&system);
  struct sysinfo load {};
  sysinfo(&load);
  json.BeginObject("Host");
  json.Field("hostname", system.nodename);
  json.IntField("uptime", load.uptime);
  json.Field("os", "linux");
  json.Field("platform", release["ID"]);
  json.Field("platformVersion", release["VERSION_ID"]);
  json.Field("kernelVersion", system.release);
  json.Field("kernelArch", system.machine);
  json.EndObject();
}

void WriteHostDisk(const HostFiles& files, JsonWriter& json) {
  json.BeginObject("Disk");
  if (files.usage) {
    const uint64_t block = files.usage->f_frsize, free = files.usage->f_bavail * block,
                   used = (files.usage->f_blocks - files.usage->f_bfree) * block;
    json.Field("path", files.data_path);
    json.Field("fstype", files.file_system);
    json.UintField("total", files.usage->f_blocks * block);
    json.UintField("free", free);
    WriteUsage(used, used + free, json);
  }
  json.EndObject();
}

// `read` is the result of reading `files`.
http::Response DescribeHost(const HostFiles& files, const absl::Status& read, JsonWriter json) {
  json.BeginObject();
  WriteHostMemory(json);
  WriteHostProcessors(files.processor, json);
  WriteHostSystem(files.release, json);
  WriteHostDisk(files, json);
  json.IntField("CollectionTime", absl::ToUnixNanos(WallTime::Now()));
  if (read.ok()) {
    json.RawField("Errors", "null");
  } else {
    json.StringsField("Errors", std::array{std::string(read.message())});
  }
  json.EndObject();
  return http::JsonResponse(json.Take());
}

void AnswerHost(http::Api& api, const std::string& path,
                const std::shared_ptr<http::Exchange>& exchange) {
  const auto files = std::make_shared<HostFiles>();
  ReadLater(
      path + "/", [path, files] { *files = ReadHostFiles(path); },
      [&api, mailbox = api.mailbox(), exchange, files](const absl::Status& status) {
        LoopMailbox::Post(mailbox, [&api, exchange, files, status] {
          exchange->Respond(DescribeHost(status.ok() ? *files : HostFiles(), status,
                                         api.MakeJson(exchange->request())));
        });
      });
}

}  // namespace

void AddHostRoute(http::Api& api, const AgentApi& agent) {
  api.router().Add(
      http::Method::kGet, "/v1/agent/host", http::kReadOperator,
      [&api, &agent](const std::shared_ptr<http::Exchange>& exchange, const std::string&) {
        const std::string& data_dir = agent.config.data_dir;
        AnswerHost(api, data_dir.empty() ? "/" : data_dir, exchange);
      });
}

}  // namespace pharos::agent
