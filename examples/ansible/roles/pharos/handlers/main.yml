# In place, because a client agent that is stopped takes its services out of DNS.
- name: Restart the agent in place
  listen: Restart pharos
  ansible.builtin.command: pharos reload -restart
  register: pharos_restart
  changed_when: pharos_restart.rc == 0
  failed_when: pharos_restart.rc != 0 and 'Permission denied' not in pharos_restart.stderr

# With ACLs. The signal needs no token, but only `pharos status` tells whether the restart has failed.
- name: Restart the agent in place by a signal  # noqa: command-instead-of-module
  listen: Restart pharos
  ansible.builtin.command: systemctl kill --kill-who=main --signal=USR2 pharos
  changed_when: true
  when: pharos_restart.rc | default(0) != 0
