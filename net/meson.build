net_lib = static_library('net',
  'curl_multi.cc',
  'http_client.cc',
  'http_exchange.cc',
  'http_redirect.cc',
  'http_transfer.cc',
  'url.cc',
  override_options: one_unit,
  include_directories: source_root,
  dependencies: [base, curl, openssl])
net = declare_dependency(link_with: net_lib, dependencies: [base, curl, openssl])

net_test = executable('net_test',
  'http_client_test.cc',
  'http_redirect_test.cc',
  'url_test.cc',
  override_options: one_unit,
  dependencies: [net, gtest, gmock])
test('net', net_test, protocol: 'gtest')
