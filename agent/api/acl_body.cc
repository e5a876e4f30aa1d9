#include "agent/api/acl_body.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <set>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "acl/check_and_set.h"
#include "acl/login/binding_rules.h"
#include "acl/replication.h"
#include "base/json/json_body.h"
#include "base/status_macros.h"
#include "base/text/go_duration.h"
#include "base/text/text.h"
#include "config/acl_rules.h"
#include "http/server/access.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

constexpr absl::Duration kExpiryLeast = absl::Minutes(1);
constexpr int64_t kExpiryYearMax = 9999;  // RFC 3339 has four digits.
absl::Status Undecodable(const char* what, const absl::Status& why) {
  return absl::InvalidArgumentError(
      absl::StrFormat("Bad request: %s decoding failed: %s", what, std::string(why.message())));
}

// `what` the identities are of: `token` or `role`.
absl::Status ReadServiceIdentity(const json& value, const char* what,
                                 acl::v1::ServiceIdentity& identity) {
  std::vector<std::string> datacenters;
  RETURN_IF_ERROR(ObjectReader(value, "ACLServiceIdentity")
                      .String("ServiceName", *identity.mutable_service())
                      .Strings("Datacenters", datacenters)
                      .Finish());
  identity.mutable_datacenters()->Assign(datacenters.begin(), datacenters.end());
  if (identity.service().empty()) {
    return absl::FailedPreconditionError(
        absl::StrFormat("Service identity is missing the service name field on this %s", what));
  }
  if (!acl::IsIdentityName(identity.service())) {
    return absl::FailedPreconditionError(
        absl::StrFormat("Service identity \"%s\" has an invalid name. Only alphanumeric "
                        "characters, '-' and '_' are allowed",
                        identity.service()));
  }
  return absl::OkStatus();
}

absl::Status ReadNodeIdentity(const json& value, const char* what,
                              acl::v1::NodeIdentity& identity) {
  RETURN_IF_ERROR(ObjectReader(value, "ACLNodeIdentity")
                      .String("NodeName", *identity.mutable_node())
                      .String("Datacenter", *identity.mutable_datacenter())
                      .Finish());
  if (identity.node().empty()) {
    return absl::FailedPreconditionError(
        absl::StrFormat("Node identity is missing the node name field on this %s", what));
  }
  if (identity.datacenter().empty()) {
    return absl::FailedPreconditionError(
        absl::StrFormat("Node identity is missing the datacenter field on this %s", what));
  }
  if (!acl::IsIdentityName(identity.node())) {
    return absl::FailedPreconditionError(
        "Node identity has an invalid name. Only alphanumeric characters, '-' and '_' are allowed");
  }
  return absl::OkStatus();
}

absl::Status ReadTemplatedPolicy(const json& value, acl::v1::TemplatedPolicy& policy) {
  std::vector<std::string> datacenters;
  RETURN_IF_ERROR(ObjectReader(value, "ACLTemplatedPolicy")
                      .String("TemplateName", *policy.mutable_template_())
                      .Ignore("TemplateID")
                      .With("TemplateVariables",
                            [&policy](const json& variables) {
                              return ObjectReader(variables, "ACLTemplatedPolicyVariables")
                                  .String("Name", *policy.mutable_name())
                                  .Finish();
                            })
                      .Strings("Datacenters", datacenters)
                      .Finish());
  policy.mutable_datacenters()->Assign(datacenters.begin(), datacenters.end());
  return acl::CheckTemplatedPolicy(policy);
}

ObjectReader::ReadMember LinkReader(google::protobuf::RepeatedPtrField<std::string>& links) {
  return [&links](const std::string&, const json& value) {
    std::string id, name;
    RETURN_IF_ERROR(ObjectReader(value, "ACLLink").String("ID", id).String("Name", name).Finish());
    links.Add(id.empty() ? acl::kByName + name : absl::AsciiStrToLower(id));
    return absl::OkStatus();
  };
}

void ReadGrants(ObjectReader& reader, const char* what, acl::v1::Grants& grants) {
  reader.Each("Policies", LinkReader(*grants.mutable_policies()))
      .Each("ServiceIdentities",
            [&grants, what](const std::string&, const json& value) {
              return ReadServiceIdentity(value, what, *grants.add_service_identities());
            })
      .Each("NodeIdentities",
            [&grants, what](const std::string&, const json& value) {
              return ReadNodeIdentity(value, what, *grants.add_node_identities());
            })
      .Each("TemplatedPolicies", [&grants](const std::string&, const json& value) {
        return ReadTemplatedPolicy(value, *grants.add_templated_policies());
      });
  // What reads return, and who has read sends back.
  for (const char* unused :
       {"Hash", "CreateIndex", "ModifyIndex", kCheckAndSet, "Namespace", "Partition"}) {
    reader.Ignore(unused);
  }
}

// What is wrong with the values was said in Consul's words; with the form, by what could not be
// read.
absl::Status Explain(const char* what, const absl::Status& status) {
  if (status.ok() || !absl::IsFailedPrecondition(status)) {
    return status.ok() ? status : Undecodable(what, status);
  }
  return absl::InvalidArgumentError(status.message());
}

struct Expiry {
  std::string time;
  absl::Duration ttl = absl::ZeroDuration();  // Not said.
};

absl::StatusOr<int64_t> ReadExpiry(const Expiry& expiry, absl::Time now) {
  const bool has_ttl = expiry.ttl != absl::ZeroDuration();
  if (expiry.time.empty() && !has_ttl) return 0;
  if (!expiry.time.empty() && has_ttl) {
    return absl::InvalidArgumentError(
        "Token Expiration TTL and Expiration Time cannot both be set");
  }
  absl::Time time;
  std::string why;
  if (has_ttl) {
    if (expiry.ttl < absl::ZeroDuration()) {
      return absl::InvalidArgumentError(
          absl::StrFormat("Token Expiration TTL '%s' should be > 0", FormatGoDuration(expiry.ttl)));
    }
    time = now + expiry.ttl;
  } else if (!absl::ParseTime(absl::RFC3339_full, expiry.time, &time, &why)) {
    return absl::InvalidArgumentError(absl::StrCat("ExpirationTime: ", why));
  }
  const std::string was = FormatGoDuration(absl::Trunc(time - now, absl::Milliseconds(1)));
  if (time <= now) {
    return absl::InvalidArgumentError("ExpirationTime cannot be before CreateTime");
  }
  if (time - now < kExpiryLeast) {
    return absl::InvalidArgumentError(
        absl::StrFormat("ExpirationTime cannot be less than %s in the future (was %s)",
                        FormatGoDuration(kExpiryLeast), was));
  }
  if (absl::ToCivilYear(time, absl::UTCTimeZone()).year() > kExpiryYearMax) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "ExpirationTime is \"%s\"; expected a year up to %d", expiry.time, kExpiryYearMax));
  }
  return absl::ToUnixMillis(time);
}

// Of a valid RFC 3339 time, in seconds; 0 for an empty one.
int32_t UtcOffsetOf(const std::string& time) {
  const size_t sign = time.find_last_of("+-:", time.size() - 4);
  if (sign == std::string::npos || time[sign] == ':') return 0;
  absl::Time epoch;
  const std::string there = "1970-01-01T00:00:00" + time.substr(sign);
  if (!absl::ParseTime(absl::RFC3339_full, there, &epoch, nullptr)) return 0;
  return static_cast<int32_t>(-absl::ToUnixSeconds(epoch));
}

std::string ExpiryText(const acl::v1::Token& token) {
  const int offset_s = token.expires_utc_offset_s();
  return absl::FormatTime(offset_s == 0 ? "%Y-%m-%dT%H:%M:%E*SZ" : absl::RFC3339_full,
                          absl::FromUnixMillis(token.expires_unix_ms()),
                          absl::FixedTimeZone(offset_s));
}

absl::Status CheckUuid(const char* what, const std::string& text) {
  if (text.empty() || IsUuid(text)) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrFormat("Invalid Token: %s is not a valid UUID", what));
}

void WriteLinks(std::string_view key, const google::protobuf::RepeatedPtrField<std::string>& links,
                const std::function<const std::string*(const std::string&)>& name_of,
                JsonWriter& json) {
  bool any = false;
  for (const std::string& id : links) {
    const std::string* const name = name_of(id);
    if (name == nullptr) continue;
    if (!std::exchange(any, true)) {
      json.BeginArray(key);
    }
    json.BeginObject();
    json.Field("ID", id);
    json.Field("Name", *name);
    json.EndObject();
  }
  if (any) json.EndArray();
}

template <typename Texts>
void WriteTexts(std::string_view key, const Texts& texts, JsonWriter& json) {
  if (texts.empty()) return;
  json.StringsField(key, texts);
}

// A list of objects, left out when it is empty.
template <typename List, typename Write>
void WriteObjects(std::string_view key, const List& list, JsonWriter& json, Write write) {
  if (list.empty()) return;
  json.BeginArray(key);
  for (const auto& each : list) {
    json.BeginObject();
    write(each);
    json.EndObject();
  }
  json.EndArray();
}

void WriteGrants(const acl::State& state, const acl::v1::Grants& grants, JsonWriter& json) {
  WriteLinks(
      "Policies", grants.policies(),
      [&state](const std::string& id) {
        const acl::PolicyRecord* const policy = state.FindPolicy(id);
        return policy == nullptr ? nullptr : &policy->definition.name();
      },
      json);
  WriteLinks(
      "Roles", grants.roles(),
      [&state](const std::string& id) {
        const acl::RoleRecord* const role = state.FindRole(id);
        return role == nullptr ? nullptr : &role->definition.name();
      },
      json);
  WriteObjects("ServiceIdentities", grants.service_identities(), json, [&json](const auto& each) {
    json.Field("ServiceName", each.service());
    WriteTexts("Datacenters", each.datacenters(), json);
  });
  WriteObjects("NodeIdentities", grants.node_identities(), json, [&json](const auto& each) {
    json.Field("NodeName", each.node());
    json.Field("Datacenter", each.datacenter());
  });
  WriteObjects("TemplatedPolicies", grants.templated_policies(), json, [&json](const auto& each) {
    json.Field("TemplateName", each.template_());
    if (!each.name().empty()) {
      json.BeginObject("TemplateVariables");
      json.Field("name", each.name());
      json.EndObject();
    }
    WriteTexts("Datacenters", each.datacenters(), json);
  });
}

// The content that a hash covers is the same in every datacenter. It has no secrets, which a digest
// would help to guess.
std::string ContentOf(const acl::State&, const acl::v1::Policy& policy) {
  return policy.SerializeAsString();
}

std::string ContentOf(const acl::State& state, acl::v1::Role role) {
  acl::DropDeadLinks(state, *role.mutable_grants());
  return role.SerializeAsString();
}

std::string ContentOf(const acl::State& state, const acl::v1::Token& token) {
  acl::v1::Grants grants = token.grants();
  acl::DropDeadLinks(state, grants);
  return token.description() + grants.SerializeAsString();
}

template <typename Record>
std::string HashOf(const acl::State& state, const Record& record) {
  return absl::Base64Escape(acl::DigestOf(ContentOf(state, record.definition)));
}

template <typename Record>
void WriteEnd(const acl::State& state, const Record& record, JsonWriter& json) {
  json.Field("Hash", HashOf(state, record));
  json.UintField("CreateIndex", record.create_index);
  json.UintField("ModifyIndex", record.modify_index);
}

void WriteTokenMembers(const acl::State& state, const acl::TokenRecord& token, Secret secret,
                       JsonWriter& json) {
  const acl::v1::Token& definition = token.definition;
  const auto time = [](int64_t unix_ms) {
    return absl::FormatTime(absl::RFC3339_full, absl::FromUnixMillis(unix_ms), absl::UTCTimeZone());
  };
  json.Field("AccessorID", definition.accessor_id());
  json.Field("SecretID", secret == Secret::kShown ? definition.secret() : http::kHidden);
  json.Field("Description", definition.description());
  WriteGrants(state, definition.grants(), json);
  json.BoolField("Local", definition.local());
  if (!definition.auth_method().empty()) json.Field("AuthMethod", definition.auth_method());
  if (definition.expires_unix_ms() != 0) {
    json.Field("ExpirationTime", ExpiryText(definition));
  }
  json.Field("CreateTime", time(definition.created_unix_ms()));
  WriteEnd(state, token, json);
}

}  // namespace

absl::Status CheckId(const std::string& id) {
  if (IsUuid(id)) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrFormat("\"%s\" is not a valid ID; expected a UUID", id));
}

absl::StatusOr<acl::v1::Policy> ParsePolicyBody(const std::string& body,
                                                const acl::v1::Policy* stored) {
  const absl::StatusOr<json> value = ParseJsonBody(body);
  if (!value.ok()) return Undecodable("Policy", value.status());
  acl::v1::Policy policy;
  std::vector<std::string> datacenters;
  ObjectReader reader(*value, "ACLPolicy");
  reader.String("ID", *policy.mutable_id())
      .String("Name", *policy.mutable_name())
      .String("Description", *policy.mutable_description())
      .String("Rules", *policy.mutable_text())
      .Strings("Datacenters", datacenters);
  for (const char* unused :
       {"Hash", "CreateIndex", "ModifyIndex", kCheckAndSet, "Namespace", "Partition"}) {
    reader.Ignore(unused);
  }
  if (const absl::Status read = reader.Finish(); !read.ok()) return Undecodable("Policy", read);
  policy.mutable_datacenters()->Assign(datacenters.begin(), datacenters.end());
  // The author of a change to the name, description or datacenters does not expect other
  // permissions, or an error about the text. A policy that is saved without any change is parsed
  // again.
  if (stored != nullptr && stored->text() == policy.text() &&
      (stored->name() != policy.name() || stored->description() != policy.description() ||
       !std::ranges::equal(stored->datacenters(), datacenters))) {
    *policy.mutable_rules() = stored->rules();
    return policy;
  }
  if (policy.name().empty()) return policy;  // Which is refused whatever its rules are.
  ASSIGN_OR_RETURN(const std::vector<acl::v1::Rule> rules, ParseAclRules(policy.text()));
  policy.mutable_rules()->Assign(rules.begin(), rules.end());
  return policy;
}

absl::StatusOr<acl::v1::Role> ParseRoleBody(const std::string& body) {
  const absl::StatusOr<json> value = ParseJsonBody(body);
  if (!value.ok()) return Undecodable("Role", value.status());
  acl::v1::Role role;
  ObjectReader reader(*value, "ACLRole");
  reader.String("ID", *role.mutable_id())
      .String("Name", *role.mutable_name())
      .String("Description", *role.mutable_description());
  ReadGrants(reader, "role", *role.mutable_grants());
  RETURN_IF_ERROR(Explain("Role", reader.Finish()));
  return role;
}

absl::StatusOr<acl::v1::Token> ParseTokenBody(const std::string& body, absl::Time now) {
  const absl::StatusOr<json> value =
      body.empty() ? absl::StatusOr<json>(json::object()) : ParseJsonBody(body);
  if (!value.ok()) return Undecodable("Token", value.status());
  acl::v1::Token token;
  bool local = false;
  Expiry expiry;
  ObjectReader reader(*value, "ACLToken");
  reader.String("AccessorID", *token.mutable_accessor_id())
      .String("SecretID", *token.mutable_secret())
      .String("Description", *token.mutable_description())
      .Each("Roles", LinkReader(*token.mutable_grants()->mutable_roles()))
      .Bool("Local", local)
      .String("ExpirationTime", expiry.time)
      .Duration("ExpirationTTL", expiry.ttl);
  ReadGrants(reader, "token", *token.mutable_grants());
  for (const char* unused : {"ID", "CreateTime", "AuthMethod", "AuthMethodNamespace", "Rules",
                             "Type", "Name", "NamespaceDefaults", "PartitionDefaults"}) {
    reader.Ignore(unused);
  }
  RETURN_IF_ERROR(Explain("Token", reader.Finish()));
  token.set_local(local);
  absl::AsciiStrToLower(token.mutable_accessor_id());
  if (token.secret() == http::kHidden) token.clear_secret();  // Read by who may not see it.
  RETURN_IF_ERROR(CheckUuid("AccessorID", token.accessor_id()));
  const bool anonymous =
      token.accessor_id() == acl::kAnonymousTokenId && token.secret() == acl::kAnonymousSecret;
  if (!anonymous) RETURN_IF_ERROR(CheckUuid("SecretID", token.secret()));
  ASSIGN_OR_RETURN(const int64_t expires, ReadExpiry(expiry, now));
  token.set_expires_unix_ms(expires);
  token.set_expires_utc_offset_s(UtcOffsetOf(expiry.time));
  return token;
}

absl::StatusOr<acl::v1::Token> ParseBootstrapBody(const std::string& body) {
  acl::v1::Token token;
  if (body.empty()) return token;
  const absl::StatusOr<json> value = ParseJsonBody(body);
  if (!value.ok()) return Undecodable("Bootstrap", value.status());
  RETURN_IF_ERROR(Explain("Bootstrap", ObjectReader(*value, "BootstrapRequest")
                                           .String("BootstrapSecret", *token.mutable_secret())
                                           .Finish()));
  RETURN_IF_ERROR(CheckUuid("SecretID", token.secret()));
  return token;
}

absl::StatusOr<std::optional<AclVersion>> ParseExpectedVersion(const std::string& body,
                                                               const acl::v1::Change& change) {
  const bool has_hash = change.has_set_policy() || change.has_set_role() || change.has_set_token();
  if (body.empty() || !(has_hash || change.has_set_auth_method() || change.has_set_binding_rule()))
    return std::nullopt;
  ASSIGN_OR_RETURN(const json value, ParseJsonBody(body));
  ObjectReader reader(value, "ACLVersion");
  bool checks = false;
  RETURN_IF_ERROR(reader.IgnoreOthers().Bool(kCheckAndSet, checks).Finish());
  if (!checks) return std::nullopt;
  AclVersion version;
  has_hash ? reader.String("Hash", version.hash) : reader.Int("ModifyIndex", version.modify_index);
  RETURN_IF_ERROR(reader.Finish());
  if (!version.hash.empty() || version.modify_index > 0) return version;
  return absl::InvalidArgumentError(
      absl::StrFormat("Bad request: %s needs the %s of the object as it was read", kCheckAndSet,
                      has_hash ? "Hash" : "ModifyIndex"));
}

bool ReplacesVersion(const acl::State& state, const acl::v1::Change& change,
                     const AclVersion& version) {
  const auto has_hash = [&](const auto* record) {
    return record != nullptr && HashOf(state, *record) == version.hash;
  };
  if (change.has_set_policy()) return has_hash(state.FindPolicy(change.set_policy().policy().id()));
  if (change.has_set_role()) return has_hash(state.FindRole(change.set_role().role().id()));
  if (change.has_set_token())
    return has_hash(state.FindToken(change.set_token().token().accessor_id()));
  return std::cmp_equal(acl::ModifyIndexBefore(state, change), version.modify_index);
}

void WritePolicy(const acl::State& state, const acl::PolicyRecord& policy, Detail detail,
                 JsonWriter& json) {
  const acl::v1::Policy& definition = policy.definition;
  json.BeginObject();
  json.Field("ID", definition.id());
  json.Field("Name", definition.name());
  json.Field("Description", definition.description());
  if (detail == Detail::kAll) json.Field("Rules", definition.text());
  WriteTexts("Datacenters", definition.datacenters(), json);
  WriteEnd(state, policy, json);
  json.EndObject();
}

void WriteRole(const acl::State& state, const acl::RoleRecord& role, JsonWriter& json) {
  const acl::v1::Role& definition = role.definition;
  json.BeginObject();
  json.Field("ID", definition.id());
  json.Field("Name", definition.name());
  json.Field("Description", definition.description());
  WriteGrants(state, definition.grants(), json);
  WriteEnd(state, role, json);
  json.EndObject();
}

void WriteToken(const acl::State& state, const acl::TokenRecord& token, Secret secret,
                JsonWriter& json) {
  json.BeginObject();
  WriteTokenMembers(state, token, secret, json);
  json.EndObject();
}

void WriteExpandedToken(const acl::State& state, const acl::TokenRecord& token, Secret secret,
                        JsonWriter& json) {
  const acl::v1::Grants& grants = token.definition.grants();
  std::set<std::string> policies(grants.policies().begin(), grants.policies().end());
  json.BeginObject();
  WriteTokenMembers(state, token, secret, json);
  json.BeginArray("ExpandedRoles");
  for (const std::string& id : grants.roles()) {
    const acl::RoleRecord* const role = state.FindRole(id);
    if (role == nullptr) continue;
    WriteRole(state, *role, json);
    for (const std::string& policy : role->definition.grants().policies()) policies.insert(policy);
  }
  json.EndArray();
  json.BeginArray("ExpandedPolicies");
  for (const std::string& id : policies) {
    if (const auto* policy = state.FindPolicy(id)) WritePolicy(state, *policy, Detail::kAll, json);
  }
  json.EndArray();
  json.EndObject();
}

void WriteFirstToken(const acl::State& state, const acl::TokenRecord& token, JsonWriter& json) {
  json.BeginObject();
  json.Field("ID", token.definition.secret());
  WriteTokenMembers(state, token, Secret::kShown, json);
  json.EndObject();
}

}  // namespace pharos::agent
