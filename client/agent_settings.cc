#include "agent_settings.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <grpcpp/create_channel.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdlib>
#include <map>
#include <sstream>
#include <string_view>
#include <system_error>
#include <utility>

namespace pharos::client {
namespace {

constexpr size_t kFileBytesMax = size_t{4} << 20;

Variable ReadExactVariable(std::string name) {
  const char* const value = std::getenv(name.c_str());
  return {std::move(name), value == nullptr ? "" : value};
}

Variable ReadVariable(const std::string& name) {
  Variable ours = ReadExactVariable("PHAROS_" + name);
  return ours.value.empty() ? ReadExactVariable("CONSUL_" + name) : ours;
}

std::string Trim(const std::string& text) {
  constexpr std::string_view kSpace = " \t\r\n";
  const size_t first = text.find_first_not_of(kSpace);
  if (first == std::string::npos) return "";
  return text.substr(first, text.find_last_not_of(kSpace) + 1 - first);
}

grpc::Status Misconfigured(const std::string& message) {
  return {grpc::StatusCode::FAILED_PRECONDITION, message};
}

// Leaves `contents` alone if the variable is not set.
grpc::Status ReadNamedFile(const Variable& path, std::string& contents) {
  if (path.value.empty()) return grpc::Status::OK;
  contents.clear();
  // Without O_NONBLOCK, a pipe without a writer would block for ever.
  const int file = open(path.value.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK);
  ssize_t count = file < 0 ? -1 : 1;
  std::array<char, 4096> block;
  while (count > 0 && contents.size() <= kFileBytesMax) {
    count = read(file, block.data(), block.size());
    if (count > 0) contents.append(block.data(), static_cast<size_t>(count));
  }
  const int error = count < 0 ? errno : EFBIG;
  if (file >= 0) close(file);
  if (count == 0) return grpc::Status::OK;
  return Misconfigured("cannot read " + path.name + " \"" + path.value +
                       "\": " + std::generic_category().message(error));
}

// gRPC would fail with "empty address list" for such a file.
grpc::Status ReadPemFile(const Variable& path, std::string& contents) {
  grpc::Status status = ReadNamedFile(path, contents);
  if (!status.ok() || path.value.empty() || contents.find("-----BEGIN ") != std::string::npos) {
    return status;
  }
  return Misconfigured(path.name + " is \"" + path.value + "\"; expected a PEM file");
}

// gRPC sends this after the metadata of the channel's own credentials. The agent prefers
// x-consul-token and then the first authorization, so a token in those credentials wins.
class FallbackToken final : public grpc::MetadataCredentialsPlugin {
 public:
  explicit FallbackToken(std::string token) : token_(std::move(token)) {}
  bool IsBlocking() const override { return false; }
  grpc::Status GetMetadata(grpc::string_ref, grpc::string_ref, const grpc::AuthContext&,
                           std::multimap<std::string, std::string>* metadata) override {
    metadata->emplace("authorization", "Bearer " + token_);
    return grpc::Status::OK;
  }

 private:
  const std::string token_;
};

bool IsHostName(std::string_view name) {
  constexpr std::string_view kAllowed =
      "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.";
  if (name.find_first_not_of(kAllowed) != name.npos) return false;
  if (name.starts_with('.') || name.find("..") != name.npos) return false;
  if (name.ends_with('.')) name.remove_suffix(1);
  const size_t last = name.find_last_not_of("0123456789");
  return last != name.npos && name[last] != '.';  // Otherwise it is a mistyped IPv4 address.
}

bool IsSpecificIp(const std::string& text) {
  std::array<char, sizeof(in6_addr)> bytes = {};
  const int family = text.find(':') == text.npos ? AF_INET : AF_INET6;
  return inet_pton(family, text.c_str(), bytes.data()) == 1 && bytes != decltype(bytes){};
}

}  // namespace

grpc::Status ReadServiceAddress(std::string& address) {
  address = ReadExactVariable("PHAROS_SERVICE_ADDRESS").value;
  if (address.empty() || IsSpecificIp(address) || IsHostName(address)) return grpc::Status::OK;
  return Misconfigured(
      "PHAROS_SERVICE_ADDRESS is \"" + address +
      "\"; expected an IP address or a host name, without a port, and neither 0.0.0.0 nor ::");
}

AgentSettings::AgentSettings(Agents agents)
    : agents_(std::move(agents)),
      grpc_ca_(ReadVariable("GRPC_CACERT")),
      ca_(ReadVariable("CACERT")),
      certificate_(ReadVariable("CLIENT_CERT")),
      key_(ReadVariable("CLIENT_KEY")),
      server_name_(ReadVariable("TLS_SERVER_NAME")),
      token_{"Agents::token", agents_.token} {
  for (const std::string prefix : {"PHAROS_", "CONSUL_"}) {
    if (!token_.value.empty() || !token_file_.value.empty()) break;
    token_file_ = ReadExactVariable(prefix + "HTTP_TOKEN_FILE");
    token_ = ReadExactVariable(prefix + "HTTP_TOKEN");
  }
  for (const std::string& address :
       agents_.addresses.empty() ? DefaultAddresses() : agents_.addresses) {
    addresses_.push_back(ParseAddress(address));
  }
}

AgentSettings::Address AgentSettings::ParseAddress(std::string address) const {
  if (address.starts_with("unix:") || address.starts_with("unix-abstract:")) return {address};
  const bool https = address.starts_with("https://");
  if (https || address.starts_with("http://")) {
    address.erase(0, address.find("//") + 2);
    if (address.ends_with('/')) address.pop_back();
    return {address, https};
  }
  // CACERT is often set for the HTTP API alone, while gRPC uses its plaintext port.
  return {address, !grpc_ca_.value.empty() || (!ca_.value.empty() && address.ends_with(":8503"))};
}

grpc::Status AgentSettings::ReadTlsFiles(grpc::SslCredentialsOptions& options) const {
  if (certificate_.value.empty() != key_.value.empty()) {
    return Misconfigured("only " + (key_.value.empty() ? certificate_ : key_).name +
                         " is set; expected both a client certificate and its key");
  }
  grpc::Status status =
      ReadPemFile(grpc_ca_.value.empty() ? ca_ : grpc_ca_, options.pem_root_certs);
  if (status.ok()) status = ReadPemFile(certificate_, options.pem_cert_chain);
  if (status.ok()) status = ReadPemFile(key_, options.pem_private_key);
  return status;
}

grpc::Status AgentSettings::MakeChannel(size_t agent, grpc::ChannelArguments arguments,
                                        std::shared_ptr<grpc::Channel>& channel) const {
  std::shared_ptr<grpc::ChannelCredentials> credentials = agents_.credentials;
  if (credentials == nullptr && addresses_[agent].tls) {
    grpc::SslCredentialsOptions options;
    if (grpc::Status read = ReadTlsFiles(options); !read.ok()) return read;
    credentials = grpc::SslCredentials(options);
    if (!server_name_.value.empty()) arguments.SetSslTargetNameOverride(server_name_.value);
  }
  if (credentials == nullptr) credentials = grpc::InsecureChannelCredentials();
  channel = grpc::CreateCustomChannel(target(agent), credentials, arguments);
  return grpc::Status::OK;
}

grpc::Status AgentSettings::AddToken(grpc::ClientContext& context) const {
  std::string token = token_.value;
  if (grpc::Status read = ReadNamedFile(token_file_, token); !read.ok()) return read;
  token = Trim(token);
  if (token.empty()) return grpc::Status::OK;
  // gRPC aborts the program at such metadata.
  if (std::ranges::any_of(token, [](char c) { return c < ' ' || c > '~'; })) {
    return Misconfigured("the token in " + (token_file_.value.empty() ? token_ : token_file_).name +
                         " has an invalid character; expected printable ASCII");
  }
  if (agents_.token.empty() && agents_.credentials != nullptr) {
    context.set_credentials(grpc::experimental::MetadataCredentialsFromPlugin(
        std::make_unique<FallbackToken>(token), GRPC_SECURITY_NONE));
  } else {
    context.AddMetadata("x-consul-token", token);
  }
  return grpc::Status::OK;
}

}  // namespace pharos::client

std::vector<std::string> pharos::DefaultAddresses() {
  std::vector<std::string> addresses;
  const std::string list = client::ReadVariable("GRPC_ADDR").value;
  std::istringstream items(list);
  for (std::string item; std::getline(items, item, ',');) {
    if (item = client::Trim(item); !item.empty()) addresses.push_back(item);
  }
  if (!addresses.empty()) return addresses;
  return {client::ReadVariable("GRPC_CACERT").value.empty() ? "127.0.0.1:8502" : "127.0.0.1:8503"};
}
