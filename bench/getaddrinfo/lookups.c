// lookups NAME COUNT PAUSE_US: calls getaddrinfo COUNT times, each after a pause, and prints the
// median and the 99th percentile in microseconds.
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

static int Compare(const void* a, const void* b) {
  const double x = *(const double*)a, y = *(const double*)b;
  return (x > y) - (x < y);
}

static double NowUs(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return (double)now.tv_sec * 1e6 + (double)now.tv_nsec / 1e3;
}

int main(int argc, char** argv) {
  const size_t count = argc == 4 ? strtoul(argv[2], NULL, 10) : 0;
  double* const took = count == 0 ? NULL : calloc(count, sizeof *took);
  if (took == NULL) return fputs("usage: lookups NAME COUNT PAUSE_US\n", stderr), 2;
  const useconds_t pause_us = (useconds_t)strtoul(argv[3], NULL, 10);
  const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
  for (size_t i = 0; i < count; ++i) {
    struct addrinfo* found = NULL;
    if (pause_us > 0) usleep(pause_us);
    const double began = NowUs();
    const int error = getaddrinfo(argv[1], NULL, &hints, &found);
    took[i] = NowUs() - began;
    if (error != 0) return fprintf(stderr, "%s: %s\n", argv[1], gai_strerror(error)), 1;
    freeaddrinfo(found);
  }
  qsort(took, count, sizeof *took, Compare);
  printf("%.1f %.1f\n", took[count / 2], took[count * 99 / 100]);
  return 0;
}
