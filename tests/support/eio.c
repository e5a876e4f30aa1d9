// Preloaded: syncing a Raft log fails with EIO as long as the file $EIO_FILE exists.
#define _GNU_SOURCE
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

int fdatasync(int file) {
  char link[32], path[4096] = {0};
  snprintf(link, sizeof link, "/proc/self/fd/%d", file);
  const int is_log = readlink(link, path, sizeof path - 1) > 0 && strstr(path, "/log.db") != NULL;
  if (is_log && access(getenv("EIO_FILE"), F_OK) == 0) {
    errno = EIO;
    return -1;
  }
  return (int)syscall(SYS_fdatasync, file);
}
