project('pharos', 'c', 'cpp',
  version: '0.8.0',
  license: 'Apache-2.0',
  meson_version: '>= 1.0.0',
  default_options: ['cpp_std=c++20', 'warning_level=3', 'werror=true',
                    'buildtype=debugoptimized', 'b_ndebug=false', 'default_library=static'])

cpp = meson.get_compiler('cpp')
add_project_arguments(cpp.get_supported_arguments([
    '-Wshadow', '-Wnon-virtual-dtor', '-Wold-style-cast', '-Woverloaded-virtual',
    '-Wimplicit-fallthrough', '-Wthread-safety', '-fno-omit-frame-pointer']), language: 'cpp')
# Clang 14 captures a structured binding only as `[name = name]`, which later versions take for shadowing.
if cpp.get_id() == 'clang' and cpp.version().version_compare('>= 15')
  add_project_arguments('-Wno-shadow', language: 'cpp')
endif
if get_option('b_sanitize').contains('thread')
  # Protobuf's headers change the layout of a map if they see this macro, and Debian's library was built without it.
  add_project_arguments('-U__SANITIZE_THREAD__', '-DPHAROS_TSAN=1', language: 'cpp')
endif
if get_option('b_sanitize').contains('undefined') and cpp.get_id() == 'clang'
  # By this older name of the option, ccache knows that the file is an input.
  configure_file(input: 'tests/ubsan.ignorelist', output: 'ubsan.ignorelist', copy: true)
  add_project_arguments('-fsanitize-blacklist=ubsan.ignorelist', language: 'cpp')
endif
# The code under a fuzz target reports its coverage to libFuzzer.
if get_option('fuzz')
  add_project_arguments('-fsanitize=fuzzer-no-link', language: 'cpp')
endif
# GCC 12 sees overlaps in std::string that cannot be (its bug 105651), and only from -O3 on.
if cpp.get_id() == 'gcc'
  add_project_arguments('-Wno-restrict', language: 'cpp')
  # It also takes the sources of a unity build for headers.
  add_project_arguments('-Wno-subobject-linkage', language: 'cpp')
  # Without this, GCC inlines no exported function in position-independent code. Clang does.
  add_project_arguments('-fno-semantic-interposition', language: 'cpp')
endif
if host_machine.cpu_family() == 'aarch64'
  # Floating point gives the results of x86-64, and the program loads on kernels with 16 or 64 KiB pages.
  add_project_arguments('-ffp-contract=off', '-mbranch-protection=standard', language: ['c', 'cpp'])
  add_project_link_arguments('-Wl,-z,max-page-size=65536', language: ['c', 'cpp'])
endif
source_root = include_directories('.')

# The release is one static file (docs/decisions/0034-one-static-file.md).
one_file = get_option('prefer_static')
if get_option('buildtype') in ['release', 'minsize'] and not meson.is_subproject()
  add_project_arguments(cpp.get_supported_arguments([
      '-fstack-protector-strong', '-fstack-clash-protection', '-U_FORTIFY_SOURCE', '-D_FORTIFY_SOURCE=2']),
    language: ['c', 'cpp'])
  add_project_link_arguments('-Wl,-z,relro,-z,now', language: ['c', 'cpp'])
endif

# A library or test program is compiled as one unit, because most of the time goes into headers and into templates
# that its files share. A name in an anonymous namespace must therefore be unique within it.
one_unit = ['unity=on', 'unity_size=1000']
# Tests of the release link its libraries. Optimizing their own code would only slow the build.
test_unit = one_unit + ['optimization=0']

# The unoptimized build still optimizes the path of most queries, as its speed is what people try first.
query_path = []
if get_option('optimization') == '0' and get_option('b_sanitize') == 'none'
  query_path = ['optimization=2']
endif

# Half of a unit's time is reading other projects' headers. Clang does it once for all units; GCC gains
# nothing by that. Whether a unit includes what it uses is seen where GCC builds, as for a release.
outside = []
if cpp.get_id() == 'clang' and not get_option('fuzz') and not meson.is_subproject()
  sanitize = get_option('b_sanitize') == 'none' ? [] : ['-fsanitize=' + get_option('b_sanitize')]
  add_project_arguments('-Xclang', '-fno-validate-pch', '-include-pch', 'outside.pch', language: 'cpp')
  precompiled = custom_target('outside',
    input: 'base/outside.h', output: ['outside.pch', 'outside_first.h'], depfile: 'outside.d',
    command: [find_program('scripts/precompile'), '@INPUT@', '@OUTPUT0@', '@DEPFILE@', cpp.cmd_array(),
              sanitize])
  outside = declare_dependency(sources: precompiled[1])
endif

threads = dependency('threads')
hint = 'On Debian 12 or 13, `scripts/setup build` provides it.'
system = {'include_type': 'system', 'not_found_message': 'A library is missing, or has another version. ' + hint}

# Other programs that have this as a subproject get the C++ client (dependency `pharos-client`), which
# needs nothing else.
if meson.is_subproject()
  grpc = dependency('grpc++', version: '>= 1.51', include_type: 'system')
  protobuf = dependency('protobuf', version: '>= 3.21', include_type: 'system')
  subdir('proto')
  subdir('client')
  meson.override_dependency('pharos-client', client)
  subdir_done()
endif

fs = import('fs')
assert(fs.is_file('build-packages/raft/raft_0.22.1.orig.tar.gz'), 'The source of libraft is missing. ' + hint)
programs = [['pkg-config'], ['protoc'], ['grpc_cpp_plugin'], ['patch']]
programs += get_option('ui') ? [['node'], ['npm']] : []
programs += get_option('xdp') ? [['clang-14', 'clang-19', 'clang']] : []
foreach names : programs
  assert(find_program(names, required: false).found(), 'The program ' + names[-1] + ' is missing. ' + hint)
endforeach

# Versions are those of Debian 12 (bookworm), on which the project is built and tested.
absl_modules = ['status', 'statusor', 'strings', 'str_format', 'time', 'flat_hash_map',
                'flat_hash_set', 'hash', 'cleanup', 'cord']
absl = [outside]
foreach module : absl_modules
  absl += dependency('absl_' + module, version: '>= 20220623', kwargs: system)
endforeach
cjose = dependency('cjose', version: '>= 0.6.2', kwargs: system)
curl = dependency('libcurl', version: '>= 7.88', kwargs: system)
fstrm = dependency('libfstrm', version: '>= 0.6', kwargs: system)
fmt = dependency('fmt', version: '>= 9.1', kwargs: system)
# net/grpc/arriving_messages.cc wraps internal functions of this version.
grpc = dependency('grpc++', version: ['>= 1.51', '< 1.52'], kwargs: system)
if get_option('b_sanitize').contains('thread')
  grpc = declare_dependency(dependencies: grpc,
    link_whole: static_library('tsan_annotations', 'tests/tsan_annotations.cc', dependencies: [outside, grpc]),
    link_args: '-Wl,--version-script=' + meson.current_source_dir() / 'tests/tsan_exports.map')
endif
# Debian gives these no .pc files.
grpc_reflection = cpp.find_library('grpc++_reflection')
grpc_channelz = cpp.find_library('grpcpp_channelz')
json = dependency('nlohmann_json', version: '>= 3.11', kwargs: system)
if cpp.get_id() == 'gcc'
  # In a unity build, one file's `using nlohmann::json` is shadowed by another's parameter. Clang still warns of
  # variables that shadow each other.
  json = declare_dependency(dependencies: json, compile_args: '-Wno-shadow')
endif
ldns = dependency('ldns', version: '>= 1.8', kwargs: system)
libnl = dependency('libnl-3.0', version: '>= 3.7', kwargs: system)
# Debian 12 has the archive under another name.
libuv = dependency(one_file ? ['libuv-static', 'libuv'] : 'libuv', version: '>= 1.44', kwargs: system)
openssl = dependency('openssl', version: '>= 3.0', kwargs: system)
nghttp2 = dependency('libnghttp2', version: '>= 1.52', kwargs: system)
prometheus = dependency('prometheus-cpp-core', version: '>= 1.0', kwargs: system)
pugixml = dependency('pugixml', version: '>= 1.13', kwargs: system)
protobuf = [dependency('protobuf', version: '>= 3.21', kwargs: system), outside]
subdir('third_party/raft')
re2 = dependency('re2', kwargs: system)
sqlite = dependency('sqlite3', version: '>= 3.40', kwargs: system)
spdlog = dependency('spdlog', version: '>= 1.10', kwargs: system)
urcu = dependency('liburcu-memb', version: '>= 0.13', kwargs: system)
yaml = dependency('yaml-cpp', version: '>= 0.7', kwargs: system)
zlib = dependency('zlib', version: '>= 1.2.13', kwargs: system)
# Headers alone, of which Debian's package tells no pkg-config. Without the definition they want Boost.
msgpack_arguments = ['-DMSGPACK_NO_BOOST']
assert(cpp.check_header('msgpack/pack.hpp', args: msgpack_arguments), 'The library msgpack is missing. ' + hint)
msgpack = declare_dependency(compile_args: msgpack_arguments)
# utfcpp is also only headers, without a .pc file.
assert(cpp.check_header('utf8cpp/utf8.h'), 'The library utfcpp is missing. ' + hint)

# A disabler leaves out every target that depends on it.
gmock = disabler()
gtest = disabler()
benchmark = disabler()
if get_option('tests')
  gmock = dependency('gmock_main', version: '>= 1.12', kwargs: system)
  gtest = dependency('gtest', version: '>= 1.12', kwargs: system)
  benchmark = dependency('benchmark', version: '>= 1.7', kwargs: system)
endif

subdir('base')
subdir('net')
subdir('proto')
subdir('client')
subdir('registry')
subdir('acl')
subdir('kv')
subdir('dns')
subdir('cluster')
subdir('http')
subdir('rpc')
subdir('config')
agent_needs = [base, net_http, discover, proto, dnssec_proto, login, dns, xdp, cluster, http, doh, rpc, config, grpc, json,
               ldns, nghttp2, openssl, prometheus, re2]
# The program is linked in agent/, from the libraries of both folders.
subdir('cli')
subdir('agent')
if get_option('tests')
  subdir('examples/grpc-service')
  subdir('bench')
  subdir('tests')
endif
