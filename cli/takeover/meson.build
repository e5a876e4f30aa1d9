configure_file(input: 'packaged_files.h.in', output: 'packaged_files.h',
  configuration: {'example': import('fs').read('../../debian/pharos.hcl'),
                  'hook': import('fs').read('../../debian/service-hook')})
