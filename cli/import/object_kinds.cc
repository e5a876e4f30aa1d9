// ACL objects and prepared queries, for `pharos import`. Each is one JSON object in a list.

#include <algorithm>
#include <deque>
#include <string_view>

#include "absl/strings/str_format.h"
#include "acl/login/auth_config.h"
#include "agent/api/acl_body.h"
#include "agent/api/login_body.h"
#include "base/text/url.h"
#include "base/times.h"
#include "cli/import/import_json.h"
#include "cli/import/import_kind.h"
#include "cli/import/list_watch.h"
#include "http/json/query_body.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

constexpr std::string_view kBuiltInIds = "00000000-0000-0000-0000-";

struct ObjectType {
  ImportKind::Traits traits;
  std::string list_path, path;
  const char* id_field;
  const char* unlisted_field;  // If the list lacks it, each object is read. Null: there is none.
  // Sets the content, and whatever else is particular. Nullopt for what every cluster has.
  std::optional<ImportItem> (*make)(const json& object);
  absl::Status (*check)(const std::string& body);  // As Pharos would.
};

void MarkLost(ImportItem& item, const char* why) {
  item.skip = why;
  item.is_lost = true;
}

// Links are sorted, as the clusters keep them in different orders.
void SortLinks(json& object) {
  for (const char* kind :
       {"Policies", "Roles", "ServiceIdentities", "NodeIdentities", "TemplatedPolicies"}) {
    if (FieldOf(object, kind).is_array()) std::sort(object[kind].begin(), object[kind].end());
  }
}

json PickWithLinks(const json& object, std::initializer_list<const char*> names) {
  json picked = Pick(object, names);
  for (const char* kind : {"Policies", "Roles"}) {
    for (const json& link : FieldOf(object, kind)) picked[kind].push_back(Pick(link, {"ID"}));
  }
  picked.update(Pick(object, {"ServiceIdentities", "NodeIdentities"}));
  for (const json& given : FieldOf(object, "TemplatedPolicies")) {
    json& policy =
        picked["TemplatedPolicies"].emplace_back(Pick(given, {"TemplateName", "Datacenters"}));
    const std::string name = TextField(FieldOf(given, "TemplateVariables"), "name");
    if (!name.empty()) policy["TemplateVariables"]["Name"] = name;
  }
  SortLinks(picked);
  return picked;
}

std::optional<ImportItem> MakePolicyItem(const json& policy) {
  if (TextField(policy, "ID").starts_with(kBuiltInIds)) return std::nullopt;
  return ImportItem{Pick(policy, {"Name", "Description", "Rules", "Datacenters"}).dump(),
                    TextField(policy, "Name")};
}

std::optional<ImportItem> MakeRoleItem(const json& role) {
  return ImportItem{PickWithLinks(role, {"Name", "Description"}).dump(), TextField(role, "Name")};
}

std::optional<ImportItem> MakeTokenItem(const json& token) {
  constexpr absl::Duration kLifeMin = absl::Seconds(70);  // The target requires a minute.
  ImportItem item;
  json content = PickWithLinks(token, {"AccessorID", "SecretID", "Description", "Local"});
  // The anonymous token, as long as it has no links.
  item.is_default = TextField(token, "AccessorID").starts_with(kBuiltInIds) &&
                    content == Pick(token, {"AccessorID", "SecretID", "Description"});
  if (TextField(token, "SecretID") == "<hidden>")
    MarkLost(item, "reading its secret needs acl:write");
  if (FieldOf(token, "Legacy") == true) MarkLost(item, "it is a legacy token; upgrade it first");
  if (!TextField(token, "AuthMethod").empty()) item.skip = "it comes from a login";
  absl::Time expires;
  if (absl::ParseTime(absl::RFC3339_full, TextField(token, "ExpirationTime"), &expires, nullptr)) {
    content["ExpirationTime"] = absl::FormatTime(absl::RFC3339_sec, expires, absl::UTCTimeZone());
    if (expires < WallTime::Now().date() + kLifeMin) item.skip = "it is about to expire";
  }
  item.content = content.dump();
  return item;
}

std::optional<ImportItem> MakeAuthMethodItem(const json& method) {
  ImportItem item{Pick(method, {"Name", "Type", "DisplayName", "Description", "MaxTokenTTL",
                                "TokenLocality", "Config"})
                      .dump()};
  const std::string type = TextField(method, "Type");
  if (type != "jwt" && type != "kubernetes") MarkLost(item, "its type is not supported");
  return item;
}

// A rule has no name, so it is known by what it does.
std::optional<ImportItem> MakeBindingRuleItem(const json& rule) {
  json content = Pick(rule, {"AuthMethod", "Selector", "BindType", "BindName"});
  const std::string variable = TextField(FieldOf(rule, "BindVars"), "name");
  if (!variable.empty()) content["BindVars"]["name"] = variable;
  std::string name = absl::StrFormat("%s: %s %s", TextField(rule, "AuthMethod"),
                                     TextField(rule, "BindType"), TextField(rule, "BindName"));
  if (content.contains("BindVars")) name += " " + content["BindVars"].dump();
  if (content.contains("Selector")) name += " if " + TextField(rule, "Selector");
  content.update(Pick(rule, {"Description"}));
  return ImportItem{content.dump(), std::move(name)};
}

std::optional<ImportItem> MakeQueryItem(const json& query) {
  const json content = Pick(query, {"Name", "Token", "Template", "Service", "DNS"});
  ImportItem item{content.dump(), TextField(query, "Name")};
  if (item.name.empty() && !content.contains("Template")) {
    item.name = TextField(query, "ID");
    MarkLost(item, "it has no name, and its ID cannot be kept");
  }
  if (TextField(query, "Token") == "<hidden>") MarkLost(item, "reading its token needs acl:write");
  if (!TextField(query, "Session").empty()) {
    item.skip = "it ends with a session";
    item.is_lost = false;
  }
  return item;
}

absl::Status CheckPolicyBody(const std::string& body) { return ParsePolicyBody(body).status(); }
absl::Status CheckRoleBody(const std::string& body) { return ParseRoleBody(body).status(); }
absl::Status CheckTokenBody(const std::string& body) {
  return ParseTokenBody(body, WallTime::Now()).status();
}
absl::Status CheckQueryBody(const std::string& body) { return http::ParseQueryBody(body).status(); }
absl::Status CheckBindingRuleBody(const std::string& body) {
  return ParseBindingRuleBody(body).status();
}

absl::Status CheckAuthMethodBody(const std::string& body) {
  ASSIGN_OR_RETURN(const acl::v1::AuthMethod method, ParseAuthMethodBody(body));
  ASSIGN_OR_RETURN(const acl::AuthConfig config, acl::ParseAuthConfig(method));
  return acl::CheckNewAuthConfig(config);
}

// One cluster's objects of one type.
class ObjectList {
 public:
  // Borrows both.
  ObjectList(const ApiClient& client, const ObjectType& type) : client_(client), type_(type) {}

  absl::StatusOr<ImportItems> Read() {
    ASSIGN_OR_RETURN(json list, ReadList(client_, type_.list_path));
    ImportItems items;
    ImportIds ids;
    for (json& object : list) {
      const std::string id = *ids.insert(TextField(object, type_.id_field)).first;
      RETURN_IF_ERROR(Complete(id, object));
      if (std::optional<ImportItem> item = MakeItem(object)) items.emplace(id, *std::move(item));
    }
    std::erase_if(details_, [&ids](const auto& each) { return !ids.contains(each.first); });
    return items;
  }

  absl::StatusOr<std::optional<ImportItem>> ReadOne(const std::string& id) const {
    const absl::StatusOr<json> object = ReadObject(id);
    // Consul answers 403 for a token or policy that does not exist, and for one that is not
    // allowed.
    if (absl::IsPermissionDenied(object.status()))
      RETURN_IF_ERROR(client_.GetHeader(type_.list_path, {}).status());
    if (absl::IsNotFound(object.status()) || absl::IsPermissionDenied(object.status()))
      return std::nullopt;
    RETURN_IF_ERROR(object.status());
    return MakeItem(*object);
  }

 private:
  absl::StatusOr<json> ReadObject(const std::string& id) const {
    ASSIGN_OR_RETURN(json object,
                     client_.GetJson(type_.path + "/" + EncodePathPart(id), {{"consistent", ""}}));
    if (object.is_array() && !object.empty()) object = json(object[0]);
    if (!object.is_object()) return absl::DataLossError("the response is not an object");
    return object;
  }

  // Adds what only the object itself has. The list's links count, as they change without the index.
  absl::Status Complete(const std::string& id, json& listed) {
    const bool is_login = listed.contains("AccessorID") && !TextField(listed, "AuthMethod").empty();
    if (type_.unlisted_field == nullptr || listed.contains(type_.unlisted_field) || is_login ||
        FieldOf(listed, "Legacy") == true) {
      return absl::OkStatus();
    }
    const uint64_t index = NumberField(listed, "ModifyIndex");
    json& details = details_[id];
    if (index == 0 || NumberField(details, "ModifyIndex") != index) {
      ASSIGN_OR_RETURN(details, ReadObject(id));
    }
    json complete = details;
    for (const char* links : {"Policies", "Roles"}) {
      if (NumberField(details, "ModifyIndex") == index) complete[links] = FieldOf(listed, links);
    }
    listed = std::move(complete);
    return absl::OkStatus();
  }

  std::optional<ImportItem> MakeItem(const json& object) const {
    std::optional<ImportItem> item = type_.make(object);
    if (!item) return item;
    item->digest = ImportDigest(item->content);
    // Not the digest, as deleting a policy changes the content of its tokens.
    item->index = NumberField(object, "ModifyIndex");
    item->version = std::max<uint64_t>(item->index, 1);
    return item;
  }

  const ApiClient& client_;
  const ObjectType& type_;
  std::map<std::string, json> details_;  // By ID.
};

// The source's objects of related types. All are read when one has changed: Consul does not raise
// the index of tokens when it drops their link to a deleted policy.
class ObjectGroup {
 public:
  ObjectGroup(std::vector<ObjectType> types, const ImportContext& context)
      : types_(std::move(types)), items_(types_.size()) {
    for (const ObjectType& type : types_) {
      lists_.emplace_back(context.source, type);
      watches_.emplace_back(context.source, type.list_path, context.follows);
    }
  }

  absl::Status Update() {
    for (ListWatch& watch : watches_) is_stale_ |= watch.TakeChange();
    if (!is_stale_) return absl::OkStatus();
    // Backwards, so that what an object links to is read after it.
    std::vector<ImportItems> items(types_.size());
    for (size_t i = types_.size(); i-- > 0;) {
      ASSIGN_OR_RETURN(items[i], lists_[i].Read());
    }
    for (size_t i = 0; i < items.size(); ++i) {
      if (Differ(items_[i], items[i])) ++generation_;
    }
    items_ = std::move(items);
    is_stale_ = false;
    return absl::OkStatus();
  }

  const ObjectType& type(size_t i) const { return types_[i]; }
  const ImportItems& items(size_t i) const { return items_[i]; }
  uint64_t generation() const { return generation_; }

 private:
  // Not in the tokens of logins, which come and go all the time.
  static bool Differ(const ImportItems& before, const ImportItems& after) {
    ImportIds changed;
    AddDifferences(before, after, changed);
    return std::ranges::any_of(changed, [&](const std::string& id) {
      const auto matters = [&id](const ImportItems& all) {
        return all.contains(id) && (all.at(id).skip == nullptr || all.at(id).is_lost);
      };
      return matters(before) || matters(after);
    });
  }

  const std::vector<ObjectType> types_;
  std::deque<ObjectList> lists_;
  std::deque<ListWatch> watches_;
  std::vector<ImportItems> items_;
  bool is_stale_ = false;
  uint64_t generation_ = 0;
};

class ObjectKind : public ImportKind {
 public:
  // The group is shared by its kinds.
  ObjectKind(std::shared_ptr<ObjectGroup> group, size_t position, const ImportContext& context)
      : ImportKind(group->type(position).traits),
        group_(std::move(group)),
        position_(position),
        type_(group_->type(position)),
        context_(context),
        target_(context.target, type_) {}

  const ImportItems& source() const override { return group_->items(position_); }

  absl::Status ReadSource(ImportIds& changed) override {
    if (position_ == 0) RETURN_IF_ERROR(group_->Update());
    // An item that could not be copied before may be, now that what it links to is.
    const bool has_new_links =
        traits().is_acl && std::exchange(copies_, context_.copies.size()) < context_.copies.size();
    if (generation_ != group_->generation() || has_new_links) changed.insert("");
    generation_ = group_->generation();
    return absl::OkStatus();
  }

  absl::StatusOr<ImportItems> ReadTarget(const ImportIds*) override {
    ASSIGN_OR_RETURN(ImportItems items, target_.Read());
    accessors_.clear();
    for (const auto& [id, item] : items) {
      const std::string secret = TextField(json::parse(item.content), "SecretID");
      if (!secret.empty()) accessors_[secret] = id;
    }
    return items;
  }

  absl::StatusOr<std::optional<ImportItem>> ReadOne(const std::string& id) override {
    return target_.ReadOne(id);
  }

  std::optional<ImportItem> Translate(const ImportItem& given) const override {
    if (given.skip != nullptr) return std::nullopt;
    ImportItem item = given;
    json content = json::parse(item.content);
    for (const char* kind : {"Policies", "Roles"}) {
      if (!content.contains(kind)) continue;
      for (json& link : content[kind]) {
        const std::string id = TextField(link, "ID");
        if (context_.copies.contains(id)) {
          link["ID"] = context_.copies.at(id);
        } else if (!id.starts_with(kBuiltInIds)) {
          item.problem = "one of its policies or roles is not copied";
        }
      }
    }
    if (content.contains("AuthMethod") &&
        !context_.copies.contains(TextField(content, "AuthMethod"))) {
      MarkLost(item, "its auth method is not copied");
    }
    // A login would get what its other rules grant, without that policy's denials. Rules bind by
    // names with variables, so any rule may be affected.
    if (content.contains("BindType") && HasRefusedPolicy()) {
      item.problem = "a policy of the source is refused";
    }
    // Both clusters may have been configured with one secret, such as the management token's.
    const auto same_secret = accessors_.find(TextField(content, "SecretID"));
    if (same_secret != accessors_.end() &&
        same_secret->second != TextField(content, "AccessorID")) {
      item.skip = "the target has a token with its secret";
    }
    SortLinks(content);
    return WithContent(std::move(item), content);
  }

  std::optional<ImportItem> Rename(const ImportItem& item, const std::string& name) const override {
    json content = json::parse(item.content);
    if (!content.contains("Name")) return std::nullopt;
    content["Name"] = name;
    return WithContent(item, content);
  }

  std::string OwnerOf(const ImportItem& item) const override {
    return traits().has_own_ids ? TextField(json::parse(item.content), "AuthMethod") : "";
  }

  absl::Status Check(const ImportPair& pair) const override {
    // The target does not parse the rules of a policy again if only its other fields change.
    const auto rules = [](const ImportItem* item) {
      return item == nullptr ? "" : TextField(json::parse(item->content), "Rules");
    };
    if (!rules(pair.wanted).empty() && rules(pair.wanted) == rules(pair.existing))
      return absl::OkStatus();
    return context_.is_target_pharos ? type_.check(pair.wanted->content) : absl::OkStatus();
  }

  absl::Status Write(const ImportPair& pair, ImportRecord& record) override {
    const std::string own_path = type_.path + "/" + EncodePathPart(pair.target_id);
    // These cannot be updated, so the source has deleted the object and created it again.
    const auto fixed_part = [](const ImportItem& item) {
      return Pick(json::parse(item.content), {"SecretID", "Local", "ExpirationTime", "Type"});
    };
    const bool is_update = pair.wanted != nullptr && pair.existing != nullptr &&
                           fixed_part(*pair.wanted) == fixed_part(*pair.existing);
    if (pair.existing != nullptr && !is_update) {
      RETURN_IF_ERROR(context_.target.Send("DELETE", own_path).status());
      record.version = 0;
    }
    if (pair.wanted == nullptr) return absl::OkStatus();
    const char* const method = is_update || traits().is_acl ? "PUT" : "POST";
    ASSIGN_OR_RETURN(
        const ApiReply reply,
        context_.target.Send(method, is_update ? own_path : type_.path, {}, pair.wanted->content));
    const json written = json::parse(reply.body, nullptr, false);
    const std::string id = is_update ? pair.target_id : TextField(written, type_.id_field);
    if (id.empty()) return absl::DataLossError("the response has no ID");
    if (traits().has_own_ids) record.target_id = id;
    uint64_t version = NumberField(written, "ModifyIndex");
    if (version == 0) {
      ASSIGN_OR_RETURN(const std::optional<ImportItem> now, ReadOne(id));
      version = now ? now->version : 1;
    }
    record.version = version;
    return absl::OkStatus();
  }

 private:
  // Only for ACL kinds, whose group begins with the policies.
  bool HasRefusedPolicy() const {
    return std::ranges::any_of(group_->items(0), [this](const auto& policy) {
      return !context_.copies.contains(policy.first) &&
             !CheckPolicyBody(policy.second.content).ok();
    });
  }

  static ImportItem WithContent(ImportItem item, const json& content) {
    item.content = content.dump();
    item.digest = ImportDigest(item.content);
    return item;
  }

  const std::shared_ptr<ObjectGroup> group_;
  const size_t position_;
  const ObjectType& type_;
  const ImportContext& context_;
  ObjectList target_;
  uint64_t generation_ = 0;
  size_t copies_ = 0;
  std::map<std::string, std::string> accessors_;  // Of the target's tokens, by secret.
};

void AddObjectKinds(std::vector<ObjectType> types, const ImportContext& context,
                    ImportKinds& kinds) {
  for (ObjectType& type : types) type.traits.is_read_in_full = true;
  const auto group = std::make_shared<ObjectGroup>(types, context);
  for (size_t i = 0; i < types.size(); ++i)
    kinds.push_back(std::make_unique<ObjectKind>(group, i, context));
}

}  // namespace

void AddAclKinds(const ImportContext& context, ImportKinds& kinds) {
  AddObjectKinds(
      {{{.noun = "policy",
         .plural = "policies",
         .has_own_ids = true,
         .is_linked_to = true,
         .is_acl = true},
        "acl/policies",
        "acl/policy",
        "ID",
        "Rules",
        MakePolicyItem,
        CheckPolicyBody},
       {{.noun = "role",
         .plural = "roles",
         .has_own_ids = true,
         .is_linked_to = true,
         .is_acl = true},
        "acl/roles",
        "acl/role",
        "ID",
        nullptr,
        MakeRoleItem,
        CheckRoleBody},
       {{.noun = "token", .plural = "tokens", .is_acl = true},
        "acl/tokens",
        "acl/token",
        "AccessorID",
        "SecretID",
        MakeTokenItem,
        CheckTokenBody},
       {{.noun = "auth method", .plural = "auth methods", .is_linked_to = true, .is_acl = true},
        "acl/auth-methods",
        "acl/auth-method",
        "Name",
        "Config",
        MakeAuthMethodItem,
        CheckAuthMethodBody},
       {{.noun = "binding rule", .plural = "binding rules", .has_own_ids = true, .is_acl = true},
        "acl/binding-rules",
        "acl/binding-rule",
        "ID",
        nullptr,
        MakeBindingRuleItem,
        CheckBindingRuleBody}},
      context, kinds);
}

void AddQueryKind(const ImportContext& context, ImportKinds& kinds) {
  AddObjectKinds({{{.noun = "query", .plural = "queries", .has_own_ids = true},
                   "query",
                   "query",
                   "ID",
                   nullptr,
                   MakeQueryItem,
                   CheckQueryBody}},
                 context, kinds);
}

}  // namespace pharos::agent
