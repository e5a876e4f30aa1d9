#include <pharos/registration.h>
#include <pharos/watcher.h>

#include <iostream>

int main() {
  pharos::Registration self({}, {{.service = "hello", .port = 8080}});
  if (!self.Wait(std::chrono::seconds(5)).ok()) return 1;
  const pharos::Watcher others({}, "hello");
  if (!others.Wait(std::chrono::seconds(5))) return 1;
  for (const auto& other : others.instances())
    std::cout << other.address << ":" << other.port << "\n";
}  // Here it leaves: nobody finds it any more.
