xdp_bench_programs = custom_target('xdp_bench_programs',
  input: 'programs.bpf.c', output: 'programs_object.h', depend_files: 'shared.h',
  command: [compile_bpf, '@INPUT@', 'kProgramsObject', '@OUTPUT@'])
executable('generator', 'generator.cc', xdp_bench_programs, dependencies: [base, xdp_libraries])
executable('echo', 'echo.cc', xdp_bench_programs, dependencies: [xdp, xdp_libraries])
