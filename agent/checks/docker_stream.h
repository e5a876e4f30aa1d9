// The output of a command in a container, as Docker's API sends it without a terminal.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace pharos::agent {

// Takes the frames apart (Docker Engine API, "Attach to a container", stream format): each is the
// stream's number (0 to 2), three zeros, the big-endian length of what follows. What is not in
// frames is returned as it is: a command with a terminal prints without them.
class DockerStream {
 public:
  // Takes the next bytes, which may end anywhere, and returns the output in them.
  std::string Read(std::string_view bytes);

 private:
  std::string header_;  // The part of a frame's header that has arrived.
  size_t frame_bytes_left_ = 0;
};

}  // namespace pharos::agent
