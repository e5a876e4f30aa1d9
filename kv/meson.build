kv_lib = static_library('kv',
  'entry.cc',
  'entry_list.cc',
  'image.cc',
  'import_faults.cc',
  'node_sessions.cc',
  'operations.cc',
  'records.cc',
  'store.cc',
  'timers.cc',
  'writer.cc',
  override_options: one_unit,
  include_directories: source_root,
  dependencies: [base, proto, registry])
kv = declare_dependency(link_with: kv_lib, dependencies: [base, proto, registry])

kv_test = executable('kv_test',
  'timers_test.cc',
  'writer_test.cc',
  override_options: test_unit,
  dependencies: [kv, gtest, gmock])
test('kv', kv_test, protocol: 'gtest')
