acl_lib = static_library('acl',
  'access_control.cc',
  'authorizer.cc',
  'policy_tables.cc',
  'rule_table.cc',
  'check_and_set.cc',
  'command_rights.cc',
  'names.cc',
  'replication.cc',
  override_options: one_unit,
  include_directories: source_root,
  dependencies: [registry])
acl = declare_dependency(link_with: acl_lib, dependencies: [registry])

login_lib = static_library('login',
  'login/auth_config.cc',
  'login/binding_rules.cc',
  'login/fetch_pool.cc',
  'login/jwt_claims.cc',
  'login/jwt_keys.cc',
  'login/kubernetes_review.cc',
  'login/verifiers.cc',
  override_options: one_unit,
  include_directories: source_root,
  dependencies: [acl, discover, cjose, json])
login = declare_dependency(link_with: login_lib, dependencies: [acl, discover, cjose])

acl_test = executable('acl_test',
  'access_control_test.cc',
  'authorizer_test.cc',
  'names_test.cc',
  'replication_test.cc',
  override_options: test_unit,
  dependencies: [login, json, gtest, gmock])
test('acl', acl_test, protocol: 'gtest')
