load_lib = static_library('load_parts',
  'latency.cc',
  'options.cc',
  'pending.cc',
  'question.cc',
  'replay.cc',
  'run.cc',
  dependencies: [base, dns])
executable('load', 'load.cc', link_with: load_lib, dependencies: [base, dns])

load_test = executable('load_test',
  'load_test.cc',
  'replay_test.cc',
  link_with: load_lib,
  override_options: test_unit,
  dependencies: [base, dns, gtest, gmock])
test('load', load_test, protocol: 'gtest')
